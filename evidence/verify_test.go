package evidence

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/verify"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// useVectors changes to a directory with the published proof files and returns their trust file.
func useVectors(t *testing.T) *Trust {
	t.Helper()
	raw, err := os.ReadFile("../test/vectors/ledger.json")
	check(t, err)
	var v struct {
		Trust string
		Files []struct{ Name, Bytes string }
	}
	check(t, json.Unmarshal(raw, &v))
	t.Chdir(t.TempDir())
	for _, f := range v.Files {
		b, err := hex.DecodeString(f.Bytes)
		check(t, err)
		check(t, os.WriteFile(f.Name, b, 0o600))
	}
	check(t, os.WriteFile("trust.txt", []byte(v.Trust), 0o600))
	trust, err := ReadTrust("trust.txt")
	check(t, err)
	return trust
}

func TestLargeInvalidFileIsNotReadToTheEnd(t *testing.T) {
	trust := useVectors(t)
	export, err := os.ReadFile("complete from the first leaf")
	check(t, err)
	for _, c := range []struct {
		name, prefix string
		hashAll      bool
	}{
		{"zeros", "", false},
		{"zeros with a report", "", true},
		{"backup", backup.Magic, false},
		{"cost proof", invoice.ProofMagic, false},
		{"truncated export", string(export[:len(export)/2]), false},
		{"padded export", string(export), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			check(t, os.WriteFile("large", []byte(c.prefix), 0o600))
			check(t, os.Truncate("large", 64<<20))
			res, err := VerifyFile(t.Context(), "large", trust.Trust, Options{HashAll: c.hashAll})
			if !errors.As(err, new(*verify.Failure)) || res.Bytes > 4<<20 || res.SHA256 != "" {
				t.Errorf("got %v after %d bytes with hash %q, want an early failure without a hash", err, res.Bytes, res.SHA256)
			}
		})
	}
}

func TestHashAllCoversBytesAfterTheFailure(t *testing.T) {
	trust := useVectors(t)
	b := append([]byte(backup.Magic), make([]byte, 1<<20)...)
	check(t, os.WriteFile("damaged", b, 0o600))
	res, err := VerifyFile(t.Context(), "damaged", trust.Trust, Options{HashAll: true})
	if sum := sha256.Sum256(b); err == nil || res.SHA256 != hex.EncodeToString(sum[:]) {
		t.Errorf("got hash %q and error %v, want %x and a failure", res.SHA256, err, sum)
	}
}

func TestCancellationIsNotAVerdict(t *testing.T) {
	trust := useVectors(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	res, err := VerifyFile(ctx, "receipt", trust.Trust, Options{})
	if !errors.Is(err, context.Canceled) || res.Report != nil {
		t.Errorf("got %+v, %v", res, err)
	}
}
