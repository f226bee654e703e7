package console

import (
	"log/slog"
	"maps"
	"net/http"
	"runtime/debug"
)

// trackedWriter notes whether a response has started.
type trackedWriter struct {
	http.ResponseWriter
	started bool
}

func (w *trackedWriter) WriteHeader(status int) {
	w.started = true
	w.ResponseWriter.WriteHeader(status)
}

func (w *trackedWriter) Write(p []byte) (int, error) {
	w.started = true
	return w.ResponseWriter.Write(p)
}

// Unwrap is for http.ResponseController.
func (w *trackedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// panicGuard logs the panic of a handler, and answers 500. The HTTP server would log it only at debug
// level, among the errors of clients, and would close the connection without an answer.
type panicGuard struct {
	next   http.Handler
	logger *slog.Logger
	fail   func(*request, error)
}

func (g panicGuard) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	tracked := &trackedWriter{ResponseWriter: w}
	common := w.Header().Clone()
	defer func() {
		value := recover()
		if value == nil {
			return
		}
		if value == http.ErrAbortHandler {
			panic(value)
		}
		// Log the route, because the URL can have a secret.
		g.logger.Error("console handler panicked", "route", req.Pattern, "panic", value, "stack", string(debug.Stack()))
		if tracked.started { // a partial answer must not pass for a whole one
			panic(http.ErrAbortHandler)
		}
		clear(w.Header())
		maps.Copy(w.Header(), common)
		g.fail(&request{Request: req, w: w}, errPanicked)
	}()
	g.next.ServeHTTP(tracked, req)
}
