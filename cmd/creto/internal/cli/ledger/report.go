package ledger

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/ledger/verify"
)

// ReportFile is the JSON form of a report over all files.
type ReportFile struct {
	Made        string         `json:"made"`
	Program     string         `json:"program"`
	LedgerID    string         `json:"ledger_id"`
	Trust       string         `json:"trust_file"`
	TrustSHA256 string         `json:"trust_sha256"`
	Fingerprint string         `json:"trust_fingerprint"`
	Quorum      string         `json:"quorum"`       // in the words of the trust file
	TrustKeys   []trustKey     `json:"trusted_keys"` // that the trust file names
	Asked       []string       `json:"asked"`        // what a proof had to be about, beyond holding
	OK          bool           `json:"ok"`
	Verdict     cmdenv.Verdict `json:"verdict"` // of all files
	Caution     string         `json:"caution,omitempty"`
	Files       []reportEntry  `json:"files"`
}

// trustKey is one key of a trust file.
type trustKey struct {
	Role string `json:"role"` // log, cosigner, receipts
	Name string `json:"name"`
	ID   string `json:"id"` // as reports name keys
}

// reportEntry is one file of a report: what it was, to the byte, and what was found.
type reportEntry struct {
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"` // empty if not all of the input was read
	verified
}

// trustKeys lists the keys of a trust file in its order.
func trustKeys(t *verify.Trust) []trustKey {
	out := []trustKey{}
	for _, l := range t.Logs {
		out = append(out, trustKey{"log", l.Key.Name, fmt.Sprintf("%08x", l.Key.ID())})
	}
	for _, w := range t.Witnesses {
		out = append(out, trustKey{"cosigner", w.Key.Name, fmt.Sprintf("%08x", w.Key.ID())})
	}
	for _, r := range t.Receipts {
		out = append(out, trustKey{"receipts", r.Node.String(), hex.EncodeToString(r.Key[:])})
	}
	return out
}

// quorumText says what a trust file asks of a checkpoint, with the groups that its quorum rests on.
func quorumText(t *verify.Trust) string {
	audits := ""
	if t.Audited > 0 {
		audits = fmt.Sprintf("; exports audited by %d nodes", t.Audited)
	}
	if t.Quorum == verify.QuorumNone {
		return "none" + audits
	}
	text, open := []string{t.Quorum}, []string{t.Quorum}
	for seen := map[string]bool{}; len(open) > 0; open = open[1:] {
		for _, g := range t.Groups {
			if g.Name == open[0] && !seen[g.Name] {
				seen[g.Name] = true
				text = append(text, fmt.Sprintf("%s: %d of %s", g.Name, g.K, strings.Join(g.Members, ", ")))
				open = append(open, g.Members...)
			}
		}
	}
	return strings.Join(text, "; ") + audits
}

// askedFor says in words what was demanded of the proofs.
func askedFor(o verify.Options) []string {
	out := []string{}
	if o.Expect.Tenant != nil {
		out = append(out, "of tenant "+o.Expect.Tenant.String())
	}
	if o.Expect.Index != nil {
		out = append(out, fmt.Sprintf("of leaf %d", *o.Expect.Index))
	}
	if o.Expect.From != nil {
		out = append(out, "from "+o.Expect.From.UTC().Format(time.RFC3339Nano))
	}
	if o.Expect.To != nil {
		out = append(out, "to "+o.Expect.To.UTC().Format(time.RFC3339Nano))
	}
	if o.MaxAge > 0 {
		out = append(out, fmt.Sprintf("not older than %d s", int64(o.MaxAge.Seconds())))
	}
	for _, a := range o.Audits {
		out = append(out, fmt.Sprintf("held against the audit file of SHA-256 %x", sha256.Sum256(a)))
	}
	return out
}

// writeReport writes what was verified to a file that can be put into a folder: HTML by its ending, otherwise JSON.
func writeReport(path string, results []reportEntry, trust *cmdenv.TrustRead, o verify.Options, now time.Time) error {
	v, t := cmdenv.BuildVersion(), trust.Trust
	r := ReportFile{
		Made: now.UTC().Format(time.RFC3339), Program: strings.TrimSpace("creto " + v.Version + " " + v.Revision), LedgerID: fmt.Sprintf("%x", t.LedgerID),
		Trust: trust.Path, TrustSHA256: trust.Sha256, Fingerprint: t.Fingerprint(), Quorum: quorumText(t), TrustKeys: trustKeys(t), Asked: askedFor(o),
		OK: true, Files: results, Caution: trust.Caution(),
	}
	for _, f := range results {
		r.OK = r.OK && f.OK
	}
	r.Verdict = trust.Verdict(&verify.Report{OK: r.OK})
	var b bytes.Buffer
	if ext := filepath.Ext(path); ext == ".html" || ext == ".htm" {
		if err := reportPage.Execute(&b, r); err != nil {
			return fmt.Errorf("write report: %w", err)
		}
		// Names of files and of keys come from outside: nothing in them may turn the page's text around.
		page := cmdenv.Visible(b.String())
		b.Reset()
		b.WriteString(page)
	} else {
		e := json.NewEncoder(&b)
		e.SetIndent("", "  ")
		if err := e.Encode(r); err != nil {
			return fmt.Errorf("write report: %w", err)
		}
	}
	if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return nil
}

