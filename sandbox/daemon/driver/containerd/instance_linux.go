package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	// vmGrace is how long a virtual machine may take to shut down before it is killed.
	vmGrace = 5 * time.Second
	// exitGrace is how long containerd may then take to report the exit and delete the container.
	exitGrace = 10 * time.Second
)

// overhead is the host's memory allowance for the guest's kernel, the hypervisor and the shim. The
// guest enforces the sandbox's own limit. A confidential guest occupies all of its memory, which
// includes Kata's default of 2 GiB.
var overhead = map[kind.Class]uint64{kind.VM: 512 << 20, kind.Confidential: 2560 << 20}

type instance struct {
	driver   *containerd
	programs *programs
	name     string
	bundle   *driver.Bundle
	channel  *fifos
	disk     *os.File // nil if the root is a shared directory
	runtime  kind.Runtime
	abandon  context.CancelFunc // stops waiting for containerd

	done   chan struct{}
	end    kind.End // set before done is closed
	detail string

	mu        sync.Mutex
	destroyed bool
}

// Start returns while the instance is still booting.
func (d *containerd) Start(ctx context.Context, spec driver.Spec) (driver.Instance, error) {
	p, err := d.programs(ctx)
	if err != nil {
		return nil, err
	}
	if d.needsDisk && len(spec.Rootfs.HostDirs) > 0 {
		return nil, fmt.Errorf("runtime %s cannot share the host's directories; use an OCI image instead of the host image", d.Runtime)
	}
	onHost := spec
	onHost.Resources.Memory = min(spec.Resources.Memory+overhead[d.class], kind.MaxMemory)
	bundle, err := driver.NewBundle(d.owner, onHost)
	if err != nil {
		return nil, err
	}
	i := &instance{driver: d, programs: p, name: spec.Name, bundle: bundle, done: make(chan struct{})}
	if err := i.start(ctx, spec); err != nil {
		return nil, errors.Join(fmt.Errorf("start %s: %w", d.Runtime, err), bundle.Destroy(context.WithoutCancel(ctx)))
	}
	return i, nil
}

func (i *instance) start(ctx context.Context, spec driver.Spec) (err error) {
	d := i.driver
	// The runtime gets a subgroup, because it deletes its group at exit and Kata renames it.
	options := driver.OCIOptions{Rootfs: i.bundle.Rootfs, Init: i.programs.init, Cgroup: i.bundle.Cgroup.Path() + "/task", SharedKernel: d.class < kind.VM}
	if options.WritableRoot = options.SharedKernel && !d.needsDisk && !spec.ReadOnly; options.WritableRoot {
		if err := i.bundle.MakeWritable(spec); err != nil {
			return err
		}
	}
	oci := ociSpec(spec, options)
	if d.needsDisk {
		if i.disk, err = moveRootToDisk(ctx, oci); err != nil {
			return fmt.Errorf("create the root disk: %w", err)
		}
	}
	filter, _ := json.Marshal(oci.Linux.Seccomp) // these types cannot fail
	config, _ := json.Marshal(oci)
	i.runtime = kind.Runtime{
		Name: d.Runtime, Version: "containerd " + i.programs.version,
		Config: driver.ConfigDigest(spec, options, append([]string{string(filter)}, i.programs.identity...)...),
	}
	if err = ctx.Err(); err == nil {
		i.channel, err = newFIFOs(i.bundle.Dir)
	}
	if err != nil {
		i.disk.Close()
		return err
	}
	ctx, i.abandon = context.WithCancel(context.WithoutCancel(ctx))
	go i.run(ctx, config)
	return nil
}

// run runs the task, deletes it, and records why it ended.
func (i *instance) run(ctx context.Context, spec []byte) {
	defer close(i.done)
	defer i.abandon()
	finishStderr := i.channel.captureStderr()
	cause := i.driver.withClient(ctx, func(ctx context.Context, c *client) error {
		if err := i.createTask(ctx, c, spec); err != nil {
			return err
		}
		return i.runTask(ctx, c)
	})
	i.channel.stdin.Close()          // completes the CloseIO of runTask
	_ = i.driver.remove(ctx, i.name) // Destroy tries again and reports a failure
	i.bundle.Cgroup.Kill()
	i.end, i.detail = kind.EndCrashed, cause.Error()
	if text := finishStderr(); text != "" {
		i.detail += fmt.Sprintf(": %q", text)
	}
	if i.bundle.Cgroup.OOMKilled() {
		i.end, i.detail = kind.EndMemory, "the kernel killed it"
	}
	i.channel.Close()
}

func (i *instance) Channel() io.ReadWriteCloser { return i.channel }
func (i *instance) Runtime() kind.Runtime       { return i.runtime }
func (i *instance) Usage() driver.Usage         { return i.bundle.Cgroup.Usage() }
func (i *instance) Done() <-chan struct{}       { return i.done }

func (i *instance) Cause() (end kind.End, detail string) {
	select {
	case <-i.done:
		return i.end, i.detail
	default:
		return end, ""
	}
}

func (i *instance) Destroy(ctx context.Context) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.destroyed {
		return nil // another instance may have the name by now
	}
	i.channel.Close()
	killAt := time.Now()
	if i.driver.class >= kind.VM { // Kata's shim is in the cgroup, and has mounts to remove
		killAt = killAt.Add(vmGrace)
	}
	// A booting runtime can still add processes to the cgroup.
	for running := true; running; {
		if late := time.Since(killAt); late >= exitGrace {
			i.abandon()
		} else if late >= 0 {
			i.bundle.Cgroup.Kill()
		}
		select {
		case <-i.done:
			running = false
		case <-ctx.Done():
			i.bundle.Cgroup.Kill()
			return fmt.Errorf("wait for the task to exit: %w", ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
	err := errors.Join(i.driver.remove(ctx, i.name), i.bundle.Destroy(ctx))
	i.disk.Close() // only now may another sandbox get the device's number
	i.destroyed = err == nil
	return err
}
