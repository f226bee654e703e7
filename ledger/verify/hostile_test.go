package verify_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/test/lane"
)

// harmless are the changes of one field that leave a true file: what is optional may be left out, a period may be narrower than its
// leaves, and evidence stands as long as one key has signed both heads, however many other lines there are, and whether those hold.
func harmless(f verifytest.File) bool {
	for _, ok := range []string{
		"event signed alone: without .4", "event of a batch: without .4", "receipt: without .3",
		"audited export of the second epoch: one more at .6", "audited export of the second epoch: one less at .7",
	} {
		if f.Name == ok {
			return f.Exit == 0
		}
	}
	// Byte 1816 of a note is in one of its signatures.
	line := strings.Contains(f.Name, "line ") || strings.Contains(f.Name, "bit of byte 1816 ")
	return strings.HasPrefix(f.Name, "fork: ") && line && f.Exit == verify.ExitConsistency
}

// TestHostileFiles holds every file of test/vectors, and each of them with one field changed, against what it is to be called. The
// programs in WebAssembly and in Python are held against the same (ledger/verify/wasm, sdk/python).
func TestHostileFiles(t *testing.T) {
	lane.Volume(t)
	files, hostile, err := verifytest.ReadFiles(filepath.Join("..", "..", "test", "vectors"))
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 30 || len(hostile) < 2000 {
		t.Fatalf("got %d files and %d changed ones", len(files), len(hostile))
	}
	for _, f := range files {
		if differs, err := f.Verify(); err != nil || differs != "" {
			t.Error(differs, err)
		}
	}
	for _, f := range hostile {
		if refused := f.Exit != 0 && (!strings.HasPrefix(f.Name, "fork: ") || f.Exit != verify.ExitConsistency); refused == harmless(f) {
			t.Errorf("%s: exit %d is wanted, harmless: %t", f.Name, f.Exit, harmless(f))
		}
		if differs, err := f.Verify(); err != nil || differs != "" {
			t.Error(differs, err)
		}
	}
}
