// Package containerd runs sandboxes with a containerd runtime, such as runc or Kata Containers,
// through containerd's API. The task's standard input and output are the channel.
package containerd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Defaults of Config.
const (
	DefaultAddress = "/run/containerd/containerd.sock"
	DefaultRuntime = "io.containerd.runc.v2"
)

const bootIDFile = "/proc/sys/kernel/random/boot_id"

// Config configures the driver. containerd must share the node's mount namespace.
type Config struct {
	Address       string // containerd's socket
	Runtime       string // such as io.containerd.kata-qemu-runtime-rs.v2; it decides the isolation class
	RuntimePath   string // absolute path of the shim; empty to find it by the runtime's name
	RuntimeConfig string // absolute path of Kata's configuration.toml; empty for the runtime's default
	RootDisk      bool   // pass the image as a block device, whatever the runtime's name
	Init          string // path of creto-sandbox-init; empty to use driver.FindTool
	Node          string // identifies the node across restarts, and among the nodes of a host
}

// programs are the binaries that the driver runs.
type programs struct {
	init         string
	shim, config string   // see Config.runtimeFiles
	version      string   // of containerd
	identity     []string // what decides the isolation besides the OCI specification
}

type containerd struct {
	Config
	owner     string
	namespace string // holds only this driver's containers
	class     kind.Class
	needsDisk bool // the guest cannot mount a directory of the host

	mu    sync.Mutex
	found *programs
}

// New returns the containerd driver. Its Probe method reports problems with the configuration.
func New(config Config) driver.Driver {
	config.Address, config.Runtime = cmp.Or(config.Address, DefaultAddress), cmp.Or(config.Runtime, DefaultRuntime)
	d := &containerd{Config: config, owner: "containerd/" + config.Runtime + "/" + config.Node}
	sum := sha256.Sum256([]byte(d.owner))
	d.namespace = fmt.Sprintf("creto-%x", sum[:6])
	d.class, d.needsDisk = classify(config.Runtime)
	d.needsDisk = d.needsDisk || config.RootDisk
	return d
}

func (d *containerd) Class() kind.Class { return d.class }

// Probe does not take the runtime's name on trust: a virtual machine must show its own kernel.
func (d *containerd) Probe(ctx context.Context) error {
	var checks []func(context.Context, driver.Instance, *guest.Client) error
	if d.class >= kind.VM {
		checks = append(checks, checkGuest)
	}
	if err := driver.Boot(ctx, d, checks...); err != nil {
		if d.class >= kind.VM && strings.Contains(err.Error(), "binary not installed") {
			err = fmt.Errorf("%w; install this runtime in %s, or set runtime_path and runtime_config", err, kataDir)
		}
		return fmt.Errorf("runtime %s cannot provide %s isolation: %w", d.Runtime, d.class, err)
	}
	return nil
}

func checkGuest(ctx context.Context, instance driver.Instance, client *guest.Client) error {
	host, err := os.ReadFile(bootIDFile)
	if err != nil {
		return err
	}
	own, _, err := client.ReadFile(ctx, bootIDFile, 0)
	switch {
	case err != nil || len(own) != len(host):
		return fmt.Errorf("read the guest's boot ID: %w", cmp.Or(err, errors.New("it is not a UUID")))
	case bytes.Equal(own, host):
		return errors.New("the test sandbox ran on the host's kernel")
	case instance.Usage().Memory == 0:
		return errors.New("the virtual machine is outside the cgroup that meters it; set sandbox_cgroup_only = true in Kata's configuration")
	}
	return nil
}

// Sweep cleans up the host even if containerd is down.
func (d *containerd) Sweep(ctx context.Context) error {
	ids, err := d.list(ctx)
	for _, id := range ids {
		err = errors.Join(err, d.remove(ctx, id))
	}
	return errors.Join(err, driver.Sweep(ctx, d.owner))
}

// programs remembers only a success, because containerd may start after the node.
func (d *containerd) programs(ctx context.Context) (*programs, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.found != nil {
		return d.found, nil
	}
	init, hostErr := driver.CheckHost(d.Init)
	version, err := d.version(ctx)
	if err != nil {
		err = fmt.Errorf("%w; start containerd, or set the address of its socket", err)
	}
	if err := errors.Join(hostErr, err); err != nil {
		return nil, err
	}
	p := &programs{init: init, version: version, identity: []string{d.Runtime, version}}
	p.shim, p.config = d.runtimeFiles(kataDir)
	if d.needsDisk {
		p.identity = append(p.identity, "root disk")
	}
	for _, path := range append([]string{init, p.shim, p.config}, dropIns(p.config)...) {
		if path != "" {
			sum, err := driver.FileDigest(path)
			if err != nil {
				return nil, err
			}
			p.identity = append(p.identity, sum)
		}
	}
	d.found = p
	return p, nil
}
