package console

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPanicIsLoggedOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		handler http.HandlerFunc
		logged  int
		aborted bool
	}{
		"before the answer": {logged: 1, handler: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Disposition", "attachment")
			panic("broken page")
		}},
		"within the answer": {logged: 1, aborted: true, handler: func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "half")
			panic("broken page")
		}},
		"a deliberate abort": {aborted: true, handler: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
	} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			c, err := New(Config{
				URL: "https://example.com", Logger: slog.New(slog.NewTextHandler(&log, nil)), Secret: func() []byte { return make([]byte, 32) },
			})
			if err != nil {
				t.Fatal(err)
			}
			c.Handle("GET /console/broken/{token}", tt.handler)
			w := httptest.NewRecorder()
			var escaped any
			func() {
				defer func() { escaped = recover() }()
				c.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/console/broken/s3cret", nil))
			}()

			for _, part := range []string{"level=ERROR", "broken page", "/console/broken/{token}", "stack=\"goroutine "} {
				if got := strings.Count(log.String(), part); got != tt.logged {
					t.Errorf("the log has %q %d times, want %d:\n%s", part, got, tt.logged, &log)
				}
			}
			if strings.Contains(log.String(), "s3cret") {
				t.Errorf("the log has the URL:\n%s", &log)
			}
			if tt.aborted {
				if escaped != http.ErrAbortHandler {
					t.Errorf("got the panic %v, want the connection to be aborted", escaped)
				}
				return
			}
			if escaped != nil || w.Code != http.StatusInternalServerError {
				t.Fatalf("got status %d and the panic %v, want 500", w.Code, escaped)
			}
			if body := w.Body.String(); !strings.Contains(body, "Something went wrong") || strings.Contains(body, "broken page") {
				t.Errorf("want the error page without the panic's value:\n%s", body)
			}
			if h := w.Header(); h.Get("Content-Disposition") != "" || h.Get("Content-Security-Policy") == "" {
				t.Errorf("got the headers %v, want the console's without the handler's", h)
			}
		})
	}
}
