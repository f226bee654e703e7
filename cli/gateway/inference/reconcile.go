package inference

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/evidence/reconcile"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/nhi/authz/roles"
	creto "github.com/creto-systems/creto/sdk/go"
)

type reconcileOptions struct {
	reconcile.Job
	from, to, csv string
}

func newReconcileCmd(env *cmdenv.Env) *cobra.Command {
	var o reconcileOptions
	c := &cobra.Command{
		Use:   "reconcile FILE...",
		Short: "Compare model calls with the provider's records",
		Long: `Compare the log's model calls with files that you downloaded from a provider. Each line is matched,
different, only at the provider, or only in Creto. A call that is only at the provider did not go
through the gateway, unless a restore lost it. The output counts the lines in a restore's gap.

Bedrock's invocation logs, Vertex AI's request logs and a CSV file with the columns request_id, time,
model, input_tokens and output_tokens are compared call by call. OpenAI's and Anthropic's usage and
cost exports and FOCUS files are compared by day and model, and cannot name a single call. A FILE
can be a directory, and files can overlap.

Rows that are not compared, such as tax, are counted as skipped, with their service and amount. A
skipped charge of a model service is also listed as only at the provider.

The finance, billing and auditor roles can compare. With a login that has the finance role, or a
signing key (--as), the ledger also records the result and the files' digests in that person's name.
--resolve needs the key of the tenant's authority or a tenant admin, and --pack a role that can
export the log, such as auditor.

The exit code is 15 if anything differs, and otherwise 9 if the comparison is incomplete.`,
		Example: `  creto inference reconcile bedrock-logs/ --from 2026-11 --to 2026-12
  creto inference reconcile calls.csv --resolve --pack november`,
		Args: cmdenv.MinOneArg("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := o.check(args); err != nil {
				return err
			}
			return runReconcile(c.Context(), env, &o)
		},
	}
	f := c.Flags()
	f.StringVar(&o.from, "from", "", "start of the period: a month, a date or RFC 3339 (default: the files' first day)")
	f.StringVar(&o.to, "to", "", "end of the period, not included (default: after the files' last day)")
	f.StringVar(&o.TimeZone, "time-zone", "", "zone of the times and dates without an offset, such as UTC or Europe/Berlin")
	f.StringSliceVar(&o.Deployments, "deployment", nil, "a deployment whose calls the files must have (repeatable; default: all of the files' provider)")
	f.BoolVar(&o.Resolve, "resolve", false, "settle unresolved calls to the provider's token counts")
	f.BoolVar(&o.Complete, "complete", false, "declare that the files have every call from --from to --to, so that --resolve settles the others at zero")
	f.StringVar(&o.csv, "csv", "", "write every line that does not match to this new file")
	f.StringVar(&o.Pack, "pack", "", "write an evidence pack for creto verify to this new directory")
	return c
}

func (o *reconcileOptions) check(paths []string) (err error) {
	o.Paths = paths
	if o.Complete && (!o.Resolve || o.from == "" || o.to == "") {
		return exit.UsageError(errors.New("--complete requires --resolve, --from and --to"))
	}
	zone, err := time.LoadLocation(o.TimeZone)
	if err != nil || zone == time.Local {
		return exit.UsageError(fmt.Errorf("--time-zone %q is unknown", o.TimeZone), "use a name such as UTC or Europe/Berlin")
	}
	inZone := func(text string) string {
		for _, layout := range []string{"2006-01", time.DateOnly} {
			if t, err := time.ParseInLocation(layout, text, zone); err == nil {
				return t.Format(time.RFC3339)
			}
		}
		return text
	}
	if o.From, o.To, err = cmdenv.TimeRange(inZone(o.from), inZone(o.to)); err != nil {
		return err
	}
	for _, out := range []string{o.csv, o.Pack} {
		if _, err := os.Lstat(out); err == nil {
			return exit.LocalError(&fs.PathError{Op: "create", Path: out, Err: fs.ErrExist})
		}
	}
	return nil
}

func runReconcile(ctx context.Context, env *cmdenv.Env, o *reconcileOptions) (err error) {
	if env.Settings.From["token"] == cmdenv.FromLogin {
		return exit.UsageError(errors.New("a login reads only its own agent's calls, whatever your roles"),
			"run `creto login --role finance`, or set CRETO_TOKEN_FILE to a token from `creto token create --role billing`")
	}
	if o.Resolve && !signing.HasSigner(&env.Settings, signing.ByAuthority) {
		return exit.UsageError(errors.New("only a tenant admin or the tenant's authority can run --resolve"),
			"ask one of them to run it with their key (--as KEYFILE), or leave out --resolve to compare")
	}
	o.Warn = func(message string) { env.Infof("warning: %s", message) }
	var result *reconcile.Result
	if o.csv != "" {
		f, err := os.OpenFile(o.csv, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return exit.LocalError(err)
		}
		defer func() {
			if f.Close(); result == nil {
				os.Remove(o.csv)
			}
		}()
		o.CSV = f
	}
	asLogin := env.Settings.LoginHasRole(roles.Finance) // such a login records it without a passkey
	if signing.HasSigner(&env.Settings, signing.ByAuthority) || !asLogin && signing.SendsRequests(&env.Settings, signing.ByAuthority) {
		err = signing.ActUnbounded(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) (err error) {
			o.Client, o.Tenant, o.Signer = w.Client, w.Tenant(), w.Agent
			result, err = o.Run(ctx)
			return err
		})
	} else if o.Tenant, err = env.Tenant(); err == nil {
		err = env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) (err error) {
			o.Client, o.AsLogin = cl, asLogin
			result, err = o.Run(ctx)
			return err
		})
	}
	if result != nil {
		err = cmp.Or(printReconciliation(env, result), err)
	}
	_, badFile := errors.AsType[*reconcile.FileError](err)
	switch {
	case badFile, errors.Is(err, reconcile.ErrScope):
		return exit.UsageError(err)
	case errors.Is(err, reconcile.ErrNotRecorded):
		return exit.UsageError(err, "have someone with the finance role run the same command first, or pass --as KEYFILE")
	case err != nil:
		return err
	case result.Entry == 0:
		env.Infof("warning: the ledger did not record this result; to record it, run `creto login --role finance` or pass --as KEYFILE")
	case o.Pack != "":
		env.Infof("pack written; check it with `creto verify %s --trust FILE`", shellword.Quote(o.Pack))
	}
	for _, part := range result.Unchecked() {
		env.Incomplete("%s", part)
	}
	if n := result.Counts; result.Differs() {
		const text = "the provider's records differ from the log: %d different, %d only at the provider, %d only in Creto"
		return &exit.Failure{Code: exit.Different, Err: fmt.Errorf(text, n.Different, n.OnlyProvider, n.OnlyCreto)}
	}
	return nil
}
