package meter

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	creto "github.com/creto-systems/creto/sdk/go"
)

// restoredView counts the events of a file by what became of them. JSON names are a contract.
type restoredView struct {
	Events     cmdenv.Count `json:"events"`
	Recorded   cmdenv.Count `json:"recorded"`
	Duplicates cmdenv.Count `json:"duplicates"`
	Unbilled   cmdenv.Count `json:"unbilled,omitempty"`
	Skipped    cmdenv.Count `json:"skipped,omitempty"`
	Voided     []string     `json:"voided,omitempty"`
	DryRun     bool         `json:"dry_run,omitempty"`
}

func (v restoredView) QuietID() string { return v.Recorded.String() }

func newUsageRestoreCmd(env *cmdenv.Env) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use: "restore FILE", Short: "Record the usage that a restore has lost",
		Long: `Record lost usage again, and void the numbers of lost invoices and credit notes. FILE is the
lost-TENANT.json that a restore has written beside its checklist.

Each event counts once, even if you repeat the command or the sender replays it. Like any late usage,
it is billed in its own month for up to 35 days, and charged to the current quotas. It is not
sent to Stripe again. "unbilled" counts the events that did not count in the lost log either, such as
reversed usage and refused replays.

Run it before you issue an invoice, and before you repeat the checklist's other changes. Log in as a
tenant admin, or sign as the tenant authority or a tenant admin (--as).`,
		Example: "  creto usage restore cluster/lost-TENANT.json --dry-run\n  creto usage restore cluster/lost-TENANT.json",
		Args:    cmdenv.ExactArgs("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			file, err := readLostFile(env, args[0])
			if err != nil {
				return err
			}
			return runRestore(c.Context(), env, file, dryRun)
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be recorded")
	return c
}

func readLostFile(env *cmdenv.Env, path string) (*lost.File, error) {
	in, err := env.Open(path)
	if err != nil {
		return nil, exit.LocalOr(err)
	}
	defer in.Close()
	file, err := lost.ReadFile(in)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("%s: %w", path, err))
	}
	return file, nil
}

func runRestore(ctx context.Context, env *cmdenv.Env, file *lost.File, dryRun bool) error {
	if env.Settings.NoWait {
		return signing.ErrMustWait
	}
	return env.CallUnbounded(ctx, func(ctx context.Context, c *creto.Client) error {
		w, err := (signing.Requests{Env: env}).ActorOrSigner(ctx, c, signing.ByAuthority)
		if err != nil {
			return err
		}
		pass := func() (*lost.Plan, error) {
			plan, err := lost.NewPlan(ctx, &lost.Log{Conn: c, Tenant: w.Tenant(), Timeout: env.Settings.Timeout}, file)
			if err != nil || dryRun {
				return plan, err
			}
			if err := applyRestore(ctx, env, w, plan); err != nil {
				return nil, signing.ExplainAuthority(ctx, env, w, err)
			}
			return plan, nil
		}
		plan, err := pass()
		if err == nil && plan.Unfinished && !dryRun {
			_, err = pass()
		}
		if err != nil {
			return err
		}
		err = env.PrintObject(restoredView{
			Events: cmdenv.Count(len(file.Usage)), Recorded: cmdenv.Count(plan.Recorded), Duplicates: cmdenv.Count(plan.Duplicates),
			Unbilled: cmdenv.Count(plan.Unbilled), Skipped: cmdenv.Count(plan.Refused + plan.Reassigned + plan.Rebilled), Voided: plan.Voided, DryRun: dryRun,
		})
		if problems := plan.Problems(); err == nil && len(problems) > 0 {
			return exit.LocalError(errors.New(strings.Join(problems, "; ")))
		}
		return err
	})
}

func applyRestore(ctx context.Context, env *cmdenv.Env, w *signing.Actor, plan *lost.Plan) error {
	for _, steps := range plan.Requests() {
		err := w.Together(func() error {
			for _, step := range steps {
				ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
				err := change.SignedBy(w.Agent).Submit(ctx, step)
				if cancel(); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	bar := env.Progress("recording", "events")
	defer bar.Done()
	return plan.Await(ctx, bar.Set)
}
