package image

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Sources lists where a node may read images. Tenant admins write templates, and the node reads
// with its own privileges and credentials, so the zero value allows nothing.
type Sources struct {
	Registries  []string `yaml:"registries"`  // HOST[:PORT], optionally with a repository prefix
	Directories []string `yaml:"directories"` // absolute; layouts and archives at any depth
	Host        bool     `yaml:"host"`        // the development image
	Any         bool     `yaml:"-"`           // everything, for a developer's own machine
}

// Limits bound one image. Zero fields have defaults.
type Limits struct {
	Bytes  int64 // of all layers, uncompressed
	Files  int   // in all layers, including directories and links
	Layers int
}

const (
	defaultMaxBytes  = 16 << 30
	defaultMaxFiles  = 1_000_000
	defaultMaxLayers = 128
)

// Config configures a Store.
type Config struct {
	Dir     string // used by one process at a time
	Sources Sources
	Limits  Limits
	// Transport reaches registries. The default uses the proxy of the environment.
	Transport http.RoundTripper
}

// Prepared is an image that is ready to run.
type Prepared struct {
	Rootfs     driver.Rootfs
	Provenance string // hexadecimal SHA-256 of the verified SLSA statement, if the template requires one
}

// Store keeps unpacked images. It is safe for concurrent use.
//
// An image is built in tmp/ and renamed to sha256/DIGEST when it is verified and on disk. That
// directory holds rootfs/, the image's environment and the provenance that was accepted for it.
type Store struct {
	images, temp string
	sources      Sources
	limits       Limits
	transport    http.RoundTripper

	mu   sync.Mutex
	busy map[string]chan struct{} // by digest; closed when the holder is done
}

// NewStore opens a store and removes what an interrupted process left in it.
func NewStore(c Config) (*Store, error) {
	if c.Dir == "" || min(c.Limits.Bytes, int64(c.Limits.Files), int64(c.Limits.Layers)) < 0 {
		return nil, errors.New("the image store needs a directory and limits that are not negative")
	}
	dir, err := filepath.Abs(c.Dir)
	if err != nil {
		return nil, err
	}
	s := &Store{
		images: filepath.Join(dir, "sha256"), temp: filepath.Join(dir, "tmp"), busy: map[string]chan struct{}{},
		sources: Sources{Host: c.Sources.Host, Any: c.Sources.Any}, transport: cmp.Or(c.Transport, outproxy.Default()),
		limits: Limits{cmp.Or(c.Limits.Bytes, defaultMaxBytes), cmp.Or(c.Limits.Files, defaultMaxFiles), cmp.Or(c.Limits.Layers, defaultMaxLayers)},
	}
	for _, entry := range c.Sources.Registries {
		host, prefix, _ := strings.Cut(entry, "/")
		registry, err := name.NewRegistry(host, name.StrictValidation)
		if err != nil || strings.Contains(entry, "*") || strings.ContainsAny(prefix, ":@") || strings.HasSuffix(host, ":") {
			return nil, fmt.Errorf("image registry %q is not HOST[:PORT][/PREFIX]", entry)
		}
		s.sources.Registries = append(s.sources.Registries, strings.TrimSuffix(registry.Name()+"/"+prefix, "/"))
	}
	for _, entry := range c.Sources.Directories {
		if !filepath.IsAbs(entry) {
			return nil, fmt.Errorf("image directory %q is not an absolute path", entry)
		}
		s.sources.Directories = append(s.sources.Directories, filepath.Clean(entry))
	}
	if err := errors.Join(os.RemoveAll(s.temp), os.MkdirAll(s.temp, 0o700), os.MkdirAll(s.images, 0o700)); err != nil {
		return nil, fmt.Errorf("open image store: %w", err)
	}
	return s, nil
}

