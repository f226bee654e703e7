package containerd

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/driver/drivertest"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/lane"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// startContainerd starts a private containerd. Its runtime kata is the runc shim under another name.
func startContainerd(t testing.TB) Config {
	lane.Root(t)
	program, shim := lane.Program(t, "containerd"), lane.Program(t, "containerd-shim-runc-v2")
	runc := lane.Program(t, "runc")
	dir := must(os.MkdirTemp("", "ctd")) // short, for the sockets
	t.Cleanup(func() { check(os.RemoveAll(dir)) })
	for name, target := range map[string]string{"containerd-shim-runc-v2": shim, "containerd-shim-kata-v2": shim, "runc": runc} {
		check(os.Symlink(target, filepath.Join(dir, name)))
	}
	check(os.WriteFile(dir+"/config.toml", fmt.Appendf(nil, `version = 2
root = "%[1]s/root"
state = "%[1]s/state"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.zfs"]
grpc.address = "%[1]s/sock"
`, dir), 0o600))
	cmd := exec.Command(program, "--config", dir+"/config.toml", "--log-level", "error")
	var log strings.Builder
	cmd.Env, cmd.Stderr = []string{"PATH=" + dir}, &log
	check(cmd.Start())
	t.Cleanup(func() {
		check(cmd.Process.Signal(syscall.SIGTERM))
		if _ = cmd.Wait(); t.Failed() {
			t.Log(log.String())
		}
	})
	drivertest.Eventually(t, "containerd listens", func() bool {
		conn, err := net.Dial("unix", dir+"/sock")
		return err == nil && conn.Close() == nil
	})
	return Config{Address: dir + "/sock", Init: drivertest.Init(t), Node: rand.Text()}
}

func newDriver(t testing.TB, c Config) *containerd {
	d := New(c).(*containerd)
	t.Cleanup(func() { _ = os.Remove("/run/containerd/runc/" + d.namespace) }) // runc's empty state directory
	return d
}

