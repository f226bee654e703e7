// Package gvisor runs sandboxes in gVisor, a kernel in user space, by calling runsc.
package gvisor

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"

	"github.com/creto-systems/creto/internal/sandboxd/driver"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Config configures the driver. driver.FindTool finds a program whose path is empty.
type Config struct {
	Runsc string // path of runsc
	Init  string // path of creto-sandbox-init
	Node  string // identifies the node across restarts, and among the nodes of a host
}

// flags decide the isolation. Safe defaults are repeated, so that another runsc cannot change them.
var flags = []string{
	"--platform=systrap",
	"--network=none",
	"--net-raw=false",
	"--overlay2=none", // the default overlay keeps the guest's files on the host's disk
	"--host-uds=none",
	"--host-fifo=none",
	"--allow-suid=false",
	"--allow-flag-override=false",
	"--file-access-mounts=exclusive", // mounts are read-only, so their metadata can be cached
	"--gofer-network-namespace=new",
}

// programs are the binaries that the driver runs.
type programs struct {
	runsc, init string
	version     string   // of runsc
	identity    []string // their digests, and the flags
}

type gvisor struct {
	owner    string
	programs func() (*programs, error)
}

// New returns the gVisor driver. Its Probe method reports problems with the configuration.
func New(config Config) driver.Driver {
	return &gvisor{owner: "gvisor/" + config.Node, programs: sync.OnceValues(config.inspect)}
}

func (*gvisor) Class() kind.Class { return kind.UserspaceKernel }

func (d *gvisor) Probe(ctx context.Context) error { return driver.Boot(ctx, d) }

func (d *gvisor) Sweep(ctx context.Context) error { return driver.Sweep(ctx, d.owner) }

func (c Config) inspect() (*programs, error) {
	init, hostErr := driver.CheckHost(c.Init)
	runsc, runscErr := driver.FindStatic(c.Runsc, "runsc")
	if runscErr != nil {
		runscErr = fmt.Errorf("%w; install gVisor's runsc with `make tools`", runscErr)
	}
	if err := errors.Join(hostErr, runscErr); err != nil {
		return nil, err
	}
	p := &programs{runsc: runsc, init: init, version: version(runsc)}
	for _, path := range []string{runsc, init} {
		sum, err := driver.FileDigest(path)
		if err != nil {
			return nil, err
		}
		p.identity = append(p.identity, sum)
	}
	p.identity = append(p.identity, flags...)
	return p, nil
}

// version prefers the module version, because a runsc from `go install` prints none.
func version(runsc string) string {
	if info, err := buildinfo.ReadFile(runsc); err == nil && strings.HasPrefix(info.Main.Version, "v") {
		return info.Main.Version
	}
	out, _ := exec.Command(runsc, "--version").Output()
	line, _, _ := strings.Cut(string(out), "\n")
	if version, ok := strings.CutPrefix(line, "runsc version "); ok {
		return version
	}
	return "unknown"
}
