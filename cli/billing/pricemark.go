package billing

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/setup/spec"
)

func newPriceMarkCmd(env *cmdenv.Env) *cobra.Command {
	var sales bool
	c := &cobra.Command{
		Use: "mark BOOK --sales", Short: "Mark a price book as selling prices",
		Long: `Mark the price book with the ID BOOK as selling prices. All its versions then draw on no budget.
Cost reports and statements ignore it unless you pass --book, and invoices prefer it to the other
books in its currency. What the book has already drawn stays on budgets until their period ends.
The book that prices model calls cannot be marked. --sales=false removes the mark.

The mark needs the same approval as a price: unless the book has one-person pricing, a second person
approves it on the console's Prices page, or runs the same command. Signed by a human with the
billing role, or by the tenant's authority (--as).`,
		Example: "  creto price mark services --sales", Args: cmdenv.ExactArgs("BOOK"),
		RunE: func(c *cobra.Command, args []string) error {
			if !c.Flags().Changed("sales") {
				return exit.UsageError(errors.New("pass --sales, or --sales=false to remove the mark"))
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				book, err := invoicing.MarkBook(ctx, w.Client, w, invoicing.Mark{ID: args[0], Sales: sales, GatewayBook: spec.PriceBookID})
				if errors.As(err, new(*invoicing.Error)) {
					return exit.LocalError(err, "`creto price books` lists the books")
				}
				if err != nil {
					return err
				}
				if book.GetSales() != sales {
					env.Infof("proposed but not in force yet; a second person with the billing or tenant-admin role must approve it on the console's Prices page, or run the same command")
				}
				return env.PrintObject(bookRowOf(book))
			})
		},
	}
	c.Flags().BoolVar(&sales, "sales", false, "the book has selling prices, not costs")
	return c
}

// warnSecondBook warns if a book would draw on budgets beside another one.
func warnSecondBook(ctx context.Context, env *cmdenv.Env, w *signing.Actor, book *kind.BookBody) {
	// The warning is optional, so a failed read is no error.
	if other, err := invoicing.OtherCostBook(ctx, w.Client, w.Tenant(), book.ID, book.Currency); err == nil && other != "" {
		env.Infof("warning: price books %q and %q both draw on budgets in %s, and cost reports then need --book", other, book.ID, book.Currency)
		env.Infof("  hint: if one has selling prices, run `creto price mark BOOK --sales`")
	}
}
