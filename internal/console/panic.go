package console

import (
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

// serveRoute runs a request's handler, and logs its panic. The HTTP server would log that only at debug
// level, among the errors of clients, and would close the connection without an answer.
func (c *Console) serveRoute(w http.ResponseWriter, req *http.Request) {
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
		// The route stands in for the URL, which can have a secret.
		c.cfg.Logger.Error("console handler panicked", "route", req.Pattern, "panic", value, "stack", string(debug.Stack()))
		if tracked.started { // a partial answer must not pass for a whole one
			panic(http.ErrAbortHandler)
		}
		clear(w.Header())
		maps.Copy(w.Header(), common)
		c.fail(&request{Request: req, w: w}, errPanicked)
	}()
	c.mux.ServeHTTP(tracked, req)
}
