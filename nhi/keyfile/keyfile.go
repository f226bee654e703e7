package keyfile

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/fips"
	encryption "github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const (
	version     = 1
	plainHeader = "CRETO PRIVATE KEY, NOT ENCRYPTED\n"

	maxFileBytes = 16 << 10
	maxKeyBytes  = 1 << 10
	maxRoleBytes = 64
)

// Errors that a caller can act on.
var (
	ErrPassphrase  = encryption.ErrWrong                                      // ask again
	ErrNoPass      = encryption.ErrEmpty                                      // ask for one
	ErrFormat      = errors.New("not a creto key file")                       // other file
	ErrPermissions = errors.New("unencrypted key file is readable by others") // chmod 600
)

// Key is what a file holds.
type Key struct {
	Role   string    // what the key is for, such as "agent", "human", "admin"; chosen by the writer
	Tenant nhi.ID    // zero for keys outside every tenant
	ID     nhi.ID    // whom the key belongs to
	Suite  nhi.Suite // of the seed
	Seed   []byte    // 64 bytes in suite 1, 89 in suite 2
}

// String names the key without its seed.
func (k Key) String() string { return fmt.Sprintf("%s key of %s", k.Role, k.ID) }

// GoString is String, so that no format verb prints the seed.
func (k Key) GoString() string { return k.String() }

// Private returns the key for signing.
func (k Key) Private() (*nhi.PrivateKey, error) { return k.Suite.NewPrivateKey(k.Seed) }

// body is what is encrypted: canonical CBOR. KeyID shows a damaged seed before
// it signs anything.
type body struct {
	V      uint64    `cbor:"1,keyasint"`
	Role   string    `cbor:"2,keyasint"`
	Tenant nhi.ID    `cbor:"3,keyasint"`
	ID     nhi.ID    `cbor:"4,keyasint"`
	Suite  nhi.Suite `cbor:"5,keyasint"`
	Seed   []byte    `cbor:"6,keyasint"`
	KeyID  nhi.KeyID `cbor:"7,keyasint"`
}

func encode(k Key) ([]byte, error) {
	if k.Role == "" || len(k.Role) > maxRoleBytes || !utf8.ValidString(k.Role) {
		return nil, fmt.Errorf("key role %.70q: empty, longer than %d bytes or not text", k.Role, maxRoleBytes)
	}
	p, err := k.Private()
	if err != nil {
		return nil, err
	}
	return canon.Marshal(body{version, k.Role, k.Tenant, k.ID, k.Suite, k.Seed, p.Public().ID()})
}