// verdictText is the first line of a report.
func verdictText(r ReportFile) string {
	failed := 0
	for _, f := range r.Files {
		if !f.OK {
			failed++
		}
	}
	switch {
	case r.Verdict == cmdenv.OwnKeys:
		return "OWN KEYS, it holds by keys that came with it"
	case failed == 0 && len(r.Files) == 1:
		return "PASS, the file holds"
	case failed == 0:
		return fmt.Sprintf("PASS, all %d files hold", len(r.Files))
	case len(r.Files) == 1:
		return "FAILED, the file does not hold"
	}
	return fmt.Sprintf("FAILED, %d of %d files do not hold", failed, len(r.Files))
}

// reportPage is one self-contained page: no script, nothing fetched.
var reportPage = template.Must(template.New("report").Funcs(template.FuncMap{
	"class": classText, "period": periodLines, "verdict": verdictText,
}).Parse(`<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>{{if .OK}}{{.Verdict.Word}}{{else}}FAILED{{end}}: verification report, {{.Made}}</title>
<style>
:root{color-scheme:light}
body{font:15px/1.5 system-ui,sans-serif;max-width:60em;margin:2em auto;padding:0 1em;color:#1a1a1a;background:#fff;overflow-wrap:anywhere}
h1{font-size:1.4em;margin:0 0 .6em}h2{font-size:1.15em;margin-top:2.5em;border-top:1px solid #767676;padding-top:1em}
h3{font-size:1em;margin:1.2em 0 .2em}
.verdict{border:1px solid;border-left-width:.6em;padding:.8em 1em;margin-bottom:1.5em}.verdict h1{margin:0}.verdict p{margin:.5em 0 0;color:#1a1a1a}
table{border-collapse:collapse;width:100%}td,th{text-align:left;vertical-align:top;padding:.25em .7em .25em 0;border-bottom:1px solid #ddd}
th{min-width:6.5em}thead th{font-weight:400;color:#555}caption{text-align:left;font-weight:700;padding:1em 0 .2em}
code,td.k{font-family:ui-monospace,monospace;font-size:.87em}
.pass,.ok{color:#0a6b2d}.own_keys{color:#7a4a00}.fail,.bad{color:#a01515}.v{font-weight:700}
.sign td{height:2.2em;border-bottom:1px solid #767676}
@media(max-width:38em){body{margin:1em auto}td,th{padding-right:.4em}.s td,.s th,.s tr,.s tbody{display:block;border:0}.s tr{padding:.3em 0;border-bottom:1px solid #ddd}.s td,.s th{padding:0}.s thead{display:none}}
@page{margin:18mm 15mm}
@media print{body{margin:0;padding:0;max-width:none;font-size:10pt}h2,h3,caption{break-after:avoid}tr,.verdict,.sign{break-inside:avoid}.verdict{print-color-adjust:exact}}
</style></head><body>
<main>
<div class="verdict {{.Verdict}}" role="status"><h1>Verification report: {{verdict .}}</h1>
{{with .Caution}}<p>Caution: {{.}}.</p>
{{end}}{{range $f := .Files}}{{with .Failure}}<p><b>{{$f.File}}</b>, step {{.Step}}: {{.Detail}}. <b>This means:</b> {{class .Class}}. <b>Next:</b> {{.Advice}}.</p>
{{end}}{{end}}</div>
<table class="s">
<tr><th scope="row">Made</th><td>{{.Made}} by {{.Program}}, offline</td></tr>
<tr><th scope="row">Ledger</th><td class="k">{{.LedgerID}}</td></tr>
<tr><th scope="row">Trust file</th><td class="k">{{.Trust}}, SHA-256 {{.TrustSHA256}}</td></tr>
<tr><th scope="row">Its words</th><td>{{.Fingerprint}}</td></tr>
<tr><th scope="row">It demands</th><td>{{.Quorum}}</td></tr>
<tr><th scope="row">Asked for</th><td>{{if .Asked}}{{range $i, $a := .Asked}}{{if $i}}, {{end}}{{$a}}{{end}}{{else}}nothing more than that it holds{{end}}</td></tr>
</table>
<table class="s"><caption>Files</caption><thead><tr><th scope="col">Result</th><th scope="col">File</th><th scope="col">SHA-256</th></tr></thead><tbody>
{{range .Files}}<tr><td class="v {{.Verdict}}">{{.Verdict.Word}}</td><td>{{.File}}</td><td class="k">{{with .SHA256}}{{.}}{{else}}not all was read{{end}}</td></tr>
{{end}}</tbody></table>
<p>The result rests on the trust file. Its twelve words above are to be compared, over another channel, with those the operator
or an auditor gave.</p>
{{range $f := .Files}}
<h2>{{.File}}</h2>
<p class="v {{.Verdict}}">{{.Verdict.Word}} ({{.Kind}} file)</p>
<p>{{.Bytes}} bytes, {{with .SHA256}}SHA-256 <code>{{.}}</code>{{else}}of which not all was read{{end}}</p>
{{with .Failure}}<table class="s">
<tr><th scope="row">Failed at</th><td>{{.Step}} (exit code {{.ExitCode}})</td></tr>
<tr><th scope="row">What</th><td>{{.Detail}}</td></tr>
<tr><th scope="row">This means</th><td>{{class .Class}}</td></tr>
<tr><th scope="row">Next</th><td>{{.Advice}}</td></tr></table>{{end}}
{{with .Statement}}<h3>Proved</h3><ul>{{range .}}<li>{{.}}</li>{{end}}</ul>{{end}}
{{with .AsOf}}<p>As of {{.}}.{{if $f.Test}} This is a test ledger, whose clock can be moved.{{end}}</p>{{end}}
{{with .Period}}<h3>Adds up to</h3><ul>{{range period .}}<li>{{.}}</li>{{end}}</ul>{{end}}
{{with .Subject}}<h3>The leaf</h3><table class="s">
<tr><th scope="row">Tenant</th><td class="k">{{.Tenant}}</td></tr>
<tr><th scope="row">Index</th><td>{{.Index}}</td></tr>
<tr><th scope="row">Time</th><td>{{.Time}}{{with .Quality}} ({{.}}){{end}}</td></tr>
<tr><th scope="row">Kind</th><td>{{.Kind}}</td></tr>
<tr><th scope="row">Outcome</th><td>{{.Outcome}}</td></tr>
{{with .Agent}}<tr><th scope="row">Agent</th><td class="k">{{.}}</td></tr>{{end}}
{{with .Account}}<tr><th scope="row">Account</th><td class="k">{{.}}</td></tr>{{end}}
{{range .Chain}}<tr><th scope="row">Chain</th><td class="k">{{.}}</td></tr>{{end}}
{{range $m, $n := .Amounts}}<tr><th scope="row">{{$m}}</th><td>{{$n}}</td></tr>{{end}}
<tr><th scope="row">Leaf hash</th><td class="k">{{.LeafHash}}</td></tr></table>{{end}}
<h3>Steps</h3><table><thead><tr><th scope="col">Result</th><th scope="col">Step</th><th scope="col">What was checked</th></tr></thead><tbody>{{range .Steps}}<tr>
<td class="{{if .Skipped}}{{else if .OK}}ok{{else}}bad{{end}}">{{if .Skipped}}skipped{{else if .OK}}ok{{else}}FAIL{{end}}</td>
<td>{{.Name}}</td><td>{{.Detail}}</td></tr>{{end}}</tbody></table>
{{with .Keys}}<h3>Under whose keys</h3><table class="s"><thead><tr><th scope="col">Role</th><th scope="col">Name</th><th scope="col">Key</th><th scope="col">Signed</th></tr></thead><tbody>{{range .}}<tr><td>{{.Role}}</td><td class="k">{{.Name}}</td><td class="k">{{.ID}}</td><td>{{.Time}}</td></tr>{{end}}</tbody></table>{{end}}
{{with .NotProved}}<h3>Not proved</h3><ul>{{range .}}<li>{{.}}</li>{{end}}</ul>{{end}}
{{end}}
<h2>The keys of the trust file</h2>
<table class="s"><thead><tr><th scope="col">Role</th><th scope="col">Name</th><th scope="col">Key</th></tr></thead><tbody>{{range .TrustKeys}}<tr><td>{{.Role}}</td><td class="k">{{.Name}}</td><td class="k">{{.ID}}</td></tr>{{end}}</tbody></table>
<h2>Checked by</h2>
<table class="sign"><tr><th scope="row">Name</th><td></td></tr><tr><th scope="row">Words compared with, and how</th><td></td></tr><tr><th scope="row">Date and signature</th><td></td></tr></table>
<p>Anybody who has the files and a trust file finds the same, without this program too: docs/formats.md says how, and
sdk/python in the same repository does it.</p>
</main>
</body></html>
`))
