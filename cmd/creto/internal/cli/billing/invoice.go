package billing

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const maxInvoice = 256 << 20

// invoiceView is what people want to see of an invoice at once.
type invoiceView struct {
	File     string        `json:"file,omitempty"`
	From     string        `json:"from"`
	To       string        `json:"to"`
	Net      string        `json:"net"`
	Total    string        `json:"total"`
	Currency string        `json:"currency"`
	Items    int           `json:"items"`
	Unpriced int           `json:"unpriced"`
	Verdict  string        `json:"verdict"`            // of the log that it was made of
	Book     string        `json:"book"`               // in force, not in force, not checked
	State    string        `json:"state"`              // preview, draft, issued, paid, disputed, void, not issued, not checked
	Balances []balanceLine `json:"balances,omitempty"` // of wallets and contracts
}

func (v invoiceView) QuietID() string { return v.Total }

// invoiceOptions are what an invoice is made of.
type invoiceOptions struct {
	log, book, from, to, out string
	customer                 string
	taxes, add, adjust       []string
	discounts                []string
	taxHook                  string
	interim, onePeriod       bool
	leaveReversed            bool
	details                  invoice.Details
}

func NewInvoiceCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("invoice", "Invoices that anybody can compute again", invoiceHelp, newInvoiceMakeCmd(env), newInvoiceVerifyCmd(env), newInvoiceShowCmd(env), newInvoiceRerateCmd(env),
		newInvoiceIssueCmd(env), newInvoiceListCmd(env), newInvoiceCreditCmd(env),
		newInvoiceMoveCmd(env, kind.InvoicePay, "pay", "Say that an invoice was paid", ""),
		newInvoiceMoveCmd(env, kind.InvoiceDispute, "dispute", "Say that a customer disputes an invoice, or has called its money back", ""),
		newInvoiceMoveCmd(env, kind.InvoiceVoid, "void", "Make an invoice void, so that its period can be billed again",
			"Make an invoice void, so that its period can be billed again. It keeps its number, and gives back what it drew from wallets and contracts.\nOne that was paid or credited stays: give back the rest with a credit note."))
}

const invoiceHelp = `An invoice is made of two files: the log of a period, which proves that no event is missing from it and none was added, and a price book.
Whoever has the same two computes the same invoice, to the last digit; no server is asked.

  creto ledger export --from 2026-11-01 --to 2026-12-01 --payloads --out november.creto-complete
  creto invoice make --log november.creto-complete --book prices.yaml --trust trust.txt --customer CUSTOMER --out november.json
  creto invoice verify november.json --log november.creto-complete --book prices.yaml --trust trust.txt
  creto invoice issue november.json
  creto invoice show november.json --out november.pdf`

func (o *invoiceOptions) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.log, "log", "", "completeness `file` of the period, with payloads, from creto ledger export")
	f.StringVar(&o.book, "book", "", "price book, YAML or JSON")
}

func newInvoiceMakeCmd(env *cmdenv.Env) *cobra.Command {
	var o invoiceOptions
	c := &cobra.Command{
		Use: "make", Short: "Make the invoice of a period",
		Long: "Make the invoice of a period, and write it to --out. Without --log the period from --from until --to is fetched from the cluster\n" +
			"(default: this month so far, by the ledger's time). Without --to that is a preview, which cannot be issued: the period goes on.",
		Example: "  creto invoice make --book prices.yaml\n" +
			"  creto invoice make --log november.creto-complete --book prices.yaml --tax VAT=19 --number 2026-0117 --buyer 'Example Ltd' --out november.json",
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if o.book == "" {
				return cmdenv.UsageError(errors.New("no price book"), "name it with --book; `creto price import` makes one")
			}
			if o.log == "" {
				return previewInvoice(c.Context(), env, o)
			}
			if o.from != "" || o.to != "" {
				return cmdenv.UsageError(errors.New("--from and --to do not go with --log: an invoice is of all of its log"),
					"leave out --log, or fetch that of the period: creto ledger export --from FROM --to TO --payloads --out FILE")
			}
			return makeInvoice(c.Context(), env, o)
		},
	}
	o.flags(c)
	f := c.Flags()
	f.StringVar(&o.from, "from", "", "without --log: from this commit time on")
	f.StringVar(&o.to, "to", "", "without --log: before this commit time")
	f.StringVar(&o.customer, "customer", "", "bill this customer alone: what was used where it pays, and its plans' fees")
	f.StringVar(&o.out, "out", "", "file to write the invoice to, JSON; must not exist")
	f.StringArrayVar(&o.taxes, "tax", nil, "NAME=PERCENT to add, such as VAT=19; repeat it")
	f.StringVar(&o.taxHook, "tax-hook", "", "`program` that reads the invoice as JSON and prints the taxes to add: "+taxExample)
	f.StringArrayVar(&o.discounts, "discount", nil, "with --customer: NAME=PERCENT% or NAME=AMOUNT off fees and usage; repeat it")
	f.BoolVar(&o.interim, "interim", false, "with --customer: the billing period goes on, and what is due at its end waits for its last invoice")
	f.BoolVar(&o.onePeriod, "one-period", false, "the log is one billing period, with one set of tiers, though it reaches into another month")
	f.StringArrayVar(&o.add, "add", nil, "with --customer: another line, NAME=AMOUNT before taxes; repeat it")
	f.StringArrayVar(&o.adjust, "adjust", nil, "with --customer: "+adjustUsage)
	f.BoolVar(&o.leaveReversed, "leave-reversed", false, "make it though an adjustment for reversed usage of an earlier period is missing")
	f.StringVar(&o.details.Number, "number", "", "number of the invoice")
	f.StringVar(&o.details.Seller, "seller", "", "who bills")
	f.StringVar(&o.details.Buyer, "buyer", "", "who is billed (default: the customer's name, address and tax number)")
	f.StringVar(&o.details.Issued, "issued", "", "date of the invoice")
	f.StringVar(&o.details.Due, "due", "", "date by which it is to be paid")
	f.StringVar(&o.details.Note, "note", "", "anything else")
	return c
}

