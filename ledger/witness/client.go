package witness

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// Bounds of what a witness may answer.
const (
	maxAnswer     = 64 << 10      // bytes of a body
	maxReason     = 200           // bytes of a refusal that are kept
	maxRetryAfter = 1 * time.Hour // a longer one is taken as this
	conflictType  = "text/x.tlog.size"
	addCheckpoint = "/add-checkpoint"
)

// ErrAnswer is what an answer that is no answer matches with errors.Is: junk, a signature that does not hold, one for another
// checkpoint, or none by the key that was asked for.
var ErrAnswer = errors.New("witness answered nonsense")

// ConflictError is status 409: the witness has last cosigned another size than the request said.
type ConflictError struct {
	Size  uint64 // what the witness has
	Known bool   // false where the answer did not say the size, as for two roots of one size before c2sp.org/tlog-witness v1.1
}

func (e *ConflictError) Error() string {
	if !e.Known {
		return "witness has another head"
	}
	return fmt.Sprintf("witness has size %d", e.Size)
}

// RefusedError is any other status: 400 malformed, 403 no signature by a key it trusts, 404 unknown log, 422 the consistency
// proof does not hold, 429 and 5xx not now.
type RefusedError struct {
	Status     int
	Reason     string        // the answer's first line, shortened
	RetryAfter time.Duration // 0 where the answer does not say
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("witness refused: status %d %s: %q", e.Status, http.StatusText(e.Status), e.Reason)
}

// Client submits checkpoints to one witness. It is safe for concurrent use.
type Client struct {
	Key  verify.VKey  // the witness's key, type 04 or 06
	URL  string       // its submission prefix, without a slash at the end
	HTTP *http.Client // must not follow redirects
}

// Add submits a checkpoint note to which the tree of size old is a prefix, as path proves; both are empty at the first time, and
// path is where old is the checkpoint's own size. It returns the witness's cosignature, which holds, and its time in POSIX
// seconds. The error is a *ConflictError or *RefusedError, matches ErrAnswer, or is that of the transport.
func (c *Client) Add(ctx context.Context, old uint64, path []nhi.Digest, note *verify.Note) (verify.NoteSignature, int64, error) {
	var none verify.NoteSignature
	req, err := http.NewRequestWithContext(redact.With(ctx, redact.InURL(c.URL)...), http.MethodPost, c.URL+addCheckpoint, bytes.NewReader(request(old, path, note)))
	if err != nil {
		return none, 0, fmt.Errorf("ask witness: %w", redact.WithoutURL(err))
	}
	req.Header.Set("Content-Type", "text/plain; charset=utf-8")
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return none, 0, fmt.Errorf("ask witness: %w", redact.WithoutURL(err))
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	if err != nil {
		return none, 0, fmt.Errorf("read answer of witness: %w", err)
	}
	if len(body) > maxAnswer {
		return none, 0, fmt.Errorf("%w: more than %d bytes", ErrAnswer, maxAnswer)
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return c.cosignature(note.Text, body)
	case http.StatusConflict:
		return none, 0, conflict(resp.Header.Get("Content-Type"), body)
	}
	return none, 0, &RefusedError{Status: resp.StatusCode, Reason: reason(body), RetryAfter: retryAfter(resp.Header.Get("Retry-After"))}
}

// request is the body of an add-checkpoint request.
func request(old uint64, path []nhi.Digest, note *verify.Note) []byte {
	b := append(strconv.AppendUint([]byte("old "), old, 10), '\n')
	for i := range path {
		b = append(base64.StdEncoding.AppendEncode(b, path[i][:]), '\n')
	}
	return append(append(b, '\n'), note.Marshal()...)
}

// cosignature finds the line of this witness's key among those of the answer. Lines of other keys are nobody's here.
func (c *Client) cosignature(text string, body []byte) (verify.NoteSignature, int64, error) {
	var none verify.NoteSignature
	lines, err := verify.ParseSignatureLines(body)
	if err != nil {
		return none, 0, fmt.Errorf("%w: %w", ErrAnswer, err)
	}
	for _, l := range lines {
		if !c.Key.Matches(l) {
			continue
		}
		at, err := c.Key.Verify(text, l)
		if err != nil {
			return none, 0, fmt.Errorf("%w: %w", ErrAnswer, err)
		}
		return l, at, nil
	}
	return none, 0, fmt.Errorf("%w: no signature by %s", ErrAnswer, c.Key.Name)
}

func conflict(typ string, body []byte) error {
	size, err := verify.ParseTreeSize(strings.TrimSuffix(string(body), "\n"))
	if typ != conflictType || err != nil {
		return &ConflictError{}
	}
	return &ConflictError{Size: size, Known: true}
}

// reason is the first line of a refusal, shortened to what may stand in a log.
func reason(body []byte) string {
	line, _, _ := bytes.Cut(body, []byte("\n"))
	return strings.ToValidUTF8(string(line[:min(len(line), maxReason)]), "")
}

// retryAfter reads the seconds of the header; dates are not worth the trouble.
func retryAfter(s string) time.Duration {
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil {
		return 0
	}
	return min(time.Duration(n)*time.Second, maxRetryAfter)
}
