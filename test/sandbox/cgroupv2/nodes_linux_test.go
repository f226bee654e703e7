package cgroupv2

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/creto-systems/creto/internal/cgroups"
	"github.com/creto-systems/creto/sandbox/batch/backend"
	"github.com/creto-systems/creto/sandbox/daemon/driver/drivertest"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

const (
	unit       = "creto-sandbox-node.service"
	nodeDir    = "/var/lib/creto-sandbox"
	nodeConfig = "/etc/creto/sandbox.yaml"
	node       = "creto sandbox-node --dir " + nodeDir + " --config " + nodeConfig
)

// machine is the virtual machine, with a cluster that one node at a time serves.
type machine struct {
	*sandboxtest.Cluster
	agent *sandboxtest.Agent
}

func testNodes(t *testing.T) {
	c := sandboxtest.Start(t, sandboxtest.Options{NoNode: true})
	m := machine{c, c.Agent(t)}
	image := busyboxImage(t, "/images/busybox")
	c.SetTemplate(t, kind.TemplateBody{Image: image, Writable: true, Resources: kind.Resources{Memory: 128 << 20, Disk: 8 << 20}})
	c.SetTemplate(t, kind.TemplateBody{Name: "large", Image: image, Resources: kind.Resources{Memory: 1 << 30}})
	for name, content := range map[string]string{
		nodeConfig:               "{lease: 5m, images: {directories: [/images]}}",
		"/etc/creto/sandbox.env": "CRETO_TENANT=" + c.Ready.Tenant,
		"/etc/creto/token":       c.Run(t, "cluster", "token", "--role", "sandbox", "-q"),
	} {
		must(t, os.WriteFile(name, []byte(content), 0o600))
	}
	c.Run(t, "cluster", "join", "--role", "sandbox", "--addr", c.Ready.GRPC[0], "--join-token-file", "/etc/creto/token", "--dir", nodeDir)

	t.Run("Systemd", m.testSystemd)
	t.Run("PrivateNamespace", func(t *testing.T) {
		// As in `docker run --privileged`, with another process beside the node.
		m.testContainer(t, "docker", `/usr/bin/unshare --cgroup --mount sh -ec '
			mount -t proc proc /proc; umount /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup
			creto sandbox doctor; exec `+node+`'`)
	})
	t.Run("HostNamespace", func(t *testing.T) {
		// As in the chart's privileged pod, where the node is the first process.
		m.testContainer(t, "pod", `/usr/bin/unshare --mount sh -ec 'mount -t proc proc /proc; exec `+node+`'`)
	})
	t.Run("HostRoot", func(t *testing.T) {
		m.startNode(t, node, "/", nil)
		s := m.checkSandbox(t, "/")
		_, err := s.Run(t.Context(), creto.Command{Args: []string{"dd", "if=/dev/zero", "of=/dev/null", "bs=1500M", "count=1"}})
		if !errors.Is(err, creto.ErrMemoryLimit) {
			t.Errorf("got %v from an allocation that cannot be interrupted, want %v", err, creto.ErrMemoryLimit)
		}
	})
	t.Run("BatchRun", testBatchRun)
}

func (m machine) testSystemd(t *testing.T) {
	const group = "system.slice/" + unit
	run(t, "systemctl", "start", unit)
	defer run(t, "systemctl", "stop", unit)
	s := m.checkSandbox(t, group)
	m.checkNodeLimit(t)
	run(t, "systemctl", "daemon-reload")
	checkControls(t, group)

	run(t, "systemctl", "kill", "--kill-who=main", "--signal=KILL", unit)
	m.awaitNodeStopped(t, s)
	s = m.checkSandbox(t, group)
	run(t, "systemctl", "stop", unit)
	m.awaitNodeStopped(t, s)
	checkNoLeftovers(t, group)
}

// testContainer runs a node in a new PID namespace and a new group with 1 GiB of memory.
func (m machine) testContainer(t *testing.T, group, command string) {
	dir := filepath.Join(cgroups.Mount, group)
	must(t, cgroups.Write(cgroups.Mount+"/cgroup.subtree_control", "+cpu +cpuset +memory +pids"))
	must(t, os.Mkdir(dir, 0o755))
	must(t, cgroups.Write(dir+"/memory.max", 1<<30))
	f, err := os.Open(dir)
	must(t, err)
	defer f.Close()
	m.startNode(t, command, group, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, UseCgroupFD: true, CgroupFD: int(f.Fd())})
	m.checkSandbox(t, group)
	m.checkNodeLimit(t)
}

