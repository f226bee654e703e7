package billing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// issuedRow is what the ledger knows of an invoice. JSON names are a contract.
type issuedRow struct {
	Number   string         `json:"number"`
	State    string         `json:"state"`
	Customer string         `json:"customer"`
	From     cmdenv.Instant `json:"from"`
	To       cmdenv.Instant `json:"to"`
	Total    string         `json:"total"`
	Credited string         `json:"credited"`
	Currency string         `json:"currency"`
	Issued   cmdenv.Instant `json:"issued"`
	Reason   string         `json:"reason,omitempty"`
	Notes    []creditRow    `json:"credit_notes,omitempty"`
	SHA256   string         `json:"sha256" table:"-"`
}

func (r issuedRow) QuietID() string { return r.Number }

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
		Total: money(i.GetTotal(), i.GetCurrency()), Credited: money(i.GetCredited(), i.GetCurrency()), Currency: i.GetCurrency(),
		Issued: cmdenv.InstantNs(i.GetIssuedNs()), Reason: i.GetReason(), SHA256: cmdenv.HexOf(i.GetSha256()),
	}
	if i.GetRefund() {
		r.Total = "-" + r.Total
	}
	for _, n := range i.GetCreditNotes() {
		r.Notes = append(r.Notes, creditRow{n.GetNumber(), i.GetNumber(), money(n.GetAmount(), i.GetCurrency()), n.GetReason(), cmdenv.InstantNs(n.GetIssuedNs())})
	}
	return r
}

// money writes an amount in the smallest unit as people do.
func money(n uint64, currency string) string {
	return price.Major(n, currency).Fixed(price.CurrencyPlaces(currency))
}

// parseMoney is the inverse of money: an amount above or equal to zero that can be paid to the last digit.
func parseMoney(s, currency string) (uint64, error) {
	d, err := price.Parse(s)
	if err != nil {
		return 0, err
	}
	return price.Minor(d, currency)
}

func newInvoiceIssueCmd(env *cmdenv.Env) *cobra.Command {
	var series string
	var leave bool
	c := &cobra.Command{
		Use: "issue FILE", Short: "Give an invoice a number, and put it on the ledger",
		Long: `Give an invoice the next number of its series, and put its hash on the ledger. Number and date are written into the file. The price book has
to be in force for the period, and no other invoice may bill the customer for a part of it. Issued twice, a file keeps its number.
The customer's wallets and contracts are drawn down in the same step; if one has changed since the invoice was made, make it again.

An invoice that leaves out usage because its book has no price for it is refused: no later invoice has that usage. With --leave-unpriced it is issued all
the same, and "creto invoice rerate" says what to add to a later one.

Signed by a human with the role billing, by the tenant's authority (--as), or under a link that allows invoice.issue on the root account.`,
		Example: "  creto invoice issue november.json --as ada.key", Args: cmdenv.ExactArgs("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			inv, err := readInvoice(args[0])
			if err != nil {
				return err
			}
			if inv.Details.Preview {
				return cmdenv.UsageError(errors.New("the invoice is a preview: its period went on when it was made"),
					"make it of the log of a period that has ended: `creto invoice make --log FILE`, or with --to")
			}
			if err := checkPriced(env, args[0], inv, leave); err != nil {
				return err
			}
			body, err := issueBody(inv)
			if err != nil {
				return err
			}
			if d := inv.Details; d.Salt == "" && d.Seller+d.Buyer+d.Note != "" {
				return cmdenv.UsageError(errors.New("the invoice has no salt: its hash would tell who is named in it"), "make it again: creto invoice make")
			}
			body.Series = series
			if err := body.Check(); err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				row, err := issueOnce(ctx, w, body)
				if err != nil {
					return err
				}
				if n := inv.Details.Number; n != "" && n != row.GetNumber() {
					env.Infof("the file's number %s gives way to %s", n, row.GetNumber())
				}
				inv.Details.Number, inv.Details.Issued = row.GetNumber(), issueDate(row)
				if err := replaceInvoice(args[0], inv); err != nil {
					env.Infof("the invoice is issued as %s; run the same command again to write that into the file", row.GetNumber())
					return err
				}
				return env.PrintObject(issuedRowOf(row))
			})
		},
	}
	c.Flags().StringVar(&series, "series", "", "what its number begins with (default "+kind.InvoiceSeries+")")
	c.Flags().BoolVar(&leave, "leave-unpriced", false, "issue it though the book has no price for some of the usage, which is then not billed")
	return c
}

