package billing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// makeOptions are what an invoice is made of.
type makeOptions struct {
	sourceFlags
	from, to, out      string
	customer           string
	taxes, add         []string
	discounts          []string
	taxHook            string
	interim, onePeriod bool
	leaveReversed      bool
	leaveLost          bool
	overrideTerms      bool
	details            invoice.Details
}

func newInvoiceMakeCmd(env *cmdenv.Env) *cobra.Command {
	o := makeOptions{overrideTerms: true}
	c := &cobra.Command{
		Use: "make", Short: "Draft an invoice for a period",
		Long: `Draft the invoice for a period and write it to --out. Without --log, the command fetches the period
between --from and --to from the cluster (default: the current month by ledger time). Without --log
or --to, the result is a preview and cannot be issued.

With --customer and no --log, only that customer's events are read, and --book defaults to the book
of the customer's plan or the only active one. A date is then midnight in the customer's time zone.

The invoice applies the customer's stored terms. --tax, --tax-hook and --due replace them, and
--discount adds to them or replaces a discount with its name. The invoice then says that it departs.`,
		Example: "  creto invoice make --customer Acme\n" +
			"  creto invoice make --log november.creto-complete --book prices.yaml --tax VAT=19 --number 2026-0117 --buyer 'Example Ltd' --out november.json",
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if o.book == "" && !o.onCluster() {
				return exit.UsageError(errors.New("--book is required"), "pass a price book file or the ID of a stored book; `creto price import` creates one")
			}
			if o.leaveLost && !o.onCluster() {
				return exit.UsageError(errors.New("--leave-lost requires --customer, and cannot be used with --log"))
			}
			if o.log == "" {
				return previewInvoice(c.Context(), env, o)
			}
			if o.from != "" || o.to != "" {
				return exit.UsageError(errors.New("--from and --to cannot be used with --log: an invoice covers its whole log"),
					"omit --log, or export the period: creto ledger export --from FROM --to TO --payloads --out FILE")
			}
			return makeInvoice(c.Context(), env, o)
		},
	}
	o.register(c)
	o.registerTerms(c)
	f := c.Flags()
	f.StringVar(&o.from, "from", "", "without --log: start of the period")
	f.StringVar(&o.to, "to", "", "without --log: end of the period (exclusive)")
	f.StringVar(&o.customer, "customer", "", "name, ID, external ID or customer:ID of the customer to bill (default: price all of the tenant's usage)")
	f.StringVar(&o.out, "out", "", "JSON file to create")
	f.StringArrayVar(&o.discounts, "discount", nil, "with --customer: discount on fees and usage, as NAME=PERCENT% or NAME=AMOUNT (repeatable)")
	f.BoolVar(&o.interim, "interim", false, "with --customer: bill part of a period and defer end-of-period charges to its last invoice")
	f.BoolVar(&o.onePeriod, "one-period", false, "treat the log as one billing period with one set of tiers, even if it spans months")
	f.StringArrayVar(&o.add, "add", nil, "with --customer: extra line as NAME=AMOUNT, before tax (repeatable)")
	f.StringVar(&o.details.Number, "number", "", "invoice number")
	f.StringVar(&o.details.Buyer, "buyer", "", "buyer (default: the customer's name, address and tax ID)")
	f.StringVar(&o.details.Issued, "issued", "", "invoice date")
	return cmdenv.NoDiscoveryIf(c, func([]string) bool { return o.log != "" && cmdenv.IsBookFile(o.book) })
}

