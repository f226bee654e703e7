package billing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoice/pdf"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// creditNoteView is what people read of a credit note. JSON names are a contract.
type creditNoteView struct {
	Number    string        `json:"credit_note"`
	Issued    string        `json:"issued"`
	Invoice   string        `json:"invoice"`
	Seller    string        `json:"seller,omitempty"`
	Buyer     string        `json:"buyer,omitempty"`
	Reason    string        `json:"reason"`
	Net       string        `json:"net"`
	Taxes     []paperLine   `json:"taxes,omitempty"`
	Total     string        `json:"total"`
	Currency  string        `json:"currency"`
	Verdict   string        `json:"verdict,omitempty"`
	Unchecked uncheckedList `json:"unchecked,omitempty"`
}

func (v creditNoteView) QuietID() string { return v.Total }

func creditNoteViewOf(n *invoice.CreditNote) creditNoteView {
	return creditNoteView{
		Number: n.Number, Issued: n.Issued, Invoice: n.Corrects.Number, Seller: n.Seller, Buyer: n.Buyer, Reason: n.Reason,
		Net: n.Net, Taxes: cmdenv.Map(n.Taxes, taxLine), Total: n.Total, Currency: n.Currency,
	}
}

// readCreditNote returns the credit note in a regular file. It returns nil for anything else, and leaves
// the errors to readInvoice.
func readCreditNote(path string) (*invoice.CreditNote, error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}
	text, err := textfile.Read(path, invoicing.MaxSize)
	if err != nil || !invoicing.IsCreditNote(text) {
		return nil, nil
	}
	note, err := invoicing.ParseCreditNote(text)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read credit note %s: %w", path, err))
	}
	return note, nil
}

// loadCreditNote returns the credit note that a file or a number names, or nil if it names none.
func loadCreditNote(ctx context.Context, env *cmdenv.Env, name string) (note *invoice.CreditNote, _ error) {
	if !isInvoiceNumber(name) {
		return readCreditNote(name)
	}
	err := env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
		record, err := invoicing.FindInvoice(ctx, cl, nhi.ID(tenant), name)
		if creto.NotFound(err) || err == nil && record.GetNumber() == name {
			return nil
		} else if err == nil {
			note, _, err = invoicing.FetchCreditNote(ctx, cl, nhi.ID(tenant), name, false)
		}
		return err
	})
	return note, err
}

// showCreditNote prints a credit note, or renders it in a format.
func showCreditNote(env *cmdenv.Env, note *invoice.CreditNote, format, out string, fonts []string) error {
	switch format {
	case "":
		return env.PrintObject(creditNoteViewOf(note))
	case "pdf":
		var b bytes.Buffer
		if err := renderPDF(env, fonts, func(r *pdf.Renderer) ([]pdf.Warning, error) { return r.RenderCreditNote(&b, note) }); err != nil {
			return exit.LocalError(fmt.Errorf("write credit note: %w", err))
		}
		return env.Output(out, b.Bytes(), false)
	}
	return exit.UsageError(fmt.Errorf("unsupported credit note format %q", format), "use --as pdf, or get its JSON file with `creto invoice download "+note.Number+"`")
}

// verifyCreditNote checks the credit note in a file against its evidence.
func verifyCreditNote(c *cobra.Command, env *cmdenv.Env, note *invoice.CreditNote, path, evidencePath string) error {
	for _, flag := range []string{"log", "book", "events", "adjust"} {
		if c.Flags().Changed(flag) {
			return exit.UsageError(errors.New("--"+flag+" cannot be used with a credit note"), "a credit note needs only its evidence file and --trust")
		}
	}
	trust, err := env.ReadTrust()
	if err != nil {
		return err
	}
	base := strings.TrimSuffix(path, filepath.Ext(path))
	file, err := os.Open(cmp.Or(evidencePath, base+invoicing.EvidenceExtension))
	if err != nil {
		return exit.LocalError(fmt.Errorf("read evidence: %w", err), "`creto invoice download "+note.Number+"` writes it")
	}
	defer file.Close()
	view := creditNoteViewOf(note)
	if view.Unchecked, err = invoicing.CheckCreditNote(note, file, trust); err != nil {
		return invoiceError(err)
	}
	view.Verdict, view.Unchecked = string(evidence.Pass), append(view.Unchecked, uncheckedPDF(path)...)
	return env.PrintObject(view)
}

// uncheckedPDF names the PDF beside a verified document, if there is one.
func uncheckedPDF(document string) []string {
	path := strings.TrimSuffix(document, filepath.Ext(document)) + ".pdf"
	if _, err := os.Stat(path); err != nil {
		return nil
	}
	return []string{path + ", which is only a rendering; compare its figures with these"}
}
