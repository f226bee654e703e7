package billing

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
)

// rerateView says what an invoice would come to by another price book. JSON names are a contract.
type rerateView struct {
	Invoice string           `json:"invoice,omitempty"` // its number
	Book    string           `json:"book_sha256" table:"-"`
	Changes []invoice.Change `json:"changes"`
	Credit  string           `json:"credit,omitempty"` // amount of a credit note, taxes included
	Add     string           `json:"add,omitempty"`    // line of the next invoice, before taxes: NAME=AMOUNT
}

func (v rerateView) QuietID() string { return v.Changes[len(v.Changes)-1].Difference }

func newInvoiceRerateCmd(env *cmdenv.Env) *cobra.Command {
	var files sourceFlags
	c := &cobra.Command{
		Use: "rerate INVOICE", Short: "Reprice an invoice and compute the correction",
		Long: `Price an invoice's usage with another book. If the invoice has several, it replaces the version with
the same ID and start, or else those with the same ID, or else all. Nothing is changed. The command prints how to settle the
difference: a credit note if the invoice was too high, or a line on the next invoice if it was too
low.`,
		Example: "  creto invoice rerate november.json --log november.creto-complete --book corrected.yaml --trust trust.txt", Args: cmdenv.ExactArgs("INVOICE"),
		RunE: func(c *cobra.Command, args []string) error {
			if files.book == "" {
				return exit.UsageError(errors.New("--log and --book are required"), "--book names the corrected prices")
			}
			src, _, err := files.read(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			r, err := newInvoicing(env).Rerate(c.Context(), src)
			if err != nil {
				return invoiceError(err)
			}
			return printCorrection(env, src.Invoice.Details.Number, r)
		},
	}
	files.register(c)
	return cmdenv.NoDiscovery(c)
}

// rerateReason names a correction of prices. Its credit note overlaps a later refund by an unknown
// part, so it is neither for usage nor for goodwill.
const rerateReason = "corrected prices"

// printCorrection prints the differences and the command that settles them.
func printCorrection(env *cmdenv.Env, number string, r *invoicing.Correction) error {
	v := rerateView{Invoice: number, Book: r.BookSHA256, Changes: r.Changes, Credit: r.Credit}
	number = cmp.Or(number, "NUMBER")
	for _, c := range r.Changes {
		if fund, ok := strings.CutPrefix(c.Line, invoice.LineBalance); ok {
			env.Infof("%s would have closed at %s instead of %s; restore credit with `creto wallet top-up`, or bill the shortfall with --add", fund, c.Is, c.Was)
		}
	}
	if r.Credit != "" {
		env.Infof("to refund the difference: creto invoice credit %s --amount %s --reason '%s'", number, r.Credit, rerateReason)
	}
	if r.Charge != "" {
		v.Add = fmt.Sprintf("%s of %s=%s", rerateReason, number, r.Charge)
		env.Infof("to bill the difference on the next invoice: creto invoice make --customer CUSTOMER --add '%s'", v.Add)
	}
	return env.PrintObject(v)
}