// previewInvoice fetches the period into a file of its own and removes it afterwards.
func previewInvoice(ctx context.Context, env *cmdenv.Env, o invoiceOptions) error {
	o.details.Preview = o.to == ""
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
		return cmdenv.LocalError(err)
	}
	defer os.RemoveAll(dir)
	o.log = filepath.Join(dir, "log.creto-complete")
	err = env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) error {
		if from == 0 {
			last := time.Unix(0, to-1)
			if to == 0 {
				if last, err = evidence.LedgerTime(ctx, cl); err != nil {
					return err
				}
			}
			month, _ := invoice.Month(last.UTC())
			from = month.UnixNano()
		}
		if env.Settings.Trust == "" { // the cluster's own word, as the verdict says
			r, err := cretov1.NewLedgerServiceClient(cl).GetTrust(ctx, &cretov1.GetTrustRequest{})
			if err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, "trust.txt"), []byte(r.GetTrust()), 0o600); err != nil {
				return cmdenv.LocalError(err)
			}
		}
		_, err := env.FetchExport(ctx, cl, &cretov1.ExportRequest{Tenant: t[:], FromTimeNs: from, ToTimeNs: to, WithPayloads: true}, o.log)
		return err
	})
	if err != nil {
		return err
	}
	return makeInvoice(ctx, env, o)
}

func makeInvoice(ctx context.Context, env *cmdenv.Env, o invoiceOptions) error {
	taxes, err := parseTaxes(o.taxes)
	if err != nil {
		return err
	}
	book, err := env.ReadBook(o.book)
	if err != nil {
		return err
	}
	meters, err := metersOf(ctx, env, o.log, book, nil)
	if err != nil {
		return err
	}
	var terms *invoice.Terms
	if o.customer != "" {
		if terms, err = termsOf(ctx, env, &o, book, meters); err != nil {
			return err
		}
		if terms.Discounts, err = parseDiscounts(o.discounts); err != nil {
			return err
		}
		if err := addLines(terms, o.add); err != nil {
			return err
		}
		if err := addAdjustments(ctx, env, &o, terms); err != nil {
			return err
		}
	} else if len(o.add)+len(o.adjust)+len(o.discounts) > 0 || o.interim {
		return cmdenv.UsageError(errors.New("--add, --adjust, --discount and --interim are for the invoice of one customer"), "name it with --customer")
	}
	inv, verdict, err := computeInvoice(env, o.log, book, meters, taxes, terms)
	if err != nil {
		return err
	}
	if terms == nil {
		if err := checkTenantMonth(env, &o); err != nil {
			return err
		}
	}
	o.details.Salt = rand.Text()
	if inv.Details = o.details; o.taxHook != "" {
		more, err := askTaxes(ctx, o.taxHook, inv, env.Err)
		if err == nil {
			err = inv.Tax(book, append(taxes, more...))
		}
		if err != nil {
			return cmdenv.LocalError(fmt.Errorf("ask %s for taxes: %w", o.taxHook, err), "it has to print "+taxExample+", or [] for none")
		}
	}
	if o.out != "" {
		b, err := json.MarshalIndent(inv, "", "  ")
		if err != nil {
			return cmdenv.LocalError(err)
		}
		f, err := os.OpenFile(o.out, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return cmdenv.LocalError(fmt.Errorf("write invoice: %w", err))
		}
		_, err = f.Write(append(b, '\n'))
		if err := errors.Join(err, f.Close()); err != nil {
			return cmdenv.LocalError(fmt.Errorf("write invoice: %w", err))
		}
	}
	sayLeftOver(env, inv)
	for _, u := range inv.Unpriced {
		if strings.HasPrefix(u.Units, "-") {
			env.Infof("not in the total: %s, which the ledger takes back from an earlier period: it is an adjustment on its customer's invoice", u)
			continue
		}
		env.Infof("not in the total: %s: no charge of the book covers it", u)
	}
	standing, err := bookStanding(ctx, env, inv)
	if err != nil {
		return err
	}
	return env.PrintObject(viewInvoice(o.out, inv, verdict, standing, draftState(inv)))
}

