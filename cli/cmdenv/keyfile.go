package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
)

// ReadKey reads a key file, asking for its passphrase if it has one.
func (env *Env) ReadKey(ctx context.Context, path string) (keyfile.Key, *nhi.PrivateKey, error) {
	k, key, _, err := env.OpenKey(ctx, path)
	return k, key, err
}

// OpenKey is ReadKey that also returns the file's passphrase, or "" if it has none.
func (env *Env) OpenKey(ctx context.Context, path string) (_ keyfile.Key, _ *nhi.PrivateKey, passphrase string, _ error) {
	k, _, err := keyfile.Read(path, func() (_ string, err error) {
		passphrase, err = env.Passphrase(ctx, "passphrase of "+path, false)
		return passphrase, err
	})
	if f := env.Settings.PassphraseFile; f != "" && errors.Is(err, keyfile.ErrPassphrase) {
		// Some stored keys have the undecoded line as their passphrase, with its byte order mark.
		if b, readErr := boundedfile.Read(f, maxPassphraseFile); readErr == nil && firstLine(b) != firstLine(storedtext.Decode(b)) {
			k, _, err = keyfile.Read(path, func() (string, error) { return firstLine(b), nil })
		}
	}
	if err != nil {
		return k, nil, "", exit.LocalError(fmt.Errorf("read key %s: %w", path, err))
	}
	key, err := k.Private()
	if err != nil {
		return k, nil, "", exit.LocalError(fmt.Errorf("read key %s: %w", path, err))
	}
	env.keysRead.Store(path, true)
	env.noteDeputy(path, k)
	return k, key, passphrase, nil
}

// WriteKey writes a new key file: under a passphrase, unless it shall lie in the open.
func (env *Env) WriteKey(ctx context.Context, path string, k keyfile.Key, plain bool) error {
	if _, err := os.Lstat(path); err == nil { // before anybody types a passphrase
		return exit.LocalError(fmt.Errorf("write key %s: %w", path, fs.ErrExist))
	}
	if plain {
		if err := keyfile.WritePlain(path, k); err != nil {
			return exit.LocalError(fmt.Errorf("write key: %w", err))
		}
		return nil
	}
	pass, err := env.Passphrase(ctx, "new passphrase for "+path, true)
	if err != nil {
		return exit.LocalError(err)
	}
	if err := keyfile.Write(path, pass, k); err != nil {
		return exit.LocalError(fmt.Errorf("write key: %w", err))
	}
	return nil
}

const maxPassphraseFile = 4096

func firstLine(b []byte) string {
	line, _, _ := strings.Cut(string(b), "\n")
	return strings.TrimSuffix(line, "\r")
}

// Passphrase comes from the file that the settings name, or from whoever sits at the terminal. A new one is asked for twice.
func (env *Env) Passphrase(ctx context.Context, what string, twice bool) (string, error) {
	if f := env.Settings.PassphraseFile; f != "" {
		b, err := boundedfile.Read(f, maxPassphraseFile)
		if err != nil {
			return "", fmt.Errorf("read passphrase: %w", err)
		}
		if _, notText := textfile.Decode(f, b); twice && notText != nil {
			env.Settings.Warner(env.Err)(f + " is not UTF-8 text, so typing the passphrase may not work; keep an unchanged copy of the file")
		}
		return firstLine(storedtext.Decode(b)), nil
	}
	in, ok := env.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", &exit.Failure{Code: exit.Local, Err: fmt.Errorf("%s is required, but stdin is not a terminal", what),
			Hints: []string{"pass it in a file with --passphrase-file or CRETO_PASSPHRASE_FILE"}}
	}
	p, err := env.Ask(ctx, in, what+": ", true)
	if err != nil || !twice {
		return p, err
	}
	again, err := env.Ask(ctx, in, "confirm passphrase: ", true)
	if err == nil && again != p {
		err = errors.New("the two passphrases differ")
	}
	return p, err
}
