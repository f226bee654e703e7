package ledger_test

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
)

// The restored state has the key of a secret that was created after the backup, but not the secret.
func TestSecretAfterRestoreWithLaterKeyring(t *testing.T) {
	f := ledgertest.NewWith(t, ledgertest.Options{Level: level.ToolControl})
	store := func(text string) {
		f.Apply(&ledger.Command{Type: ledger.CommandSecret, Tenant: f.Tenant, Secret: keyring.SealedAddendum{Ciphertext: []byte(text), WrappedKey: []byte(text)}})
	}
	state := f.Backup()
	store("lost")
	keys := written(t, f, backup.Keyring)
	f.RestoreWithKeyring(state, keys)
	store("new")
	s := f.Read()
	defer s.Close()
	tenant, err := s.Tenant(f.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	v, err := s.View(tenant)
	if err != nil {
		t.Fatal(err)
	}
	if secret, err := ledger.SealedSecret(v); err != nil || secret == nil || string(secret.Ciphertext) != "new" || string(secret.WrappedKey) != "new" {
		t.Errorf("got %+v, %v, want the new secret", secret, err)
	}
}
