package update

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Errors of a bundle that must not be used. A bad signature is update.ErrSignature.
var (
	ErrMalformed = errors.New("invalid bundle")
	ErrUntrusted = errors.New("untrusted release key")
)

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// Release is a manifest whose signature is valid.
type Release struct {
	*update.Manifest
	Signed *update.Signed
}

// Reader reads a bundle once, in constant memory.
type Reader struct {
	Release
	in io.Reader
}

// NewReader reads the manifest and checks that the key it names signed it. It does not check that
// the key is trusted or that the files are intact.
func NewReader(in io.Reader) (*Reader, error) {
	r := &Reader{in: in}
	first, err := r.read(blockSize)
	if err != nil {
		return nil, err
	}
	size, err := headerSize(first)
	if err != nil || headerName(first) != update.ManifestName {
		return nil, malformed("it does not start with %s", update.ManifestName)
	}
	if size > update.MaxSignedBytes {
		return nil, malformed("the manifest is larger than %d KiB", update.MaxSignedBytes>>10)
	}
	encoded, err := r.read(int(size))
	if err != nil {
		return nil, err
	}
	r.Signed = new(update.Signed)
	if err := canon.Unmarshal(encoded, r.Signed); err != nil {
		return nil, malformed("the manifest cannot be decoded")
	}
	if r.Manifest, err = r.Signed.Open(); errors.Is(err, update.ErrSignature) {
		return nil, err
	} else if err != nil {
		return nil, malformed("%v", err)
	}
	if !bytes.Equal(first, header(update.ManifestName, size, false, r.Created)) {
		return nil, malformed("the header of %s was changed", update.ManifestName)
	}
	if err := r.skipPadding(update.ManifestName, size); err != nil {
		return nil, err
	}
	return r, nil
}

// Verify checks that a bundle is intact and signed with the given release key.
func Verify(in io.Reader, key *nhi.PublicKey) (*Release, error) {
	r, err := NewReader(in)
	if err != nil {
		return nil, err
	}
	if r.ReleaseKey != key.ID() {
		return nil, fmt.Errorf("%w: the bundle is signed with key %s, not %s", ErrUntrusted, r.ReleaseKey, key.ID())
	}
	if err := r.readFiles(func(update.File, io.Reader) error { return nil }); err != nil {
		return nil, err
	}
	return &r.Release, nil
}

// readFiles passes each file to use, which need not read it. The content is unverified until
// readFiles returns nil.
func (r *Reader) readFiles(use func(f update.File, content io.Reader) error) error {
	for _, f := range r.Files {
		h, err := r.read(blockSize)
		switch {
		case err != nil:
			return err
		case headerName(h) == "":
			return malformed("file %s is missing", f.Name)
		case headerName(h) != f.Name:
			return malformed("found entry %q in place of %s", headerName(h), f.Name)
		case !bytes.Equal(h, header(f.Name, f.Size, f.Executable, r.Created)):
			return malformed("the header of %s was changed", f.Name)
		}
		hash := sha256.New()
		rest := &io.LimitedReader{R: r.in, N: int64(f.Size)}
		content := io.TeeReader(rest, hash)
		if err := use(f, content); err != nil {
			return err
		}
		if _, err := io.Copy(io.Discard, content); err != nil {
			return err
		}
		if rest.N > 0 {
			return malformed("it is truncated in %s", f.Name)
		}
		if nhi.Digest(hash.Sum(nil)) != f.SHA256 {
			return malformed("%s does not match its SHA-256 in the manifest", f.Name)
		}
		if err := r.skipPadding(f.Name, f.Size); err != nil {
			return err
		}
	}
	end, err := io.ReadAll(io.LimitReader(r.in, int64(len(trailer))+1))
	switch {
	case err != nil:
		return err
	case len(end) < len(trailer):
		return malformed("it is truncated")
	case !bytes.Equal(end, trailer[:]):
		return malformed("it has data that the manifest does not list")
	}
	return nil
}

func (r *Reader) skipPadding(name string, size uint64) error {
	want := padding(size)
	got, err := r.read(len(want))
	if err == nil && !bytes.Equal(got, want) {
		return malformed("the padding after %s was changed", name)
	}
	return err
}

func (r *Reader) read(n int) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(r.in, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, malformed("it is truncated")
	}
	return b, err
}
