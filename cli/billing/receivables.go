package billing

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/receivables"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// balanceRow is a customer's account in one currency. JSON names are a contract.
type balanceRow struct {
	Customer  string `json:"customer" table:"customer"`
	Currency  string `json:"currency"`
	Balance   string `json:"balance"`
	Open      string `json:"open"`
	Overdue   string `json:"overdue"`
	NoDueDate string `json:"no_due_date"`
	Credit    string `json:"credit"`
	Overpaid  string `json:"overpaid"`
}

func (r balanceRow) QuietID() string { return r.Customer }

func (r balanceRow) cells() []string {
	return []string{r.Customer, r.Currency, r.Balance, r.Open, r.Overdue, r.NoDueDate, r.Credit, r.Overpaid}
}

func newCustomerBalanceCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "balance [CUSTOMER]", Short: "Show what each customer owes",
		Long: `Show the balance of each customer that has an invoice. -o csv writes it for a spreadsheet.

  balance      open less credit
  open         what invoices still ask for, after credit notes and payments
  overdue      the part of open that is past its due date
  no_due_date  the part of open whose invoices have no due date; it may be overdue too
  credit       what the customer's next invoices will use, from negative totals
  overpaid     paid before a credit note, and not refunded through Stripe; other refunds are not recorded`,
		Example: "  creto customer balance\n  creto customer balance Acme\n  creto customer balance -o csv > balances.csv",
		Args:    cmdenv.OptionalArg, Annotations: map[string]string{cmdenv.WritesCSV: "true"},
		RunE: func(c *cobra.Command, args []string) error {
			return withInvoices(c.Context(), env, args, func(records []*cretov1.Invoice, now time.Time) error {
				rows := cmdenv.Map(receivables.Balances(records, now), func(b *receivables.Balance) balanceRow {
					text := func(n price.Decimal) string { return n.Fixed(price.CurrencyPlaces(b.Currency)) }
					return balanceRow{b.Customer.String(), b.Currency, text(b.Total()), text(b.Open), text(b.Overdue), text(b.NoDueDate), text(b.Credit), text(b.Overpaid)}
				})
				return printByCustomer(env, rows, "currency", "balance", "open", "overdue", "no_due_date", "credit", "overpaid")
			})
		},
	}
}

// overdueRow is an invoice that is overdue, or may be. JSON names are a contract.
type overdueRow struct {
	Customer  string `json:"customer" table:"customer"`
	Number    string `json:"number"`
	Status    string `json:"status"`
	Issued    string `json:"issued"`
	DueDate   string `json:"due_date"`
	AmountDue string `json:"amount_due"`
	Currency  string `json:"currency"`
	State     string `json:"state"`
}

func (r overdueRow) QuietID() string { return r.Number }

func (r overdueRow) cells() []string {
	return []string{r.Customer, r.Number, r.Status, r.Issued, r.DueDate, r.AmountDue, r.Currency, r.State}
}

func newInvoiceOverdueCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "overdue [CUSTOMER]", Short: "List unpaid invoices that are past their due date or have none",
		Long: `List the unpaid invoices that are past their due date in UTC, the oldest first. Unpaid invoices
without a due date come last, with the status "no due date", because they may be overdue too.
"creto customer update --days-to-pay" gives later invoices one. -o csv writes the list for a spreadsheet.`,
		Example: "  creto invoice overdue\n  creto invoice overdue Acme\n  creto invoice overdue -o csv > overdue.csv",
		Args:    cmdenv.OptionalArg, Annotations: map[string]string{cmdenv.WritesCSV: "true"},
		RunE: func(c *cobra.Command, args []string) error {
			return withInvoices(c.Context(), env, args, func(records []*cretov1.Invoice, now time.Time) error {
				var rows []overdueRow
				for _, i := range records {
					if status := receivables.StatusOf(i, now); status.MayBeOverdue() {
						rows = append(rows, overdueRow{
							cmdenv.IDOf(i.GetCustomer()), i.GetNumber(), string(status), time.Unix(0, i.GetIssuedNs()).UTC().Format(time.DateOnly), i.GetDueDate(),
							invoicing.FormatMoney(i.GetAmountDue(), i.GetCurrency()), i.GetCurrency(), i.GetState(),
						})
					}
				}
				slices.SortStableFunc(rows, func(x, y overdueRow) int {
					const last = "9999"
					return cmp.Or(cmp.Compare(cmp.Or(x.DueDate, last), cmp.Or(y.DueDate, last)), cmp.Compare(x.Issued, y.Issued))
				})
				return printByCustomer(env, rows, "number", "status", "issued", "due_date", "amount_due", "currency", "state")
			})
		},
	}
}

// withInvoices calls fn with the records of all invoices, or of the customer that args names.
func withInvoices(ctx context.Context, env *cmdenv.Env, args []string, fn func(records []*cretov1.Invoice, now time.Time) error) error {
	var customer []byte
	if len(args) == 1 {
		id, err := resolveCustomer(ctx, env, args[0])
		if err != nil {
			return err
		}
		customer = id[:]
	}
	return env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
		records, now, err := receivables.Read(ctx, cl, tenant, customer)
		if err != nil {
			return err
		}
		return fn(records, now)
	})
}

// customerRow is a row whose first cell is the ID of a customer.
type customerRow interface {
	cmdenv.Identified
	cells() []string
}

// printByCustomer prints rows in any output format. In CSV, the customer's name and ID precede the columns.
func printByCustomer[T customerRow](env *cmdenv.Env, rows []T, columns ...string) error {
	if env.Settings.Output != cmdenv.CSV || env.Settings.Quiet {
		return cmdenv.PrintList(env, rows)
	}
	lines := cmdenv.Map(rows, T.cells)
	env.Label(names.Customer, strings.Join(cmdenv.Map(lines, func(cells []string) string { return cells[0] }), " ")) // reads all names at once
	for i, cells := range lines {
		lines[i] = append([]string{env.Label(names.Customer, cells[0])}, cells...)
	}
	return table.WriteCSV(env.Stdout(), append([]string{"name", "customer"}, columns...), lines)
}
