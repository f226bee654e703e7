package invoice

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
)

func TestChangedProofIsReportedAsDamaged(t *testing.T) {
	file, err := EncodeProof(&Figure{Version: FigureVersion}, &price.Book{ID: "list", Currency: "USD"})
	if err != nil {
		t.Fatal(err)
	}
	check := func(file []byte, offset int, detail string) {
		t.Helper()
		_, err := new(Proof).Verify(bytes.NewReader(file), nil, verify.Options{})
		f, ok := errors.AsType[*verify.Failure](err)
		if !ok || f.Class != verify.ClassDamaged || f.ExitCode != verify.ExitMalformed || !strings.Contains(f.Detail, detail) {
			t.Fatalf("offset %d: got %#v, want a damaged file with %q", offset, err, detail)
		}
	}
	for i := len(ProofMagic); i < len(file); i++ {
		check(file[:i], i, "truncated")
		flipped := bytes.Clone(file)
		flipped[i] ^= 1
		check(flipped, i, "")
	}
}
