package billing

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
)

func newInvoiceVerifyCmd(env *cmdenv.Env) *cobra.Command {
	var files sourceFlags
	var adjust []string
	c := &cobra.Command{
		Use: "verify INVOICE", Short: "Compute an invoice again, and say where it differs",
		Long: "Compute an invoice again from the log and the price book, offline. It passes if every figure is the same. If not, the first that differs\n" +
			"is named: another book, another period, or another amount; if the log's own proof does not hold, that step is.\n" +
			"With a connection, what the ledger knows under its number has to be exactly this invoice, with its dates, seller, buyer and note.\n" +
			"Without one, and if its state is \"not issued\", these are taken on trust; the command lists all that is.",
		Example: "  creto invoice verify november.json --log november.creto-complete --book prices.yaml --trust trust.txt",
		Args:    cmdenv.ExactArgs("INVOICE"),
		RunE: func(c *cobra.Command, args []string) error {
			src, log, err := files.read(env, args[0])
			if err != nil {
				return err
			}
			earlier, err := readEarlier(env, adjust, src.Book)
			if err != nil {
				return err
			}
			r, err := newInvoicing(env).Check(c.Context(), src, earlier)
			if err != nil {
				return invoiceError(err)
			}
			if len(r.Unverified) > 0 {
				env.Infof("taken from the invoice without verification: %s", strings.Join(r.Unverified, ", "))
			}
			return env.PrintObject(viewInvoice(args[0], r.Invoice, log.verdict, r.BookStatus, r.State))
		},
	}
	files.register(c)
	c.Flags().StringArrayVar(&adjust, "adjust", nil, adjustUsage)
	return c
}
