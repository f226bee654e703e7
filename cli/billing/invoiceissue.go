package billing

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// issuedRow is what the ledger knows of an invoice. JSON names are a contract.
type issuedRow struct {
	Number   string         `json:"number"`
	State    string         `json:"state"`
	Customer string         `json:"customer" table:"customer"`
	From     cmdenv.Instant `json:"from"`
	To       cmdenv.Instant `json:"to"`
	Total    string         `json:"total"`
	Credited string         `json:"credited"`
	Currency string         `json:"currency"`
	Credit   string         `json:"credit_applied,omitempty"`
	Issued   cmdenv.Instant `json:"issued"`
	DueDate  string         `json:"due_date,omitempty" table:"-"`
	Reason   string         `json:"reason,omitempty"`
	Notes    []creditRow    `json:"credit_notes,omitempty"`
	SHA256   string         `json:"sha256" table:"-"`

	Payment       string `json:"payment,omitempty"`
	PaymentAmount string `json:"payment_amount,omitempty" table:"-"`
	Refunded      string `json:"refunded,omitempty" table:"-"`
	PaymentIntent string `json:"payment_intent,omitempty" table:"-"`
	PaymentReason string `json:"payment_reason,omitempty"`
}

func (r issuedRow) QuietID() string { return r.Number }

// issuedView is a single invoice. Its table has room for the payment's details.
type issuedView struct {
	issuedRow
	DueDate       string `json:"due_date,omitempty"`
	PaymentAmount string `json:"payment_amount,omitempty"`
	Refunded      string `json:"refunded,omitempty"`
	PaymentIntent string `json:"payment_intent,omitempty"`
}

func issuedViewOf(i *cretov1.Invoice) issuedView {
	r := issuedRowOf(i)
	return issuedView{r, r.DueDate, r.PaymentAmount, r.Refunded, r.PaymentIntent}
}

// creditRow is a credit note.
type creditRow struct {
	Number  string         `json:"number"`
	Invoice string         `json:"invoice"`
	Amount  string         `json:"amount"`
	Reason  string         `json:"reason"`
	Issued  cmdenv.Instant `json:"issued"`
}

func (r creditRow) QuietID() string { return r.Number }

func issuedRowOf(i *cretov1.Invoice) issuedRow {
	r := issuedRow{
		Number: i.GetNumber(), State: i.GetState(), Customer: cmdenv.IDOf(i.GetCustomer()), From: cmdenv.InstantNs(i.GetFromNs()), To: cmdenv.InstantNs(i.GetToNs()),
		Total: invoicing.Total(i), Credited: invoicing.FormatMoney(i.GetCredited(), i.GetCurrency()), Currency: i.GetCurrency(),
		Issued: cmdenv.InstantNs(i.GetIssuedNs()), DueDate: i.GetDueDate(), Reason: i.GetReason(), SHA256: cmdenv.HexOf(i.GetSha256()),
	}
	if n := i.GetCreditApplied(); n > 0 {
		r.Credit = invoicing.FormatMoney(n, r.Currency)
	}
	p := i.GetPayment()
	r.Payment, r.PaymentIntent, r.PaymentReason = p.GetStatus(), p.GetPaymentIntent(), p.GetReason()
	if p.GetAmount() > 0 {
		r.PaymentAmount = invoicing.FormatMoney(p.GetAmount(), r.Currency)
	}
	if p.GetRefunded() > 0 {
		r.Refunded = invoicing.FormatMoney(p.GetRefunded(), r.Currency)
	}
	for _, n := range i.GetCreditNotes() {
		r.Notes = append(r.Notes, creditRow{n.GetNumber(), i.GetNumber(), invoicing.FormatMoney(n.GetAmount(), i.GetCurrency()), n.GetReason(), cmdenv.InstantNs(n.GetIssuedNs())})
	}
	return r
}

func newInvoiceIssueCmd(env *cmdenv.Env) *cobra.Command {
	var series string
	var leave bool
	c := &cobra.Command{
		Use: "issue FILE", Short: "Number an invoice and record it on the ledger",
		Long: `Assign the next number in a series and record the invoice's hash on the ledger. The number and date
are written to the file. Issuing the same file again keeps its number.

The price book must be in force for the period, and the period must not overlap another invoice for
the customer. Wallets and contracts are drawn down in the same step. If one has changed since the
draft, or the customer was issued another invoice, run "creto invoice make" again.

An invoice with unpriced usage is refused, because no later invoice would bill that usage. Pass
--leave-unpriced to issue it anyway; "creto invoice rerate" computes what to add later.

Signed by a human with the billing role, by the tenant's authority (--as), or under a delegation
that allows invoice.issue on the root account. A login with the billing or tenant-admin role confirms
it with a passkey instead.`,
		Example: "  creto invoice issue november.json --as ada", Args: cmdenv.ExactArgs("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			inv, err := readInvoice(args[0])
			if err != nil {
				return err
			}
			req := invoicing.IssueRequest{Invoice: inv, Series: series, LeaveUnpriced: leave, Quantities: newInvoicing(env).Quantities(c.Context(), inv, nil)}
			if err := req.Validate(); err != nil {
				return invoiceError(err)
			}
			if usage := invoicing.UnpricedUsage(inv, req.Quantities); usage != "" {
				env.Infof("warning: usage without a price is not billed: %s", usage)
				env.Infof("  hint: %s", rerateHint)
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				previous := inv.Details.Number
				row, err := invoicing.Issue(ctx, w.Client, w, req)
				if err != nil {
					return invoiceError(err)
				}
				if previous != "" && previous != row.GetNumber() {
					env.Infof("replacing the file's number %s with %s", previous, row.GetNumber())
				}
				if err := replaceInvoice(args[0], inv); err != nil {
					env.Infof("the invoice was issued as %s; run the command again to update the file", row.GetNumber())
					return err
				}
				warnOfIssued(ctx, env, w.Client, w.Tenant(), row.GetNumber())
				return env.PrintObject(issuedRowOf(row))
			})
		},
	}
	c.Flags().StringVar(&series, "series", "", "number prefix (default "+kind.InvoiceSeries+")")
	c.Flags().BoolVar(&leave, "leave-unpriced", false, "issue the invoice without billing usage that has no price")
	return c
}

func newInvoiceListCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	var of string
	c := &cobra.Command{
		Use: "list [NUMBER]", Short: "List issued invoices, or show one with its credit notes",
		Example: "  creto invoice list --customer Acme\n  creto invoice list INV-000007 -o json", Args: cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) error {
			var customer []byte
			if of != "" {
				id, err := resolveCustomer(c.Context(), env, of)
				if err != nil {
					return err
				}
				customer = id[:]
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewBillingServiceClient(cl)
				if len(args) == 1 {
					r, err := rpc.GetInvoice(ctx, &cretov1.GetInvoiceRequest{Tenant: tenant, Which: &cretov1.GetInvoiceRequest_Number{Number: args[0]}})
					if err != nil {
						return err
					}
					env.SayRead(r.GetRead())
					warnOfIssued(ctx, env, cl, nhi.ID(tenant), r.GetInvoice().GetNumber())
					return env.PrintObject(issuedViewOf(r.GetInvoice()))
				}
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]issuedRow, string, error) {
					r, err := rpc.ListInvoices(ctx, &cretov1.ListInvoicesRequest{Tenant: tenant, Customer: customer, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					return cmdenv.Map(r.GetInvoices(), issuedRowOf), r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	c.Flags().StringVar(&of, "customer", "", "filter by customer name or ID")
	return c
}

// newInvoiceMoveCmd is a command that says what happened to an invoice.
func newInvoiceMoveCmd(env *cmdenv.Env, name, verb, short, long string) *cobra.Command {
	var b kind.MoveBody
	c := &cobra.Command{
		Use: verb + " NUMBER", Short: short, Long: long, Example: "  creto invoice " + verb + " INV-000007 --reason 'ticket 4711' --as ada", Args: cmdenv.ExactArgs("NUMBER"),
		RunE: func(c *cobra.Command, args []string) error {
			b.Number = args[0]
			body, err := b.Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.Do(ctx, name, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				return env.PrintObject(signing.SubmittedOf(r))
			})
		},
	}
	c.Flags().StringVar(&b.Reason, "reason", "", "reason; stored permanently, so omit personal data")
	return c
}

func newInvoiceCreditCmd(env *cmdenv.Env) *cobra.Command {
	var b invoicing.CreditRequest
	var usage, goodwill bool
	c := &cobra.Command{
		Use: "credit NUMBER", Short: "Issue a credit note",
		Long: `Issue a numbered credit note for part or all of an invoice. An invoice's credit notes cannot exceed
its total. A credit note moves no money: refund a collected invoice in Stripe. The amount includes tax.
"creto invoice download" writes the note's document, PDF and evidence.

Say what the note is for, so that nothing is refunded twice. With --usage, it pays now what the next
invoice would refund, so reverse the usage or correct the subscription first. With --goodwill, it is
in addition to any such refund. The note that "creto invoice rerate" prints needs neither.`,
		Example: "  creto invoice credit INV-000007 --amount 4.20 --goodwill --reason 'a day without service' --as ada", Args: cmdenv.ExactArgs("NUMBER"),
		RunE: func(c *cobra.Command, args []string) error {
			b.Invoice = args[0]
			if b.Amount == "" || b.Reason == "" || strings.HasPrefix(b.Amount, "-") {
				return exit.UsageError(errors.New("a positive --amount and a --reason are required"), "for example: --amount 4.20 --goodwill --reason 'service outage'")
			}
			switch {
			case usage:
				b.Reason = invoicing.UsageRefund + b.Reason
			case goodwill:
				b.Reason = invoicing.Goodwill + b.Reason
			case b.Reason != rerateReason:
				return exit.UsageError(errors.New("--usage or --goodwill is required"),
					"pass --usage if the note refunds wrong usage or fees, so that no later invoice refunds them again", "otherwise pass --goodwill")
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				note, err := invoicing.Credit(ctx, w.Client, w, b)
				if err != nil {
					return invoiceError(err)
				}
				return env.PrintObject(creditRow{note.Number, b.Invoice, note.Amount, note.Reason, cmdenv.Instant(note.Issued)})
			})
		},
	}
	c.Flags().StringVar(&b.Amount, "amount", "", "amount in the invoice's currency")
	c.Flags().StringVar(&b.Reason, "reason", "", "reason; stored permanently, so omit personal data")
	c.Flags().BoolVar(&usage, "usage", false, "the note refunds wrong usage or fees, in place of a later invoice")
	c.Flags().BoolVar(&goodwill, "goodwill", false, "the note is in addition to what later invoices refund")
	c.MarkFlagsMutuallyExclusive("usage", "goodwill")
	c.Flags().StringVar(&b.Series, "series", "", "number prefix (default "+kind.CreditSeries+")")
	return c
}
