package cmdenv

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

func notifySocket(t *testing.T) (string, *net.UnixConn) {
	t.Helper()
	name := filepath.Join(t.TempDir(), "n")
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name, Net: "unixgram"})
	if err != nil {
		lane.Missing(t, "no datagram sockets here: %v", err)
	}
	t.Cleanup(func() { c.Close() })
	return name, c
}

func receive(t *testing.T, c *net.UnixConn) string {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 512)
	n, err := c.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	return string(b[:n])
}

func TestFindSupervisor(t *testing.T) {
	for name, tc := range map[string]struct {
		env      map[string]string
		told     bool
		watchdog time.Duration
		bad      bool
	}{
		"none":                       {},
		"none, with a watchdog":      {env: map[string]string{"WATCHDOG_USEC": "1"}},
		"path":                       {env: map[string]string{"NOTIFY_SOCKET": "/run/n"}, told: true},
		"abstract":                   {env: map[string]string{"NOTIFY_SOCKET": "@n", "WATCHDOG_USEC": "60000000", "WATCHDOG_PID": "7"}, told: true, watchdog: time.Minute},
		"watchdog of another":        {env: map[string]string{"NOTIFY_SOCKET": "/n", "WATCHDOG_USEC": "60000000", "WATCHDOG_PID": "8"}, told: true},
		"relative":                   {env: map[string]string{"NOTIFY_SOCKET": "n"}, bad: true},
		"watchdog that is no number": {env: map[string]string{"NOTIFY_SOCKET": "/n", "WATCHDOG_USEC": "1s"}, bad: true},
		"watchdog of 0":              {env: map[string]string{"NOTIFY_SOCKET": "/n", "WATCHDOG_USEC": "0"}, bad: true},
	} {
		s, err := FindSupervisor(func(k string) string { return tc.env[k] }, 7)
		if (err != nil) != tc.bad || err == nil && (s.addr != nil != tc.told || s.watchdog != tc.watchdog) {
			t.Errorf("%s: got %+v, %v", name, s, err)
		}
	}
}

// A process that hangs gives no further sign of life.
func TestSignsOfLife(t *testing.T) {
	name, c := notifySocket(t)
	s := &Supervisor{addr: &net.UnixAddr{Name: name, Net: "unixgram"}, watchdog: 3 * time.Millisecond}
	ctx, cancel := context.WithCancel(t.Context())
	hang, hangs := make(chan struct{}), make(chan struct{})
	n, done := 0, make(chan struct{})
	go func() {
		defer close(done)
		s.KeepAlive(ctx, func() {
			if n++; n == 3 {
				close(hangs)
				<-hang
			}
		})
	}()
	for range 2 {
		if got := receive(t, c); got != "WATCHDOG=1" {
			t.Errorf("got %q, want a sign of life", got)
		}
	}
	<-hangs
	s.Tell("the next one")
	if got := receive(t, c); got != "the next one" {
		t.Errorf("got %q while it hangs, want no sign of life", got)
	}
	cancel()
	close(hang)
	<-done
	c.Close()
	s.Tell("READY=1") // nobody is there: it says so, and goes on
}
