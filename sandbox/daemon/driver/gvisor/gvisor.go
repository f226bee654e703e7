// Package gvisor runs sandboxes in gVisor, a kernel in user space, by calling runsc.
package gvisor

import (
	"context"
	"fmt"
	"sync"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Config configures the driver. driver.FindTool finds a program whose path is empty.
type Config struct {
	Runsc string // path of runsc
	Init  string // path of creto-sandbox-init
	Node  string // identifies the node across restarts, and among the nodes of a host
}

// flags decide the isolation. Safe defaults are repeated, so that another runsc cannot change them.
func flags(r kind.Resources) []string {
	return []string{
		"--platform=systrap",
		"--network=none",
		"--net-raw=false",
		// The default overlay keeps the guest's files on the host's disk.
		fmt.Sprint("--overlay2=root:memory,size=", driver.DiskSize(r)),
		"--host-uds=none",
		"--host-fifo=none",
		"--allow-suid=false",
		"--allow-flag-override=false",
		"--file-access-mounts=exclusive", // mounts are read-only, so their metadata can be cached
		"--gofer-network-namespace=new",
	}
}

type gvisor struct {
	owner  string
	config Config

	mu     sync.Mutex
	hashed *programs
}

// New returns the gVisor driver. Its Probe method reports problems with the configuration.
func New(config Config) driver.Driver {
	return &gvisor{owner: "gvisor/" + config.Node, config: config}
}

func (*gvisor) Class() kind.Class { return kind.UserspaceKernel }

func (d *gvisor) Probe(ctx context.Context) error {
	p, err := d.programs()
	if err != nil {
		return err
	}
	return p.explain(driver.Boot(ctx, d))
}

func (d *gvisor) Sweep(ctx context.Context) error { return driver.Sweep(ctx, d.owner) }

// programs hashes the binaries again after an upgrade, so that a receipt describes what has run.
func (d *gvisor) programs() (*programs, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var err error
	if d.hashed == nil || d.hashed.changed() {
		d.hashed, err = d.config.inspect()
	}
	return d.hashed, err
}
