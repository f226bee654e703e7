// Package secretfile reads keys, tokens and passwords from files. Its errors never quote the
// contents.
package secretfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
)

// Access says whom a file's mode may give access. Only Unix systems check it.
type Access int

const (
	// Anyone accepts every mode.
	Anyone Access = iota
	// Owner accepts no permissions for the group or others.
	Owner
	// OwnerOrRootGroup also lets the group read a file of root, because that is how Kubernetes
	// mounts a Secret for an unprivileged process.
	OwnerOrRootGroup
)

// Options are the rules of one setting. A stricter rule would refuse files that are in use.
type Options struct {
	Limit  int64 // in bytes, after decoding
	Access Access
	// AnyEncoding decodes with package storedtext, and applies Limit before decoding.
	AnyEncoding bool
	// KeepSpaces removes only the final line ends, because a password can begin or end with a space.
	KeepSpaces bool
}

// Read returns the text of a file without the white space around it. The text must not be empty.
func Read(path string, o Options) (string, error) {
	f, err := open(path, o.Access)
	if err != nil {
		return "", err
	}
	defer f.Close()
	var in io.Reader = f
	if !o.AnyEncoding {
		in = textfile.NewReader(path, f)
	}
	data, err := io.ReadAll(io.LimitReader(in, o.Limit+1))
	if err != nil {
		return "", err
	}
	if int64(len(data)) > o.Limit {
		return "", fmt.Errorf("%s is larger than %d bytes", path, o.Limit)
	}
	if o.AnyEncoding {
		data = storedtext.Decode(data)
	}
	secret := strings.TrimRight(string(data), "\r\n")
	if !o.KeepSpaces {
		secret = strings.TrimSpace(secret)
	}
	if secret == "" {
		return "", fmt.Errorf("%s is empty", path)
	}
	return secret, nil
}

// ReadPrefix returns at most the first n bytes of a file, unchanged.
func ReadPrefix(path string, n int, access Access) ([]byte, error) {
	f, err := open(path, access)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, int64(n)))
}

func open(path string, access Access) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil || access == Anyone {
		return f, err
	}
	if err := checkMode(f, access); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func checkMode(f *os.File, access Access) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if exposed(info, access) {
		return fmt.Errorf("%s: mode %#o lets others read it; run chmod 600 on it", f.Name(), info.Mode().Perm())
	}
	return nil
}
