package evidence

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/ledger/verify"
)

// TrustError reports a trust file that cannot be parsed.
type TrustError struct {
	Path string
	Err  error
}

func (e *TrustError) Error() string { return fmt.Sprintf("read trust file %s: %v", e.Path, e.Err) }
func (e *TrustError) Unwrap() error { return e.Err }

// Trust is a parsed trust file and its origin.
type Trust struct {
	*verify.Trust
	Path   string
	SHA256 string
}

// ReadTrust reads a trust file that the user chose.
func ReadTrust(path string) (*Trust, error) {
	b, err := readPrefix(path, verify.MaxTrustSize+1)
	if err != nil {
		return nil, fmt.Errorf("read trust file: %w", err)
	}
	if len(b) > verify.MaxTrustSize {
		return nil, fmt.Errorf("read trust file: %s is larger than %d bytes", path, verify.MaxTrustSize)
	}
	t, err := ParseTrust(b)
	if err != nil {
		return nil, &TrustError{Path: path, Err: err}
	}
	sum := sha256.Sum256(b)
	return &Trust{Trust: t, Path: path, SHA256: hex.EncodeToString(sum[:])}, nil
}

// ParseTrust undoes what editors and mail programs do to a text file, then parses it strictly. A
// trust file is not signed, and its fingerprint covers the parsed contents.
func ParseTrust(data []byte) (*verify.Trust, error) {
	text := storedtext.Decode(data)
	t, err := verify.ParseTrust(textfile.EndLine(text))
	if err == nil {
		return t, nil
	}
	if _, notText := textfile.Decode("", text); notText != nil {
		return nil, fmt.Errorf("%w: %w", verify.ErrTrust, notText)
	}
	return nil, err
}

// Verdict is the overall result of a verification.
type Verdict string

// The verdicts.
const (
	Pass Verdict = "pass"
	Fail Verdict = "fail"
)

// Label returns the verdict as reports display it.
func (v Verdict) Label() string { return strings.ToUpper(string(v)) }

func verdictOf(r *verify.Report) Verdict {
	if r.OK {
		return Pass
	}
	return Fail
}
