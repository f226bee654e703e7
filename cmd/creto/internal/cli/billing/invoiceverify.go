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
		Use: "verify INVOICE", Short: "Recompute an invoice and report any difference",
		Long: `Verify the log's proof, then recompute the invoice from the log and price book. The command reports
the first step or figure that does not match. This works offline.

With a connection, it also checks the invoice against the ledger's record, including the dates,
seller, buyer and note. Offline, or if the state is "not issued", those fields are not verified. The
command lists everything it could not verify.`,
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
