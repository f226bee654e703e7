package evidence

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/continuity"
	"github.com/creto-systems/creto/ledger/verify"
)

// Text renders the findings as plain text.
func (v Verified) Text() string {
	var b strings.Builder
	r := v.Report
	fmt.Fprintf(&b, "%s  %s  (%s)\n", v.Verdict.Label(), v.File, r.Kind)
	for _, line := range v.Headlines() {
		fmt.Fprintf(&b, "  %s\n", line)
	}
	section := func(title string, lines []string) {
		if len(lines) == 0 {
			return
		}
		fmt.Fprintf(&b, "%s\n", title)
		for _, l := range lines {
			fmt.Fprintf(&b, "  %s\n", l)
		}
	}
	subject, lines := v.Summary()
	if v.Run != nil { // a run has no headline, so its summary comes first
		section(fmt.Sprintf("run %d:", v.Run.ID), lines)
		b.WriteString("checks:\n")
		lines = nil
	} else if v.OK && v.Approval != nil { // what was approved matters before how it was checked
		section(subject+":", lines)
		b.WriteString("checks:\n")
		lines = nil
	}
	for _, s := range r.Steps {
		mark := "ok  "
		switch {
		case s.Skipped:
			mark = "--  "
		case !s.OK:
			mark = "FAIL"
		}
		fmt.Fprintf(&b, "  %s %-13s %s\n", mark, s.Name, s.Detail)
	}
	if r.OK {
		section(subject+":", lines)
		section("proved:", r.Statement)
		if p := r.Period; p != nil {
			section("totals:", periodLines(p))
		}
		as := r.AsOf
		if r.Test {
			as += "  (a test ledger: its clock can be moved)"
		}
		if as != "" {
			section("as of:", []string{as})
		}
		var keys []string
		for _, k := range r.Keys {
			line := k.Role + " " + k.Name + " " + k.ID
			if k.Time != "" {
				line += " at " + k.Time
			}
			keys = append(keys, line)
		}
		section("signing keys:", append(keys, "trust file: "+v.Fingerprint))
		section("not proved:", r.NotProved)
		if v.Cost != nil {
			section("cost by delegation chain:", v.Cost.Lines())
		}
		return b.String()
	}
	f := r.Failure
	fmt.Fprintf(&b, "failed at step %q, exit code %d\n  %s\n", f.Step, f.ExitCode, f.Detail)
	fmt.Fprintf(&b, "this means: %s\n", ClassText(f.Class))
	fmt.Fprintf(&b, "next: %s\n", f.Advice)
	return b.String()
}

// Headlines returns the findings that are shown first.
func (v Verified) Headlines() (lines []string) {
	for _, restore := range v.Restores {
		lines = append(lines, restore.Headline())
	}
	if v.OK && v.Audit != nil && len(v.Audit.Omitted) > 0 {
		lines = append(lines, fmt.Sprintf("the files follow release 0.5, which omits changes of access or configuration; rows listed below: %d", len(v.Audit.Omitted)))
	}
	if v.OK && v.Approval != nil {
		lines = append(lines, v.Approval.Headline())
	}
	if (v.OK || v.isRestored()) && v.Controls != nil {
		lines = append(lines, v.Controls.Headline())
	}
	if v.OK && v.Sandbox != nil {
		lines = append(lines, v.Sandbox.Headline())
	}
	if v.isRestored() && v.Audit != nil { // the export says when the lost time began
		for _, restore := range v.Audit.Restores {
			lines = append(lines, restore.Text)
		}
	}
	if v.Outside != "" {
		lines = append(lines, v.Outside)
	}
	return lines
}

func (v Verified) isRestored() bool {
	return v.Failure != nil && v.Failure.Class == continuity.ClassRestored
}

// Summary describes the call, approval, sandbox, run, control record or message of a valid file.
// Other files have no lines.
func (v Verified) Summary() (subject string, lines []string) {
	switch {
	case !v.OK:
	case v.Call != nil:
		return "call", v.Call.Lines()
	case v.Approval != nil:
		return "approval", v.Approval.Lines()
	case v.Sandbox != nil:
		return "sandbox", v.Sandbox.Lines()
	case v.Run != nil:
		return "run", v.Run.Lines()
	case v.Controls != nil:
		return "control record", append(v.Controls.Lines(), v.Controls.FileLines()...)
	case v.Message != nil:
		return "message", v.Message.Lines()
	case v.Event != nil:
		return "approval", v.Event.Lines()
	}
	return "", nil
}

// ClassExtraFile is the failure of an audit directory that is valid except for an added file.
const ClassExtraFile verify.FailureClass = "extra-file"

// ClassMissingObject is the failure of an archive that lacks an object.
const ClassMissingObject verify.FailureClass = "missing-object"

func periodLines(p *verify.Period) []string {
	out := []string{fmt.Sprintf("leaves   %d in [%s, %s)", p.Leaves, p.From, p.To)}
	for _, m := range []struct {
		name   string
		counts map[string]uint64
	}{{"outcomes", p.Outcomes}, {"kinds", p.Kinds}} {
		out = append(out, fmt.Sprintf("%-8s %s", m.name, joinCounts(m.counts)))
	}
	for _, meter := range slices.Sorted(maps.Keys(p.Totals)) {
		out = append(out, fmt.Sprintf("total    %s %s", p.Totals[meter], meter))
	}
	if p.Partial {
		out = append(out, "some meters or kinds are omitted")
	}
	return out
}

func joinCounts(m map[string]uint64) string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		parts = append(parts, fmt.Sprintf("%d %s", m[k], k))
	}
	return strings.Join(parts, ", ")
}

// ClassText returns a one-sentence explanation of a class of verification failures.
func ClassText(c verify.FailureClass) string {
	switch c {
	case ClassExtraFile:
		return "the directory's own files are intact, but it also has a file that is not evidence"
	case container.ClassIncomplete:
		return "the file lacks proofs that an earlier release does not export, so nothing is proved"
	case continuity.ClassRestored:
		return "the export is valid, but a restore that the admins signed has dropped your checkpoint, so it vouches for nothing"
	case ClassMissingObject:
		return "this copy of the archive is incomplete"
	case verify.ClassDamaged:
		return "the file is damaged: it changed after it was written"
	case verify.ClassMalformed:
		return "the file's format or version is not supported"
	case verify.ClassTrust:
		return "the trust file does not cover this proof: it is out of date or for another cluster, too few of its keys signed, or the ledger was restored from an earlier head"
	case verify.ClassTampering:
		return "the file is intact but its proof is invalid, which is evidence of tampering"
	case verify.ClassMismatch:
		return "the file does not prove what was requested"
	}
	return string(c)
}
