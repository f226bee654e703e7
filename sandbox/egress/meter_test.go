package egress

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
)

// sink starts a server that reports how many bytes each connection has carried.
func (f *fixture) sink() chan int64 {
	total := make(chan int64, 1)
	f.serveTCP("db.test:5432", func(conn net.Conn) {
		n, _ := io.Copy(io.Discard, conn)
		io.WriteString(conn, "done")
		total <- n
	})
	return total
}

func (f *fixture) flushes() chan struct{} {
	flushes := make(chan struct{}, 1)
	f.hooks.Flush = func() {
		select {
		case flushes <- struct{}{}:
		default:
		}
	}
	return flushes
}

func TestSandbox19PayloadBytes(t *testing.T) {
	f := newFixture(t)
	total, flushes := f.sink(), f.flushes()
	f.facts.EgressWindow = 100_000
	conn := f.open(permitDB).connect("db.test", 5432)
	go func() {
		conn.Write(make([]byte, 1_000_000))
		conn.(*net.TCPConn).CloseWrite()
	}()
	for arrived := int64(0); arrived != 1_000_000; {
		select {
		case <-flushes:
			_, sent := f.take()
			f.Committed(sent)
		case arrived = <-total:
			if arrived != 1_000_000 {
				t.Fatalf("%d bytes arrived, want 1000000", arrived)
			}
		}
	}
	wantRead(t, conn, "done")
	if got := f.total("egress.connect db.test allowed p0"); got.Count != 1 || got.Sent != 1_000_000 || got.Received != 4 {
		t.Errorf("got %+v, want one connection with 1000000 bytes sent and 4 received", got)
	}
}

type countingConn struct {
	net.Conn
	written *atomic.Uint64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.written.Add(uint64(len(p)))
	return c.Conn.Write(p)
}

func TestSandbox19InspectedBytes(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", nil)
	f.open(permitAPI, forbidDelete)
	var written atomic.Uint64
	conn := tls.Client(countingConn{f.connect("api.test", 443), &written}, f.trust("api.test"))
	io.WriteString(conn, "POST / HTTP/1.0\r\nHost: api.test\r\nContent-Length: 1000000\r\n\r\n"+strings.Repeat("x", 1_000_000))
	if got := wantClosed(t, conn); !strings.HasSuffix(got, "ok") {
		t.Errorf("got %q, want ok", got)
	}
	if _, sent := f.take(); sent != written.Load() {
		t.Errorf("got %d bytes, want the %d that the client wrote", sent, written.Load())
	}
}

func TestSandbox20EgressQuota(t *testing.T) {
	const quota, window = 5_000_000, 1 << 20
	f := newFixture(t)
	total, flushes := f.sink(), f.flushes()
	f.facts.EgressWindow = window
	f.open(permitDB)
	go f.connect("db.test", 5432).Write(make([]byte, 10_000_000))

	// The ledger commits samples until one exhausts the quota, and no later one.
	var committed, counted uint64
	for counted < committed+window {
		var sent uint64
		if committed < quota {
			<-flushes
			_, sent = f.take()
			f.Committed(sent)
			committed += sent
		} else {
			runtime.Gosched()
			_, sent = f.take()
		}
		counted += sent
	}
	f.facts.Stop = "quota_exhausted"
	f.Update(nil, f.facts)
	if _, sent := f.take(); sent != 0 || counted != committed+window {
		t.Errorf("counted %d and %d bytes, want the %d committed and one window", counted, sent, committed)
	}
	if arrived := uint64(<-total); arrived > counted {
		t.Errorf("%d bytes arrived, but only %d were counted", arrived, counted)
	}
	f.wantCount("egress.connect db.test cut "+ruleStopped, 1)
	if _, ok := f.Resolve(t.Context(), "db.test"); ok {
		t.Error("a name resolves after the stop")
	}
	wantClosed(t, f.connect("db.test", 5432))
}

func TestAllowedDecisionsWaitForRoom(t *testing.T) {
	f := newFixture(t)
	flushes := f.flushes()
	f.open(permitAll)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 200 {
			f.Resolve(t.Context(), fmt.Sprintf("host%d.test", i))
		}
	}()
	for range 3 {
		<-flushes
		f.take()
	}
	<-done
	f.Close()
	f.wantCount("egress.resolve", 200)
}