// allow checks a reference. For a local image, it returns the directory that confines it.
func (s *Sources) allow(r reference) (dir string, err error) {
	var setting, value string
	switch {
	case r.path != "" && !filepath.IsAbs(r.path):
		return "", errors.New("the path of a local image must be absolute")
	case s.Any:
		return "", nil
	case r.remote != nil:
		if slices.ContainsFunc(s.Registries, func(prefix string) bool { return within(r.remote.Context().Name(), prefix) }) {
			return "", nil
		}
		setting, value = "registries", r.remote.Context().Name()
	case r.path != "":
		if i := slices.IndexFunc(s.Directories, func(dir string) bool { return within(r.path, dir) }); i >= 0 {
			return s.Directories[i], nil
		}
		setting, value = "directories", filepath.Dir(r.path)
	case s.Host:
		return "", nil
	default:
		return "", fmt.Errorf("%w; set images.host in the node's configuration", ErrNotAllowed)
	}
	return "", fmt.Errorf("%w; add %s to images.%s in the node's configuration", ErrNotAllowed, value, setting)
}

// Prepare returns the root file system of a template, and fetches it unless the store has it. Only
// ctx limits the time that a download takes.
func (s *Store) Prepare(ctx context.Context, t *kind.TemplateBody) (*Prepared, error) {
	p, err := s.prepare(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("image %q: %w", t.Image, err)
	}
	return p, nil
}

