package billing

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoice/pdf"
	"github.com/creto-systems/creto/billing/invoicecsv"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

//go:embed invoice.html
var invoicePage string

// invoiceForms are the text formats in which an invoice can be shown.
var invoiceForms = map[string]func(w io.Writer, inv *invoice.Invoice) error{
	"html": func(w io.Writer, inv *invoice.Invoice) error {
		t, err := template.New("invoice").Funcs(template.FuncMap{"short": invoice.Short, "grouped": invoice.Grouped, "dates": invoice.Dates}).Parse(invoicePage)
		if err != nil {
			return err
		}
		return t.Execute(w, inv)
	},
	"csv":   invoicecsv.WriteShares,
	"focus": invoicecsv.WriteFOCUS,
}

func newInvoiceShowCmd(env *cmdenv.Env) *cobra.Command {
	var as, out string
	var fonts []string
	c := &cobra.Command{
		Use: "show INVOICE", Short: "Show an invoice, or render it as PDF, HTML or CSV",
		Long: `Show an invoice. INVOICE is a file, or the number of an invoice or credit note. A number shows the
ledger's record: state, total, payment and credit notes. With --as or --out, the invoice is rendered
in one of these formats:

  pdf    a printable invoice or credit note
  html   one page, with usage by account and agent
  csv    one row per fee, and per agent and delegation chain of each item
  focus  the same rows, rounding and taxes as a FOCUS 1.2 dataset (FinOps Open Cost and Usage
         Specification)`,
		Example: "  creto invoice show INV-000001\n  creto invoice show november.json\n  creto invoice show november.json --out november.pdf\n  creto invoice show november.json --as focus > november.csv",
		Args: func(c *cobra.Command, args []string) error {
			// This runs before the settings are read, so a file can be shown without a cluster.
			if len(args) == 1 && !isInvoiceNumber(args[0]) {
				c.Annotations = map[string]string{cmdenv.LocalOnly: "1"}
			}
			return cmdenv.ExactArgs("INVOICE")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if as == "" && out != "" {
				as = strings.TrimPrefix(filepath.Ext(out), ".")
			}
			write := invoiceForms[as]
			if as == "pdf" {
				write = func(w io.Writer, inv *invoice.Invoice) error { return writePDF(env, fonts, w, inv) }
			}
			if write == nil && (as != "" || out != "") {
				return exit.UsageError(fmt.Errorf("unsupported invoice format %q", as), "use --as pdf, html, csv or focus")
			}
			if write == nil && isInvoiceNumber(args[0]) {
				return showIssued(c.Context(), env, args[0])
			}
			if note, err := loadCreditNote(c.Context(), env, args[0]); err != nil {
				return err
			} else if note != nil {
				return showCreditNote(env, note, as, out, fonts)
			}
			inv, err := loadInvoice(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			if write == nil {
				return env.PrintObject(paperOf(inv))
			}
			var b bytes.Buffer
			if err := write(&b, inv); err != nil {
				return exit.LocalError(fmt.Errorf("write invoice: %w", err))
			}
			return env.Output(out, b.Bytes(), as != "pdf")
		},
	}
	c.Flags().StringVar(&as, "as", "", "format: pdf, html, csv or focus (default: the extension of --out)")
	c.Flags().StringVar(&out, "out", "", "file to create")
	addFontFlag(c, &fonts)
	cmdenv.OneOf(c, "as", "pdf", "html", "csv", "focus")
	return c
}

// addFontFlag adds the flag for pdf.Options.Fonts.
func addFontFlag(c *cobra.Command, fonts *[]string) {
	c.Flags().StringArrayVar(fonts, "font", nil, "font file or directory for characters that the built-in PDF font lacks, tried before the system's fonts (repeatable)")
}

// fontHint follows the warnings of a PDF renderer.
const fontHint = "hint: install a font that has these characters, such as Noto, or name one with --font"

func writePDF(env *cmdenv.Env, fonts []string, w io.Writer, inv *invoice.Invoice) error {
	return renderPDF(env, fonts, func(r *pdf.Renderer) ([]pdf.Warning, error) { return r.Render(w, inv) })
}

func renderPDF(env *cmdenv.Env, fonts []string, render func(*pdf.Renderer) ([]pdf.Warning, error)) error {
	renderer, err := pdf.NewRenderer(pdf.Options{Fonts: fonts})
	if err != nil {
		return err
	}
	warnings, err := render(renderer)
	for _, warning := range warnings {
		env.Infof("warning: %s", warning)
	}
	if len(warnings) > 0 {
		env.Infof(fontHint)
	}
	return err
}

// loadInvoice reads an invoice from a file, or from the cluster by its number.
func loadInvoice(ctx context.Context, env *cmdenv.Env, name string) (inv *invoice.Invoice, err error) {
	if !isInvoiceNumber(name) {
		return readInvoice(name)
	}
	err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
		var warnings []*invoicing.Error
		inv, warnings, err = invoicing.FetchDocument(ctx, cl, nhi.ID(tenant), name)
		for _, w := range warnings {
			printWarning(env, "", w)
		}
		return err
	})
	return inv, err
}

