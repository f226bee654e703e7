package billing

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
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
	var o invoiceOptions
	var payers bool
	c := &cobra.Command{
		Use: "rerate INVOICE", Short: "Say what an invoice would come to by another price book or for other usage, and how to correct it",
		Long: `Price an invoice's usage by another book. The invoice does not change: if it was too high, the difference is a credit note, and if it was too
low, a line of the customer's next invoice. The command that makes either is printed, and nothing is sent.

With --payers the ledger is asked anew whose usage it is: after an id was taken from a customer that it was wrongly assigned to (creto customer assign
--instead-of), this says what each of the two customers' invoices was wrong by. What was credited already is taken off.`,
		Example: "  creto invoice rerate november.json --log november.creto-complete --book corrected.yaml --trust trust.txt\n" +
			"  creto invoice rerate november.json --log november.creto-complete --book prices.yaml --payers", Args: cmdenv.ExactArgs("INVOICE"),
		RunE: func(c *cobra.Command, args []string) error {
			if o.book == "" || o.log == "" {
				return cmdenv.UsageError(errors.New("give --log and --book"))
			}
			given, err := readInvoice(args[0])
			if err != nil {
				return err
			}
			taxes, err := taxesOf(given)
			if err != nil {
				return err
			}
			if err := samePeriod(given, o.log); err != nil {
				return err
			}
			book, err := env.ReadBook(o.book)
			if err != nil {
				return err
			}
			meters, err := metersOf(c.Context(), env, o.log, book, given.Meters)
			if err != nil {
				return err
			}
			terms, why := given.Terms, "corrected prices"
			var credited price.Decimal
			if payers {
				why = "corrected usage"
				if terms, credited, err = payersNow(c.Context(), env, &o, book, meters, given); err != nil {
					return err
				}
			}
			again, _, err := computeInvoice(env, o.log, book, meters, taxes, terms)
			if err != nil {
				return err
			}
			changes, err := invoice.Changes(given, again)
			if err != nil {
				return cmdenv.LocalError(err)
			}
			v := rerateView{Invoice: given.Details.Number, Book: again.Book.SHA256, Changes: changes}
			net, total := changes[len(changes)-2], changes[len(changes)-1]
			number := given.Details.Number
			if number == "" {
				number = "NUMBER"
			}
			for _, c := range changes {
				if fund, ok := strings.CutPrefix(c.Line, invoice.LineBalance); ok {
					env.Infof("besides, %s would have been left at %s instead of %s: `creto wallet top-up` gives credit back, --add bills what was not drawn", fund, c.Is, c.Was)
				}
			}
			if more, less := strings.CutPrefix(total.Difference, "-"); less {
				left := price.MustParse(more).Sub(credited)
				if left.Sign() <= 0 {
					env.Infof("it was given back already: credit notes of %s come to %s", number, credited)
					return env.PrintObject(v)
				}
				v.Credit = left.String()
				env.Infof("to give it back: creto invoice credit %s --amount %s --reason '%s'", number, v.Credit, why)
			} else if price.MustParse(net.Difference).Sign() > 0 {
				v.Add = fmt.Sprintf("%s of %s=%s", why, number, net.Difference)
				env.Infof("to bill it with the next invoice: creto invoice make --customer CUSTOMER --add '%s'", v.Add)
			}
			return env.PrintObject(v)
		},
	}
	o.flags(c)
	c.Flags().BoolVar(&payers, "payers", false, "ask the ledger anew whose usage it is")
	return c
}

// payersNow returns an invoice's terms with the usage that its customer pays for as the ledger knows it now, and what was credited of it.
func payersNow(ctx context.Context, env *cmdenv.Env, o *invoiceOptions, book *price.Book, meters []aggregate.Meter, given *invoice.Invoice) (*invoice.Terms, price.Decimal, error) {
	var credited price.Decimal
	if given.Terms == nil {
		return nil, credited, cmdenv.UsageError(errors.New("--payers is for the invoice of one customer"))
	}
	o.customer, o.onePeriod = given.Terms.Customer, true // as it was billed
	now, err := termsOf(ctx, env, o, book, meters)
	if err != nil {
		return nil, credited, err
	}
	terms := *given.Terms
	terms.Usage = now.Usage
	if given.Details.Number == "" {
		return &terms, credited, nil
	}
	return &terms, credited, env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
		r, err := cretov1.NewBillingServiceClient(cl).GetInvoice(ctx, &cretov1.GetInvoiceRequest{
			Tenant: tenant, Which: &cretov1.GetInvoiceRequest_Number{Number: given.Details.Number},
		})
		if creto.NotFound(err) {
			return nil
		}
		if err == nil {
			credited, err = price.Parse(money(r.GetInvoice().GetCredited(), given.Currency))
		}
		return err
	})
}

// taxesOf are the taxes that an invoice was made with.
func taxesOf(inv *invoice.Invoice) (out []price.Tax, err error) {
	for _, t := range inv.Taxes {
		d, err := price.Parse(t.Percent)
		if err != nil {
			return nil, cmdenv.LocalError(fmt.Errorf("read invoice: tax %s: %w", t.Name, err))
		}
		out = append(out, price.Tax{Name: t.Name, Percent: d})
	}
	return out, nil
}

// addLines puts lines NAME=AMOUNT on a customer's invoice, beside its plans' fees.
func addLines(t *invoice.Terms, lines []string) error {
	for _, l := range lines {
		i := strings.LastIndexByte(l, '=')
		d, err := price.Parse(l[i+1:])
		if i <= 0 || err != nil || d.Sign() <= 0 {
			return cmdenv.UsageError(fmt.Errorf("--add %q is not NAME=AMOUNT, above zero", l), "`creto invoice credit` gives money back")
		}
		t.Fees = append(t.Fees, invoice.Fee{Name: l[:i], Price: d.String(), Days: 1, Of: 1})
	}
	return nil
}