func (s *Store) prepare(ctx context.Context, t *kind.TemplateBody) (*Prepared, error) {
	ref, err := parseReference(t.Image)
	if err != nil {
		return nil, err
	}
	confined, err := s.sources.allow(ref)
	if err != nil {
		return nil, err
	}
	h := hashOf(t.Digest)
	if d, ok := ref.remote.(name.Digest); ok && d.DigestStr() != h.String() {
		return nil, fmt.Errorf("the template has another digest, %s", h)
	}
	for wait := s.tryLock(h.Hex); wait != nil; wait = s.tryLock(h.Hex) {
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	defer s.unlock(h.Hex)
	if t.Image == Host {
		return s.prepareHost(ctx, t)
	}

	// The source is opened only if the store lacks something.
	var src source
	open := sync.OnceValues(func() (source, error) {
		if ref.remote != nil {
			return openRepository(ref.remote.Context(), s.transport)
		}
		l, err := openLocal(ctx, ref, confined, s.temp, s.limits.Bytes)
		if err == nil {
			src = l
		}
		return l, err
	})
	defer func() {
		if src != nil {
			src.Close()
		}
	}()

	dir := filepath.Join(s.images, h.Hex)
	p := &Prepared{Rootfs: driver.Rootfs{Dir: filepath.Join(dir, "rootfs")}}
	saved := filepath.Join(dir, fmt.Sprintf("provenance-%x", sha256.Sum256(slices.Concat(t.BuilderKey, []byte(t.Builder)))))
	var fetched []byte
	if t.Builder != "" || len(t.BuilderKey) > 0 {
		if fetched, p.Provenance, err = verifyProvenance(ctx, t, saved, open); err != nil {
			return nil, err
		}
	}
	if _, err := os.Stat(dir); err != nil {
		src, err := open()
		if err != nil {
			return nil, err
		}
		if err := s.build(dir, func(u *unpacker, temp string) error { return s.unpack(ctx, src, h, u, temp) }); err != nil {
			return nil, err
		}
	}
	if err := setOwner(dir); err != nil {
		return nil, err
	}
	if fetched != nil {
		if err := os.WriteFile(saved, fetched, 0o600); err != nil { // a torn file is fetched again
			return nil, err
		}
	}
	p.Rootfs.WorkDir = loadWorkDir(ctx, dir, h, open)
	env, err := os.ReadFile(filepath.Join(dir, "env.json"))
	if err != nil {
		return nil, err
	}
	return p, json.Unmarshal(env, &p.Rootfs.Env)
}

// verifyProvenance tries the saved document before those of the source. It returns a document only
// if it fetched one.
func verifyProvenance(ctx context.Context, t *kind.TemplateBody, saved string, open func() (source, error)) (fetched []byte, statement string, err error) {
	q := &requirement{image: hashOf(t.Digest), builder: t.Builder}
	if q.verify, err = parseBuilderKey(t.BuilderKey); err != nil {
		return nil, "", err
	}
	if document, err := os.ReadFile(saved); err == nil {
		if _, statement, err := q.find([][]byte{document}); err == nil {
			return nil, statement, nil
		}
	}
	src, err := open()
	if err != nil {
		return nil, "", err
	}
	documents, err := src.attestations(ctx, q.image)
	if err != nil {
		return nil, "", fmt.Errorf("fetch provenance: %w", err)
	}
	return q.find(documents)
}

// prepareHost keeps its root in tmp/, so that each start of the node copies the host's files again.
func (s *Store) prepareHost(ctx context.Context, t *kind.TemplateBody) (*Prepared, error) {
	if t.Builder != "" {
		return nil, fmt.Errorf("%w: the host image has none", ErrNoProvenance)
	}
	host, err := describeHost(ctx)
	if err != nil {
		return nil, err
	}
	if host.digest() != t.Digest {
		return nil, fmt.Errorf("this node's Python (%s) is not the one that the template pins; set the template again on this host, with the same PATH", host.python)
	}
	dir := filepath.Join(s.temp, "host-"+hashOf(t.Digest).Hex)
	if _, err := os.Stat(dir); err != nil {
		if err := s.build(dir, func(u *unpacker, _ string) error { return host.build(u) }); err != nil {
			return nil, err
		}
	}
	if err := setOwner(dir); err != nil {
		return nil, err
	}
	return &Prepared{Rootfs: driver.Rootfs{Dir: filepath.Join(dir, "rootfs"), Env: host.env(), HostDirs: host.dirs}}, nil
}

// build creates dir completely or not at all.
func (s *Store) build(dir string, fill func(u *unpacker, temp string) error) error {
	temp, err := os.MkdirTemp(s.temp, "unpack-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	u, err := newUnpacker(filepath.Join(temp, "rootfs"), s.limits)
	if err != nil {
		return err
	}
	defer u.root.Close()
	if err := fill(u, temp); err != nil {
		return err
	}
	return os.Rename(temp, dir)
}

func (s *Store) unpack(ctx context.Context, src source, h v1.Hash, u *unpacker, temp string) error {
	m, c, err := readImage(ctx, src, h)
	if err != nil {
		return err
	}
	if len(m.Layers) > s.limits.Layers {
		return fmt.Errorf("%w: it has %d layers, and the limit is %d", ErrTooLarge, len(m.Layers), s.limits.Layers)
	}
	left := s.limits.Bytes
	for _, d := range m.Layers {
		if left -= max(d.Size, 0); left < 0 {
			return tooManyBytes(s.limits.Bytes)
		}
	}
	for i, d := range m.Layers {
		blob, err := src.blob(ctx, d.Digest)
		if err == nil {
			err = u.applyBlob(ctx, blob, d, c.RootFS.DiffIDs[i])
			blob.Close()
		}
		if err != nil {
			return fmt.Errorf("layer %d of %d: %w", i+1, len(m.Layers), err)
		}
	}
	env, err := json.Marshal(c.Config.Env)
	if err := errors.Join(err, os.WriteFile(filepath.Join(temp, "env.json"), env, 0o600), saveWorkDir(temp, c)); err != nil {
		return err
	}
	return syncTree(temp)
}

// syncTree flushes files concurrently, so that the file system can combine their journal commits.
func syncTree(dir string) error {
	var g errgroup.Group
	g.SetLimit(32)
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.Type() == fs.ModeSymlink {
			return err
		}
		g.Go(func() error {
			f, err := os.Open(name)
			if err != nil {
				return err
			}
			return errors.Join(f.Sync(), f.Close())
		})
		return nil
	})
	return errors.Join(err, g.Wait())
}

// Prune removes the images whose digests are not in keep, except those that are being prepared.
// keep must include the images of running instances.
func (s *Store) Prune(keep []nhi.Digest) error {
	entries, err := os.ReadDir(s.images)
	for _, e := range entries {
		if slices.ContainsFunc(keep, func(d nhi.Digest) bool { return hashOf(d).Hex == e.Name() }) || s.tryLock(e.Name()) != nil {
			continue
		}
		// The rename keeps a crash from leaving part of an image under its digest.
		trash := filepath.Join(s.temp, "prune-"+e.Name())
		if e := os.Rename(filepath.Join(s.images, e.Name()), trash); !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e, os.RemoveAll(trash))
		}
		s.unlock(e.Name())
	}
	return err
}

// tryLock returns nil if it locked the digest, and otherwise a channel to wait on.
func (s *Store) tryLock(digest string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := s.busy[digest]
	if wait == nil {
		s.busy[digest] = make(chan struct{})
	}
	return wait
}

func (s *Store) unlock(digest string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.busy[digest])
	delete(s.busy, digest)
}
