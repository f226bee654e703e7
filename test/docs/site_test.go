//go:build unix

package docs

import (
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// sitePython returns the interpreter that has the site's generator.
func sitePython(t *testing.T) string {
	t.Helper()
	python, err := filepath.Abs(filepath.Join(root, "bin/clients/site/bin/python"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(python); err != nil {
		lane.Missing(t, "Zensical is not installed; run make site-env")
	}
	return python
}

// buildSite runs the command of "make site" in dir, which holds a copy of the repository or a part of it.
func buildSite(t *testing.T, dir string) (output string, err error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), sitePython(t), "tools/site/build.py")
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// linkedCheckout returns a new directory with symbolic links to entries of the repository's root.
func linkedCheckout(t *testing.T, include func(name string) bool) string {
	t.Helper()
	project, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(project)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, entry := range entries {
		if !include(entry.Name()) {
			continue
		}
		if err := os.Symlink(filepath.Join(project, entry.Name()), filepath.Join(dir, entry.Name())); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// htmlName returns the file of the site that shows a Markdown page.
func htmlName(page string) string {
	return strings.TrimSuffix(strings.Replace(page, "README.md", "index.md", 1), ".md") + ".html"
}

func TestSite(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs", "README.md", "tools/site", ".github")
	dir := linkedCheckout(t, func(name string) bool { return name != "bin" })
	if out, err := buildSite(t, dir); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	site := os.DirFS(filepath.Join(dir, "bin/site"))
	file := func(name string) string {
		b, err := fs.ReadFile(site, name)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	var search struct{ Items []struct{ Location string } }
	if err := json.Unmarshal([]byte(file("search.json")), &search); err != nil {
		t.Fatal(err)
	}
	indexed := make(map[string]bool)
	for _, item := range search.Items {
		page, _, _ := strings.Cut(item.Location, "#")
		indexed[page] = true
	}

	nav, _, _ := strings.Cut(file("index.html"), "<article")
	for _, m := range regexp.MustCompile(`(?m)^## (.+)|^\| \[.+?\]\((.+?)\)`).FindAllStringSubmatch(read(t, "docs/README.md"), -1) {
		want := m[1]
		if want == "" {
			want = htmlName(path.Join("docs", m[2]))
			if !indexed[want] {
				t.Errorf("the search index lacks %s", want)
			}
		}
		var found bool
		if _, nav, found = strings.Cut(nav, want); !found {
			t.Fatalf("the navigation lacks %q, or has it in another place than docs/README.md", want)
		}
	}

	const source = "test/arch/layers.go.html"
	if !strings.Contains(file("docs/architecture.html"), source) || !strings.Contains(file(source), "upwardImports") || indexed[source] {
		t.Errorf("want the architecture to link to %s, with the file's text and outside the search index", source)
	}
	// The theme's script loads Mermaid from a CDN for an element of that class.
	unwanted := regexp.MustCompile(`<(link|script|img|iframe)\b[^>]*(href|src)="(https?:)?//[^"]*|class="mermaid"|<p>` + "```")
	err := fs.WalkDir(site, ".", func(name string, _ fs.DirEntry, err error) error {
		if err == nil && path.Ext(name) == ".html" {
			if found := unwanted.FindString(file(name)); found != "" {
				t.Errorf("%s: got %s, want nothing from another host and no unrendered fence", name, found)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestSiteRefusesBrokenLinks(t *testing.T) {
	lane.System(t)
	for link, wantError := range map[string]string{
		"docs/README.md#pages":  "",
		"docs/README.md#absent": "anchor does not exist",
		"absent.md":             "link absent.md leads to no file",
		"absent.go":             "link absent.go leads to no file",
	} {
		dir := linkedCheckout(t, func(name string) bool { return name == "tools" })
		if err := os.Mkdir(filepath.Join(dir, "docs"), 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"README.md": "# Home\n\n[Pages](docs) [Link](" + link + ")\n", "docs/README.md": "# Pages\n"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if out, err := buildSite(t, dir); (err == nil) != (wantError == "") || !strings.Contains(out, wantError) {
			t.Errorf("%s: got error %v, want %q\n%s", link, err, wantError, out)
		}
	}
}

func TestWorkflows(t *testing.T) {
	lane.System(t)
	actionlint := filepath.Join(root, "bin/tools/actionlint")
	if _, err := os.Stat(actionlint); err != nil {
		lane.Missing(t, "actionlint is not installed; run make actionlint")
	}
	files, err := filepath.Glob(filepath.Join(root, ".github/workflows/*.yml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("got workflows %v, %v, want at least one", files, err)
	}
	guide := GuideScript(t, filepath.Join(root, "docs/guides/sandbox-coding-agents.md"), "yaml")
	files = append(files, filepath.Join(t.TempDir(), "guide.yml"))
	if err := os.WriteFile(files[len(files)-1], []byte(guide), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), actionlint, files...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