// draftState is the state of an invoice that has no number on the ledger.
func draftState(inv *invoice.Invoice) string {
	if inv.Details.Preview {
		return "preview"
	}
	return "draft"
}

func viewInvoice(file string, inv *invoice.Invoice, v evidence.Verdict, book, state string) invoiceView {
	return invoiceView{file, inv.From, inv.To, inv.Net, inv.Total, inv.Currency, len(inv.Items), len(inv.Unpriced), string(v), book, state, balancesOf(inv)}
}

// bookStanding says whether an invoice's price book was in force for its period, and warns if not. Without a cluster to ask, nobody knows.
func bookStanding(ctx context.Context, env *cmdenv.Env, inv *invoice.Invoice) (string, error) {
	if len(env.Settings.Addrs) == 0 {
		return "not checked", nil
	}
	ref, err := refOf(inv)
	if err != nil {
		return "", err
	}
	var problem string
	err = env.Call(ctx, func(ctx context.Context, cl *creto.Client) (err error) {
		problem, err = bookProblem(ctx, cl, ref.tenant[:], ref.book, ref.from, ref.to)
		return err
	})
	switch {
	case err != nil:
		env.Infof("whether the price book was in force is not checked: %s", cmdenv.Explain(err).Text())
		return "not checked", nil
	case problem != "":
		env.Infof("caution: %s", problem)
		return "not in force", nil
	}
	return "in force", nil
}

// invoiceRef is what an invoice refers to, as the ledger has it.
type invoiceRef struct {
	tenant   nhi.ID
	book     nhi.Digest
	from, to int64
}

func refOf(inv *invoice.Invoice) (r invoiceRef, err error) {
	var from, to time.Time
	if r.tenant, err = nhi.ParseID(inv.Tenant); err == nil {
		from, err = time.Parse(time.RFC3339Nano, inv.From)
	}
	if err == nil {
		to, err = time.Parse(time.RFC3339Nano, inv.To)
	}
	if err == nil {
		_, err = cmdenv.DecodeHex(r.book[:], inv.Book.SHA256)
	}
	if err != nil {
		return r, cmdenv.LocalError(fmt.Errorf("read invoice: %w", err))
	}
	r.from, r.to = from.UnixNano(), to.UnixNano()
	return r, nil
}

// computeInvoice verifies a log and prices it. The invoice is one only if the log's proof holds.
func computeInvoice(env *cmdenv.Env, log string, book *price.Book, meters []aggregate.Meter, taxes []price.Tax, terms *invoice.Terms) (*invoice.Invoice, evidence.Verdict, error) {
	trust, err := env.ReadTrustFile([]string{log})
	if err != nil {
		return nil, "", err
	}
	h, err := cmdenv.ReadLogHeader(log)
	if err != nil {
		return nil, "", err
	}
	draft := invoice.NewDraft(book)
	if err := draft.Define(meters); err != nil {
		return nil, "", cmdenv.LocalError(err)
	}
	if terms != nil {
		if err := draft.Bill(terms); err != nil {
			return nil, "", cmdenv.LocalError(err)
		}
	}
	var r *verify.Report
	for again := true; again; again = draft.Again() {
		r, err = env.VerifyFile(log, trust.Trust, verify.Options{Now: time.Now(), Visit: func(leaf *verify.Leaf, _, payload []byte) error {
			return draft.Add(leaf, payload)
		}})
		if err != nil {
			return nil, "", err
		}
	}
	p := invoice.Period{
		Tenant: h.Tenant.String(), From: time.Unix(0, h.From), To: time.Unix(0, h.To), Log: invoice.Interval{First: h.A, End: h.B, Leaves: r.Period.Leaves},
	}
	inv, err := draft.Finish(p, taxes)
	if err != nil {
		return nil, "", cmdenv.LocalError(fmt.Errorf("price the log: %w", err))
	}
	v := trust.Verdict(r)
	if v == evidence.OwnKeys {
		env.Infof("caution: %s", cmdenv.TrustCaution(trust))
	}
	return inv, v, nil
}

