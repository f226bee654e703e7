//go:build linux

package company

import (
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/test/internal/expect"
)

const recoveryPassphrase = "the operator's passphrase"

// The operator has the set-up file, the recovery file and its passphrase.
type operator struct {
	*shell
	// These use keys from the recovery file. The checks read with them. A story may use them only
	// for a task that the set-up reference lists under "Keys for rare tasks".
	clusterAdmin, authority *shell
	storedRecovery          string // the copy of the recovery file from the first day
}

// edit replaces a text in the set-up file.
func (o *operator) edit(t testing.TB, from, to string) {
	t.Helper()
	text := readFile(t, o.path("creto.yaml"))
	wantText(t, text, from)
	o.write(t, "creto.yaml", strings.Replace(text, from, to, 1))
}

// cheapenRecoveryFile encrypts the file again with the lowest cost. Setup runs after every chapter,
// and would otherwise spend a second and 256 MiB on the passphrase each time.
func (o *operator) cheapenRecoveryFile(t testing.TB) {
	t.Helper()
	current := readFile(t, o.path("passphrase"))
	ask := func() (string, error) { return current, nil }
	plain, err := passphrase.Decrypt([]byte(readFile(t, o.path("creto.recovery"))), ask)
	expect.NoError(t, err)
	cheap, err := passphrase.Encrypt(plain, current, 1)
	expect.NoError(t, err)
	o.write(t, "creto.recovery", string(cheap))
}

func (o *operator) exportKeys(t testing.TB) {
	t.Helper()
	expect.NoError(t, os.RemoveAll(o.path("keys")))
	o.creto(t, "setup", "creto.yaml", "--export", "keys")
	o.clusterAdmin = o.with("CRETO_CONFIG=keys/admin/config.yaml")
	o.authority = o.with("CRETO_CONFIG=keys/authority/config.yaml")
}
