package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/creto-systems/creto/internal/access/owned"
)

//go:embed templates/*.html static
var files embed.FS

// assets holds the parsed pages and serves the static files.
type assets struct {
	pages   map[string]*template.Template // by file name without .html
	version string                        // changes with any static file
}

// loadAssets parses each page together with the shared templates, whose names start with "_".
func loadAssets() (*assets, error) {
	a := &assets{pages: make(map[string]*template.Template)}
	static := template.FuncMap{"static": func(name string) string { return Prefix + "static/" + name + "?v=" + a.version }}
	shared, err := template.New("").Funcs(templateFuncs).Funcs(static).ParseFS(files, "templates/_*.html")
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	err = fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), "_") {
			return err
		}
		if path.Dir(name) == "static" {
			data, err := files.ReadFile(name)
			sum.Write(data)
			return err
		}
		t, err := shared.Clone()
		if err == nil {
			a.pages[strings.TrimSuffix(entry.Name(), ".html")], err = t.ParseFS(files, name)
		}
		return err
	})
	a.version = fmt.Sprintf("%.6x", sum.Sum(nil))
	return a, err
}

func (a *assets) serve(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Get("v") == a.version {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	http.ServeFileFS(w, r, files, path.Join("static", path.Base(r.PathValue("file"))))
}

// page is what a template receives.
type page struct {
	Title   string
	Section string // the navigation item to highlight, such as "approvals"
	Status  int    // 0 means 200
	Bare    bool   // no navigation; implied without a session
	Data    any
	// NeedsPasskey tells a person who has none that the page's changes need one. A page sets it only
	// if its passkey form is loaded later.
	NeedsPasskey bool

	// render sets the remaining fields.

	Session    *session
	Navigation []navigationGroup
	Notice     string
	URL        string // path and query of this page
	Stopped    string // whom a kill switch stops
	Unmeasured string // whose spend the page lacks
}

// render answers with templates/NAME.html inside the layout. "NAME#BLOCK" renders one block alone.
func (c *Console) render(r *request, name string, p page) error {
	name, block, _ := strings.Cut(name, "#")
	t, ok := c.assets.pages[name]
	if !ok {
		return fmt.Errorf("template %s.html does not exist", name)
	}
	p.Session, p.Notice, p.URL = r.session, c.takeNotice(r), r.URL.RequestURI()
	if p.Bare = p.Bare || r.session == nil; !p.Bare {
		p.Navigation, p.Stopped = r.navigation(p.Section), r.stopped
	}
	if !p.Bare && slices.Contains(costSections, p.Section) {
		var err error
		if p.Unmeasured, err = c.unmeasured(r); err != nil {
			return err
		}
	}
	if r.session != nil {
		r.w.Header().Set("Creto-Time", strconv.FormatInt(r.session.NowMillis(), 10))
		r.session.own = sync.OnceValue(func() *owned.Set {
			set, _ := c.loadOwned(r, owned.LoadVisible) // without it, names are shown without links
			return set
		})
	}
	var body bytes.Buffer
	if err := t.ExecuteTemplate(&body, cmp.Or(block, "layout"), p); err != nil {
		return err
	}
	if block == "" && !p.Bare && !p.NeedsPasskey && !r.HasPasskey() && bytes.Contains(body.Bytes(), []byte(`data-submit="passkey"`)) {
		p.NeedsPasskey = true
		body.Reset()
		if err := t.ExecuteTemplate(&body, "layout", p); err != nil {
			return err
		}
	}
	r.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	r.w.WriteHeader(cmp.Or(p.Status, http.StatusOK))
	_, _ = body.WriteTo(r.w) // fails only if the browser has gone
	return nil
}
