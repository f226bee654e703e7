package image

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"io"
	"runtime"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/klauspost/compress/zstd"
)

const (
	maxDocument   = 4 << 20 // a manifest, a configuration or an attestation
	maxIndexDepth = 4
)

// source is a repository, a layout or an archive. Callers verify what it returns.
type source interface {
	manifest(ctx context.Context, h v1.Hash) (io.ReadCloser, error)
	blob(ctx context.Context, h v1.Hash) (io.ReadCloser, error)
	// attestations returns documents that may hold DSSE envelopes about the image h.
	attestations(ctx context.Context, h v1.Hash) ([][]byte, error)
	Close()
}

// manifest is an image manifest or an index.
type manifest struct {
	Config    v1.Descriptor   `json:"config"`
	Layers    []v1.Descriptor `json:"layers"`
	Manifests []v1.Descriptor `json:"manifests"`
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrCorrupt, fmt.Errorf(format, args...))
}

func checkHash(sum hash.Hash, want v1.Hash) error {
	if got := "sha256:" + hex.EncodeToString(sum.Sum(nil)); got != want.String() {
		return corrupt("content has digest %s, want %s", got, want)
	}
	return nil
}

// readLimited reads and closes a document.
func readLimited(name string, r io.ReadCloser) ([]byte, error) {
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(r, maxDocument+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	case len(data) > maxDocument:
		return nil, fmt.Errorf("%w: %s has more than %d bytes", ErrTooLarge, name, maxDocument)
	}
	return data, nil
}

// readVerified reads the document with digest h from a source's manifest or blob method.
func readVerified(ctx context.Context, open func(context.Context, v1.Hash) (io.ReadCloser, error), h v1.Hash) ([]byte, error) {
	r, err := open(ctx, h)
	if err != nil {
		return nil, err
	}
	data, err := readLimited(h.String(), r)
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	sum.Write(data)
	return data, checkHash(sum, h)
}

func readManifest(ctx context.Context, src source, h v1.Hash) (*manifest, error) {
	data, err := readVerified(ctx, src.manifest, h)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	var m manifest
	if err := json.Unmarshal(data, &m); err != nil || len(m.Manifests) == 0 && m.Config.Digest.Hex == "" {
		return nil, corrupt("%s is not an OCI or Docker schema 2 manifest", h)
	}
	return &m, nil
}

// config is the part of an image's configuration that sandboxes use.
type config struct {
	OS           string `json:"os"`
	Architecture string `json:"architecture"`
	Config       struct {
		Env        []string
		WorkingDir string
	}
	RootFS struct {
		DiffIDs []v1.Hash `json:"diff_ids"`
	}
}

// readImage follows indexes from h to the image for this machine.
func readImage(ctx context.Context, src source, h v1.Hash) (*manifest, *config, error) {
	m, err := readManifest(ctx, src, h)
	for depth := 0; err == nil && len(m.Manifests) > 0; depth++ {
		if depth == maxIndexDepth {
			return nil, nil, fmt.Errorf("%w: more than %d nested indexes", ErrTooLarge, maxIndexDepth)
		}
		if h, err = selectPlatform(m.Manifests); err == nil {
			m, err = readManifest(ctx, src, h)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	data, err := readVerified(ctx, src.blob, m.Config.Digest)
	if err != nil {
		return nil, nil, fmt.Errorf("configuration: %w", err)
	}
	var c config
	switch {
	case json.Unmarshal(data, &c) != nil || c.OS == "":
		return nil, nil, corrupt("%s is not the configuration of a container image", m.Config.Digest)
	case c.OS != "linux" || c.Architecture != runtime.GOARCH:
		return nil, nil, wrongPlatform(c.OS + "/" + c.Architecture)
	case len(c.RootFS.DiffIDs) != len(m.Layers):
		return nil, nil, corrupt("the manifest lists %d layers and the configuration %d", len(m.Layers), len(c.RootFS.DiffIDs))
	}
	return m, &c, nil
}

// selectPlatform prefers the baseline variant of this architecture, which runs on every CPU.
func selectPlatform(entries []v1.Descriptor) (v1.Hash, error) {
	var usable []v1.Hash
	var others []string
	for _, d := range entries {
		switch p := d.Platform; {
		case p == nil:
			usable = append(usable, d.Digest)
		case p.OS != "linux" || p.Architecture != runtime.GOARCH:
			if p.OS != "unknown" { // BuildKit's attestations
				others = append(others, p.String())
			}
		case p.Variant == "" || p.Variant == "v1" || p.Variant == "v8":
			return d.Digest, nil
		default:
			usable = append(usable, d.Digest)
		}
	}
	if len(usable) == 0 {
		return v1.Hash{}, wrongPlatform(strings.Join(others, ", "))
	}
	return usable[0], nil
}

func wrongPlatform(got string) error {
	return fmt.Errorf("%w: the image is for %.200q and this node is linux/%s", ErrPlatform, got, runtime.GOARCH)
}

// decompress detects gzip and zstd by content, because archives do not label their layers.
func decompress(r io.Reader) (plain io.ReadCloser, compressed bool, err error) {
	buffered := bufio.NewReaderSize(r, 64<<10)
	magic, _ := buffered.Peek(4) // a read error recurs at the next read
	switch {
	case bytes.HasPrefix(magic, []byte{0x1f, 0x8b}):
		plain, err = gzip.NewReader(buffered)
		return plain, true, err
	case bytes.Equal(magic, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		z, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20))
		if err != nil {
			return nil, true, err
		}
		return z.IOReadCloser(), true, nil
	}
	return io.NopCloser(buffered), false, nil
}

// boundedReader fails when its context ends or when more than limit bytes have been read.
type boundedReader struct {
	ctx         context.Context
	r           io.Reader
	read, limit int64
}

func (b *boundedReader) Read(p []byte) (int, error) {
	if err := b.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := b.r.Read(p)
	if b.read += int64(n); b.read > b.limit {
		return 0, tooManyBytes(b.limit)
	}
	return n, err
}

func tooManyBytes(limit int64) error {
	return fmt.Errorf("%w: it unpacks to more than %d bytes", ErrTooLarge, limit)
}
