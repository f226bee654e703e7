package billing

import (
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/evidence"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/kind"
)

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

func viewInvoice(file string, inv *invoice.Invoice, v evidence.Verdict, book, state string) invoiceView {
	return invoiceView{file, inv.From, inv.To, inv.Net, inv.Total, inv.Currency, len(inv.Items), len(inv.Unpriced), string(v), book, state, balancesOf(inv)}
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