// showIssued prints the ledger's record of an invoice.
func showIssued(ctx context.Context, env *cmdenv.Env, number string) error {
	return env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
		record, err := invoicing.FindInvoice(ctx, cl, nhi.ID(tenant), number)
		if err != nil {
			return err
		}
		warnOfIssued(ctx, env, cl, nhi.ID(tenant), record.GetNumber())
		return env.PrintObject(issuedViewOf(record))
	})
}

// paperView is what people read of an invoice. JSON names are a contract.
type paperView struct {
	Number    string        `json:"number,omitempty"`
	Issued    string        `json:"issued,omitempty"`
	Due       string        `json:"due,omitempty"`
	Seller    string        `json:"seller,omitempty"`
	Buyer     string        `json:"buyer,omitempty"`
	From      string        `json:"from"`
	To        string        `json:"to"`
	Lines     []paperLine   `json:"lines"`
	Net       string        `json:"net"`
	Taxes     []paperLine   `json:"taxes,omitempty"`
	Total     string        `json:"total"`
	Credit    string        `json:"credit_applied,omitempty"`
	AmountDue string        `json:"amount_due,omitempty"`
	Currency  string        `json:"currency"`
	Balances  []balanceLine `json:"balances,omitempty"`
	Note      string        `json:"note,omitempty"`
	Departs   []string      `json:"departs_from_terms,omitempty"`
}

func (v paperView) QuietID() string { return v.Total }

// paperLine is an amount and what it is for.
type paperLine struct {
	Amount string `json:"amount"`
	Item   string `json:"item"`
	Units  string `json:"units,omitempty"`
	Meter  string `json:"meter,omitempty"`
}

// String is the line in a table, with amounts below each other.
func (l paperLine) String() string {
	text := fmt.Sprintf("%10s  %s", l.Amount, l.Item)
	if l.Units != "" {
		text += fmt.Sprintf(": %s of %s", l.Units, l.Meter)
	}
	return text
}

func paperOf(inv *invoice.Invoice) paperView {
	d := inv.Details
	v := paperView{
		Number: d.Number, Issued: d.Issued, Due: d.DueDate(), Seller: d.Seller, Buyer: d.Buyer, From: inv.From, To: inv.To, Lines: []paperLine{},
		Net: inv.Net, Total: inv.Total, Currency: inv.Currency, Balances: balancesOf(inv), Note: d.Note, Credit: d.Credit, AmountDue: inv.AmountDue(),
		Taxes: cmdenv.Map(inv.Taxes, taxLine), Departs: inv.Departures(),
	}
	for _, f := range invoicing.Fees(inv) {
		v.Lines = append(v.Lines, paperLine{Amount: f.Amount, Item: f.Name})
	}
	for _, i := range inv.Items {
		v.Lines = append(v.Lines, paperLine{i.Amount, i.Charge, i.Units, i.Meter})
	}
	for _, l := range inv.Lines {
		v.Lines = append(v.Lines, paperLine{Amount: l.Amount, Item: l.Title()})
	}
	return v
}

func taxLine(t invoice.Tax) paperLine {
	return paperLine{Amount: t.Amount, Item: t.Name + " " + t.Percent + " %" + t.Note()}
}

// balanceLine says how an invoice moves a wallet or a contract.
type balanceLine struct {
	Fund    string `json:"fund"`
	Closing string `json:"closing"`
	Text    string `json:"text"`
}

// String is the line in a table.
func (l balanceLine) String() string { return l.Text }

func balancesOf(inv *invoice.Invoice) (lines []balanceLine) {
	for _, b := range inv.Balances {
		lines = append(lines, balanceLine{b.Fund, b.Closing.Fixed(price.CurrencyPlaces(inv.Currency)), b.Text(inv.Currency)})
	}
	return lines
}
