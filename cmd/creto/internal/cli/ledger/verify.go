package ledger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// verified is the output of `creto verify` for one file.
type verified evidence.Verified

func (v verified) QuietID() string {
	switch v.Verdict {
	case evidence.Pass:
		return "ok " + v.File
	case evidence.OwnKeys:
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
		return verifyFiles(c.Context(), env, files, o.report, opts)
	}
	return c
}

func verifyFiles(ctx context.Context, env *cmdenv.Env, files []string, report string, o verify.Options) error {
	switch filepath.Ext(report) {
	case "", ".html", ".htm", ".json":
	default:
		return cmdenv.UsageError(fmt.Errorf("--report %q is neither .html nor .json", report))
	}
	trust, err := env.ReadTrustFile(files)
	if err != nil {
		return err
	}
	v := cmdenv.BuildVersion()
	r := evidence.NewReport(strings.TrimSpace("creto "+v.Version+" "+v.Revision), trust, cmdenv.TrustCaution(trust), o)
	var first *verify.Failure
	for _, name := range files {
		res, err := env.Verify(ctx, name, trust.Trust, evidence.Options{Options: o, HashAll: report != ""})
		if err != nil {
			failure, ok := errors.AsType[*verify.Failure](err)
			if !ok {
				return cmdenv.LocalError(err)
			}
			if first == nil {
				first = failure
			}
		}
		r.Add(name, res)
	}
	if err := printVerified(env, r.Files); err != nil {
		return err
	}
	if report != "" {
		if err := writeReport(report, r); err != nil {
			return cmdenv.LocalError(fmt.Errorf("write report: %w", err))
		}
		env.Infof("report written to %s", report)
	}
	if first != nil {
		return &cmdenv.Failure{Code: first.ExitCode, Err: first, Silent: true}
	}
	return nil
}

func printVerified(env *cmdenv.Env, files []evidence.Entry) error {
	var views []verified
	var texts []string
	for _, f := range files {
		views, texts = append(views, verified(f.Verified)), append(texts, f.Text())
	}
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return cmdenv.PrintList(env, views)
	}
	_, err := io.WriteString(env.Stdout(), strings.Join(texts, "\n"))
	return err
}

// writeReport writes HTML if the path has an HTML extension, and JSON otherwise.
func writeReport(path string, r *evidence.Report) error {
	if ext := filepath.Ext(path); ext == ".html" || ext == ".htm" {
		page, err := r.HTML()
		if err != nil {
			return err
		}
		// File and key names are untrusted and could contain bidirectional control characters.
		return os.WriteFile(path, []byte(cmdenv.Visible(page)), 0o644)
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(b, '\n'), 0o644)
}
