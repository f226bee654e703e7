// Package httpdrain moves an HTTP server's clients to other servers without failing a request.
//
// [http.Server.Shutdown] closes a connection as soon as its response ends, which fails the next
// request of a client that reuses it at once. A Drain serves that request, and tells the client in
// its response that the connection closes.
package httpdrain

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
)

const (
	pollInterval = 20 * time.Millisecond
	// quietTime without a call shows that no client is about to reuse its connection.
	quietTime = time.Second
)

// Drain counts the calls of one server. Its zero value is ready to use.
type Drain struct {
	begun, closed atomic.Bool
	running       atomic.Int64
}

// Handler counts the requests for which isCall is true.
func (d *Drain) Handler(next http.Handler, isCall func(*http.Request) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isCall(r) {
			d.running.Add(1)
			defer d.running.Add(-1)
		}
		if d.Begun() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// Begin ends each connection after its next response. The server still accepts new ones.
func (d *Drain) Begin() { d.begun.Store(true) }

// Begun reports whether Begin was called.
func (d *Drain) Begun() bool { return d.begun.Load() }

// Closed reports whether Close was called, which makes the server's Serve method fail.
func (d *Drain) Closed() bool { return d.closed.Load() }

// Running returns the number of calls in progress.
func (d *Drain) Running() int { return int(d.running.Load()) }

// Close refuses new connections, and waits until no call runs or ctx ends. It can be repeated.
func (d *Drain) Close(ctx context.Context, server *http.Server, l net.Listener) {
	d.Begin()
	d.closed.Store(true)
	_ = l.Close() // fails only if it is closed already
	d.AwaitIdle(ctx, quietTime)
	server.SetKeepAlivesEnabled(false) // closes the idle connections
	d.AwaitIdle(ctx, pollInterval)
}

// AwaitIdle waits until no call has been seen running for the given time, or ctx ends.
func (d *Drain) AwaitIdle(ctx context.Context, quiet time.Duration) {
	for busy := time.Now(); ctxtime.Sleep(ctx, pollInterval) == nil; {
		if d.Running() > 0 {
			busy = time.Now()
		} else if time.Since(busy) >= quiet {
			return
		}
	}
}
