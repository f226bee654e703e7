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

	"github.com/creto-systems/creto/ops/backupwait"
	"github.com/creto-systems/creto/oversight/owned"
)

//go:embed templates/*.html static
var files embed.FS

// embedded is shared by all consoles of a process, so each page is parsed at most once.
var embedded = newAssets(files)

// assets holds the pages and serves the static files. It reads nothing before the first use,
// because parsing every page would dominate a server's start.
type assets struct {
	files   fs.FS
	shared  func() (*template.Template, error) // the templates whose names start with "_"
	version func() (string, error)             // changes with any static file
	pages   sync.Map                           // name to func() (*template.Template, error)
}

func newAssets(files fs.FS) *assets {
	a := &assets{files: files}
	a.shared = sync.OnceValues(a.parseShared)
	a.version = sync.OnceValues(a.hashStatic)
	return a
}

// page returns templates/NAME.html together with the shared templates. It is safe for concurrent use.
func (a *assets) page(name string) (*template.Template, error) {
	parse, ok := a.pages.Load(name)
	if !ok {
		once := sync.OnceValues(func() (*template.Template, error) { return a.parsePage(name) })
		parse, _ = a.pages.LoadOrStore(name, once)
	}
	return parse.(func() (*template.Template, error))()
}

func (a *assets) parsePage(name string) (*template.Template, error) {
	shared, err := a.shared()
	if err != nil {
		return nil, err
	}
	t, err := shared.Clone()
	if err != nil {
		return nil, err
	}
	return t.ParseFS(a.files, "templates/"+name+".html")
}

func (a *assets) parseShared() (*template.Template, error) {
	static := template.FuncMap{"static": a.staticURL}
	return template.New("").Funcs(templateFuncs).Funcs(static).ParseFS(a.files, "templates/_*.html")
}

func (a *assets) staticURL(name string) (string, error) {
	version, err := a.version()
	return Prefix + "static/" + name + "?v=" + version, err
}

func (a *assets) hashStatic() (string, error) {
	sum := sha256.New()
	err := fs.WalkDir(a.files, "static", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(a.files, name)
		sum.Write(data)
		return err
	})
	return fmt.Sprintf("%.6x", sum.Sum(nil)), err
}

func (a *assets) serve(w http.ResponseWriter, r *http.Request) {
	if version, err := a.version(); err == nil && r.URL.Query().Get("v") == version {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	http.ServeFileFS(w, r, a.files, path.Join("static", path.Base(r.PathValue("file"))))
}

// page is what a template receives.
type page struct {
	Title   string
	Section string // the section whose menu entry to highlight, such as "approvals"
	Status  int    // 0 means 200
	Bare    bool   // no navigation; implied without a session
	Data    any
	// NeedsPasskey tells a person who has none that the page's changes need one. A page sets it only
	// if its passkey form is loaded later.
	NeedsPasskey bool

	// render sets the remaining fields.

	Session       *session
	Navigation    navigation
	Notice        string
	BackupPending bool   // the last change has no backup yet
	URL           string // path and query of this page
	Stopped       string // whom a kill switch stops
	Unmeasured    string // whose spend the page lacks
}

// render answers with templates/NAME.html inside the layout. "NAME#BLOCK" renders one block alone.
func (c *Console) render(r *request, name string, p page) error {
	name, block, _ := strings.Cut(name, "#")
	t, err := c.assets.page(name)
	if err != nil {
		return fmt.Errorf("parse page %s: %w", name, err)
	}
	p.Session, p.Notice, p.URL = r.session, c.takeNotice(r), r.URL.RequestURI()
	switch {
	case block != "":
		r.awaitBackup()
	case c.cookie(r, backupCookie) != "" && !r.scripted():
		c.setCookie(r, backupCookie, "", 0)
		p.BackupPending = true
	default:
		p.BackupPending = backupwait.Await(r.Context())
	}
	if p.Bare = p.Bare || r.session == nil; !p.Bare {
		p.Navigation = r.navigation(p.Section, r.URL.Path)
		p.Stopped = r.stopped
	}
	if !p.Bare && slices.Contains(costSections, p.Section) {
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
