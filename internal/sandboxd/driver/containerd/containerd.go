// Package containerd runs sandboxes with a containerd runtime, such as runc or Kata Containers, by
// calling ctr. The task's standard input and output are the channel.
package containerd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/sandboxd/driver"
	"github.com/creto-systems/creto/internal/sandboxd/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Defaults of Config.
const (
	DefaultAddress = "/run/containerd/containerd.sock"
	DefaultRuntime = "io.containerd.runc.v2"
)

const (
	callTimeout = time.Minute
	bootIDFile  = "/proc/sys/kernel/random/boot_id"
)

// Config configures the driver. containerd must share the node's mount namespace.
type Config struct {
	Address       string // containerd's socket
	Runtime       string // such as io.containerd.kata-qemu.v2; it decides the isolation class
	RuntimeConfig string // path of Kata's configuration.toml; empty for the runtime's default
	Init          string // path of creto-sandbox-init; empty to use driver.FindTool
	Node          string // identifies the node across restarts, and among the nodes of a host
}

// programs are the binaries that the driver runs.
type programs struct {
	ctr, init string
	version   string   // of containerd
	identity  []string // what decides the isolation besides the OCI specification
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
	return d
}

// classify knows the names that kata-deploy gives to runtimes: io.containerd.kata-VARIANT.v2.
func classify(runtime string) (class kind.Class, needsDisk bool) {
	parts := strings.Split(runtime, ".")
	if len(parts) != 4 || parts[0] != "io" || parts[1] != "containerd" {
		return kind.Container, false
	}
	words := strings.Split(parts[2], "-")
	has := func(word string) bool { return slices.Contains(words, word) }
	switch {
	case words[0] != "kata":
		return kind.Container, false
	case has("snp") || has("tdx") || has("se"):
		return kind.Confidential, true
	default: // qemu-coco-dev uses no confidential hardware
		return kind.VM, has("fc") || has("coco")
	}
}

func (d *containerd) Class() kind.Class { return d.class }

// Probe does not take the runtime's name on trust: a virtual machine must show its own kernel.
func (d *containerd) Probe(ctx context.Context) error {
	var checks []func(context.Context, driver.Instance, *guest.Client) error
	if d.class >= kind.VM {
		checks = append(checks, checkGuest)
	}
	if err := driver.Boot(ctx, d, checks...); err != nil {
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
	p, err := d.programs(ctx)
	if err == nil {
		err = d.remove(ctx, p, "")
	}
	return errors.Join(err, driver.Sweep(ctx, d.owner))
}

// remove deletes a container and its task if they exist. An empty id means all of the driver's.
func (d *containerd) remove(ctx context.Context, p *programs, id string) error {
	list, err := d.call(ctx, p, "containers", "list", "--quiet")
	for container := range strings.FieldsSeq(list) {
		if id != "" && container != id {
			continue
		}
		_, taskErr := d.call(ctx, p, "tasks", "delete", "--force", container) // there may be none
		if _, e := d.call(ctx, p, "containers", "delete", container); e != nil && !strings.Contains(e.Error(), "not found") {
			err = errors.Join(err, taskErr, e)
		}
	}
	return err
}

// programs remembers only a success, because containerd may start after the node.
func (d *containerd) programs(ctx context.Context) (*programs, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.found != nil {
		return d.found, nil
	}
	init, hostErr := driver.CheckHost(d.Init)
	ctr, err := driver.FindTool("ctr")
	if err != nil {
		err = fmt.Errorf("%w; install containerd", err)
	} else if _, err = os.Stat(d.Address); err != nil {
		err = fmt.Errorf("%w; start containerd, or set the address of its socket", err)
	}
	if err := errors.Join(hostErr, err); err != nil {
		return nil, err
	}
	p := &programs{ctr: ctr, init: init, version: "unknown"}
	out, err := d.call(ctx, p, "version")
	if err != nil {
		return nil, err
	}
	_, server, _ := strings.Cut(out, "Server:")
	if words := strings.Fields(server); len(words) > 1 && words[0] == "Version:" {
		p.version = words[1]
	}
	p.identity = []string{d.Runtime, p.version}
	for _, path := range []string{init, d.RuntimeConfig} {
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

func (d *containerd) command(ctx context.Context, p *programs, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.ctr, append([]string{"--address", d.Address, "--namespace", d.namespace, "--connect-timeout", "5s"}, args...)...)
	// The node's environment can hold credentials. Newer versions of ctr would print warnings.
	cmd.Env = []string{"CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=1"}
	return cmd
}

func (d *containerd) call(ctx context.Context, p *programs, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := d.command(ctx, p, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	if err != nil {
		return "", fmt.Errorf("ctr %s: %w", strings.Join(args, " "), err)
	}
	return string(out), nil
}
