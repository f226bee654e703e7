package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/pprof"
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
)

// maxLogTail bounds the log records that a node keeps in memory for a bundle, in bytes.
const maxLogTail = 1 << 20

// logTail keeps the newest records, one JSON line each.
type logTail struct {
	mu    sync.Mutex
	lines [][]byte // guarded by mu
	bytes int      // guarded by mu: of lines
}

// Write keeps a line; the JSON handler writes each record with one call.
func (l *logTail) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, append([]byte(nil), p...))
	l.bytes += len(p)
	first := 0
	for ; l.bytes > maxLogTail && first < len(l.lines); first++ {
		l.bytes -= len(l.lines[first])
		l.lines[first] = nil
	}
	l.lines = l.lines[first:]
	return len(p), nil
}

// text is what is kept, the oldest record first.
func (l *logTail) text() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]byte, 0, l.bytes)
	for _, line := range l.lines {
		out = append(out, line...)
	}
	return out
}

// teeHandler hands a record to the tail first: the sink may hang. The tail takes what the sink takes, and everything from info up.
type teeHandler struct{ tail, sink slog.Handler }

func (t teeHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelInfo || t.sink.Enabled(ctx, l)
}

func (t teeHandler) Handle(ctx context.Context, r slog.Record) error {
	_ = t.tail.Handle(ctx, r.Clone()) // memory does not fail
	if !t.sink.Enabled(ctx, r.Level) {
		return nil
	}
	return t.sink.Handle(ctx, r)
}

func (t teeHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return teeHandler{t.tail.WithAttrs(attrs), t.sink.WithAttrs(attrs)}
}

func (t teeHandler) WithGroup(name string) slog.Handler {
	return teeHandler{t.tail.WithGroup(name), t.sink.WithGroup(name)}
}

// keepTail returns a handler that keeps the newest records beside handing them to sink.
func keepTail(sink slog.Handler) (slog.Handler, *logTail) {
	tail := new(logTail)
	return teeHandler{slog.NewJSONHandler(tail, &slog.HandlerOptions{Level: slog.LevelDebug - 4}), sink}, tail
}

// debugHandlers adds what a bundle asks of a running node. In plain, anybody on the machine could ask: they are there only with
// mutual TLS, and on a test ledger.
func (s *Server) debugHandlers(mux *http.ServeMux) {
	// Who asks and does not read holds a copy of what it asked for.
	turn := make(chan struct{}, 2)
	serve := func(pattern string, write func(http.ResponseWriter, *http.Request) error) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if s.cfg.PlainMetrics && !s.identity.Genesis.Test {
				http.Error(w, "this endpoint requires mutual TLS, but plain_metrics is set", http.StatusForbidden)
				return
			}
			allowed, err := s.mayDebug(r.Context(), r.TLS)
			if err != nil {
				credentialsUnavailable(w)
				return
			}
			if !allowed {
				http.Error(w, "the client certificate does not belong to an active admin or node", http.StatusForbidden)
				return
			}
			select {
			case turn <- struct{}{}:
				defer func() { <-turn }()
			default:
				http.Error(w, "others are asking", http.StatusServiceUnavailable)
				return
			}
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			if err := write(w, r); err != nil {
				s.log.Debug("debug page was not written", "err", err)
			}
		})
	}
	// Form 1 groups equal stacks and shows functions and lines, no arguments.
	serve("GET /debug/goroutines", func(w http.ResponseWriter, _ *http.Request) error {
		p := pprof.Lookup("goroutine")
		if p == nil {
			return fmt.Errorf("there is no goroutine profile")
		}
		return p.WriteTo(w, 1)
	})
	serve("GET /debug/log", func(w http.ResponseWriter, _ *http.Request) error {
		_, err := w.Write(s.tail.text())
		return err
	})
	if onLoopback(s.cfg.Listen.Metrics) {
		serve("GET /debug/cpu", writeCPUProfile)
	}
}

// mayDebug reports whether a connection belongs to an active admin or voter. A node that is not
// serving is the one that needs debugging and may not know every member yet, so it also accepts a
// certificate that its state does not mention.
func (s *Server) mayDebug(ctx context.Context, cs *tls.ConnectionState) (bool, error) {
	if cs == nil {
		return true, nil
	}
	p, err := s.source.PeerPrincipal(*cs)
	if err != nil || p.Role == spiffe.RoleMonitor {
		return false, nil
	}
	if err := s.awaitRecovery(ctx, caller{principal: p}, roles.ClusterStatus); err != nil {
		return false, err
	}
	active := func() bool {
		if p.Role == spiffe.RoleAdmin {
			return s.adminRoles(p.ID) != 0
		}
		return s.isMember(p.ID, registry.RoleVoter)
	}
	if active() {
		return true, nil
	}
	if !s.serving.Load() {
		_, _, err := s.lookIdentity(nhi.ID{}, p.ID)
		if errors.Is(err, ledger.ErrNoLedger) || errors.Is(err, registry.CodeUnknownIdentity) {
			return true, nil
		}
	}
	if err := s.gate.Sync(ctx); err != nil {
		return false, err
	}
	return active(), nil
}
