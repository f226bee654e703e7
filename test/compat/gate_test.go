package compat

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/cluster"
)

const (
	// baseline is the release whose interfaces must keep working.
	baseline   = cluster.LatestRelease
	moduleRoot = "../.."
)

// releaseSource unpacks the source of the baseline and returns its module root.
func releaseSource(t *testing.T) string {
	t.Helper()
	dir, err := cluster.ReleaseSource(t.TempDir(), baseline)
	check(t, err)
	return dir
}

// releaseDocs returns the text of the baseline's user docs and examples.
func releaseDocs(t *testing.T) docs {
	t.Helper()
	dir := t.TempDir()
	check(t, exec.Command("tar", "-xzf", fixture(baseline, "docs.tar.gz"), "-C", dir).Run())
	check(t, os.Remove(filepath.Join(dir, "docs/architecture.md"))) // for contributors
	var text strings.Builder
	check(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			text.WriteString(readText(t, path))
		}
		return err
	}))
	return docs(text.String())
}

// docs is the text that decides which names of a release are promised.
type docs string

// show reports whether the text has name as a whole word.
func (d docs) show(name string) bool {
	return strings.Contains(string(d), name) && regexp.MustCompile(`\b`+regexp.QuoteMeta(name)+`\b`).MatchString(string(d))
}

// failOnBreaks fails the test unless it found exactly its entries in Breaks.
func failOnBreaks(t *testing.T, found []string) {
	t.Helper()
	for _, problem := range unexpected(t.Name(), found, Breaks) {
		t.Error(problem)
	}
}

func unexpected(test string, found []string, deliberate []Break) (problems []string) {
	for _, b := range deliberate {
		if b.Test != test {
			continue
		}
		if i := slices.Index(found, b.Report); i >= 0 {
			found = slices.Concat(found[:i], found[i+1:])
		} else {
			problems = append(problems, "breaks.go lists a break that did not occur: "+b.Report)
		}
	}
	return append(problems, found...)
}

func TestOnlyListedBreaksPass(t *testing.T) {
	got := unexpected("TestA", []string{"listed", "unlisted"}, []Break{
		{Test: "TestA", Report: "listed"}, {Test: "TestA", Report: "stale"}, {Test: "TestB", Report: "unlisted"},
	})
	if want := []string{"breaks.go lists a break that did not occur: stale", "unlisted"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestBreaksAreAnnounced(t *testing.T) {
	for _, b := range Breaks {
		changelog := strings.Join(strings.Fields(readText(t, moduleRoot, "CHANGELOG.md")), " ")
		if b.Changelog == "" || !strings.Contains(changelog, b.Changelog) {
			t.Errorf("%s: CHANGELOG.md does not say %q", b.Report, b.Changelog)
		}
	}
}

// currentBinary returns the creto binary of this checkout.
func currentBinary(t *testing.T) string {
	t.Helper()
	bin, err := cluster.Binary(t.TempDir())
	check(t, err)
	return bin
}

func readText(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(b)
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, []byte(text), 0o600))
}

// edit is a planted change that shows whether a gate works. The gate's report must contain want,
// or be empty if want is.
type edit struct{ old, new, want string }

func (e edit) apply(t *testing.T, text string) string {
	t.Helper()
	if !strings.Contains(text, e.old) {
		t.Fatalf("cannot plant a change: %q not found", e.old)
	}
	return strings.Replace(text, e.old, e.new, 1)
}

func (e edit) applyToFile(t *testing.T, path string) {
	t.Helper()
	writeText(t, path, e.apply(t, readText(t, path)))
}

func (e edit) expect(t *testing.T, breaks []string) {
	t.Helper()
	got := strings.Join(breaks, "\n")
	if (got == "") != (e.want == "") || !strings.Contains(got, e.want) {
		t.Errorf("%q changed to %q: got report %q, want %q", e.old, e.new, got, e.want)
	}
}
