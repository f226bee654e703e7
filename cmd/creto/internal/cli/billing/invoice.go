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

// NewInvoiceCmd returns the "invoice" command group.
func NewInvoiceCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("invoice", "Create, issue and verify invoices", invoiceHelp, newInvoiceMakeCmd(env), newInvoiceVerifyCmd(env), newInvoiceShowCmd(env), newInvoiceRerateCmd(env),
		newInvoiceIssueCmd(env), newInvoiceListCmd(env), newInvoiceCreditCmd(env),
		newInvoiceMoveCmd(env, kind.InvoicePay, "pay", "Mark an invoice as paid", ""),
		newInvoiceMoveCmd(env, kind.InvoiceDispute, "dispute", "Mark an invoice as disputed or charged back", ""),
		newInvoiceMoveCmd(env, kind.InvoiceVoid, "void", "Void an invoice so that its period can be billed again",
			`Void an invoice so that its period can be billed again. The invoice keeps its number, and amounts
drawn from wallets and contracts are restored. A paid or credited invoice cannot be voided; issue a
credit note instead.`))
}

const invoiceHelp = `An invoice is computed from two files: a period's log, with a proof that it is complete, and a
price book. Anyone who has both can recompute the invoice exactly, without a server.

  creto ledger export --from 2026-11-01 --to 2026-12-01 --payloads --out november.creto-complete
  creto invoice make --log november.creto-complete --book prices.yaml --trust trust.txt --customer Acme --out november.json
  creto invoice verify november.json --log november.creto-complete --book prices.yaml --trust trust.txt
  creto invoice issue november.json
  creto invoice show november.json --out november.pdf`
