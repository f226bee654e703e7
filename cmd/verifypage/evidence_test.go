package main

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/test/lane"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A file with code that calls the API needs the build constraint !js, or the page links gRPC and every API type.
func TestVerifierLinksNoClient(t *testing.T) {
	lane.Volume(t)
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{.ImportPath}}: {{.Imports}}", packagePath)
	cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm")
	for line := range strings.Lines(string(must(cmd.Output()))) {
		if strings.HasPrefix(line, "github.com/creto-systems/") && (strings.Contains(line, "google.golang.org/grpc") || strings.Contains(line, "creto/proto/")) {
			t.Errorf("the browser verifier links the API through %s", line)
		}
	}
}

// give lets the page take its input, and waits for the results.
func (c *chromium) give(input func()) (verdict string) {
	c.t.Helper()
	c.eval("delete document.body.dataset.done")
	input()
	c.until("'done' in document.body.dataset")
	return c.eval("document.getElementById('verdict').innerText").(string)
}

// verify gives the page a trust file and then files. The page must already have other files.
func (c *chromium) verify(trust string, files ...string) (verdict string) {
	c.t.Helper()
	c.eval("document.getElementById('trust').value = document.getElementById('files').value = ''")
	c.give(func() { c.choose("trust", must(filepath.Abs(trust))) })
	var paths []string
	for _, f := range files {
		paths = append(paths, must(filepath.Abs(f)))
	}
	return c.give(func() { c.choose("files", paths...) })
}