func TestSandbox24Containerd(t *testing.T) {
	lane.System(t)
	config, rootfs := startContainerd(t), drivertest.Rootfs(t)
	with := func(runtime string) *containerd {
		c := config
		c.Runtime = runtime
		return newDriver(t, c)
	}
	d := with("")
	gone := func(t *testing.T, d *containerd, name string) {
		t.Helper()
		if list := must(d.list(t.Context())); slices.Contains(list, name) {
			t.Errorf("got containers %q, want %s deleted", list, name)
		}
		drivertest.Eventually(t, "nothing is left of "+name, func() bool { return len(drivertest.Leftovers(name)) == 0 })
	}

	t.Run("Conformance", func(t *testing.T) { drivertest.Run(t, d) })
	t.Run("NodeCrash", func(t *testing.T) {
		s := drivertest.Start(t, d, rootfs, kind.Resources{})
		s.Expect(t, "awk '/^(NoNewPrivs|Seccomp):/ { print $2 }' /proc/self/status", "1\n2")
		check(s.Channel().Close())
		s.AwaitEnd(t)
		check(with("").Sweep(t.Context()))
		gone(t, d, s.Name)
	})
	t.Run("ClosedBeforeCreation", func(t *testing.T) {
		i := must(d.Start(t.Context(), driver.Spec{Name: "test-" + strings.ToLower(rand.Text()), Rootfs: rootfs, Resources: kind.DefaultResources()}))
		check(i.Channel().Close())
		if _, detail := (&drivertest.Sandbox{Instance: i}).AwaitEnd(t); !strings.Contains(detail, "exited with status 0") {
			t.Errorf("got %q, want the sandbox to start and exit", detail)
		}
		check(i.Destroy(t.Context()))
	})
	t.Run("LostConnection", func(t *testing.T) {
		s := drivertest.Start(t, d, rootfs, kind.Resources{})
		s.Instance.(*instance).abandon()
		if end, detail := s.AwaitEnd(t); end != kind.EndCrashed {
			t.Errorf("got %v (%s), want %v", end, detail, kind.EndCrashed)
		}
		check(s.Destroy(t.Context()))
		gone(t, d, s.Name)
	})
	t.Run("Sweep", func(t *testing.T) {
		other := config
		other.Node += "2"
		neighbour := newDriver(t, other)
		// A node that crashed deletes nothing, so this one loses its socket before the sweep. If both
		// deleted the task at once, containerd could leave its shim running.
		crashed := config
		crashed.Address += "-link"
		check(os.Symlink(config.Address, crashed.Address))
		s, kept := drivertest.Start(t, newDriver(t, crashed), rootfs, kind.Resources{}), drivertest.Start(t, neighbour, rootfs, kind.Resources{})
		check(os.Remove(crashed.Address))
		defer func() { check(os.Symlink(config.Address, crashed.Address)) }() // for the sandbox's cleanup
		check(with("").Sweep(t.Context()))
		s.AwaitEnd(t)
		gone(t, d, s.Name)
		kept.Expect(t, "echo alive", "alive")
	})
	t.Run("RefusesVM", func(t *testing.T) {
		for runtime, want := range map[string]string{"io.containerd.kata.v2": "ran on the host's kernel", "io.containerd.kata-missing.v2": "set runtime_path"} {
			if err := with(runtime).Probe(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", runtime, err, want)
			}
		}
		missing := config
		missing.Address += "-missing"
		if err := New(missing).Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "start containerd") {
			t.Errorf("got %v, want advice to start containerd", err)
		}
	})
	t.Run("RuntimeConfig", func(t *testing.T) {
		c := config
		c.Runtime, c.RuntimeConfig = "io.containerd.kata.v2", filepath.Join(t.TempDir(), "configuration.toml")
		c.RuntimePath = filepath.Join(t.TempDir(), "shim")
		check(os.WriteFile(c.RuntimeConfig, nil, 0o600))
		// containerd writes the runtime's options to the standard input of a starting shim.
		check(os.WriteFile(c.RuntimePath, []byte("#!/bin/sh\ncase $* in *start) /bin/cat >$0.options;; esac; exit 1\n"), 0o700))
		if err := newDriver(t, c).Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "create the task") {
			t.Errorf("got %v, want the shim's failure", err)
		}
		if got := string(must(os.ReadFile(c.RuntimePath + ".options"))); !strings.Contains(got, "runtimeoptions.v1.Options") || !strings.Contains(got, c.RuntimeConfig) {
			t.Errorf("got options %q, want the path %s", got, c.RuntimeConfig)
		}
	})
	t.Run("RootDisk", func(t *testing.T) {
		lane.Program(t, "mkfs.ext4")
		if _, err := os.Stat("/dev/loop-control"); err != nil {
			lane.Missing(t, "loop devices: %v", err)
		}
		c := config // as with kata-deploy, no program has this runtime's name
		c.Runtime, c.RuntimePath = "io.containerd.kata-rs-fc.v2", lane.Program(t, "containerd-shim-runc-v2")
		d := newDriver(t, c)
		s := drivertest.Start(t, d, rootfs, kind.Resources{})
		s.Expect(t, `awk '$2 == "/" { print substr($1, 1, 9), $3, substr($4, 1, 2) }' /proc/mounts; id -un`, "/dev/loop ext4 ro\nsandbox")
		s.Expect(t, "grep creto-init /proc/mounts || echo on the disk", "on the disk")
		device, _ := s.Shell(t, `awk '$2 == "/" { printf "%s", substr($1, 6) }' /proc/mounts`)
		backing := "/sys/block/" + device + "/loop/backing_file"
		file := string(must(os.ReadFile(backing)))
		check(s.Destroy(t.Context()))
		gone(t, d, s.Name)
		drivertest.Eventually(t, "the disk is released", func() bool {
			now, _ := os.ReadFile(backing)
			return string(now) != file
		})
		spec := driver.Spec{Name: s.Name, Rootfs: driver.Rootfs{HostDirs: []string{"/usr"}}, Resources: kind.DefaultResources()}
		if _, err := d.Start(t.Context(), spec); err == nil || !strings.Contains(err.Error(), "use an OCI image") {
			t.Errorf("got %v for the host image, want a refusal", err)
		}
	})
}

func TestNodeCrashWhileBooting(t *testing.T) {
	lane.Long(t)
	drivertest.CrashWhileBooting(t, newDriver(t, startContainerd(t)))
}

func TestClassify(t *testing.T) {
	for runtime, want := range map[string]string{
		"runc": "container false", "runsc": "container false", "katana": "container false", "other-snp": "container false",
		"kata": "vm false", "kata-qemu": "vm false", "kata-clh-runtime-rs": "vm false", "kata-fc": "vm true", "kata-qemu-coco-dev": "vm true",
		"kata-qemu-runtime-rs": "vm false", "kata-firecracker": "vm true", "kata-qemu-nvidia-cpu": "vm false", "kata-qemu-nvidia-cpu-runtime-rs": "vm true",
		"kata-qemu-snp": "confidential true", "kata-qemu-tdx-runtime-rs": "confidential true", "kata-qemu-se": "confidential true",
	} {
		if class, disk := classify("io.containerd." + runtime + ".v2"); fmt.Sprint(class, disk) != want {
			t.Errorf("%s: got %v %v, want %s", runtime, class, disk, want)
		}
	}
	if class, _ := classify("kata"); class != kind.Container {
		t.Errorf("got %v for an incomplete name, want container", class)
	}
}
