package billing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoice/pdf"
	"github.com/creto-systems/creto/billing/invoicerun"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// runRow is one invoice of a run. JSON names are a contract.
type runRow struct {
	Customer string `json:"customer" table:"-"`
	Name     string `json:"name"`
	State    string `json:"state"`
	Number   string `json:"number"`
	Total    string `json:"total"`
	Currency string `json:"currency"`
	File     string `json:"file"`
	Error    string `json:"error,omitempty" table:"-"`
	Payment  string `json:"payment,omitempty"`
}

func (r runRow) QuietID() string { return cmp.Or(r.File, r.Number, r.Customer) }

type runOptions struct {
	makeOptions
	period, series       string
	customers, fonts     []string
	issue, leaveUnpriced bool
	collect              bool
	wait                 time.Duration
}

func newInvoiceRunCmd(env *cmdenv.Env) *cobra.Command {
	var o runOptions
	c := &cobra.Command{
		Use: "run", Short: "Bill every customer for a month",
		Long: `Compute every customer's invoice for a calendar month in the customer's time zone. Each invoice gets
three files in --out: the document (.json), a PDF, and the evidence that "creto invoice verify" checks
(.creto-invoice). Without --issue the files are drafts, and the ledger does not change.

A problem with one customer does not stop the others. Fix it, then run the command again. That also
resumes an interrupted run: no invoice is issued twice, and missing files are restored.

Each invoice applies its customer's stored terms. --tax, --tax-hook and --due apply only to customers
whose terms have no tax rates or days to pay. Otherwise those keep the rates of their last invoice.

With --issue and a login with the billing or tenant-admin role, one passkey prompt confirms up to
1,000 invoices. Otherwise the tenant's authority signs, unless --as names a human with the billing
role or a service whose delegation allows invoice.issue on the root account.

--collect also charges the month's unpaid invoices through Stripe. It does not retry declined
payments; "creto invoice collect" does.`,
		Example: "  creto invoice run --period 2027-01 --out drafts\n  creto invoice run --period 2027-01 --issue --tax VAT=19 --seller 'Example Ltd' --out invoices",
		Args:    cmdenv.NoArgs,
		RunE:    func(c *cobra.Command, _ []string) error { return runInvoices(c.Context(), env, &o) },
	}
	f := c.Flags()
	f.StringVar(&o.period, "period", "", "month to bill, such as 2027-01, or last for the previous month")
	f.StringVar(&o.out, "out", "", "directory for the files")
	f.BoolVar(&o.issue, "issue", false, "number the invoices and record them on the ledger")
	f.StringArrayVar(&o.customers, "customer", nil, "name, ID, external ID or customer:ID of a customer to bill (repeatable; default: all)")
	f.StringVar(&o.book, "book", "", "price book ID or file (default: the book of each customer's plan, or the only active one)")
	f.StringVar(&o.series, "series", "", "number prefix (default "+kind.InvoiceSeries+")")
	f.BoolVar(&o.leaveUnpriced, "leave-unpriced", false, "issue invoices without billing usage that has no price")
	f.BoolVar(&o.collect, "collect", false, "charge the invoices through Stripe; requires --issue")
	addWaitFlag(c, &o.wait)
	o.registerTerms(c)
	addFontFlag(c, &o.fonts)
	return c
}