func TestPageOnWholeSharedSet(t *testing.T) {
	lane.System(t)
	page := filepath.Join(t.TempDir(), "verify.html")
	if err := os.WriteFile(page, must(build(t.Context(), "test")), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startChromium(t, "file://"+page)
	c.until("document.body && document.body.dataset.ready === 'true'")
	c.choose("trust", must(filepath.Abs("testdata/trust.txt")))
	testSharedSet(t, c, 1)
}

// testSharedSet compares the page's verdicts with those that the Go and Python verifiers must give,
// for one case in every stride.
func testSharedSet(t *testing.T, c *chromium, stride int) {
	const root = "../../test/vectors/evidence"
	type vector struct {
		File, What, Trust, Step string
		Class                   string
		ExitCode                int `json:"exit_code"`
		Cuts                    [][3]any
		path                    string
	}
	var manifest struct{ Cases []vector }
	if err := json.Unmarshal(must(os.ReadFile(root+"/manifest.json")), &manifest); err != nil || len(manifest.Cases) == 0 {
		t.Fatalf("got %d cases and error %v", len(manifest.Cases), err)
	}
	dir, byTrust := t.TempDir(), map[string][]vector{}
	for i, v := range manifest.Cases {
		if i%stride != 0 {
			continue
		}
		file := must(os.ReadFile(filepath.Join(root, v.File)))
		for _, cut := range slices.Backward(v.Cuts) {
			at := int(cut[0].(float64))
			file = slices.Replace(file, at, at+int(cut[1].(float64)), must(hex.DecodeString(cut[2].(string)))...)
		}
		v.path = filepath.Join(dir, fmt.Sprint(i, "-", filepath.Base(v.File)))
		if err := os.WriteFile(v.path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		byTrust[v.Trust] = append(byTrust[v.Trust], v)
	}
	for trust, vectors := range byTrust {
		var paths []string
		for _, v := range vectors {
			paths = append(paths, v.path)
		}
		c.eval("document.getElementById('files').value = ''")
		c.give(func() { c.choose("files", must(filepath.Abs("doc.go"))) }) // or the last files are verified again
		c.verify(filepath.Join(root, trust), paths...)
		got := c.eval("[...document.querySelectorAll('article')].map(a => [a.querySelector('.v').innerText.slice(0, 4), a.dataset.failure].join(' '))").([]any)
		if len(got) != len(vectors) {
			t.Fatalf("got %d results for %d files", len(got), len(vectors))
		}
		for i, v := range vectors {
			want := "PASS "
			if v.ExitCode != 0 {
				want = fmt.Sprintf("FAIL %d %s %s", v.ExitCode, v.Step, v.Class)
			}
			if got[i] != want {
				t.Errorf("%s, %s: got %q, want %q", v.File, v.What, got[i], want)
			}
		}
	}
}

// testSummaries checks that the page shows each kind of evidence with the lines that the CLI prints.
func testSummaries(t *testing.T, c *chromium) {
	const recorded = "../../evidence/testdata/"
	const causes = "../../test/vectors/evidence/causes/" // from the company's chapter "two people"
	for _, tt := range []struct{ file, trust string }{
		{causes + "suggestion.creto-approval", causes + "trust.txt"},
		{causes + "starter.creto-approval", causes + "trust.txt"},
		{recorded + "valid.creto-call", recorded + "call-trust.txt"},
		{recorded + "valid.creto-sandbox", recorded + "cluster-trust.txt"},
		{recorded + "valid.creto-run", recorded + "run-trust.txt"},
		{"testdata/hello.creto-message", "testdata/trust.txt"},
		{recorded + "controls/record.creto-control", recorded + "controls-trust.txt"},
		{recorded + "controls-aged/record.creto-control", recorded + "controls-aged-trust.txt"},
		{recorded + "controls-v2/record.creto-control", recorded + "controls-v2-trust.txt"},
		{recorded + "valid.creto-approval", recorded + "cluster-trust.txt"},
	} {
		res := must(evidence.VerifyFile(t.Context(), tt.file, must(evidence.ReadTrust(tt.trust)).Trust, evidence.Options{}))
		v := evidence.Verified{Report: res.Report, Call: res.Call, Approval: res.Approval, Sandbox: res.Sandbox, Run: res.Run, Message: res.Message, Controls: res.Controls}
		_, want := v.Summary()
		if verdict := c.verify(tt.trust, tt.file); !strings.HasPrefix(verdict, "PASS") || len(want) == 0 {
			t.Errorf("%s: got %q and %d lines from the CLI, want PASS and a summary", tt.file, verdict, len(want))
		}
		got := c.eval("document.querySelector('article').textContent").(string)
		for _, line := range slices.Concat(v.Headlines(), want, res.Report.Statement, res.Report.NotProved, []string{res.SHA256}) {
			if !strings.Contains(got, line) {
				t.Errorf("%s: the page lacks %q", tt.file, line)
			}
		}
	}
	c.checkLayout("page-approval")
}

// testUnchecked checks that what only the CLI verifies neither passes nor fails.
func testUnchecked(t *testing.T, c *chromium, write func(string, []byte) string) {
	const trust, valid = "testdata/trust.txt", "testdata/hello.creto-message"
	for file, want := range map[string]string{
		write("state.creto-backup", []byte(backup.Magic+"rows")):          "this is a backup; use `creto verify FILE`",
		write("INV-1.creto-invoice", []byte("creto-invoice/v1\nentries")): "creto invoice verify",
		write("audit.json", []byte(`{"format": "creto-audit/v2"}`)):       "creto verify DIRECTORY",
	} {
		if got := c.verify(trust, valid, file); !strings.HasPrefix(got, "NOT CHECKED, 1 of 2 files; 1 valid") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want NOT CHECKED and %q", file, got, want)
		}
	}
	c.checkLayout("page-unchecked")
	got := c.give(func() {
		at := c.eval("(() => { const zone = document.getElementById('drop-files'); zone.scrollIntoView(); const r = zone.getBoundingClientRect(); return [r.x + 5, r.y + 5]; })()").([]any)
		data := map[string]any{"items": []any{}, "files": []string{t.TempDir()}, "dragOperationsMask": 1}
		for _, event := range []string{"dragEnter", "dragOver", "drop"} {
			c.call("Input.dispatchDragEvent", map[string]any{"type": event, "x": at[0], "y": at[1], "data": data}, nil)
		}
	})
	if !strings.HasPrefix(got, "NOT CHECKED") || !strings.Contains(got, "creto verify DIRECTORY") {
		t.Errorf("a directory: got %q, want NOT CHECKED and the command", got)
	}
	if got := c.verify(trust, write("junk.creto-call", []byte("junk"))); !strings.HasPrefix(got, "FAILED") {
		t.Errorf("an unknown file: got %q, want FAILED", got)
	}
}

// checkLayout checks the page with axe-core, and that it fits a phone and a desktop.
func (c *chromium) checkLayout(name string) {
	c.t.Helper()
	axe, err := os.ReadFile("../../bin/browser/node_modules/axe-core/axe.min.js")
	if err != nil {
		lane.Missing(c.t, "axe-core is not installed; run make browser-env")
	}
	c.eval(string(axe) + ";0")
	for _, px := range []int{360, 1360} {
		c.width(px)
		c.shot(fmt.Sprint(name, "-", px))
		if over := c.eval("document.documentElement.scrollWidth - window.innerWidth"); over.(float64) > 0 {
			c.t.Errorf("%s: at a width of %d the page is %v too wide", name, px, over)
		}
	}
	if got := c.eval("axe.run({preload: false, resultTypes: ['violations']}).then(r => r.violations.map(v => v.id + ': ' + v.nodes[0].html).join('\\n'))"); got != "" {
		c.t.Errorf("%s: axe-core found:\n%s", name, got)
	}
}
