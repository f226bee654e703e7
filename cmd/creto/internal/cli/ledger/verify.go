package ledger

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// verified is what `creto verify` says about one file.
type verified struct {
	File        string         `json:"file"`
	Verdict     cmdenv.Verdict `json:"verdict"`
	Fingerprint string         `json:"trust_fingerprint"` // of the trust file, to be compared over another channel
	Caution     string         `json:"caution,omitempty"` // with ownKeys
	*verify.Report
}

func (v verified) QuietID() string {
	switch v.Verdict {
	case cmdenv.Passes:
		return "ok " + v.File
	case cmdenv.OwnKeys:
		return "own-keys " + v.File
	}
	return v.Failure.Step + " " + v.File
}

func NewVerifyCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		report   string
		tenant   string
		index    uint64
		from, to string
		maxAge   time.Duration
		leaf     string
		audits   []string
	}
	c := &cobra.Command{
		Use:   "verify FILE…",
		Short: "Check proofs offline, against a trust file",
		Long: `Check proof, receipt, checkpoint, tlog-proof, consistency, completeness, cost, fork-evidence and audit files, and backups, offline, against a trust
file. The completeness file of a whole system log (creto ledger export --system --payloads) is what the trust file itself is checked against.

It asks no server and no network. What kind a file is, it tells by its first bytes. For each file it says what was proved, as
of when, under whose keys, and what that does not prove. A failure names the step that did not hold, and whether the file is
damaged, the trust file out of date, or it is evidence of tampering, and what to do next.

A completeness file holds no signatures. Where the trust file demands that nodes have audited them (its line "audited"), name their
statements with --audit; creto ledger audit --for FILE fetches them.

Compare the trust file's twelve words (creto ledger trust) over another channel once; everything rests on it. Without --trust (or CRETO_TRUST) trust.txt beside
the first file is taken. Then the verdict is OWN KEYS and not PASS: whoever has made up a log can put the keys for it there.

Exit codes: 10 signature, 11 inclusion, 12 consistency, 13 untrusted, 14 malformed. With several files it is that of the
first failure.`,
		Example: `  creto verify leaf-42.creto-proof --trust trust.txt
  creto verify november.creto-complete --trust trust.txt --report november.html
  creto verify november.creto-complete --audit node1.creto-proof --trust trust.txt
  creto verify --index 42 --tenant TENANT leaf.creto-proof -o json`,
		Args:        cmdenv.MinOneArg("FILE"),
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	f := c.Flags()
	f.StringVar(&o.report, "report", "", "write a report to this file as well: .html (one page, to be filed) or .json")
	f.Uint64Var(&o.index, "index", 0, "refuse a proof of another leaf")
	f.StringVar(&o.from, "from", "", "refuse a completeness file that does not begin at this time (RFC 3339)")
	f.StringVar(&o.to, "to", "", "refuse a completeness file that does not end at this time (RFC 3339)")
	f.DurationVar(&o.maxAge, "max-age", 0, "refuse a proof whose head is older")
	f.StringVar(&o.leaf, "leaf", "", "file with the entry that a bare tlog-proof is about")
	f.StringArrayVar(&o.audits, "audit", nil, "audit file that completeness files are held against; may be repeated")
	c.RunE = func(c *cobra.Command, files []string) error {
		opts := verify.Options{Now: time.Now(), MaxAge: o.maxAge}
		if o.maxAge < 0 {
			return cmdenv.UsageError(errors.New("--max-age is negative"))
		}
		if t := c.Flag("tenant"); t.Changed {
			id, err := nhi.ParseID(t.Value.String())
			if err != nil {
				return cmdenv.UsageError(fmt.Errorf("--tenant: %w", err))
			}
			opts.Expect.Tenant = &id
		}
		if c.Flag("index").Changed {
			opts.Expect.Index = &o.index
		}
		for _, e := range []struct {
			flag, text string
			to         **time.Time
		}{{"--from", o.from, &opts.Expect.From}, {"--to", o.to, &opts.Expect.To}} {
			if e.text == "" {
				continue
			}
			t, err := time.Parse(time.RFC3339Nano, e.text)
			if err != nil {
				return cmdenv.UsageError(fmt.Errorf("%s: %q is not a time in RFC 3339", e.flag, e.text))
			}
			*e.to = &t
		}
		if o.leaf != "" {
			b, err := cmdenv.ReadBounded(o.leaf, verify.MaxLeafSize)
			if err != nil {
				return cmdenv.LocalError(fmt.Errorf("read leaf: %w", err))
			}
			opts.Leaf = b
		}
		if len(o.audits) > verify.MaxAudits {
			return cmdenv.UsageError(fmt.Errorf("--audit: at most %d files", verify.MaxAudits))
		}
		for _, name := range o.audits {
			b, err := cmdenv.ReadBounded(name, verify.MaxProofFile)
			if err != nil {
				return cmdenv.LocalError(fmt.Errorf("read audit file: %w", err))
			}
			opts.Audits = append(opts.Audits, b)
		}
		return verifyFiles(env, files, o.report, opts)
	}
	return c
}

