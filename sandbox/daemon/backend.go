package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/driver/containerd"
	"github.com/creto-systems/creto/sandbox/daemon/driver/gvisor"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	gvisorBackend     = "gvisor"
	containerdBackend = "containerd"
)

// ErrNoBackend is wrapped by the error of a node on whose host no backend works. Each further line
// of that error is a problem and its fix.
var ErrNoBackend = errors.New("this host cannot run sandboxes")

// Backend configures one way to isolate sandboxes.
type Backend struct {
	Type          string `yaml:"type"`
	Init          string `yaml:"init"`           // path of creto-sandbox-init
	Runsc         string `yaml:"runsc"`          // gvisor
	Address       string `yaml:"address"`        // containerd
	Runtime       string `yaml:"runtime"`        // containerd
	RuntimePath   string `yaml:"runtime_path"`   // containerd
	RuntimeConfig string `yaml:"runtime_config"` // containerd
	RootDisk      bool   `yaml:"root_disk"`      // containerd
}

// check returns the key that is wrong, and why.
func (b Backend) check() (key, problem string) {
	switch {
	case b.Type != gvisorBackend && b.Type != containerdBackend:
		return "type", "expected gvisor or containerd"
	case b.Type == gvisorBackend && b.Address != "":
		return "address", "only type containerd has this setting"
	case b.Type == gvisorBackend && b.Runtime != "":
		return "runtime", "only type containerd has this setting"
	case b.Type == gvisorBackend && b.RuntimeConfig != "":
		return "runtime_config", "only type containerd has this setting"
	case b.Type == gvisorBackend && b.RuntimePath != "":
		return "runtime_path", "only type containerd has this setting"
	case b.Type == gvisorBackend && b.RootDisk:
		return "root_disk", "only type containerd has this setting"
	case b.Type == containerdBackend && b.Runsc != "":
		return "runsc", "only type gvisor has this setting"
	case b.Type == containerdBackend && b.Runtime == "":
		return "runtime", "name the runtime, such as io.containerd.kata-qemu-runtime-rs.v2"
	case b.RuntimePath != "" && b.RuntimeConfig == "" && strings.HasPrefix(b.Runtime, "io.containerd.kata-"):
		return "runtime_path", "also set runtime_config, or Kata starts its default hypervisor"
	}
	return "", ""
}

// String returns the backend's type, and for containerd its runtime.
func (b Backend) String() string {
	if b.Runtime != "" {
		return b.Type + " " + b.Runtime
	}
	return b.Type
}

// Driver returns the backend's driver. What it starts belongs to owner, and only a driver of the
// same owner sweeps it.
func (b Backend) Driver(owner string) driver.Driver {
	if b.Type == containerdBackend {
		return containerd.New(containerd.Config{
			Address: b.Address, Runtime: b.Runtime, RuntimePath: b.RuntimePath, RuntimeConfig: b.RuntimeConfig, RootDisk: b.RootDisk,
			Init: b.Init, Node: owner,
		})
	}
	return gvisor.New(gvisor.Config{Runsc: b.Runsc, Init: b.Init, Node: owner})
}

// Diagnose boots a sandbox. It returns the backend's isolation, and each thing that the host lacks
// with its fix.
func (b Backend) Diagnose(ctx context.Context) (class kind.Class, problems []string) {
	d := b.Driver("doctor")
	if err := d.Probe(ctx); err != nil {
		problems = strings.Split(err.Error(), "\n")
	}
	return d.Class(), problems
}

// backends are the drivers that work on this host.
type backends struct {
	drivers []driver.Driver // one per class, ascending
	failed  []failedBackend
}

type failedBackend struct {
	class kind.Class
	err   error
}

// probeBackends sweeps every backend, and keeps the first of each class that can boot a sandbox.
func probeBackends(ctx context.Context, list []Backend, open func(Backend) driver.Driver, log *slog.Logger) (*backends, error) {
	found := new(backends)
	var errs []error
	for _, b := range list {
		d := open(b)
		sweepErr := d.Sweep(ctx)
		if slices.ContainsFunc(found.drivers, func(other driver.Driver) bool { return other.Class() == d.Class() }) {
			log.Warn("backend not used; an earlier one has the same isolation", "backend", b.String())
			continue
		}
		if err := d.Probe(ctx); err != nil {
			err = fmt.Errorf("%s: %w", b, err)
			errs, found.failed = append(errs, err), append(found.failed, failedBackend{d.Class(), err})
			continue
		}
		if sweepErr != nil {
			log.Error("sandboxes of an earlier run not removed", "backend", b.String(), "err", sweepErr)
		}
		log.Info("backend works", "backend", b.String(), "isolation", d.Class().String())
		found.drivers = append(found.drivers, d)
	}
	if len(found.drivers) == 0 {
		return nil, errors.Join(ErrNoBackend, errors.Join(errs...))
	}
	for _, err := range errs {
		log.Error("backend does not work", "err", err)
	}
	slices.SortFunc(found.drivers, func(a, b driver.Driver) int { return cmp.Compare(a.Class(), b.Class()) })
	return found, nil
}

// atLeast returns the weakest driver that isolates as strongly as class.
func (b *backends) atLeast(class kind.Class) (driver.Driver, error) {
	for _, d := range b.drivers {
		if d.Class() >= class {
			return d, nil
		}
	}
	err := fmt.Errorf("the node has no backend with isolation %s or stronger", class)
	for _, f := range b.failed {
		if f.class >= class {
			err = fmt.Errorf("%w; %w", err, f.err)
		}
	}
	return nil, err
}
