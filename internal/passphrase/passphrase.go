// Package passphrase encrypts small files under a passphrase. The ordinary build writes age files.
// The FIPS build writes PBKDF2 files, which both builds read.
package passphrase

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/internal/fips"
)

// Errors that a caller can act on.
var (
	ErrWrong   = errors.New("wrong passphrase")
	ErrEmpty   = errors.New("passphrase is empty")
	ErrDamaged = errors.New("the encrypted file is damaged")

	// ErrNotEncrypted is the error for a file in neither format.
	ErrNotEncrypted = errors.New("not an encrypted key file or recovery file")
)

// MaxFileBytes is the most that a caller should read of a file.
const MaxFileBytes = 1 << 20

// WorkFactor is log2 of scrypt's N in an age file. 2^18 takes about a second and 256 MiB.
const WorkFactor = 18

const ageHeader = "-----BEGIN AGE ENCRYPTED FILE-----"

// Encrypt returns an encrypted file in the build's format. The work factor applies only to age.
func Encrypt(plain []byte, passphrase string, workFactor int) ([]byte, error) {
	switch {
	case passphrase == "":
		return nil, ErrEmpty
	case fips.Enabled:
		return encryptPBKDF2(plain, passphrase, iterations)
	}
	return encryptAge(plain, passphrase, workFactor)
}

// Decrypt returns the content of a file. It asks for the passphrase only if it can read the format.
func Decrypt(file []byte, ask func() (string, error)) ([]byte, error) {
	plain, _, err := decrypt(file, ask)
	return plain, err
}

// Convert returns the file in the PBKDF2 format, with the same content and passphrase.
func Convert(file []byte, ask func() (string, error)) ([]byte, error) {
	plain, passphrase, err := decrypt(file, ask)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	return encryptPBKDF2(plain, passphrase, iterations)
}

func decrypt(file []byte, ask func() (string, error)) (plain []byte, passphrase string, err error) {
	var open func(passphrase string) ([]byte, error)
	switch file = bytes.TrimSpace(file); {
	case bytes.HasPrefix(file, []byte(pbkdf2Header)):
		open, err = parsePBKDF2(file)
	case bytes.HasPrefix(file, []byte(ageHeader)):
		open, err = parseAge(file)
	default:
		err = ErrNotEncrypted
	}
	if err != nil {
		return nil, "", err
	}
	if ask == nil {
		return nil, "", ErrEmpty
	}
	if passphrase, err = ask(); err != nil {
		return nil, "", fmt.Errorf("ask passphrase: %w", err)
	}
	if passphrase == "" {
		return nil, "", ErrEmpty
	}
	plain, err = open(passphrase)
	return plain, passphrase, err
}
