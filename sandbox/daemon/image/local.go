package image

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// local is a source in a directory or a tar file, in the OCI layout or the older format of
// `docker save`.
type local struct {
	ref     reference
	archive bool
	open    func(name string) (io.ReadCloser, error) // a file of the image
	sidecar func() (io.ReadCloser, error)            // the provenance beside the image
	closers []func() error

	index []v1.Descriptor
	// The older format has no manifest and names its files freely.
	generated []byte
	files     map[v1.Hash]string
}

// fileSystem is an *os.Root or anywhere.
type fileSystem interface {
	Stat(name string) (fs.FileInfo, error)
	Open(name string) (*os.File, error)
	OpenRoot(name string) (*os.Root, error)
}

type anywhere struct{}

func (anywhere) Stat(name string) (fs.FileInfo, error)  { return os.Stat(name) }
func (anywhere) Open(name string) (*os.File, error)     { return os.Open(name) }
func (anywhere) OpenRoot(name string) (*os.Root, error) { return os.OpenRoot(name) }

// openRegular refuses devices and pipes, which could block forever.
func openRegular(fsys fileSystem, name string) (*os.File, error) {
	info, err := fsys.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s %w", name, ErrNotFound)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	return fsys.Open(name)
}

// openLocal opens a local image. If within is set, no symbolic link leads out of that directory.
// A compressed archive is expanded into tempDir.
func openLocal(ctx context.Context, ref reference, within, tempDir string, maxBytes int64) (_ *local, err error) {
	l := &local{ref: ref}
	defer func() {
		if err != nil {
			l.Close()
		}
	}()
	fsys, name := fileSystem(anywhere{}), ref.path
	if within != "" {
		root, err := os.OpenRoot(within)
		if err != nil {
			return nil, err
		}
		l.closers = append(l.closers, root.Close)
		if name, err = filepath.Rel(within, ref.path); err != nil {
			return nil, err
		}
		fsys = root
	}
	l.sidecar = func() (io.ReadCloser, error) { return openRegular(fsys, name+provenanceSuffix) }
	if info, err := fsys.Stat(name); err == nil && info.IsDir() {
		dir, err := fsys.OpenRoot(name)
		if err != nil {
			return nil, err
		}
		l.closers = append(l.closers, dir.Close)
		l.open = func(name string) (io.ReadCloser, error) { return openRegular(dir, name) }
	} else {
		f, err := openRegular(fsys, name)
		if err != nil {
			return nil, err
		}
		l.closers = append(l.closers, f.Close)
		a, err := openArchive(ctx, f, tempDir, maxBytes)
		if err != nil {
			return nil, err
		}
		l.closers = append(l.closers, a.Close)
		l.open, l.archive = a.open, true
	}
	var index manifest
	if err = l.readJSON("index.json", &index); errors.Is(err, ErrNotFound) {
		err = l.generateManifest(ctx, maxBytes)
	}
	l.index = index.Manifests
	return l, err
}

func (l *local) Close() {
	for _, c := range l.closers {
		_ = c() // nothing was written
	}
}

func (l *local) readJSON(name string, v any) error {
	r, err := l.open(name)
	if err != nil {
		return err
	}
	data, err := readLimited(name, r)
	if err == nil && json.Unmarshal(data, v) != nil {
		return corrupt("%s is not valid", name)
	}
	return err
}

// generateManifest describes an image in the older format with a Docker schema 2 manifest.
func (l *local) generateManifest(ctx context.Context, maxBytes int64) error {
	var images []struct {
		Config           string
		RepoTags, Layers []string
	}
	if err := l.readJSON("manifest.json", &images); errors.Is(err, ErrNotFound) {
		return errors.New("found neither index.json nor manifest.json; use an OCI layout or the output of `docker save`, not `docker export`")
	} else if err != nil {
		return err
	}
	var tags [][]string
	for _, image := range images {
		tags = append(tags, image.RepoTags)
	}
	i, err := selectTag(tags, l.ref)
	if err != nil {
		return err
	}
	l.files = map[v1.Hash]string{}
	var blobs []v1.Descriptor
	content := &boundedReader{ctx: ctx, limit: maxBytes}
	for _, file := range append([]string{images[i].Config}, images[i].Layers...) {
		r, err := l.open(path.Clean(file))
		if err != nil {
			return err
		}
		content.r = r
		h, size, err := v1.SHA256(content)
		r.Close()
		if err != nil {
			return fmt.Errorf("read %s: %w", file, err)
		}
		l.files[h] = path.Clean(file)
		blobs = append(blobs, v1.Descriptor{MediaType: types.DockerLayer, Size: size, Digest: h})
	}
	blobs[0].MediaType = types.DockerConfigJSON
	l.generated, err = json.Marshal(v1.Manifest{SchemaVersion: 2, MediaType: types.DockerManifestSchema2, Config: blobs[0], Layers: blobs[1:]})
	return err
}

