package admission

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// pipes is a listener for connections that a test makes.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	c, ok := <-p
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (p pipes) Close() error {
	close(p)
	return nil
}

func (p pipes) Addr() net.Addr { return nil }

// Where all slots are taken, the oldest connection gives way on which nobody has shown who it is, then the oldest on which
// somebody has; those that are kept never do.
func TestWhoYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := make(pipes, 1)
		l := NewListener(p, 3, true)
		dial := func() {
			near, far := net.Pipe()
			t.Cleanup(func() { _ = far.Close() })
			p <- near
		}
		accept := func() *Conn {
			t.Helper()
			dial()
			c, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			return c.(*Conn)
		}
		open := func(c *Conn) bool { return c.SetDeadline(time.Time{}) == nil }
		kept, proved, silent := accept(), accept(), accept()
		kept.Keep()
		proved.Prove()
		next := accept()
		if open(silent) || !open(proved) || !open(kept) {
			t.Errorf("one too many: got open %t, %t, %t, want the silent one closed", open(silent), open(proved), open(kept))
		}
		next.Prove()
		last := accept()
		if open(proved) || !open(next) || !open(kept) {
			t.Errorf("all have shown who they are: got open %t, %t, %t, want the oldest closed", open(proved), open(next), open(kept))
		}

		// Nobody is left who yields: the next one waits.
		next.Keep()
		last.Keep()
		dial()
		in := make(chan net.Conn, 1)
		go func() {
			c, _ := l.Accept()
			in <- c
		}()
		synctest.Wait()
		if len(in) > 0 {
			t.Error("a connection was let in beyond the bound")
		}
		if err := kept.Close(); err != nil {
			t.Fatal(err)
		}
		if c := <-in; c == nil || !open(next) || !open(last) {
			t.Error("a slot was free, and somebody had to go")
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Callers who have shown nothing have few calls at once on a connection.
func TestStrangers(t *testing.T) {
	c := newConn(nil, nil)
	var leave func()
	for range MaxStrangers {
		var err error
		if leave, err = c.EnterStranger(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.EnterStranger(); err != errManyCalls {
		t.Errorf("one more: got %v, want %v", err, errManyCalls)
	}
	leave()
	if _, err := c.EnterStranger(); err != nil {
		t.Errorf("after one has ended: got %v", err)
	}
}