func (m machine) startNode(t *testing.T, command, group string, attr *syscall.SysProcAttr) {
	cmd := exec.Command("sh", "-c", "exec "+command)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = m.Env(), os.Stdout, os.Stdout, attr
	must(t, cmd.Start())
	t.Cleanup(func() {
		must(t, errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()))
		checkNoLeftovers(t, group)
	})
}

// checkSandbox creates a sandbox, and checks that it is limited and counted within group.
func (m machine) checkSandbox(t *testing.T, group string) *creto.Sandbox {
	m.AwaitPool(t, sandboxtest.Template, 0)
	s := m.agent.Create(t, creto.SandboxOptions{Timeout: 20 * time.Minute})
	for _, step := range [][2]string{
		{"echo changed >>/app/work; dd if=/dev/zero of=/app/big bs=1M 2>&1 | grep -c 'No space left'", "1"},
		{drivertest.ExhaustMemory + "; echo $?", "137"},
		{"cat /app/work", "original\nchanged"},
	} {
		if got := sandboxtest.Shell(t, s, step[0]); got != step[1] {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
	checkControls(t, group)
	return s
}

func sandboxGroups(group string) []string {
	dirs, _ := filepath.Glob(filepath.Join(cgroups.Mount, group, "creto-sandbox", "*-*"))
	return dirs
}

func checkControls(t *testing.T, group string) {
	t.Helper()
	dirs := sandboxGroups(group)
	if len(dirs) != 1 {
		t.Fatalf("got sandbox groups %q in %s, want one", dirs, group)
	}
	for file, want := range map[string]string{
		"cgroup.events": "populated 1", "cpu.max": "100000 100000", "pids.max": "1024",
		"memory.max": fmt.Sprint((128 + 256) << 20), "memory.swap.max": "0", "memory.oom.group": "1",
	} {
		if got, err := os.ReadFile(filepath.Join(dirs[0], file)); !strings.HasPrefix(string(got), want+"\n") {
			t.Errorf("%s: got %q, %v, want %q", file, got, err, want)
		}
	}
}

func checkNoLeftovers(t *testing.T, group string) {
	t.Helper()
	bundles, _ := filepath.Glob("/run/creto-sandbox/*")
	if left := append(bundles, sandboxGroups(group)...); len(left) > 0 {
		t.Errorf("got leftovers %q", left)
	}
}

// checkNodeLimit checks that the node refuses a template that fits the machine but not its group.
func (m machine) checkNodeLimit(t *testing.T) {
	const want = "the node has 921 MiB for sandboxes"
	if got := m.Run(t, "sandbox", "template", "list", "-o", "json"); !strings.Contains(got, want) {
		t.Errorf("got templates %s, want the problem %q", got, want)
	}
}

func (m machine) awaitNodeStopped(t *testing.T, s *creto.Sandbox) {
	t.Helper()
	sandboxtest.Eventually(t, func() error {
		if got := m.Info(t, s.ID()).GetSession().GetEndReason(); got != string(kind.EndNodeStopped) {
			return fmt.Errorf("got end reason %q, want %s", got, kind.EndNodeStopped)
		}
		return nil
	})
}

func testBatchRun(t *testing.T) {
	g, err := backend.NewCgroup("batch", 32<<20, 16)
	must(t, err)
	e := backend.Exec{Cmd: exec.Command("sh", "-c", "exec busybox "+drivertest.ExhaustMemory), Cgroup: g, Started: g.Add, Wall: 5 * time.Minute}
	r, err := e.Run(t.Context())
	must(t, errors.Join(err, g.Close(t.Context())))
	if r.Reason != backend.ReasonMemory || r.MeasuredFrom != kind.FromCgroup2 || r.CPU == 0 || r.MemoryPeak == 0 {
		t.Errorf("got %+v, want a run that was killed for memory and measured by cgroup v2", r)
	}
}

// busyboxImage writes an OCI layout to dir, and returns its reference.
func busyboxImage(t *testing.T, dir string) string {
	busybox, err := os.ReadFile("/usr/bin/busybox")
	must(t, err)
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for name, content := range map[string][]byte{"bin/busybox": busybox, "app/work": []byte("original\n")} {
		must(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Uid: 1000, Size: int64(len(content))}))
		_, err := w.Write(content)
		must(t, err)
	}
	for _, applet := range []string{"awk", "cat", "dd", "grep", "sh"} {
		must(t, w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: "bin/" + applet, Linkname: "busybox"}))
	}
	must(t, w.Close())
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "amd64", RootFS: v1.RootFS{Type: "layers"}})
	must(t, err)
	image, err = mutate.AppendLayers(image, static.NewLayer(layer.Bytes(), types.OCIUncompressedLayer))
	must(t, err)
	_, err = layout.Write(dir, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: image}))
	must(t, err)
	return "oci:" + dir
}
