package driver

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/internal/cgroups"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// bundleRoot is short, because runsc creates a Unix socket in each bundle.
const bundleRoot = "/run/creto-sandbox"

var instanceName = regexp.MustCompile(`^[a-z0-9-]{1,64}$`)

// Bundle is what an instance occupies on the host.
type Bundle struct {
	Dir    string // a private tmpfs, for the runtime's configuration and state
	Rootfs string // the image, with mount points and files in /etc added; read-only until MakeWritable
	Cgroup *Cgroup
}

func ownerPrefix(owner string) string {
	sum := sha256.Sum256([]byte(owner))
	return fmt.Sprintf("%x-", sum[:4])
}

func openBundle(name string) *Bundle {
	dir := filepath.Join(bundleRoot, name)
	return &Bundle{Dir: dir, Rootfs: filepath.Join(dir, "rootfs"), Cgroup: openCgroup(cgroups.Host(), name)}
}

// NewBundle prepares the host for an instance. owner is any text that identifies the driver and its
// node across restarts. An empty spec.Rootfs.Dir means an empty image.
func NewBundle(owner string, spec Spec) (*Bundle, error) {
	if !instanceName.MatchString(spec.Name) {
		return nil, fmt.Errorf("instance name %q must match %s", spec.Name, instanceName())
	}
	if err := spec.Resources.Check(); err != nil {
		return nil, err
	}
	b := openBundle(ownerPrefix(owner) + spec.Name)
	if err := os.MkdirAll(bundleRoot, 0o700); err != nil {
		return nil, err
	}
	if err := os.Mkdir(b.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create instance %s: %w", spec.Name, err)
	}
	if err := b.create(spec); err != nil {
		_ = b.unmount()
		dirs := glob(b.Cgroup.dir("*"))
		for _, dir := range dirs {
			_ = os.Remove(dir) // no process has joined
		}
		return nil, err
	}
	return b, nil
}

func (b *Bundle) create(spec Spec) error {
	if err := b.mount(spec.Rootfs); err != nil {
		return err
	}
	err := b.Cgroup.create(spec.Resources)
	if err == nil && !b.Cgroup.tree.V2 {
		err = b.Cgroup.watchOOM()
	}
	if err != nil {
		return fmt.Errorf("create a cgroup: %w; sandboxes need the cpu, memory and pids controllers, writable below %s", err, cgroups.Mount)
	}
	return nil
}

// Destroy kills the processes in the cgroup and removes the bundle. It can be repeated.
func (b *Bundle) Destroy(ctx context.Context) error {
	if err := b.Cgroup.remove(ctx); err != nil {
		return err
	}
	return b.unmount()
}

func (b *Bundle) unmount() error {
	detach(b.Dir)
	if err := os.Remove(b.Dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Sweep destroys all bundles of an owner.
func Sweep(ctx context.Context, owner string) error {
	pattern := ownerPrefix(owner) + "*"
	dirs := glob(filepath.Join(bundleRoot, pattern))
	groups := glob(openCgroup(cgroups.Host(), pattern).dir("*"))
	var names []string
	for _, path := range append(dirs, groups...) {
		names = append(names, filepath.Base(path))
	}
	slices.Sort(names)
	var errs []error
	for _, name := range slices.Compact(names) {
		errs = append(errs, openBundle(name).Destroy(ctx))
	}
	return errors.Join(errs...)
}
