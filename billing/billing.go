package billing

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/nhi/registry"
)

// Billing decides about price books, invoices and funds. It holds nothing of its own.
type Billing struct{ meter *meter.Meter }

var _ ledger.Handler = Billing{}

// New returns a Billing that knows time zones through m.
func New(m *meter.Meter) Billing { return Billing{m} }

// Kinds returns the kinds it decides, for the ledger's table.
func (h Billing) Kinds() []ledger.Kind {
	ask := func(name string, check func(*nhi.Event) error) ledger.Kind {
		return ledger.Kind{Name: name, Since: level.Billing, Class: ledger.Ask, Handler: h, Cedar: true, InApply: true, Check: check}
	}
	// Price books cannot be delegated, so their handlers' check of roles is enough.
	delegable := func(name string, check func(*nhi.Event) error) ledger.Kind {
		k := ask(name, check)
		k.Right = ledger.AdminRight(roles.Billing)
		return k
	}
	book := eventbody.Check(kind.DecodeBookBody)
	move := eventbody.Check(kind.DecodeMoveBody)
	text := ask(kind.BookStore, eventbody.Check(kind.DecodeBookTextBody))
	text.Since = level.StoredBooks
	mark := ask(kind.BookMark, eventbody.Check(kind.DecodeMarkBody))
	mark.Since = level.SalesBooks
	reject := ask(kind.BookReject, book)
	reject.Since = level.PriceRejections
	terms := ask(kind.CustomerTerms, eventbody.Check(kind.DecodeTermsBody))
	terms.Since, terms.Right = level.CustomerTerms, ledger.AdminRight(roles.Billing)
	issue := delegable(kind.InvoiceIssue, eventbody.Check(kind.DecodeInvoiceBody))
	issue.Tokens, issue.TokensSince, issue.About = true, level.InvoiceService, aboutInvoices
	issue.LargeAddendum = documentDigest
	issue.Bills = billable
	return []ledger.Kind{
		ask(kind.BookPropose, book), ask(kind.BookActivate, book), text, mark, reject, terms, issue,
		delegable(kind.InvoicePay, move), delegable(kind.InvoiceDispute, move), delegable(kind.InvoiceVoid, move), delegable(kind.InvoiceCredit, eventbody.Check(kind.DecodeCreditNoteBody)),
		delegable(kind.FundOpen, eventbody.Check(kind.DecodeFundBody)), delegable(kind.FundTopUp, eventbody.Check(kind.DecodeTopUpBody)), delegable(kind.FundClose, eventbody.Check(kind.DecodeFundCloseBody)),
	}
}

// Name is the handler's.
func (Billing) Name() string { return "billing" }

// Tables are those its decisions write.
func (Billing) Tables() []ledger.Table {
	return []ledger.Table{TableBook, TableForce, TableSeries, TableInvoice, TableBilled, TableCredit, TableFund, TableOpen, tableBookText, tableDocument, TablePaymentQueue, customer.TableTerms}
}

// Expire is never called: when a book begins to hold stands in its row.
func (Billing) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

// Decide decides about an event of one of its kinds.
func (h Billing) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	at = meter.OriginalStamp(ev, at)
	switch ev.Kind {
	case kind.BookPropose:
		return proposeBook(v, ev)
	case kind.BookActivate:
		return activateBook(v, ev)
	case kind.BookReject:
		return rejectBook(v, ev)
	case kind.BookStore:
		return storeBook(v, ev)
	case kind.BookMark:
		return markBook(v, ev)
	case kind.CustomerTerms:
		return setTerms(v, ev)
	}
	if d := Authorize(v, ev); !d.Outcome.Accepted() {
		return d
	}
	switch ev.Kind {
	case kind.InvoiceIssue:
		return h.issue(v, ev, at)
	case kind.InvoicePay, kind.InvoiceDispute, kind.InvoiceVoid:
		return move(v, ev, at)
	case kind.InvoiceCredit:
		return credit(v, ev, at)
	case kind.FundOpen:
		return h.openFund(v, ev, at)
	case kind.FundTopUp:
		return topUp(v, ev, at)
	case kind.FundClose:
		return closeFund(v, ev, at)
	}
	return meter.Refuse(verify.OutcomeUnsupported, "billing knows nothing of this kind")
}

// Authorize refuses an event unless its signer may manage invoices and funds.
func Authorize(v ledger.View, ev *ledger.Event) ledger.Decision {
	if !byPerson(v, ev) && !meter.MayAdminister(v, ev, ev.Kind, v.Tenant().ID) {
		return meter.Refuse(verify.OutcomeUnauthorized,
			"a human with the role billing, the tenant's authority, or a link that names "+ev.Kind+" on the tenant's root account may do this")
	}
	return ledger.Decision{}
}

// byPerson says whether a human signs for itself, under no link that somebody gave it, and is there for what is charged.
// An event that a restore records again was authorized when it was first accepted.
func byPerson(v ledger.View, ev *ledger.Event) bool {
	if ev.Lost {
		return true
	}
	if ev.Signer == nil || ev.SignerSystem || ev.Signer.Type != registry.Human || !ev.Link.IsZero() {
		return false
	}
	held := ledger.RolesOf(v, ev.Signer)
	return held.Has(roles.Billing) || held.Has(roles.TenantAdmin)
}

// byAuthority says whether the tenant's authority signs.
func byAuthority(ev *ledger.Event) bool {
	return ev.Signer != nil && !ev.SignerSystem && ev.Signer.Type == registry.Authority
}
