package drivertest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Run checks a driver against the contract of package driver.
func Run(t *testing.T, d driver.Driver) {
	check(t, d.Probe(t.Context()))
	rootfs := Rootfs(t)
	s := Start(t, d, rootfs, kind.Resources{Disk: 2 << 20})
	t.Run("Environment", func(t *testing.T) { testEnvironment(t, s, rootfs) })
	t.Run("Terminal", func(t *testing.T) { testTerminal(t, s) })
	t.Run("Processes", func(t *testing.T) { testProcesses(t, s) })
	t.Run("Files", func(t *testing.T) { testFiles(t, s) })
	t.Run("Network", func(t *testing.T) { testNetwork(t, s) })
	t.Run("ProcessLimit", func(t *testing.T) {
		testProcessLimit(t, Start(t, d, rootfs, kind.Resources{Processes: 64}), s)
	})
	t.Run("MemoryLimit", func(t *testing.T) {
		testMemoryLimit(t, Start(t, d, rootfs, kind.Resources{Memory: 64 << 20}))
		s.Expect(t, "echo neighbour", "neighbour")
	})
	t.Run("FullDisk", func(t *testing.T) { testFullDisk(t, d, rootfs) })
	t.Run("ImageChanges", func(t *testing.T) { testImageChanges(t, d, rootfs, s) })
	t.Run("CPULimit", func(t *testing.T) { testCPULimit(t, Start(t, d, rootfs, kind.Resources{CPU: 500})) })
	t.Run("NodeCrashDuringOutput", func(t *testing.T) { testCrashDuringOutput(t, d, rootfs) })
	t.Run("Destroy", func(t *testing.T) { testDestroy(t, s) })
	t.Run("DestroyWhileBooting", func(t *testing.T) {
		spec := driver.Spec{Name: s.Name, Rootfs: rootfs, Resources: kind.DefaultResources()}
		instance, err := d.Start(t.Context(), spec)
		check(t, err)
		testDestroy(t, &Sandbox{Name: spec.Name, Instance: instance})
	})
}

func wantReason(t *testing.T, err error, want string) {
	t.Helper()
	if e, ok := errors.AsType[*guest.Error](err); !ok || e.Reason != want {
		t.Errorf("got error %#v, want reason %s", err, want)
	}
}

func testEnvironment(t *testing.T, s *Sandbox, rootfs driver.Rootfs) {
	s.Expect(t, "id -u; id -un; id -gn; pwd; echo $HOME; hostname", "65532\nsandbox\nsandbox\n/home/sandbox\n/home/sandbox\nsandbox")
	s.Expect(t, "awk '/^Cap(Prm|Eff|Bnd)/ { print $2 + 0 }' /proc/self/status; ulimit -Hc", "0\n0\n0\n0")
	s.Expect(t, "ls /proc/$$/fd; true", "0\n1\n2") // no channel
	if r := s.Runtime(); r.Name == "" || r.Version == "" || len(r.Config) != 64 {
		t.Errorf("got runtime %+v, want a name, a version and a digest", r)
	}
	if entries, err := os.ReadDir(rootfs.Dir); err != nil || len(entries) != 1 {
		t.Errorf("got %v, %v in the image, want only bin", entries, err)
	}
}

func testTerminal(t *testing.T, s *Sandbox) {
	r, w := io.Pipe()
	defer r.Close()
	p, err := s.Client.Start(t.Context(), guest.Command{
		Args:     []string{"sh", "-c", "stty -echo; stty size; read line; stty size; echo $line; exec cat"},
		Terminal: &guest.Terminal{Rows: 24, Columns: 80}, Stdout: w,
	})
	check(t, err)
	defer time.AfterFunc(patience, func() { w.Close() }).Stop()
	lines := bufio.NewScanner(r)
	expect := func(want string) {
		t.Helper()
		if lines.Scan(); lines.Text() != want {
			t.Fatalf("got line %q, want %q", lines.Text(), want)
		}
	}
	expect("24 80")
	check(t, p.Resize(t.Context(), guest.Terminal{Rows: 50, Columns: 132}))
	fmt.Fprint(p.Stdin, "hello\nagain\n")
	expect("50 132")
	expect("hello")
	expect("again")
	go io.Copy(io.Discard, r)
	fmt.Fprint(p.Stdin, "\x03")
	if code, err := p.Wait(t.Context()); code != 130 || err != nil {
		t.Errorf("got exit code %d, %v after Ctrl-C, want 130", code, err)
	}
}

func testProcesses(t *testing.T, s *Sandbox) {
	s.Expect(t, "sleep 1000 & echo $! >orphan; echo started", "started")
	s.Expect(t, "pid=$(cat orphan); kill $pid; while [ -e /proc/$pid ]; do sleep 0.01; done; echo reaped", "reaped")
	s.Expect(t, "kill -TERM 1; kill -INT 1; kill -QUIT 1; echo sent", "sent")
	s.Expect(t, "echo alive", "alive")
	_, err := s.Client.Start(t.Context(), guest.Command{Args: []string{"missing"}})
	wantReason(t, err, guest.NoProgram)
}