func decode(b []byte) (Key, error) {
	var c body
	if err := canon.UnmarshalMax(b, &c, maxKeyBytes); err != nil {
		return Key{}, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	if c.V != version {
		return Key{}, fmt.Errorf("%w: version %d", ErrFormat, c.V)
	}
	k := Key{c.Role, c.Tenant, c.ID, c.Suite, c.Seed}
	p, err := k.Private()
	if errors.Is(err, fips.ErrUnavailable) {
		return Key{}, err
	} else if err != nil {
		return Key{}, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	if p.Public().ID() != c.KeyID {
		return Key{}, fmt.Errorf("%w: the seed does not match the key ID", ErrFormat)
	}
	return k, nil
}

// Write creates path with k under a passphrase, mode 0600: an armored age file, or a PBKDF2
// file in the FIPS build. It fails with fs.ErrExist if path exists. After a crash there is the
// whole file or none, and at most a stray ".creto-key-*" beside it that is
// encrypted as well.
func Write(path, passphrase string, k Key) error {
	return writeEncrypted(path, passphrase, k, encryption.WorkFactor)
}

func writeEncrypted(path, passphrase string, k Key, logN int) error {
	if passphrase == "" {
		return fmt.Errorf("write key file: %w", ErrNoPass)
	}
	plain, err := encode(k)
	if err != nil {
		return fmt.Errorf("write key file: %w", err)
	}
	defer clear(plain)
	file, err := encryption.Encrypt(plain, passphrase, logN)
	if err != nil {
		return fmt.Errorf("encrypt key: %w", err)
	}
	return create(path, file)
}

// WritePlain creates path with k in the open, mode 0600. It is for development
// and for machines whose disk is the protection.
func WritePlain(path string, k Key) error {
	text, err := EncodePlain(k)
	if err != nil {
		return fmt.Errorf("write key file: %w", err)
	}
	return create(path, text)
}

// EncodePlain returns the content of the file that WritePlain writes.
func EncodePlain(k Key) ([]byte, error) {
	plain, err := encode(k)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	return append(base64.StdEncoding.AppendEncode([]byte(plainHeader), plain), '\n'), nil
}

// Read reads a key file of either form and says whether it was encrypted. The
// passphrase is asked for only if it is; nil refuses encrypted files with
// ErrNoPass.
func Read(path string, passphrase func() (string, error)) (k Key, encrypted bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return Key{}, false, fmt.Errorf("open key file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Key{}, false, fmt.Errorf("open key file: %w", err)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err != nil {
		return Key{}, false, fmt.Errorf("read key file %s: %w", path, err)
	}
	if len(b) > maxFileBytes {
		return Key{}, false, fmt.Errorf("read key file %s: %w", path, ErrFormat)
	}
	b = textfile.EndLine(bytes.TrimSpace(storedtext.Decode(b)))
	if rest, ok := strings.CutPrefix(string(b), plainHeader); ok {
		if runtime.GOOS != "windows" && info.Mode().Perm()&0o077 != 0 {
			return Key{}, false, fmt.Errorf("read key file %s: %w (chmod 600)", path, ErrPermissions)
		}
		k, err = decodePlain(rest)
	} else {
		encrypted = true
		k, err = decrypt(b, passphrase)
	}
	if err != nil {
		return Key{}, encrypted, fmt.Errorf("read key file %s: %w", path, err)
	}
	return k, encrypted, nil
}

func decodePlain(text string) (Key, error) {
	line, rest, ok := strings.Cut(text, "\n")
	if !ok || rest != "" {
		return Key{}, ErrFormat
	}
	b, err := base64.StdEncoding.Strict().DecodeString(line)
	if err != nil {
		return Key{}, ErrFormat
	}
	return decode(b)
}

func decrypt(b []byte, passphrase func() (string, error)) (Key, error) {
	plain, err := encryption.Decrypt(b, passphrase)
	switch {
	case errors.Is(err, encryption.ErrNotEncrypted):
		return Key{}, ErrFormat
	case errors.Is(err, encryption.ErrDamaged):
		return Key{}, fmt.Errorf("%w: %w", ErrFormat, err)
	case err != nil:
		return Key{}, err
	}
	defer clear(plain)
	return decode(plain)
}

// create writes b to a new file: a synced temporary one beside it, linked to its
// name, so that an existing file is never replaced.
func create(path string, b []byte) (err error) {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, ".creto-key-*") // mode 0600
	if err != nil {
		return fmt.Errorf("create key file: %w", err)
	}
	defer func() {
		err = errors.Join(err, removeIfThere(f.Name()))
	}()
	if err := durable.WriteAndClose(f, b); err != nil {
		return fmt.Errorf("write key file: %w", err)
	}
	if err := place(f.Name(), path); err != nil {
		return fmt.Errorf("create key file: %w", err)
	}
	if err := durable.SyncDir(dir); err != nil {
		return fmt.Errorf("sync key directory: %w", err)
	}
	return nil
}

// place gives the temporary file its name. Where the file system has no hard
// links it renames, after looking: two writers at once could then meet.
func place(temp, path string) error {
	err := os.Link(temp, path)
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	if _, serr := os.Lstat(path); !errors.Is(serr, fs.ErrNotExist) {
		return errors.Join(err, serr)
	}
	return os.Rename(temp, path)
}

func removeIfThere(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove temporary key file: %w", err)
	}
	return nil
}
