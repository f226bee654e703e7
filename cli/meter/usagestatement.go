package meter

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/statement"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newUsageStatementCmd(env *cmdenv.Env) *cobra.Command {
	var from, to, book string
	var mark bool
	c := &cobra.Command{
		Use: "statement [MONTH]", Short: "Write a period's costs as a CSV file that never changes",
		Long: `Write one CSV row for each day, team, person, agent, provider and model, with tokens and exact
cost. The period is a month, or --from and --to. Days are in UTC. --account and --link filter it.

Cost stays with the team that had the account at the time of use. After the period has ended, later
events do not change its rows. A correction is a row of the day on which it was recorded, and
corrects_day names the day that it belongs to:

  late_call    a model call of an earlier day was settled or resolved
  adjustment   a reversal or a backdated price book changed the cost of an earlier period

A name that was erased, or that you may not read, appears as its ID. The exit code is 9 if usage of
models or of your own meters has no price, or if rows may be missing, as when your role reads only
your own usage.`,
		Annotations: map[string]string{cmdenv.WritesCSV: "true"},
		Example:     "  creto usage statement 2026-12 >statement-2026-12.csv\n  creto usage statement --from 2026-10 --to 2027-01 --account engineering",
		Args:        cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			period, err := statement.ParsePeriod(strings.Join(args, ""), from, to)
			switch {
			case err != nil:
				return exit.UsageError(err)
			case book != "" && !cmdenv.IsBookID(book):
				return exit.UsageError(errors.New("--book is a file or a hash, but a statement uses the approved price books"), "pass an ID from `creto price books`")
			case c.Flags().Changed("output") && env.Settings.Output != cmdenv.CSV:
				return exit.UsageError(errors.New("a statement is always CSV"), "omit -o")
			}
			req := &cretov1.QueryCostRequest{BookId: book}
			filterCost(env, req)
			var file *statement.File
			err = env.LongCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte, progress func(done, total uint64)) (err error) {
				req.Tenant = tenant
				if file, err = statement.Fetch(ctx, cl, req, period, mark, progress); err == nil {
					req.FromTimeNs, req.ToTimeNs = period.From.UnixNano(), period.To.UnixNano()
					sayUnresolved(ctx, env, cl, req)
				}
				return err
			})
			if err != nil {
				return err
			}
			if file.Incomplete == statement.OwnRowsOnly || env.Settings.From["token"] == cmdenv.FromLogin {
				env.Incomplete("%s; for everybody's, run `creto login --role finance` or use a token with the billing role", statement.OwnRowsOnly)
			} else if file.Incomplete != "" {
				env.Incomplete("%s", file.Incomplete)
			}
			if file.Open {
				env.Infof("the period has not ended, so its statement can still change")
			}
			if file.Partial {
				env.Incomplete("rows marked partly_unpriced exclude usage without a price; `creto usage cost` names its meters")
			} else if file.Unpriced {
				env.Infof("warning: rows marked partly_unpriced exclude usage without a price")
			}
			saySalesOnly(env, file.SalesOnly)
			if file.Estimated {
				env.Infof("warning: some rows have an estimated price, because the price book does not list their model (--mark-estimates shows which); %s", cmdenv.AddPriceHint)
			}
			_, err = env.Stdout().Write(file.CSV)
			return err
		},
	}
	c.Flags().StringVar(&from, "from", "", "first day or month, instead of MONTH")
	c.Flags().StringVar(&to, "to", "", "day or month after the period (exclusive)")
	c.Flags().StringVar(&book, "book", "", "count only the price book with this ID (default: all that have costs)")
	c.Flags().BoolVar(&mark, "mark-estimates", false, "add the column estimated_price, which marks the rows with a fallback price")
	return c
}