func runInvoices(ctx context.Context, env *cmdenv.Env, o *runOptions) error {
	if o.period == "" || o.out == "" {
		return exit.UsageError(errors.New("--period and --out are required"), "for example: creto invoice run --period 2027-01 --out invoices")
	}
	if o.collect && !o.issue {
		return exit.UsageError(errors.New("--collect requires --issue"), "invoices that are already issued are not issued again")
	}
	if o.wait < 0 {
		return exit.UsageError(errors.New("--wait cannot be negative"))
	}
	month, err := parsePeriod(ctx, env, o.period)
	if err != nil {
		return err
	}
	req := &cretov1.DraftInvoicesRequest{Period: month.Format("2006-01"), Options: &cretov1.InvoiceOptions{Series: o.series, LeaveUnpriced: o.leaveUnpriced}}
	draft, err := o.remoteRequest(ctx, env, req.Options)
	if err != nil {
		return err
	}
	for _, name := range o.customers {
		id, err := resolveCustomer(ctx, env, name)
		if err != nil {
			return err
		}
		req.Customers = append(req.Customers, id[:])
	}
	cfg, endStage, err := runConfig(env, o.out, o.fonts)
	if err != nil {
		return err
	}
	cfg.Book, cfg.TaxHook = draft.Book, draft.TaxHook
	var outcomes []*invoicerun.Outcome
	err = env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) (err error) {
		defer endStage()
		cfg.Service, cfg.KeepTaxes = invoicing.Connected(cl), o.keepsTaxes() // without a connection for each customer
		if cfg.Conn = cl; o.issue {
			signer, err := runSigner(ctx, env, cl, month)
			if err != nil {
				return err
			}
			cfg.Signer, cfg.AtOnce = signer.Agent, signer.AtOnce
		}
		if outcomes, err = invoicerun.Run(ctx, cfg, req); err != nil || !o.collect {
			return err
		}
		return invoicerun.Collect(ctx, cfg, outcomes, o.wait)
	})
	if err != nil && len(outcomes) > 0 {
		env.Infof("the run stopped early; run the same command again to finish it")
	}
	if err != nil {
		return invoiceError(err)
	}
	return printRun(env, outcomes)
}

// clusterTime returns the ledger's time, or the local time if an idle ledger is behind it.
func clusterTime(ctx context.Context, cl *creto.Client) (time.Time, error) {
	now, err := evidence.LedgerTime(ctx, cl)
	if local := time.Now(); local.After(now) {
		now = local
	}
	return now, err
}

func parsePeriod(ctx context.Context, env *cmdenv.Env, text string) (month time.Time, err error) {
	if text != "last" {
		if month, err = invoicing.ParseMonth(text); err != nil {
			return month, exit.UsageError(err)
		}
		return month, nil
	}
	err = env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
		now, err := clusterTime(ctx, cl)
		current, _ := invoice.Month(now.UTC())
		month = current.AddDate(0, -1, 0)
		return err
	})
	return month, err
}

// runSigner returns who issues the invoices of a month. It fails if the month is still running in
// every time zone, to spare the user one error per customer.
func runSigner(ctx context.Context, env *cmdenv.Env, cl *creto.Client, month time.Time) (*signing.Actor, error) {
	const earliestZone = 14 * time.Hour
	now, err := clusterTime(ctx, cl)
	if err != nil {
		return nil, err
	}
	if now.Add(earliestZone).Before(month.AddDate(0, 1, 0)) {
		return nil, exit.LocalError(fmt.Errorf("%s has not ended: the ledger's time is %s", month.Format("January 2006"), now.UTC().Format(time.RFC3339)),
			"omit --issue for previews; on a development cluster, `creto dev clock advance next-month` ends the month")
	}
	return billingSigner(ctx, env, cl)
}

// billingSigner returns the identity that --as names, or else the tenant's authority or the login.
func billingSigner(ctx context.Context, env *cmdenv.Env, cl *creto.Client) (*signing.Actor, error) {
	return (signing.Requests{Env: env}).ActorOrSigner(ctx, cl, signing.ByAuthority)
}

// runConfig returns the settings that do not need a connection. end removes the last progress bar.
func runConfig(env *cmdenv.Env, dir string, fonts []string) (cfg invoicerun.Config, end func(), err error) {
	var bar *cmdenv.Progress
	cfg = invoicerun.Config{Dir: dir, Warn: func(w *invoicing.Error) { bar.Done(); printWarning(env, "", w) }}
	cfg.Stage = func(name string) invoicing.Progress {
		bar.Done()
		env.Infof("%s", name)
		bar = env.Progress(name, "")
		return bar.Set
	}
	if cfg.Tenant, err = env.Tenant(); err != nil {
		return cfg, nil, err
	}
	cfg.PDF, err = pdf.NewRenderer(pdf.Options{Fonts: fonts})
	return cfg, func() { bar.Done() }, exit.LocalOr(err)
}

