package drivertest

import (
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

// ExhaustMemory is a shell command that allocates memory until it is killed.
const ExhaustMemory = `awk 'BEGIN { s = "x"; while (length(s) < 1000000) s = s s; for (;;) a[n++] = s n }'`

func testMemoryLimit(t *testing.T, s *Sandbox) {
	s.Expect(t, "echo kept >work; sleep 1000 & echo $! >bystander", "")
	for range 2 {
		if out, code := s.Shell(t, ExhaustMemory); code != 137 {
			t.Errorf("got %q and exit code %d, want 137", out, code)
		}
		s.Expect(t, "kill -0 $(cat bystander) && cat work", "kept")
	}
}

func testFullDisk(t *testing.T, d driver.Driver, rootfs driver.Rootfs) {
	for name, limits := range map[string]kind.Resources{"Defaults": {}, "DiskAboveMemory": {Memory: 64 << 20, Disk: 2 << 30}} {
		t.Run(name, func(t *testing.T) {
			s := Start(t, d, rootfs, limits)
			s.Expect(t, "echo kept >work; for d in . /tmp /dev/shm; do dd if=/dev/zero of=$d/big bs=1M 2>&1; done | grep -c 'No space left'", "3")
			s.Expect(t, "rm big /tmp/big /dev/shm/big; cp work /tmp; cat /tmp/work", "kept")
		})
	}
}

func testImageChanges(t *testing.T, d driver.Driver, rootfs driver.Rootfs, neighbor *Sandbox) {
	s := Start(t, d, rootfs, kind.Resources{Disk: 2 << 20})
	if d.Class() >= kind.VM {
		wantReason(t, s.Client.WriteFile(t.Context(), "/bin/new", 0, nil, 0), guest.ReadOnly)
		return
	}
	for _, path := range []string{"/bin/new", "/app/src/file", "/var/tmp/file", "/home/user/file", "/etc/hostname"} {
		check(t, s.Client.WriteFile(t.Context(), path, 0, []byte("changed"), 0))
		s.Expect(t, "cat "+path, "changed")
	}
	s.Expect(t, "rm /bin/yes; mv /app /moved; ls -A /tmp", "")
	neighbor.Expect(t, "ls /bin/yes /bin/new /moved 2>/dev/null; cat /etc/hostname", "/bin/yes\nsandbox")

	// All directories share one limit.
	check(t, s.Client.WriteFile(t.Context(), "/moved/half", 0, make([]byte, 1<<20), 0))
	wantReason(t, s.Client.WriteFile(t.Context(), "/tmp/half", 0, make([]byte, 1<<20), 0), guest.DiskLimit)
}