// registerTerms adds the flags that make and run share.
func (o *makeOptions) registerTerms(c *cobra.Command) {
	f := c.Flags()
	f.StringArrayVar(&o.taxes, "tax", nil, "tax as NAME=PERCENT, such as VAT=19, or none (repeatable; default: the customer's stored rates, or those of its last invoice)")
	f.StringVar(&o.taxHook, "tax-hook", "", "`program` that reads the invoice as JSON and prints the taxes to add: "+taxExample)
	f.BoolVar(&o.leaveReversed, "leave-reversed", false, "bill and refund nothing for earlier months, such as reversed usage; no later invoice does")
	f.BoolVar(&o.leaveLost, "leave-lost", false, "bill a customer without the events that the archive has lost, and say so on the invoice")
	f.StringVar(&o.details.Seller, "seller", "", "seller's name and address")
	f.StringVar(&o.details.Due, "due", "", "due date, such as 2027-02-15 (default: by the customer's days to pay)")
	f.StringVar(&o.details.Note, "note", "", "note to print on the invoice")
}

// keepsTaxes reports whether each invoice gets its customer's stored rates, or those of its last invoice.
func (o *makeOptions) keepsTaxes() bool { return len(o.taxes) == 0 && o.taxHook == "" }

// onCluster reports whether the cluster can compute the invoice.
func (o *makeOptions) onCluster() bool { return o.customer != "" && o.log == "" }

// previewInvoice has the cluster compute a customer's invoice. Otherwise, or if the caller's role
// does not allow that, it fetches the period into a temporary file.
func previewInvoice(ctx context.Context, env *cmdenv.Env, o makeOptions) error {
	o.details.Preview = o.to == ""
	if o.customer != "" && o.from+o.to != "" {
		id, err := resolveCustomer(ctx, env, o.customer)
		if err == nil {
			err = setCustomerDates(ctx, env, id, &o.from, &o.to)
		}
		if err != nil {
			return err
		}
	}
	from, to, err := cmdenv.TimeRange(o.from, o.to)
	if err != nil {
		return err
	}
	t, err := env.Tenant()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "creto-invoice-")
	if err != nil {
		return exit.LocalError(err)
	}
	defer os.RemoveAll(dir)
	remote := o.onCluster()
	o.log = filepath.Join(dir, "log.creto-complete")
	err = env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) error {
		now, err := evidence.LedgerTime(ctx, cl)
		if err != nil {
			return err
		}
		if end := time.Unix(0, to); end.After(now) && end.After(time.Now()) {
			return cmdenv.EvidenceError(&evidence.FutureError{To: end, LedgerTime: now})
		}
		options := &cretov1.InvoiceOptions{ToNs: to}
		if from != 0 || to != 0 { // otherwise the cluster uses the month in the customer's zone
			options.FromNs = &from
		}
		if from == 0 {
			month, _ := invoice.Month(time.Unix(0, cmp.Or(to, now.UnixNano()+1)-1).UTC())
			from = month.UnixNano()
		}
		if remote {
			err := makeOnCluster(ctx, env, cl, o, &cretov1.DraftInvoicesRequest{Tenant: t[:], Options: options})
			if o.book == "" || status.Code(err) != codes.PermissionDenied {
				return err
			}
			remote = false
		}
		if env.Settings.Trust == "" { // the log comes from the same cluster
			r, err := cretov1.NewLedgerServiceClient(cl).GetTrust(ctx, &cretov1.GetTrustRequest{})
			if err != nil {
				return err
			}
			env.Settings.Trust = filepath.Join(dir, "trust.txt")
			if err := os.WriteFile(env.Settings.Trust, []byte(r.GetTrust()), 0o600); err != nil {
				return exit.LocalError(err)
			}
		}
		_, err = cmdenv.FetchExport(ctx, env, cl, &cretov1.ExportRequest{Tenant: t[:], FromTimeNs: from, ToTimeNs: to, WithPayloads: true}, o.log)
		return err
	})
	if err != nil || remote {
		return err
	}
	return makeInvoice(ctx, env, o)
}