// rowOf prints an outcome's warnings and error, and returns its row.
func rowOf(env *cmdenv.Env, o *invoicerun.Outcome) runRow {
	row := runRow{o.Customer.String(), cmp.Or(o.Name, o.Customer.String()), o.State, o.Number, o.Total, o.Currency, o.File, "", o.Payment}
	for _, w := range o.Warnings {
		printWarning(env, fmt.Sprintf("customer %q: ", row.Name), w)
	}
	if o.Err != nil {
		f := cmdenv.Explain(invoiceError(o.Err))
		row.Error = f.Text()
		printFailure(env, fmt.Sprintf("customer %q", row.Name), f)
	}
	return row
}

// printFailure reports the error of one item of a batch.
func printFailure(env *cmdenv.Env, item string, f *exit.Failure) {
	env.Infof("error: %s: %s", item, f.Text())
	for _, hint := range f.Hints {
		env.Infof("  hint: %s", hint)
	}
}

func printRun(env *cmdenv.Env, outcomes []*invoicerun.Outcome) error {
	rows, failed, unpaid := make([]runRow, len(outcomes)), 0, 0
	for i, o := range outcomes {
		if rows[i] = rowOf(env, o); o.Err != nil {
			failed++
		}
		if o.Unpaid {
			unpaid++
		}
	}
	if len(rows) == 0 {
		env.Infof("there are no customers; create one with `creto customer create`")
	}
	if err := cmdenv.PrintList(env, rows); err != nil || failed == 0 {
		return err
	}
	if unpaid == failed {
		return &exit.Failure{Code: exit.Local, Err: fmt.Errorf("%d of %d invoices are issued but unpaid", unpaid, len(rows))}
	}
	return &exit.Failure{Code: exit.Local, Err: fmt.Errorf("%d of %d invoices failed", failed, len(rows)), Hints: []string{"fix the errors above, then run the same command again"}}
}

func newInvoiceDownloadCmd(env *cmdenv.Env) *cobra.Command {
	var dir, book string
	var fonts []string
	var withCosts bool
	c := &cobra.Command{
		Use: "download NUMBER|FILE", Short: "Write the document, PDF and evidence of an invoice or credit note",
		Long: `Write the three files of an issued invoice or a credit note to --out. Pass an invoice's file if the
cluster does not store its document, and --book if it does not store the price book.`,
		Example: "  creto invoice download INV-000001 --out invoices", Args: cmdenv.ExactArgs("NUMBER|FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			cfg, endStage, err := runConfig(env, dir, fonts)
			if err != nil {
				return err
			}
			number := args[0]
			var inv *invoice.Invoice
			if !isInvoiceNumber(number) {
				if inv, err = readInvoice(args[0]); err != nil {
					return err
				}
				if number = inv.Details.Number; number == "" {
					return exit.LocalError(fmt.Errorf("%s has not been issued", args[0]), "issue it with `creto invoice issue`")
				}
			}
			if book != "" {
				if cfg.Book, err = env.ReadBook(book); err != nil {
					return err
				}
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				cfg.Conn, cfg.WithCosts = cl, withCosts
				o, err := invoicerun.Download(ctx, cfg, number, inv)
				if endStage(); err != nil {
					return invoiceError(err)
				}
				if o.State == "void" {
					env.Infof("warning: %s is void, but its files show it as it was issued", o.Number)
				}
				return env.PrintObject(rowOf(env, o))
			})
		},
	}
	c.Flags().StringVar(&dir, "out", ".", "directory for the files")
	c.Flags().StringVar(&book, "book", "", "price book file (default: the stored book)")
	c.Flags().BoolVar(&withCosts, "with-costs", false, "keep your costs in the billed events, so that the evidence proves those events")
	addFontFlag(c, &fonts)
	return c
}
