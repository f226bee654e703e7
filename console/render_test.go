package console

import (
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
)

func parsedPage(t *testing.T, name string) *template.Template {
	t.Helper()
	parsed, err := embedded.page(name)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

// A server parses a page only when somebody opens it, so it starts even with a broken one.
func TestEveryPageParses(t *testing.T) {
	names, err := fs.Glob(files, "templates/[^_]*.html")
	if err != nil {
		t.Fatal(err)
	}
	if len(names) == 0 {
		t.Fatal("found no pages")
	}
	for _, name := range names {
		if _, err := embedded.page(strings.TrimSuffix(path.Base(name), ".html")); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestConcurrentRequestsShareOneParse(t *testing.T) {
	a := newAssets(files)
	parsed := make([]*template.Template, 8)
	var wg sync.WaitGroup
	for i := range parsed {
		wg.Go(func() {
			var err error
			if parsed[i], err = a.page("error"); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	for i, got := range parsed {
		if got != parsed[0] {
			t.Errorf("request %d got its own copy of the page", i)
		}
	}
}

func TestBrokenTemplateIsALoggedError(t *testing.T) {
	for _, broken := range []string{"bare.html", "_layout.html"} {
		t.Run(broken, func(t *testing.T) {
			tree := fstest.MapFS{
				"templates/_layout.html": {Data: []byte(`{{define "layout"}}{{.Data.Message}}{{end}}`)},
				"templates/bare.html":    {},
				"templates/error.html":   {},
			}
			tree["templates/"+broken].Data = []byte("{{if}}")
			var log strings.Builder
			c := &Console{
				cfg:    Config{Logger: slog.New(slog.NewTextHandler(&log, nil))},
				origin: &url.URL{Scheme: "https"},
				assets: newAssets(tree),
			}
			for range 2 { // the second request gets the remembered error
				log.Reset()
				w := httptest.NewRecorder()
				c.RenderBare(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, Prefix, nil), "Title", http.StatusOK, "")
				if w.Code != http.StatusInternalServerError {
					t.Errorf("got status %d, want 500", w.Code)
				}
				if !strings.Contains(log.String(), broken) {
					t.Errorf("the log does not name %s: %q", broken, &log)
				}
			}
		})
	}
}
