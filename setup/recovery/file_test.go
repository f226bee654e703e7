package recovery

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/nhi/keyfile"
)

func TestFileIsNeverReplaced(t *testing.T) {
	WorkFactor = 4
	data, err := NewData(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	first := &File{Data: *data, Path: filepath.Join(t.TempDir(), "creto.recovery"), Passphrase: "secret"}
	first.Admins = []keyfile.Key{first.Gateway, first.Gateway}
	if err := first.ReplaceKeys("test.internal", false); err != nil { // which makes a CA
		t.Fatal(err)
	}
	if err := first.Create(); err != nil {
		t.Fatal(err)
	}
	second := *first
	second.Passphrase = "other"
	if err := second.Create(); !errors.Is(err, os.ErrExist) {
		t.Errorf("got %v, want that the file exists", err)
	}
	if err := second.Open(); !errors.Is(err, passphrase.ErrWrong) {
		t.Errorf("got %v, want a wrong passphrase", err)
	}
	got := &File{Path: first.Path, Passphrase: "secret"}
	if err := got.Open(); err != nil || got.Tenant != first.Tenant {
		t.Errorf("got the tenant %s, %v, want the first file", got.Tenant, err)
	}
}
