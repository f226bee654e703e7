// Package backupwait holds back the response to a request until a backup has its changes.
//
// A server gives each request a [Waiter]. Code that commits or reports a change that must survive a
// restore calls [Require], and the server calls [Await] before it responds. A request thus waits
// once, however many events it commits.
package backupwait

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"google.golang.org/grpc/metadata"
)

const (
	// Header is the name of a request's gRPC metadata, and of a response's gRPC trailer or HTTP header.
	Header = "creto-backup"
	// Pending, in a response, means that the change is in force, but that no backup is known to have it.
	Pending = "pending"
	// Warning explains Pending to people.
	Warning = "the change is in force, but has no backup yet, so a restore could lose it; `creto doctor` shows the cause"
)

// The values of Header in a request.
const (
	deferred = "defer" // a later request waits for this one's changes
	awaited  = "await" // wait for the changes of earlier requests too
)

// Defer returns a context for calls whose responses do not wait. The caller must get a backup
// before it reports their changes as done.
func Defer(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, Header, deferred)
}

// Step returns the context for one of a series of calls. Only the last one waits, for all of them.
func Step(ctx context.Context, isLast bool) context.Context {
	if isLast {
		return metadata.AppendToOutgoingContext(ctx, Header, awaited)
	}
	return Defer(ctx)
}

// IsPending reports whether a response's trailer says [Pending].
func IsPending(trailer metadata.MD) bool { return slices.Contains(trailer.Get(Header), Pending) }

// Waiter reports whether a backup has every required change that was committed before the call. It
// returns within seconds.
type Waiter func(context.Context) (backedUp bool)

type requestKey struct{}

type request struct {
	wait Waiter

	mu                sync.Mutex
	required, pending bool
}

// NewContext returns the context of a request, which follows [Header] in its incoming metadata.
func NewContext(ctx context.Context, wait Waiter) context.Context {
	asked := metadata.ValueFromIncomingContext(ctx, Header)
	if slices.Contains(asked, deferred) {
		return ctx
	}
	return context.WithValue(ctx, requestKey{}, &request{wait: wait, required: slices.Contains(asked, awaited)})
}

// CanWait reports whether [Require] has an effect.
func CanWait(ctx context.Context) bool { return ctx.Value(requestKey{}) != nil }

// Require makes the next [Await] wait. It does nothing outside a request.
func Require(ctx context.Context) {
	if r, ok := ctx.Value(requestKey{}).(*request); ok {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.required = true
	}
}

// Await waits if the request requires it, and reports whether its changes still lack a backup.
func Await(ctx context.Context) (pending bool) {
	r, ok := ctx.Value(requestKey{}).(*request)
	if !ok {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.required {
		r.required, r.pending = false, !r.wait(ctx)
	}
	return r.pending
}

// Handler calls [Await] before next sends a response, and sets [Header] if the backup is pending.
func Handler(next http.Handler, wait Waiter) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := NewContext(r.Context(), wait)
		response := &responseWriter{ResponseWriter: w, ctx: ctx}
		next.ServeHTTP(response, r.WithContext(ctx))
		response.await() // the handler may have written nothing
	})
}

type responseWriter struct {
	http.ResponseWriter
	ctx context.Context
}

func (w *responseWriter) await() {
	if Await(w.ctx) {
		w.Header().Set(Header, Pending)
	}
}

func (w *responseWriter) WriteHeader(status int) {
	w.await()
	w.ResponseWriter.WriteHeader(status)
}

func (w *responseWriter) Write(p []byte) (int, error) {
	w.await()
	return w.ResponseWriter.Write(p)
}

// Unwrap is for [http.ResponseController].
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
