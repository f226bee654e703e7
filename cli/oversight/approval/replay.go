package approval

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/replay"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newReplayCmd(env *cmdenv.Env) *cobra.Command {
	var dir, since, arguments string
	var o replay.Options
	c := &cobra.Command{
		Use: "replay [EXPORT]", Short: "Decide logged calls again, under a draft or the policy of their day",
		Long: `Decide each logged tool call, action and model call again, and report the answers that change. Running
totals are recomputed. The command writes nothing, and needs a role that can read arguments.

With --dir, the draft in that directory decides. Without it, each decision is checked against the
policy of its day, and a difference gives exit code 12.

With EXPORT, the command verifies that file and replays it offline. Export the whole log with
"creto ledger export --arguments FILE". A call is undecidable if a rule needs arguments that are
erased or missing, and the exit code is then 9.`,
		Example: `  creto policy replay --dir draft --since 7d
  creto policy replay log.creto-complete --trust trust.txt --arguments log.creto-arguments`,
		Args: cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if len(args) == 0 && arguments != "" {
				return exit.UsageError(errors.New("--arguments needs an EXPORT"), "a replay on a cluster reads the arguments there")
			}
			if len(args) == 0 && since == "" {
				since = "7d"
			}
			if len(args) > 0 && o.Sample > 0 {
				return exit.UsageError(errors.New("--sample does not apply to an EXPORT"), "an export is verified and replayed whole")
			}
			if since != "" {
				if d, err := cmdenv.ParseDuration(since); err == nil {
					since = d.String()
				}
				from, err := cmdenv.ParseTime("--since", since, time.Now())
				if err != nil {
					return err
				}
				o.From = max(from.UnixNano(), 0)
			}
			if c.Flags().Changed("dir") {
				if dir == "" {
					return exit.UsageError(errors.New("--dir is empty"), "pass the directory of the draft")
				}
				// Who approves does not change an answer, so names need no lookup.
				if o.Draft, err = (&policyFiles{dir: dir}).read(env, policy.PlaceholderID); err != nil {
					return err
				}
			}
			var r *replay.Report
			if len(args) > 0 {
				if r, err = replayExport(c.Context(), env, args[0], arguments, o); err != nil {
					return err
				}
				return printReplay(env, r)
			}
			tenant, err := env.Tenant()
			if err != nil {
				return err
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				if r, err = replay.FromCluster(ctx, policy.Cluster{Conn: cl, Tenant: tenant}, o); err != nil {
					return err
				}
				return printReplay(env, r)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", "", "directory with the draft policy")
	f.StringVar(&since, "since", "", "start time: RFC 3339, a date, or a duration ago (default: 7d, or the whole EXPORT)")
	f.Uint64Var(&o.Sample, "sample", 0, "read at most this many events, spread over the period (default: all)")
	f.StringVar(&arguments, "arguments", "", "the arguments file of EXPORT")
	return cmdenv.NoDiscoveryIf(c, func(args []string) bool { return len(args) > 0 })
}

func replayExport(ctx context.Context, env *cmdenv.Env, path, argumentsPath string, o replay.Options) (*replay.Report, error) {
	if _, err := cmdenv.ReadLogHeader(path); err != nil {
		return nil, err
	}
	trust, err := env.ReadTrust()
	if err != nil {
		return nil, err
	}
	var arguments io.Reader
	if argumentsPath != "" {
		f, err := os.Open(argumentsPath)
		if err != nil {
			return nil, exit.LocalError(fmt.Errorf("read arguments: %w", err))
		}
		defer f.Close()
		arguments = f
	}
	r, err := replay.FromExport(ctx, path, trust, arguments, o)
	if errors.Is(err, replay.ErrArguments) {
		return nil, &exit.Failure{Code: exit.Malformed, Err: fmt.Errorf("%s: %w", argumentsPath, err),
			Hints: []string{"use the unchanged file that `creto ledger export --arguments` wrote with this export"}}
	}
	if f, ok := errors.AsType[*verify.Failure](err); ok {
		return nil, &exit.Failure{Code: f.ExitCode, Err: fmt.Errorf("verify %s: %w", path, err), Hints: []string{f.Advice}}
	}
	return r, exit.LocalOr(err)
}

type replayView struct{ replay.Report }

func (v replayView) QuietID() string { return fmt.Sprint(v.Changed) }

func printReplay(env *cmdenv.Env, r *replay.Report) (err error) {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		err = env.PrintObject(replayView{*r})
	} else {
		err = printReplayTable(env, r)
	}
	if r.Undecidable > 0 {
		env.Incomplete("%d of %d calls are undecidable", r.Undecidable, r.Total)
	}
	if err != nil || r.Draft || r.Changed == 0 {
		return err
	}
	return &exit.Failure{
		Code: exit.Consistency, Err: fmt.Errorf("%d of %d decisions differ from the policy of their day", r.Changed, r.Total),
		Hints: []string{"inspect each example with `creto event get INDEX`, and ask the operator which release made the decision"},
	}
}

func printReplayTable(env *cmdenv.Env, r *replay.Report) error {
	w := tabwriter.NewWriter(env.Stdout(), 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "total\t%d\nchanged\t%d\nundecidable\t%d\n", r.Total, r.Changed, r.Undecidable)
	if r.SamplePercent > 0 {
		fmt.Fprintf(w, "sample\t%.3g%% of the period's events; all counts cover only the sample\n", r.SamplePercent)
	}
	if r.Skipped > 0 {
		fmt.Fprintf(w, "skipped\t%d duplicates, or refused for another reason than policy\n", r.Skipped)
	}
	for _, section := range []struct {
		title  string
		counts replay.Counts
	}{{"Changes", r.Changes}, {"By rule", r.Rules}, {"By program", r.Programs}, {"Undecidable", r.Reasons}} {
		if len(section.counts) > 0 {
			fmt.Fprintf(w, "\n%s\n", section.title)
		}
		for _, name := range section.counts.Top() {
			fmt.Fprintf(w, "  %d\t%s\n", section.counts[name], strings.Join(strings.Fields(name), " "))
		}
	}
	if len(r.Examples) > 0 {
		fmt.Fprint(w, "\nExamples\n")
	}
	for _, e := range r.Examples {
		fmt.Fprintf(w, "  event %d\t%s to %s\t%s\t%s\n", e.Index, e.Before, e.After, strings.Join(e.Rules, ", "), e.Call)
	}
	if i := r.Interruptions; r.Draft && r.SamplePercent > 0 {
		fmt.Fprintf(w, "\nInterruptions in the sample\n  before\t%s\n  after\t%s\n", i.Before.Counts(), i.After.Counts())
	} else if r.Draft && i.Days > 0 {
		fmt.Fprintf(w, "\nInterruptions per person and day\n  \tbefore\tafter\n  everybody\t%s\t%s\n", i.Before, i.After)
		for _, p := range r.People[:min(len(r.People), 10)] {
			fmt.Fprintf(w, "  %s\t%s\t%s\n", env.Label(names.Identity, p.Person), p.Before, p.After)
		}
	}
	return w.Flush()
}
