package meter

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/usageimport"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/ingest"
	creto "github.com/creto-systems/creto/sdk/go"
)

type importView struct {
	Events     cmdenv.Count   `json:"events"`
	Imported   cmdenv.Count   `json:"imported"`
	Duplicates cmdenv.Count   `json:"duplicates"`
	Changed    cmdenv.Count   `json:"changed,omitempty"`
	Skipped    cmdenv.Count   `json:"skipped,omitempty"`
	Uncounted  cmdenv.Count   `json:"uncounted,omitempty"`
	First      cmdenv.Instant `json:"first,omitzero"`
	Last       cmdenv.Instant `json:"last,omitzero"`
	DryRun     bool           `json:"dry_run,omitempty"`
}

func (v importView) QuietID() string { return v.Imported.String() }

type importOptions struct {
	usageimport.Options
	before string
	dryRun bool
}

func newUsageImportCmd(env *cmdenv.Env) *cobra.Command {
	var o importOptions
	c := &cobra.Command{
		Use: "import FILE", Short: "Import usage history without billing it",
		Long: `Import past events from another system. They appear at their own time in "creto meter query" and
"creto usage query --imported". They are never billed, charged to quotas or sent to Stripe, but
they do count toward the level of a recurring meter. An import cannot be undone.

FILE holds Lago events or CloudEvents as JSON (an array, {"events": […]} or one event per line),
or CSV with the columns id, time, type, and subject or external_subscription_id. Other CSV columns
are properties. "-" reads stdin. Define meters and customers first. A subject is an account's ID,
a customer's external ID, a team's name, or an account's path such as /sales/bot, in that order.
--skip-unknown accepts only the first two.

The whole file is checked before anything is recorded. Events that were imported before or received
live are skipped as duplicates, so you can run the command again after an interruption. Events that no
meter counts are reported as uncounted and are not imported. A file is refused if none of its events
has a dimension or the amount of a meter that reads them, unless you pass --allow-missing.

Sign as the tenant authority or a tenant admin (--as), or use a delegation that allows
usage.import on the root account.`,
		Example: "  creto usage import events.json --dry-run\n  creto usage import history.csv --before 2027-01-01",
		Args:    cmdenv.ExactArgs("FILE"),
		RunE:    func(c *cobra.Command, args []string) error { return runImport(c.Context(), env, args[0], &o) },
	}
	f := c.Flags()
	f.BoolVar(&o.dryRun, "dry-run", false, "check the file and show what would be imported")
	f.StringVar(&o.before, "before", "", "skip events at or after this time")
	f.BoolVar(&o.SkipUnknown, "skip-unknown", false, "skip events whose subject is not an account or a customer's external ID")
	f.BoolVar(&o.AllowMissing, "allow-missing", false, "import the file although no event has a dimension or the amount of a meter")
	cmdenv.TableFlags(c, &o.Format)
	return c
}

func runImport(ctx context.Context, env *cmdenv.Env, path string, o *importOptions) error {
	if o.Now = time.Now(); o.before != "" {
		before, err := cmdenv.ParseTime("--before", o.before, o.Now)
		if err != nil {
			return err
		}
		if o.Before, err = ingest.Nanoseconds(before); err != nil || o.Before == 0 {
			return exit.UsageError(fmt.Errorf("--before %q is out of range", o.before))
		}
	}
	file, err := env.Open(path)
	if err != nil {
		return exit.LocalOr(err)
	}
	defer file.Close()
	if path == "-" {
		path = "stdin"
	}
	return env.CallUnbounded(ctx, func(ctx context.Context, c *creto.Client) error {
		w, err := (signing.Requests{Env: env}).ActorOrSigner(ctx, c, signing.ByAuthority)
		if err != nil {
			return err
		}
		plan, err := usageimport.Prepare(ctx, &usageimport.Cluster{Conn: c, Tenant: w.Tenant(), Timeout: env.Settings.Timeout}, path, file, o.Options)
		if err != nil {
			return explainImport(err)
		}
		for _, warning := range plan.Warnings {
			env.Infof("%s", warning)
		}
		imported := plan.New()
		if !o.dryRun {
			bar := env.Progress("importing", "events")
			err = w.Together(func() (err error) {
				imported, err = plan.Send(ctx, w.Agent, bar.Set)
				return err
			})
			bar.Done()
		}
		if err != nil && imported > 0 && !signing.SendsRequests(&env.Settings, signing.ByAuthority) { // a request's error has the count
			env.Infof("imported %d of %d new events; run the command again to continue", imported, plan.New())
		}
		if err != nil {
			return signing.ExplainAuthority(ctx, env, w, err)
		}
		err = env.PrintObject(importView{
			Events: cmdenv.Count(plan.Events), Imported: cmdenv.Count(imported), Duplicates: cmdenv.Count(plan.Duplicates),
			Changed: cmdenv.Count(len(plan.Changed)), Skipped: cmdenv.Count(plan.Skipped), Uncounted: cmdenv.Count(plan.Uncounted),
			First: cmdenv.InstantNs(plan.First), Last: cmdenv.InstantNs(plan.Last), DryRun: o.dryRun,
		})
		if err != nil || len(plan.Changed) == 0 {
			return err
		}
		return exit.LocalError(
			fmt.Errorf("%s: line %d: this event was imported before with another account, time, amount or dimensions (%d of the file's events)", path, plan.Changed[0], len(plan.Changed)),
			"the earlier import stays in force; either the file or a meter's definition has changed since")
	})
}

func explainImport(err error) error {
	_, inFile := errors.AsType[*textfile.Error](err)
	switch {
	case errors.Is(err, usageimport.ErrLevel):
		return exit.LocalError(err, "upgrade every node, and run `creto cluster finalize`")
	case errors.Is(err, usageimport.ErrUnknownSubject):
		return exit.LocalError(err, "check the name with `creto account list`, create the customer or subscription with --external-id, or pass --skip-unknown")
	case errors.Is(err, usageimport.ErrMissingProperty):
		return exit.LocalError(err, "add or rename the column or property, or pass --allow-missing; an import cannot be corrected later")
	case inFile, errors.Is(err, table.ErrAmbiguousNumber), errors.Is(err, table.ErrAmbiguousDate):
		return cmdenv.TableError(err)
	}
	return err
}
