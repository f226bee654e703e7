package suite

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
)

func newConvertCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "convert FILE NEW_FILE", Short: "Copy an encrypted file for the FIPS build",
		Long: `Copy an encrypted key file or recovery file to NEW_FILE, which must not exist. The copy has the
same passphrase, and uses PBKDF2-HMAC-SHA-256 and AES-256-GCM instead of age. Both builds read it.

Run this command with the ordinary build, because the FIPS build cannot read age files. A key file
without a passphrase needs no conversion.`,
		Example:     "  creto key convert admin/admin.key admin-fips.key\n  creto key convert creto.recovery fips/creto.recovery",
		Args:        cmdenv.ExactArgs("FILE", "NEW_FILE"),
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, args []string) error {
			from, to := args[0], args[1]
			if _, err := os.Lstat(to); err == nil { // before anybody types a passphrase
				return exit.LocalError(fmt.Errorf("%s already exists", to), "choose another name")
			}
			file, err := boundedfile.Read(from, passphrase.MaxFileBytes)
			if err != nil {
				return exit.LocalError(err)
			}
			file, err = passphrase.Convert(storedtext.Decode(file), func() (string, error) {
				return env.Passphrase(c.Context(), "passphrase of "+from, false)
			})
			if errors.Is(err, passphrase.ErrNotEncrypted) {
				return exit.LocalError(fmt.Errorf("%s is %w", from, err), "both builds read a key file without a passphrase")
			} else if err != nil {
				return exit.LocalError(fmt.Errorf("convert %s: %w", from, err))
			}
			if err := createFile(to, file); err != nil {
				return exit.LocalError(err)
			}
			env.Infof("wrote %s", to)
			return nil
		},
	}
}

func createFile(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := durable.WriteAndClose(f, content); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
