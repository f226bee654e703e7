package billing

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/meter/kind"
)

// invoiceView is what people want to see of an invoice at once.
type invoiceView struct {
	File      string        `json:"file,omitempty"`
	From      string        `json:"from"`
	To        string        `json:"to"`
	Net       string        `json:"net"`
	Total     string        `json:"total"`
	Currency  string        `json:"currency"`
	Items     int           `json:"items"`
	Unpriced  int           `json:"unpriced"`
	Verdict   string        `json:"verdict"`             // pass, or wrong for an authentic invoice
	Unchecked uncheckedList `json:"unchecked,omitempty"` // inputs that rest on the issuer's statement
	Book      string        `json:"book"`                // in force, not in force, not checked
	State     string        `json:"state"`               // preview, draft, issued, paid, disputed, void, not issued, not checked
	Balances  []balanceLine `json:"balances,omitempty"`  // of wallets and contracts
}

// uncheckedList prints one entry per line.
type uncheckedList []string

func (l uncheckedList) String() string { return strings.Join(l, "\n") }

func (v invoiceView) QuietID() string { return v.Total }

func viewInvoice(file string, inv *invoice.Invoice, book, state string) invoiceView {
	return invoiceView{file, inv.From, inv.To, inv.Net, inv.Total, inv.Currency, len(inv.Items), len(inv.Unpriced), string(evidence.Pass), nil, book, state, balancesOf(inv)}
}

// NewInvoiceCmd returns the "invoice" command group.
func NewInvoiceCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("invoice", "Create, issue, collect and verify invoices", invoiceHelp,
		newInvoiceRunCmd(env), newInvoiceDownloadCmd(env), newInvoiceMakeCmd(env), newInvoiceVerifyCmd(env), newInvoiceShowCmd(env), newInvoiceRerateCmd(env),
		newInvoiceIssueCmd(env), newInvoiceCollectCmd(env), newInvoiceListCmd(env), newInvoiceOverdueCmd(env), newInvoiceCreditCmd(env),
		newInvoiceMoveCmd(env, kind.InvoicePay, "pay", "Mark an invoice as paid",
			`Mark an invoice as paid. For a negative total, this records that you have paid out the customer's
credit, so later invoices do not use it.`),
		newInvoiceMoveCmd(env, kind.InvoiceDispute, "dispute", "Mark an invoice as disputed or charged back", ""),
		newInvoiceMoveCmd(env, kind.InvoiceVoid, "void", "Void an invoice so that its period can be billed again",
			`Void an invoice so that its period can be billed again. The invoice keeps its number, and amounts
drawn from wallets and contracts are restored. A paid or credited invoice cannot be voided; issue a
credit note instead. If you do not bill the period again, the customer's next invoice does.`))
}

const invoiceHelp = `An invoice is computed from the log and a price book. Its evidence file lets the customer recompute
it without a server. To bill every customer for a month:

  creto invoice run --period 2026-11 --issue --out invoices
  creto invoice verify invoices/INV-000001.json --trust trust.txt

To bill one customer with a one-time discount, extra lines or another period:

  creto invoice make --customer Acme --from 2026-11-01 --to 2026-12-01 --discount loyalty=10% --out november.json
  creto invoice issue november.json
  creto invoice download november.json --out invoices`