func verifyFiles(env *cmdenv.Env, files []string, report string, o verify.Options) error {
	switch filepath.Ext(report) {
	case "", ".html", ".htm", ".json":
	default:
		return cmdenv.UsageError(fmt.Errorf("--report %q is neither .html nor .json", report))
	}
	trust, err := env.ReadTrustFile(files)
	if err != nil {
		return err
	}
	var results []verified
	var entries []reportEntry
	var first *verify.Failure
	for _, name := range files {
		r, in, err := env.VerifyFile(name, trust.Trust, o)
		if err != nil {
			var failure *verify.Failure
			if !errors.As(err, &failure) {
				return cmdenv.LocalError(err)
			}
			if first == nil {
				first = failure
			}
		}
		v := verified{File: name, Verdict: trust.Verdict(r), Fingerprint: trust.Fingerprint(), Report: r}
		if v.Verdict == cmdenv.OwnKeys {
			v.Caution = trust.Caution()
		}
		results, entries = append(results, v), append(entries, reportEntry{in.N, in.Sum(), v})
	}
	if err := printVerified(env, results, trust.Trust); err != nil {
		return err
	}
	if report != "" {
		if err := writeReport(report, entries, trust, o, time.Now()); err != nil {
			return cmdenv.LocalError(err)
		}
		env.Infof("report written to %s", report)
	}
	if first != nil {
		return &cmdenv.Failure{Code: first.ExitCode, Err: first, Silent: true}
	}
	return nil
}

func printVerified(env *cmdenv.Env, results []verified, t *verify.Trust) error {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return cmdenv.PrintList(env, results)
	}
	for i, r := range results {
		if i > 0 {
			fmt.Fprintln(env.Stdout())
		}
		if _, err := env.Stdout().Write(reportText(r, t)); err != nil {
			return err
		}
	}
	return nil
}

// reportText is a report for people.
func reportText(v verified, t *verify.Trust) []byte {
	var b bytes.Buffer
	r := v.Report
	fmt.Fprintf(&b, "%s  %s  (%s)\n", v.Verdict.Word(), v.File, r.Kind)
	if v.Caution != "" {
		fmt.Fprintf(&b, "  %s\n", v.Caution)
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
	section := func(title string, lines []string) {
		if len(lines) == 0 {
			return
		}
		fmt.Fprintf(&b, "%s\n", title)
		for _, l := range lines {
			fmt.Fprintf(&b, "  %s\n", l)
		}
	}
	if r.OK {
		section("proved:", r.Statement)
		if p := r.Period; p != nil {
			section("adds up to:", periodLines(p))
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
		section("under the keys:", append(keys, "trust file: "+t.Fingerprint()))
		section("not proved:", r.NotProved)
		return b.Bytes()
	}
	f := r.Failure
	fmt.Fprintf(&b, "failed at step %q, exit code %d\n  %s\n", f.Step, f.ExitCode, f.Detail)
	fmt.Fprintf(&b, "this means: %s\n", classText(f.Class))
	fmt.Fprintf(&b, "next: %s\n", f.Advice)
	return b.Bytes()
}

func periodLines(p *verify.Period) []string {
	out := []string{fmt.Sprintf("leaves   %d in [%s, %s)", p.Leaves, p.From, p.To)}
	for _, m := range []struct {
		name   string
		counts map[string]uint64
	}{{"outcomes", p.Outcomes}, {"kinds", p.Kinds}} {
		out = append(out, fmt.Sprintf("%-8s %s", m.name, joinCounts(m.counts)))
	}
	for _, meter := range cmdenv.SortedKeys(p.Totals) {
		out = append(out, fmt.Sprintf("total    %s %s", p.Totals[meter], meter))
	}
	if p.Partial {
		out = append(out, "more meters or kinds than are listed here")
	}
	return out
}

func joinCounts(m map[string]uint64) string {
	var parts []string
	for _, k := range cmdenv.SortedKeys(m) {
		parts = append(parts, fmt.Sprintf("%d %s", m[k], k))
	}
	return strings.Join(parts, ", ")
}

// classText says what a class of failures means for whoever sees it.
func classText(c verify.FailureClass) string {
	switch c {
	case verify.ClassDamaged:
		return "the file is damaged: it is not what was written"
	case verify.ClassMalformed:
		return "this is no file of a kind or version that this program knows"
	case verify.ClassTrust:
		return "the trust file does not vouch for it: it is out of date or of another cluster, too few of its keys have signed, or the ledger was restored from an earlier head"
	case verify.ClassTampering:
		return "an intact file whose proof does not hold: this is evidence of tampering"
	case verify.ClassMismatch:
		return "a good proof, but of something else than was asked for"
	}
	return string(c)
}
