package cmdenv

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"
)

// A Supervisor is told what a node does: systemd's protocol of sd_notify(3), datagrams on the socket that NOTIFY_SOCKET names.
type Supervisor struct {
	addr     *net.UnixAddr // nil: nobody wants to know
	watchdog time.Duration // within which a sign of life is wanted; 0 = none is
}

// FindSupervisor reads the environment that systemd gives to a unit of Type=notify.
func FindSupervisor(getenv func(string) string, pid int) (*Supervisor, error) {
	name := getenv("NOTIFY_SOCKET")
	if name == "" {
		return &Supervisor{}, nil
	}
	// "@" begins a name in the abstract namespace, which net writes in the same way.
	if name[0] != '/' && name[0] != '@' {
		return nil, fmt.Errorf("NOTIFY_SOCKET %q is neither a path nor an abstract name", name)
	}
	s := &Supervisor{addr: &net.UnixAddr{Name: name, Net: "unixgram"}}
	if of := getenv("WATCHDOG_PID"); of != "" && of != strconv.Itoa(pid) {
		return s, nil
	}
	if text := getenv("WATCHDOG_USEC"); text != "" {
		usec, err := strconv.ParseInt(text, 10, 64)
		if err != nil || usec <= 0 || usec > int64(24*time.Hour/time.Microsecond) {
			return nil, fmt.Errorf("WATCHDOG_USEC %q is not a number of microseconds", text)
		}
		s.watchdog = time.Duration(usec) * time.Microsecond
	}
	return s, nil
}

// Tell sends a state such as READY=1. A supervisor that is gone is nobody's trouble but its own.
func (s *Supervisor) Tell(state string) {
	if s.addr == nil {
		return
	}
	c, err := net.DialUnix("unixgram", nil, s.addr)
	if err != nil {
		fmt.Fprintln(os.Stderr, "notify systemd:", err)
		return
	}
	defer c.Close()
	if err = c.SetWriteDeadline(time.Now().Add(time.Second)); err == nil {
		_, err = c.Write([]byte(state))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "notify systemd:", err)
	}
}

// KeepAlive gives signs of life until ctx ends, as long as alive returns: a process that hangs gives none.
func (s *Supervisor) KeepAlive(ctx context.Context, alive func()) {
	if s.addr == nil || s.watchdog == 0 {
		return
	}
	tick := time.NewTicker(s.watchdog / 3)
	defer tick.Stop()
	for {
		alive()
		s.Tell("WATCHDOG=1")
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