func testFiles(t *testing.T, s *Sandbox) {
	ctx := t.Context()
	for _, dir := range []string{guest.Home, "/tmp", "/dev/shm"} {
		wantReason(t, s.Client.WriteFile(ctx, dir+"/big", 0, make([]byte, 3<<20), 0), guest.DiskLimit)
		s.Expect(t, "rm "+dir+"/big", "")
	}
	for _, value := range []string{"first", "second"} {
		check(t, s.Client.WriteFile(ctx, guest.RunDir+"/secrets/key", 0, []byte(value), 0o400))
		s.Expect(t, "stat -c %a /run/creto/secrets/key; cat /run/creto/secrets/key", "400\n"+value)
	}
	check(t, s.Client.WriteFile(ctx, "tool", 0, []byte("#!/bin/sh\necho uploaded\n"), 0o755))
	s.Expect(t, "./tool; mkfifo fifo", "uploaded")
	_, _, err := s.Client.ReadFile(ctx, "fifo", 0)
	wantReason(t, err, guest.FileError)
}

// echoNetwork allows one name, and answers each connection with what it received.
type echoNetwork struct{}

func (echoNetwork) Resolve(_ context.Context, name string) ([]uint16, bool) {
	return []uint16{80, 443}, name == "allowed.test"
}

func (echoNetwork) Connect(_ context.Context, name string, port uint16, conn net.Conn) {
	received, err := io.ReadAll(conn)
	fmt.Fprintln(conn, name, port, string(received), err)
}

func testNetwork(t *testing.T, s *Sandbox) {
	s.Expect(t, "awk -F: 'NR > 2 { print $1 }' /proc/net/dev", "lo")
	s.Expect(t, "nc allowed.test 443 2>&1 | grep -c 'bad address'", "1")
	s.Client.ServeNetwork(echoNetwork{})
	s.Expect(t, "printf ping | nc allowed.test 443; printf pong | nc Allowed.Test 80", "allowed.test 443 ping <nil>\nallowed.test 80 pong <nil>")
	s.Expect(t, "nc denied.test 443 2>&1 | grep -c 'bad address'", "1")
	s.Expect(t, "nc allowed.test 22 2>&1 | grep -c refused", "1")
	// killall fails if it lists the process of the request, which is about to exit.
	s.Expect(t, "echo local >page; httpd -p 8080; wget -qO- http://localhost:8080/page; killall -q httpd; true", "local")
}

func testProcessLimit(t *testing.T, s, neighbour *Sandbox) {
	var started []*guest.Process
	var err error
	for len(started) < 100 && err == nil {
		var p *guest.Process
		if p, err = s.Client.Start(t.Context(), guest.Command{Args: []string{"sleep", "1000"}}); err == nil {
			started = append(started, p)
		}
	}
	wantReason(t, err, guest.ProcessLimit)
	if n := len(started); n < 64 || n > 64+guest.ReservedThreads {
		t.Errorf("got %d processes, want 64 to %d", n, 64+guest.ReservedThreads)
	}
	neighbour.Expect(t, "echo neighbour | cat", "neighbour")
	for _, p := range started[:8] {
		check(t, p.Signal(t.Context(), 9))
		if code, err := p.Wait(t.Context()); code != 137 || err != nil {
			t.Fatalf("got exit code %d, %v, want 137", code, err)
		}
	}
	if out, _ := s.Shell(t, "for i in $(seq 100); do sleep 1000 & done"); !strings.Contains(out, "can't fork") {
		t.Errorf("got %q from a loop that starts 100 processes, want an error", out)
	}
	check(t, s.Client.WriteFile(t.Context(), "still-working", 0, nil, 0))
}

// testCPULimit asserts only an upper bound on CPU time, which a busy machine cannot break.
func testCPULimit(t *testing.T, s *Sandbox) {
	const work = 400 * time.Millisecond
	start, before := time.Now(), s.Usage().CPU
	s.Expect(t, "for i in 1 2; do while :; do :; done & done", "")
	Eventually(t, "the sandbox has used CPU time", func() bool { return s.Usage().CPU-before >= work })
	used, elapsed := s.Usage().CPU-before, time.Since(start)
	// The quota is granted per period, and the interval can begin and end within one.
	if most := elapsed/2 + 110*time.Millisecond; used > most {
		t.Errorf("got %v of CPU time in %v with half a core, want at most %v", used, elapsed, most)
	}
}

func testDestroy(t *testing.T, s *Sandbox) {
	before := s.Usage()
	if s.Client != nil && (before.CPU == 0 || before.Memory == 0) {
		t.Errorf("got usage %+v, want CPU time and memory", before)
	}
	if len(Leftovers(s.Name)) == 0 {
		t.Error("Leftovers does not see a running instance")
	}
	for range 2 {
		check(t, s.Destroy(t.Context()))
	}
	s.AwaitEnd(t)
	if after := s.Usage(); after.CPU < before.CPU {
		t.Errorf("got %v of CPU time after Destroy, want at least %v", after.CPU, before.CPU)
	}
	if left := Leftovers(s.Name); len(left) > 0 {
		t.Errorf("got leftovers %q", left)
	}
}