// head returns the digest of the image that the reference names.
func (l *local) head() (v1.Hash, error) {
	if l.generated != nil {
		h, _, err := v1.SHA256(bytes.NewReader(l.generated))
		return h, err
	}
	var digests []v1.Hash
	var tags [][]string
	for _, d := range l.index {
		if isAttachment(d) {
			continue
		}
		i := slices.Index(digests, d.Digest)
		if i < 0 {
			i, digests, tags = len(digests), append(digests, d.Digest), append(tags, nil)
		}
		for _, key := range []string{"io.containerd.image.name", "org.opencontainers.image.ref.name"} {
			if tag := d.Annotations[key]; tag != "" {
				tags[i] = append(tags[i], tag)
			}
		}
	}
	i, err := selectTag(tags, l.ref)
	if err != nil {
		return v1.Hash{}, err
	}
	return digests[i], nil
}

// isAttachment recognizes the signatures and attestations that cosign, ORAS and containerd keep
// in a layout's index.
func isAttachment(d v1.Descriptor) bool {
	kind := d.Annotations["kind"]
	return d.ArtifactType != "" && !types.MediaType(d.ArtifactType).IsConfig() ||
		strings.HasPrefix(d.Annotations["org.opencontainers.image.ref.name"], "sha256-") ||
		d.Annotations["io.containerd.manifest.subject"] != "" ||
		strings.HasPrefix(kind, "dev.cosignproject.cosign/") && !strings.HasPrefix(kind, "dev.cosignproject.cosign/image")
}

// selectTag returns the position of the only image that has the reference's tag, if it has one.
func selectTag(images [][]string, ref reference) (int, error) {
	matches := func(tag string) bool {
		have, err1 := name.NewTag(tag)
		want, err2 := name.NewTag(ref.tag)
		return tag == ref.tag || strings.HasSuffix(tag, ":"+ref.tag) || err1 == nil && err2 == nil && have.Name() == want.Name()
	}
	var found []int
	for i, tags := range images {
		if ref.tag == "" || slices.ContainsFunc(tags, matches) {
			found = append(found, i)
		}
	}
	switch all := slices.Concat(images...); {
	case len(found) == 1:
		return found[0], nil
	case len(images) == 0:
		return 0, fmt.Errorf("image %w: %s lists none", ErrNotFound, ref.path)
	case len(found) == 0:
		return 0, fmt.Errorf("tag %q %w; the tags are %q", ref.tag, ErrNotFound, all)
	default:
		return 0, fmt.Errorf("%d images match; use %s:TAG with one of the tags %q", len(found), ref.path, all)
	}
}

func (l *local) manifest(ctx context.Context, h v1.Hash) (io.ReadCloser, error) {
	if l.generated == nil {
		return l.blob(ctx, h)
	}
	return io.NopCloser(bytes.NewReader(l.generated)), nil
}

func (l *local) blob(_ context.Context, h v1.Hash) (io.ReadCloser, error) {
	if file, ok := l.files[h]; ok {
		return l.open(file)
	}
	return l.open(path.Join("blobs", h.Algorithm, h.Hex))
}

// attestations looks beside the image and in its index.
func (l *local) attestations(ctx context.Context, _ v1.Hash) ([][]byte, error) {
	found, err := attachedEnvelopes(ctx, l, slices.DeleteFunc(slices.Clone(l.index), func(d v1.Descriptor) bool { return !isAttachment(d) }))
	if err != nil {
		return nil, err
	}
	r, err := l.sidecar()
	if errors.Is(err, ErrNotFound) {
		return found, nil
	} else if err != nil {
		return nil, err
	}
	data, err := readLimited(l.ref.path+provenanceSuffix, r)
	return append(found, data), err
}
