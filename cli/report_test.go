package cli

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/test/clitest"
)

// A report is one page that can be filed: what was checked to the byte, under which trust file and keys, each step, the figures, and
// what is not proved; it runs nothing, fetches nothing, and what a file is called cannot become part of the page.
func TestReportPage(t *testing.T) {
	dir := t.TempDir()
	if err := clitest.WriteVectors("..", dir); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	hostile := "<script>alert(1)<\u2215script>\u202e"
	good, err := os.ReadFile("complete-from-the-first-leaf")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(hostile, good, 0o600); err != nil {
		t.Fatal(err)
	}
	trust, err := os.ReadFile("trust.txt")
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := verify.ParseTrust(trust)
	if err != nil {
		t.Fatal(err)
	}
	code, _, stderr := runApp(t, nil, "verify", hostile, "path-too-short", "--trust", "trust.txt", "--report", "r.html")
	if code != exit.Inclusion {
		t.Fatalf("got exit code %d, %s, want %d", code, stderr, exit.Inclusion)
	}
	b, err := os.ReadFile("r.html")
	if err != nil {
		t.Fatal(err)
	}
	page := string(b)
	for _, never := range []string{"<script", "src=", "href=", "http:", "https:", "@import", "url(", "\u202e", "onerror", "<link", "<img", "<iframe"} {
		if strings.Contains(page, never) {
			t.Errorf("the page has %q", never)
		}
	}
	sum := func(b []byte) string { s := sha256.Sum256(b); return hex.EncodeToString(s[:]) }
	bad, err := os.ReadFile("path-too-short")
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, " ")
	if want := `content="default-src 'none'; style-src 'unsafe-inline'"`; !strings.Contains(page, want) {
		t.Errorf("the page lacks %s", want)
	}
	for _, want := range []string{
		"&lt;script&gt;alert(1)", sum(good), sum(bad), sum(trust), parsed.Fingerprint(), parsed.Logs[0].Key.Name, "Verification report: FAILED, 1 of 2 files did not verify", "PASS", "FAIL",
		"input_tokens", "Not proved", "exit code 11", "evidence of tampering", "Checked by", "tenant tree", "heads tree", "creto ",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	// Whoever opens it reads first that it failed, where, what that means and what to do.
	body := strings.Join(strings.Fields(regexp.MustCompile(`(?s)^.*<body>`).ReplaceAllString(page, "")), " ")
	first := `<main> <div class="verdict fail" role="status"><h1>Verification report: FAILED, 1 of 2 files did not verify</h1> <p><b>path-too-short</b>, step tenant tree: `
	if !strings.HasPrefix(body, first) || strings.Index(body, "<b>Next:</b> keep the file") > strings.Index(body, "<table") || !strings.Contains(page, "<title>FAILED: ") {
		t.Errorf("the page begins with %.600s", body)
	}
	for _, w := range parsed.Witnesses {
		if !strings.Contains(text, strings.ReplaceAll(w.Key.Name, "+", "&#43;")) {
			t.Errorf("the page lacks the key of %s", w.Key.Name)
		}
	}
	if open, shut := strings.Count(page, "<table"), strings.Count(page, "</table>"); open != shut || open < 6 {
		t.Errorf("got %d tables and %d ends", open, shut)
	}

	// The same for programs; what was demanded stands there too.
	if code, _, stderr := runApp(t, nil, "verify", "event-signed-alone", "--trust", "trust.txt", "--tenant", "wozeyzmu44tdiwht4ysfagme2y", "--max-age", "1000000h", "--report", "r.json"); code != exit.OK {
		t.Fatalf("got exit code %d, %s", code, stderr)
	}
	var r evidence.Report
	b, err = os.ReadFile("r.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &r); err != nil {
		t.Fatal(err)
	}
	one, err := os.ReadFile("event-signed-alone")
	if err != nil {
		t.Fatal(err)
	}
	if !r.OK || len(r.Files) != 1 || r.Files[0].SHA256 != sum(one) || r.Files[0].Bytes != int64(len(one)) || r.TrustSHA256 != sum(trust) ||
		len(r.TrustKeys) != len(parsed.Logs)+len(parsed.Witnesses)+len(parsed.Receipts) || len(r.Asked) != 2 || filepath.Base(r.Trust) != "trust.txt" {
		t.Errorf("got %+v", r)
	}
	if r.Quorum == "" || r.Quorum == verify.QuorumNone {
		t.Errorf("got quorum %q", r.Quorum)
	}
}
