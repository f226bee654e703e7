package gvisor

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"google.golang.org/protobuf/reflect/protoreflect"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/driver/drivertest"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/lane"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func testConfig(t testing.TB) Config {
	t.Helper()
	lane.Root(t)
	const runsc = "../../../../bin/tools/runsc"
	if _, err := os.Stat(runsc); err != nil {
		lane.Missing(t, "runsc is not installed; run `make tools`")
	}
	return Config{Runsc: runsc, Init: drivertest.Init(t), Node: rand.Text()}
}

// hostProcesses returns the /proc directories of an instance's processes.
func hostProcesses(name string) []string {
	var dirs []string
	for _, path := range drivertest.Leftovers(name) {
		if dir := filepath.Dir(path); strings.HasPrefix(path, "/proc/") && dir != "/proc/self" {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// The suite includes the CPU, memory, process and disk limits.
func TestSandbox20Conformance(t *testing.T) {
	lane.System(t)
	drivertest.Run(t, New(testConfig(t)))
}

func TestMemoryMonitorInSandbox(t *testing.T) {
	lane.System(t)
	s := drivertest.Start(t, New(testConfig(t)), drivertest.Rootfs(t), kind.Resources{Memory: 128 << 20})
	s.Expect(t, "awk '/MemTotal/ { print $2 / 1024 }' /proc/meminfo", "128")
	if out, code := s.Shell(t, drivertest.ExhaustMemory); code != 137 || !strings.Contains(out, "out of memory") {
		t.Errorf("got %q and exit code %d, want a message about memory and 137", out, code)
	}
	s.Expect(t, "for i in 1 2 3; do "+drivertest.ExhaustMemory+" 2>/dev/null & done; wait 2>/dev/null; echo alive", "alive")

	// gVisor cannot interrupt this one system call, so the cgroup's limit ends the sandbox.
	_, _ = s.Client.Start(t.Context(), guest.Command{Args: []string{"dd", "if=/dev/zero", "of=/dev/null", "bs=1500M", "count=1"}})
	if end, detail := s.AwaitEnd(t); end != kind.EndMemory {
		t.Errorf("got %v (%s), want %v", end, detail, kind.EndMemory)
	}
}

func TestSandbox04FileSystemIsolation(t *testing.T) {
	lane.System(t)
	d := New(testConfig(t))
	rootfs := drivertest.Rootfs(t)
	host, err := os.MkdirTemp("/var/tmp", "creto-test-") // outside the directories that a sandbox replaces
	check(t, err)
	defer os.RemoveAll(host)
	shared := filepath.Join(host, "shared")
	rootfs.HostDirs = []string{shared}
	for path, content := range map[string]string{
		host + "/private": "private", shared + "/file": "shared", rootfs.Dir + "/etc/passwd": "app:x:1000:1000::/:\nnonroot:x:65532:65532::/:",
	} {
		check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		check(t, os.WriteFile(path, []byte(content), 0o644))
	}
	check(t, os.Chmod(shared, 0o777))
	check(t, os.Symlink("../run/systemd/resolve/resolv.conf", rootfs.Dir+"/etc/resolv.conf"))
	check(t, os.Symlink("var/tmp", rootfs.Dir+"/tmp"))

	s, other := drivertest.Start(t, d, rootfs, kind.Resources{}), drivertest.Start(t, d, rootfs, kind.Resources{})
	s.Expect(t, "dmesg | grep -c 'Starting gVisor'", "1")
	s.Expect(t, "ls "+host+"; cat "+shared+"/file", "shared\nshared")
	s.Expect(t, "cut -d: -f1 /etc/passwd; head -1 /etc/resolv.conf", "app\nsandbox\nnameserver "+guest.Nameserver)
	s.Expect(t, "touch /dev/new "+shared+"/new 2>&1 | wc -l; touch /mine /etc/mine mine /tmp/mine /dev/shm/mine /run/creto/mine", "2")
	other.Expect(t, "find . /tmp /dev/shm /run/creto -type f; find / -xdev -name mine", "")
	for dir, want := range map[string]int{rootfs.Dir: 3, rootfs.Dir + "/etc": 2, shared: 1} {
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != want {
			t.Errorf("%s: got %v, %v, want the %d entries from before", dir, entries, err, want)
		}
	}
	if s.Runtime() != other.Runtime() || s.Runtime().Version == "unknown" {
		t.Errorf("got runtimes %+v and %+v, want equal ones with runsc's version", s.Runtime(), other.Runtime())
	}
}

func TestSandbox05LeastPrivilege(t *testing.T) {
	flags := flags(kind.DefaultResources())
	for _, want := range []string{
		"--platform=systrap", "--network=none", "--net-raw=false", "--overlay2=root:memory,size=268435456",
		"--host-uds=none", "--host-fifo=none", "--allow-suid=false", "--allow-flag-override=false",
	} {
		if !slices.Contains(flags, want) {
			t.Errorf("got flags %q, want %s", flags, want)
		}
	}
	spec := driver.Spec{Resources: kind.DefaultResources(), Rootfs: driver.Rootfs{Env: []string{"GODEBUG=x"}, HostDirs: []string{"/usr"}}}
	oci := driver.OCISpec(spec, driver.OCIOptions{Init: "/host/init"})
	var binds []string
	for _, m := range oci.Mounts {
		if !slices.Contains(m.Options, "nosuid") {
			t.Errorf("%s allows setuid programs", m.Destination)
		}
		if m.Type == "bind" && slices.Contains(m.Options, "ro") && slices.Contains(m.Options, "nodev") {
			binds = append(binds, m.Source)
		} else if !slices.Contains([]string{"proc", "sysfs", "devpts", "tmpfs"}, m.Type) {
			t.Errorf("got mount %+v, want only read-only binds and virtual file systems", m)
		}
	}
	p := oci.Process
	for name, c := range map[string][2]any{
		"capabilities":      {p.Capabilities, &specs.LinuxCapabilities{}},
		"no new privileges": {p.NoNewPrivileges, true},
		"user":              {p.User, specs.User{UID: 65532, GID: 65532}},
		"environment":       {p.Env, []string{"HOME=/home/sandbox"}},
		"no core dumps":     {slices.Contains(p.Rlimits, specs.POSIXRlimit{Type: "RLIMIT_CORE"}), true},
		"read-only root":    {oci.Root.Readonly, true},
		"host paths":        {binds, []string{"/host/init", "/usr"}},
		"host devices":      {len(oci.Linux.Devices), 0},
		"device rules":      {oci.Linux.Resources.Devices, []specs.LinuxDeviceCgroup{{Access: "rwm"}}},
		"hooks":             {oci.Hooks == nil, true},
		"namespaces":        {oci.Linux.Namespaces, []specs.LinuxNamespace{{Type: "pid"}, {Type: "network"}, {Type: "ipc"}, {Type: "uts"}, {Type: "mount"}}},
	} {
		if !reflect.DeepEqual(c[0], c[1]) {
			t.Errorf("%s: got %+v, want %+v", name, c[0], c[1])
		}
	}
	smaller := spec
	smaller.Resources.Disk--
	digest := driver.ConfigDigest(spec, driver.OCIOptions{}, flags...)
	if digest == driver.ConfigDigest(smaller, driver.OCIOptions{}, flags...) || digest == driver.ConfigDigest(spec, driver.OCIOptions{}, flags[1:]...) {
		t.Error("the receipt's digest does not cover the limits and the flags")
	}
}

// A snapshot would write a sandbox's secrets to disk. gVisor lets a workload request one if the
// spec has certain annotations.
func TestSandbox14NoSnapshot(t *testing.T) {
	lane.System(t)
	offered := regexp.MustCompile(`(?i)snapshot|checkpoint|restore|annotation`)
	var names []string
	for _, api := range []reflect.Type{reflect.TypeFor[driver.Driver](), reflect.TypeFor[driver.Instance](), reflect.TypeFor[*guest.Client]()} {
		for method := range api.Methods() {
			names = append(names, method.Name)
		}
	}
	// Every RPC has a request message.
	for _, file := range []protoreflect.FileDescriptor{cretov1.File_creto_v1_sandbox_session_proto, cretov1.File_creto_v1_sandbox_node_proto} {
		for i := range file.Messages().Len() {
			fields := file.Messages().Get(i).Fields()
			for j := range fields.Len() {
				names = append(names, string(fields.Get(j).FullName()))
			}
		}
	}
	if i := slices.IndexFunc(names, offered.MatchString); i >= 0 {
		t.Errorf("got %s, want no snapshots and no annotations in the API", names[i])
	}

	rootfs := drivertest.Rootfs(t)
	rootfs.Env = []string{"dev.gvisor.internal.checkpoint.enable=true"}
	s := drivertest.Start(t, New(testConfig(t)), rootfs, kind.Resources{})
	raw, err := os.ReadFile(filepath.Join(s.Instance.(*instance).bundle.Dir, "config.json"))
	check(t, err)
	var oci specs.Spec
	check(t, json.Unmarshal(raw, &oci))
	if len(oci.Annotations) > 0 || strings.Contains(string(raw), "dev.gvisor") {
		t.Errorf("got configuration %s, want no annotations", raw)
	}
	s.Expect(t, "[ -w /proc/gvisor/checkpoint ] || echo unavailable", "unavailable")
}

func TestSandbox16Crash(t *testing.T) {
	lane.System(t)
	s := drivertest.Start(t, New(testConfig(t)), drivertest.Rootfs(t), kind.Resources{})
	p, err := s.Client.Start(t.Context(), guest.Command{Args: []string{"sleep", "1000"}})
	check(t, err)
	before := s.Usage()
	for _, dir := range hostProcesses(s.Name) {
		if cmdline, _ := os.ReadFile(dir + "/cmdline"); strings.HasPrefix(string(cmdline), "runsc-sandbox") {
			pid, _ := strconv.Atoi(filepath.Base(dir))
			check(t, syscall.Kill(pid, syscall.SIGKILL))
		}
	}
	if end, detail := s.AwaitEnd(t); end != kind.EndCrashed || !strings.Contains(detail, "signal 9") {
		t.Errorf("got %s (%s), want %s by signal 9", end, detail, kind.EndCrashed)
	}
	if _, err := p.Wait(t.Context()); !errors.Is(err, guest.ErrClosed) {
		t.Errorf("got %v from the running command, want %v", err, guest.ErrClosed)
	}
	check(t, s.Destroy(t.Context()))
	if final := s.Usage(); final.CPU <= before.CPU {
		t.Errorf("got a final CPU time of %v, want more than %v", final.CPU, before.CPU)
	}
	if left := drivertest.Leftovers(s.Name); len(left) > 0 {
		t.Errorf("got leftovers %q", left)
	}
}

func TestSandbox17SweepAfterNodeDeath(t *testing.T) {
	lane.System(t)
	var node struct {
		Config Config
		Rootfs driver.Rootfs
	}
	if raw := os.Getenv("CRETO_TEST_NODE"); raw != "" {
		check(t, json.Unmarshal([]byte(raw), &node))
		s := drivertest.Start(t, New(node.Config), node.Rootfs, kind.Resources{})
		fmt.Println(s.Name)
		io.Copy(io.Discard, os.Stdin)
		return
	}
	node.Config, node.Rootfs = testConfig(t), drivertest.Rootfs(t)
	raw, err := json.Marshal(node)
	check(t, err)
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "CRETO_TEST_NODE="+string(raw))
	_, err = child.StdinPipe()
	check(t, err)
	stdout, err := child.StdoutPipe()
	check(t, err)
	check(t, child.Start())
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	name := strings.TrimSpace(line)
	// A stopped sandbox cannot notice that its channel closes.
	running := hostProcesses(name)
	if strings.HasPrefix(name, "test-") {
		for _, dir := range running {
			// This helper of newer releases gets no death signal. It waits for the sandbox, and then exits.
			if program, _ := os.Readlink(dir + "/exe"); filepath.Base(program) == "runsc-fd-parking" {
				continue
			}
			pid, _ := strconv.Atoi(filepath.Base(dir))
			syscall.Kill(pid, syscall.SIGSTOP)
		}
	}
	check(t, child.Process.Kill())
	child.Wait()
	defer New(node.Config).Sweep(t.Context())
	if !strings.HasPrefix(name, "test-") || len(running) == 0 {
		t.Fatalf("got %q from the node, want the name of a running sandbox", line)
	}
	drivertest.Eventually(t, "the sandbox has ended with its node", func() bool { return len(hostProcesses(name)) == 0 })
	if len(drivertest.Leftovers(name)) == 0 {
		t.Fatal("the killed node left nothing to sweep")
	}

	otherNode := node.Config
	otherNode.Node += "-other"
	neighbour := drivertest.Start(t, New(otherNode), node.Rootfs, kind.Resources{})
	check(t, New(node.Config).Sweep(t.Context()))
	if left := drivertest.Leftovers(name); len(left) > 0 {
		t.Errorf("got leftovers %q", left)
	}
	neighbour.Expect(t, "echo running", "running")
}

func TestProbeNamesMissingPrograms(t *testing.T) {
	script := filepath.Join(t.TempDir(), "init")
	check(t, os.WriteFile(script, []byte("#!/bin/sh\n"), 0o755))
	t.Setenv("PATH", t.TempDir())
	err := New(Config{Init: script}).Probe(t.Context())
	wants := []string{"runsc is not in", "`make tools`", script + " is not a Linux program", "build creto-sandbox-init with `make`"}
	if os.Geteuid() != 0 {
		wants = append(wants, "as root")
	}
	for _, want := range wants {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestProbeReportsAFailedBoot(t *testing.T) {
	lane.System(t)
	config := testConfig(t)
	config.Init = filepath.Join(drivertest.Rootfs(t).Dir, "bin", "busybox")
	if err := New(config).Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "applet not found") {
		t.Errorf("got %v, want the output of the wrong first process", err)
	}
}