// request parses the flags and reads the price book.
func (o *makeOptions) request(ctx context.Context, env *cmdenv.Env) (req invoicing.DraftRequest, err error) {
	req = invoicing.DraftRequest{Details: o.details, Interim: o.interim, OnePeriod: o.onePeriod, LeaveReversed: o.leaveReversed, LeaveLost: o.leaveLost}
	if req.Taxes, err = parseTaxes(o.taxes); err != nil {
		return req, err
	}
	req.NoTax, req.OverrideTerms = !o.keepsTaxes() && len(req.Taxes) == 0, o.overrideTerms
	if req.Discounts, err = parseDiscounts(o.discounts); err != nil {
		return req, err
	}
	if req.ExtraFees, err = parseExtraFees(o.add); err != nil {
		return req, err
	}
	if o.book != "" {
		if req.Book, err = env.LoadBookToPrice(ctx, o.book); err != nil {
			return req, err
		}
	}
	if o.customer != "" {
		id, err := resolveCustomer(ctx, env, o.customer)
		if err != nil {
			return req, err
		}
		req.Customer = &id
	}
	if o.taxHook != "" {
		req.TaxHook = func(ctx context.Context, inv *invoice.Invoice) ([]price.Tax, error) {
			taxes, err := askTaxes(ctx, o.taxHook, inv, env.Err)
			if err != nil {
				return nil, exit.LocalError(fmt.Errorf("tax hook %s: %w", o.taxHook, err), "the program must print "+taxExample+", or [] for no tax")
			}
			return taxes, nil
		}
	} else if o.keepsTaxes() {
		req.TaxHook = newInvoicing(env).LastTaxes("")
	}
	return req, nil
}

func makeInvoice(ctx context.Context, env *cmdenv.Env, o makeOptions) error {
	req, err := o.request(ctx, env)
	if err != nil {
		return err
	}
	log, err := openLog(env, o.log)
	if err != nil {
		return err
	}
	req.Log = log
	inv, err := newInvoicing(env).Draft(ctx, req)
	if err != nil {
		return invoiceError(err)
	}
	return saveDraft(ctx, env, o.out, inv)
}

// saveDraft writes a new invoice to a file, unless the path is empty, and prints its summary.
func saveDraft(ctx context.Context, env *cmdenv.Env, path string, inv *invoice.Invoice) error {
	if path != "" {
		if err := createInvoice(path, inv); err != nil {
			return err
		}
	}
	if parts := inv.Departures(); len(parts) > 0 {
		env.Infof("warning: the invoice departs from the customer's stored terms, and says so: %s", strings.Join(parts, ", "))
	}
	bookStatus, err := newInvoicing(env).BookStatus(ctx, inv)
	if err != nil {
		return invoiceError(err)
	}
	return env.PrintObject(viewInvoice(path, inv, bookStatus, invoicing.DraftState(inv)))
}

// parseDiscounts reads NAME=PERCENT% and NAME=AMOUNT.
func parseDiscounts(list []string) (out []invoice.Discount, err error) {
	for _, text := range list {
		i := strings.LastIndexByte(text, '=')
		number, percent := strings.CutSuffix(text[i+1:], "%")
		d, err := price.Parse(number)
		switch {
		case i <= 0 || err != nil || d.Sign() <= 0 || percent && price.Int(100).Less(d):
			return nil, exit.UsageError(fmt.Errorf("--discount %q must be NAME=PERCENT%% (at most 100) or NAME=AMOUNT, with a positive value", text))
		case percent:
			out = append(out, invoice.Discount{Name: text[:i], Percent: d})
		default:
			out = append(out, invoice.Discount{Name: text[:i], Amount: d})
		}
	}
	return out, nil
}

// parseExtraFees parses the NAME=AMOUNT values of --add.
func parseExtraFees(lines []string) (fees []invoice.Fee, err error) {
	for _, l := range lines {
		i := strings.LastIndexByte(l, '=')
		d, err := price.Parse(l[i+1:])
		if i <= 0 || err != nil || d.Sign() <= 0 {
			return nil, exit.UsageError(fmt.Errorf("--add %q must be NAME=AMOUNT with a positive amount", l), "use `creto invoice credit` for refunds")
		}
		fees = append(fees, invoice.Fee{Name: l[:i], Price: d.String(), Days: 1, Of: 1})
	}
	return fees, nil
}