func issueDate(i *cretov1.Invoice) string {
	return time.Unix(0, i.GetIssuedNs()).UTC().Format(time.DateOnly)
}

// maxNamed is how many kinds of unpriced usage are named one by one: a book may know none of thousands of models.
const maxNamed = 20

// checkPriced refuses an invoice that leaves out usage for want of a price, unless somebody wants that: its period is billed with it, so that usage would
// be on no invoice ever.
func checkPriced(env *cmdenv.Env, path string, inv *invoice.Invoice, leave bool) error {
	var left []string
	for _, u := range inv.Unpriced {
		if u.Owed() {
			left = append(left, u.String())
		}
	}
	if len(left) == 0 {
		return nil
	}
	if more := len(left) - maxNamed; more > 0 {
		left = append(left[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	what, later := strings.Join(left, "; "), fmt.Sprintf("creto invoice rerate %s --log FILE --book BOOK", cmdenv.ShellQuote(path))
	if leave {
		env.Infof("not billed, because the price book does not cover it: %s", what)
		env.Infof("  hint: once a book does, this says what to add to the next invoice with --add: %s", later)
		return nil
	}
	return cmdenv.LocalError(fmt.Errorf("the price book does not cover all that was used, and no later invoice would have it: %s", what),
		"add a charge for it to the book, or one with ceiling: true for its meter, put the book in force, and make the invoice again: creto invoice make",
		"or issue it with --leave-unpriced: this usage is not billed then, until you add to a later invoice (--add) what this says: "+later)
}

// issueBody is what the ledger has to know of an invoice.
func issueBody(inv *invoice.Invoice) (*kind.InvoiceBody, error) {
	ref, err := refOf(inv)
	if err != nil {
		return nil, err
	}
	if inv.Terms == nil {
		return nil, cmdenv.UsageError(errors.New("the invoice is nobody's: it was made of all that was used"), "make it with `creto invoice make --customer CUSTOMER`")
	}
	customer, err := nhi.ParseID(inv.Terms.Customer)
	if err != nil {
		return nil, cmdenv.LocalError(fmt.Errorf("read invoice: customer: %w", err))
	}
	funds, err := inv.Drawdowns()
	if err != nil {
		return nil, cmdenv.LocalError(err)
	}
	amount, refund := strings.CutPrefix(inv.Total, "-")
	total, err := parseMoney(amount, inv.Currency)
	if err != nil {
		return nil, cmdenv.LocalError(fmt.Errorf("total of the invoice: %w", err))
	}
	return &kind.InvoiceBody{
		SHA256: inv.Hash(), Customer: customer, From: ref.from, To: ref.to, First: inv.Log.First, End: inv.Log.End, Book: ref.book, Currency: inv.Currency, Total: total,
		Funds: funds, Interim: inv.Terms.Interim, Refund: refund,
	}, nil
}

// issueOnce issues an invoice unless it is: a command that ended before it wrote its file can be run again.
func issueOnce(ctx context.Context, w *cmdenv.Actor, body *kind.InvoiceBody) (*cretov1.Invoice, error) {
	tenant, rpc := w.Tenant(), cretov1.NewBillingServiceClient(w.Client)
	there := &cretov1.GetInvoiceRequest_Billed{Billed: &cretov1.BilledMoment{Customer: body.Customer[:], TimeNs: body.From}}
	r, err := rpc.GetInvoice(ctx, &cretov1.GetInvoiceRequest{Tenant: tenant[:], Which: there})
	if err == nil && string(r.GetInvoice().GetSha256()) == string(body.SHA256[:]) {
		return r.GetInvoice(), nil
	}
	if err != nil && status.Code(err) != codes.NotFound {
		return nil, err
	}
	b, err := body.Encode()
	if err != nil {
		return nil, cmdenv.UsageError(err)
	}
	done, err := w.Do(ctx, kind.InvoiceIssue, b, creto.WithAccount(tenant))
	if err != nil {
		return nil, err
	}
	n, err := kind.DecodeNumbered(done.Detail)
	if err != nil {
		return nil, fmt.Errorf("read answer: %w", err)
	}
	return &cretov1.Invoice{
		Number: n.Number, Sha256: body.SHA256[:], Customer: body.Customer[:], FromNs: body.From, ToNs: body.To, Currency: body.Currency, Total: body.Total,
		Interim: body.Interim, Refund: body.Refund, State: "issued", IssuedNs: done.Time.UnixNano(), IssuedIndex: done.Index,
	}, nil
}

// replaceInvoice writes an invoice in the place of a file: the old one or the new one is there, whatever happens.
func replaceInvoice(path string, inv *invoice.Invoice) error {
	b, err := json.MarshalIndent(inv, "", "  ")
	if err != nil {
		return cmdenv.LocalError(err)
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return cmdenv.LocalError(fmt.Errorf("write invoice: %w", err))
	}
	_, err = f.Write(append(b, '\n'))
	if err = errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return cmdenv.LocalError(fmt.Errorf("write invoice: %w", errors.Join(err, os.Remove(f.Name()))))
	}
	return nil
}

func newInvoiceListCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	var of string
	c := &cobra.Command{
		Use: "list [NUMBER]", Short: "List the invoices that were issued, or show one with its credit notes",
		Example: "  creto invoice list --customer CUSTOMER\n  creto invoice list INV-000007 -o json", Args: cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) error {
			var customer []byte
			if of != "" {
				id, err := cmdenv.ParseID("--customer", of)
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
					return env.PrintObject(issuedRowOf(r.GetInvoice()))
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
	c.Flags().Uint32Var(&limit, "limit", 0, "at most this many (default: all)")
	c.Flags().StringVar(&of, "customer", "", "those of one customer")
	return c
}

// newInvoiceMoveCmd is a command that says what happened to an invoice.
func newInvoiceMoveCmd(env *cmdenv.Env, name, verb, short, long string) *cobra.Command {
	b := kind.MoveBody{}
	c := &cobra.Command{
		Use: verb + " NUMBER", Short: short, Long: long, Example: "  creto invoice " + verb + " INV-000007 --reason 'what happened' --as ada.key", Args: cmdenv.ExactArgs("NUMBER"),
		RunE: func(c *cobra.Command, args []string) error {
			b.Number = args[0]
			body, err := b.Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Do(ctx, name, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				return env.PrintObject(cmdenv.SubmittedOf(r))
			})
		},
	}
	c.Flags().StringVar(&b.Reason, "reason", "", "why; stays on the ledger for ever, so name no people")
	return c
}

func newInvoiceCreditCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.CreditNoteBody
	var amount string
	c := &cobra.Command{
		Use: "credit NUMBER", Short: "Give back a part of an invoice, or all of it, by a credit note",
		Long:    "Give back a part of an invoice, or all of it, by a credit note with a number of its own. All credit notes of an invoice are at most its total.",
		Example: "  creto invoice credit INV-000007 --amount 4.20 --reason 'a day without service' --as ada.key", Args: cmdenv.ExactArgs("NUMBER"),
		RunE: func(c *cobra.Command, args []string) error {
			b.Invoice = args[0]
			if amount == "" || b.Reason == "" || strings.HasPrefix(amount, "-") {
				return cmdenv.UsageError(errors.New("say how much is given back, and why"), "--amount 4.20 --reason TEXT")
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				tenant := w.Tenant()
				of := &cretov1.GetInvoiceRequest{Tenant: tenant[:], Which: &cretov1.GetInvoiceRequest_Number{Number: b.Invoice}}
				inv, err := cretov1.NewBillingServiceClient(w.Client).GetInvoice(ctx, of)
				if err != nil {
					return err
				}
				total, currency := inv.GetInvoice().GetTotal(), inv.GetInvoice().GetCurrency()
				if b.Amount, err = parseMoney(amount, currency); err != nil {
					return cmdenv.UsageError(fmt.Errorf("--amount: %w", err))
				}
				if left := total - inv.GetInvoice().GetCredited(); b.Amount > left { // the ledger would refuse it too, in cents
					return &cmdenv.Failure{Code: cmdenv.ExitRefused, Err: fmt.Errorf("%s is more than what is left of the invoice: %s of %s %s", amount, money(left, currency), money(total, currency), currency)}
				}
				body, err := b.Encode()
				if err != nil {
					return cmdenv.UsageError(err)
				}
				r, err := w.Do(ctx, kind.InvoiceCredit, body, creto.WithAccount(tenant))
				if err != nil {
					return err
				}
				n, err := kind.DecodeNumbered(r.Detail)
				if err != nil {
					return fmt.Errorf("read answer: %w", err)
				}
				return env.PrintObject(creditRow{n.Number, b.Invoice, money(b.Amount, currency), b.Reason, cmdenv.Instant(r.Time)})
			})
		},
	}
	c.Flags().StringVar(&amount, "amount", "", "how much, in the invoice's currency")
	c.Flags().StringVar(&b.Reason, "reason", "", "why; stays on the ledger for ever, so name no people")
	c.Flags().StringVar(&b.Series, "series", "", "what its number begins with (default "+kind.CreditSeries+")")
	return c
}

