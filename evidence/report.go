package evidence

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/chaincost"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/continuity"
	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/evidence/message"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/verify"
)

// Report records the verification of one or more files. Its JSON form is stable.
type Report struct {
	Made        string     `json:"made"`
	Program     string     `json:"program"`
	LedgerID    string     `json:"ledger_id"`
	Trust       string     `json:"trust_file"`
	TrustSHA256 string     `json:"trust_sha256"`
	Fingerprint string     `json:"trust_fingerprint"`
	Quorum      string     `json:"quorum"`       // in the words of the trust file
	TrustKeys   []TrustKey `json:"trusted_keys"` // that the trust file names
	Asked       []string   `json:"asked"`        // what a proof had to be about, beyond holding
	OK          bool       `json:"ok"`
	Verdict     Verdict    `json:"verdict"` // of all files
	Files       []Entry    `json:"files"`

	trust *verify.Trust
}

// TrustKey is one key of a trust file.
type TrustKey struct {
	Role string `json:"role"` // log, cosigner, receipts
	Name string `json:"name"`
	ID   string `json:"id"` // as reports name keys
}

// Entry is one file of a report: what it was, to the byte, and what was found.
type Entry struct {
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"` // empty if not all of the input was read
	Verified
}

// Verified is the verdict and the findings for one file.
type Verified struct {
	File        string  `json:"file"`
	Verdict     Verdict `json:"verdict"`
	Fingerprint string  `json:"trust_fingerprint"` // of the trust file, to be compared over another channel
	*verify.Report
	Call     *modelcall.Summary `json:"call,omitempty"`
	Approval *approval.Summary  `json:"approval,omitempty"`
	Sandbox  *sandbox.Summary   `json:"sandbox,omitempty"`
	Run      *run.Summary       `json:"run,omitempty"`
	Controls *controls.Summary  `json:"controls,omitempty"`
	Message  *message.Summary   `json:"message,omitempty"`
	Event    *approval.Event    `json:"approval_event,omitempty"`
	Audit    *AuditSummary      `json:"audit,omitempty"`
	Cost     *chaincost.Table   `json:"by_chain,omitempty"`
	Restores []Restore          `json:"restores,omitempty"`

	Outside    string                `json:"outside,omitempty"` // who besides the operator vouches for a valid file
	Continuity *continuity.Agreement `json:"continuity,omitempty"`
}

// NewReport starts a report.
func NewReport(program string, t *Trust, o verify.Options) *Report {
	return &Report{
		Made: o.Now.UTC().Format(time.RFC3339), Program: program, LedgerID: hex.EncodeToString(t.LedgerID[:]),
		Trust: t.Path, TrustSHA256: t.SHA256, Fingerprint: t.Fingerprint(),
		Quorum: quorumText(t.Trust), TrustKeys: trustKeys(t.Trust), Asked: askedFor(o), trust: t.Trust,
	}
}

// Add records the result for one file. The report fails if any of its files does.
func (r *Report) Add(file string, res Result) {
	v := Verified{File: file, Verdict: verdictOf(res.Report), Fingerprint: r.Fingerprint, Report: res.Report, Call: res.Call, Approval: res.Approval, Sandbox: res.Sandbox, Message: res.Message, Event: res.Event, Audit: res.Audit}
	v.Run, v.Cost, v.Restores = res.Run, res.Cost, res.Restores
	v.Controls, v.Continuity = res.Controls, res.Continuity
	if v.OK {
		v.Outside = outsideLine(res, r.trust)
	}
	for _, earlier := range r.Files {
		if v.Event != nil && earlier.Event != nil {
			v.Event.Complete(earlier.Event)
			earlier.Event.Complete(v.Event)
		}
	}
	if r.Verdict != Fail {
		r.OK, r.Verdict = v.OK, v.Verdict
	}
	r.Files = append(r.Files, Entry{Bytes: res.Bytes, SHA256: res.SHA256, Verified: v})
}

// trustKeys lists the keys of a trust file in its order.
func trustKeys(t *verify.Trust) []TrustKey {
	out := []TrustKey{}
	for _, l := range t.Logs {
		out = append(out, TrustKey{"log", l.Key.Name, fmt.Sprintf("%08x", l.Key.ID())})
	}
	for _, w := range t.Witnesses {
		out = append(out, TrustKey{"cosigner", w.Key.Name, fmt.Sprintf("%08x", w.Key.ID())})
	}
	for _, r := range t.Receipts {
		out = append(out, TrustKey{"receipts", r.Node.String(), hex.EncodeToString(r.Key[:])})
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
		out = append(out, "tenant "+o.Expect.Tenant.String())
	}
	if o.Expect.Index != nil {
		out = append(out, fmt.Sprintf("leaf %d", *o.Expect.Index))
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
		out = append(out, fmt.Sprintf("checked against the audit file with SHA-256 %x", sha256.Sum256(a)))
	}
	return out
}