func newInvoiceVerifyCmd(env *cmdenv.Env) *cobra.Command {
	var o invoiceOptions
	c := &cobra.Command{
		Use: "verify INVOICE", Short: "Compute an invoice again, and say where it differs",
		Long: "Compute an invoice again from the log and the price book, offline. It passes if every figure is the same. If not, the first that differs\n" +
			"is named: another book, another period, or another amount; if the log's own proof does not hold, that step is.\n" +
			"With a connection, what the ledger knows under its number has to be exactly this invoice, with its dates, seller, buyer and note.\n" +
			"Without one, and if its state is \"not issued\", these are taken on trust; the command lists all that is.",
		Example: "  creto invoice verify november.json --log november.creto-complete --book prices.yaml --trust trust.txt",
		Args:    cmdenv.ExactArgs("INVOICE"),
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
			inv, v, err := computeInvoice(env, o.log, book, given.Meters, taxes, given.Terms)
			if err != nil {
				return err
			}
			if d := invoice.Diff(given, inv); d != "" {
				return &cmdenv.Failure{Code: cmdenv.ExitMalformed, Err: fmt.Errorf("the invoice is wrong: %s", d),
					Hints: []string{"ask who issued it for the log and the price book that it was made of"}}
			}
			meters, err := checkMeters(c.Context(), env, o.log, book, inv)
			if err != nil {
				return err
			}
			if err := checkAdjustments(env, &o, inv); err != nil {
				return err
			}
			standing, err := bookStanding(c.Context(), env, inv)
			if err != nil {
				return err
			}
			state, err := ledgerState(c.Context(), env, given)
			if err != nil {
				return err
			}
			onLedger := state != "not checked" && state != "not issued" && state != draftState(given)
			if stated := inv.Stated(meters, onLedger); len(stated) > 0 {
				env.Infof("taken as the invoice states it, because log and book do not show it: %s", strings.Join(stated, ", "))
			}
			return env.PrintObject(viewInvoice(args[0], inv, v, standing, state))
		},
	}
	o.flags(c)
	c.Flags().StringArrayVar(&o.adjust, "adjust", nil, adjustUsage)
	return c
}

// samePeriod refuses a log of another period than the invoice's: what would differ then is no fault of the invoice.
func samePeriod(inv *invoice.Invoice, log string) error {
	h, err := cmdenv.ReadLogHeader(log)
	if err != nil {
		return err
	}
	of := *inv
	if of.Terms != nil && of.Terms.Billed != nil {
		of.From = of.Terms.Billed.From
	}
	ref, err := refOf(&of)
	if err != nil || ref.from == h.From && ref.to == h.To {
		return err
	}
	from := ""
	if ref.from > 0 { // else from the first leaf on
		from = "--from " + of.From + " "
	}
	begins := "the first leaf"
	if h.From > 0 {
		begins = cmdenv.InstantNs(h.From).String()
	}
	return cmdenv.UsageError(fmt.Errorf("the log is of another period than the invoice: from %s to %s", begins, cmdenv.InstantNs(h.To)),
		"fetch that of the invoice: creto ledger export "+from+"--to "+inv.To+" --payloads --out FILE")
}

func readInvoice(path string) (*invoice.Invoice, error) {
	b, err := cmdenv.ReadBounded(path, maxInvoice)
	if err != nil {
		return nil, cmdenv.LocalError(fmt.Errorf("read invoice: %w", err))
	}
	d := json.NewDecoder(strings.NewReader(string(b)))
	d.DisallowUnknownFields()
	inv := new(invoice.Invoice)
	if err := d.Decode(inv); err != nil {
		return nil, cmdenv.LocalError(fmt.Errorf("read invoice %s: %w", path, err))
	}
	if inv.Version != invoice.Version {
		return nil, cmdenv.LocalError(fmt.Errorf("read invoice %s: version %d is not known", path, inv.Version))
	}
	return inv, nil
}