// sameBill says whether what was signed beside an invoice's hash is what the invoice says.
func sameBill(inv *invoice.Invoice, known *cretov1.Invoice) bool {
	b, err := issueBody(inv)
	return err == nil && b.Customer.String() == cmdenv.IDOf(known.GetCustomer()) && b.Total == known.GetTotal() && b.Currency == known.GetCurrency() &&
		b.From == known.GetFromNs() && b.To == known.GetToNs() && string(b.Book[:]) == string(known.GetBook()) && b.Interim == known.GetInterim() && b.Refund == known.GetRefund()
}

// ledgerState says how an invoice stands on the ledger. What is known there under its number has to be exactly this invoice.
func ledgerState(ctx context.Context, env *cmdenv.Env, inv *invoice.Invoice) (string, error) {
	if len(env.Settings.Addrs) == 0 {
		return "not checked", nil
	}
	if inv.Details.Number == "" {
		return draftState(inv), nil
	}
	ref, err := refOf(inv)
	if err != nil {
		return "", err
	}
	var known *cretov1.Invoice
	var funds string // in what they differ
	err = env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
		of := &cretov1.GetInvoiceRequest_Number{Number: inv.Details.Number}
		r, err := cretov1.NewBillingServiceClient(cl).GetInvoice(ctx, &cretov1.GetInvoiceRequest{Tenant: ref.tenant[:], Which: of})
		if known = r.GetInvoice(); err == nil && sameBill(inv, known) {
			funds, err = checkFunds(ctx, cl, ref.tenant[:], inv, known)
		}
		return err
	})
	hash := inv.Hash()
	switch c := status.Code(err); {
	case c == codes.NotFound || c == codes.InvalidArgument:
		env.Infof("caution: the ledger knows no invoice %s: its number is somebody else's, or it was never issued", inv.Details.Number)
		return "not issued", nil
	case err != nil:
		env.Infof("whether the ledger knows the invoice is not checked: %s", cmdenv.Explain(err).Text())
		return "not checked", nil
	case string(known.GetSha256()) != string(hash[:]) || !sameBill(inv, known):
		return "", &cmdenv.Failure{Code: cmdenv.ExitMalformed, Err: fmt.Errorf("the ledger knows another invoice %s: of %s %s, with the hash %x", inv.Details.Number,
			money(known.GetTotal(), known.GetCurrency()), known.GetCurrency(), known.GetSha256()), Hints: []string{"the hash covers seller, buyer, due date and note too: ask who issued it for the file that was issued"}}
	case inv.Details.Issued != issueDate(known):
		return "", &cmdenv.Failure{Code: cmdenv.ExitMalformed, Err: fmt.Errorf("invoice %s was issued on %s, and the file says %q", inv.Details.Number, issueDate(known), inv.Details.Issued),
			Hints: []string{"ask who issued it for the file that was issued"}}
	case funds != "":
		return "", &cmdenv.Failure{Code: cmdenv.ExitMalformed, Err: fmt.Errorf("the ledger has other wallets or contracts than the invoice says: %s", funds),
			Hints: []string{"see their history: creto wallet show, creto contract show"}}
	}
	return known.GetState(), nil
}
