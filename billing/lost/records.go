package lost

import (
	"fmt"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// isRecord reports whether events of a kind decide what a customer owes. An invoice without the records
// that it was made of would be refunded by the next one.
func isRecord(name string) bool {
	switch name {
	case kind.CustomerSet, kind.CustomerAssign, kind.CustomerTerms, kind.PlanSet,
		kind.SubscriptionSet, kind.SubscriptionPause, kind.SubscriptionResume, kind.SubscriptionCancel,
		kind.MeterDefine, kind.MeterRetire, kind.ImportUsage,
		kind.BookPropose, kind.BookStore, kind.BookMark, kind.BookActivate, kind.BookReject,
		kind.FundOpen, kind.FundTopUp, kind.FundClose:
		return true
	}
	return isAboutInvoice(name)
}

func isAboutInvoice(name string) bool {
	switch name {
	case kind.InvoiceIssue, kind.InvoiceCredit, kind.InvoicePay, kind.InvoiceDispute, kind.InvoiceVoid,
		kind.InvoiceCollect, kind.StripePayment, KindNumber:
		return true
	}
	return false
}

// counts returns a function that counts a billing record, or lists it if it is refused.
func (b *branch) counts(what, fix string) func(refusal string) {
	return func(refusal string) {
		if refusal == "" {
			b.Records++
			return
		}
		b.lacking[nhi.ID{}] = true
		b.list(Unrecorded{What: what, Reason: refusal, Fix: fix}, nil)
	}
}

func (r *Recorder) addRecord(x *entry) (err error) {
	ev, what := restorelog.Event{Event: x.signed, Addenda: x.addenda}, describe(x.Leaf)
	switch x.Leaf.Kind {
	case kind.InvoiceIssue, kind.InvoiceCredit:
		return r.addDocument(x)
	case kind.InvoiceCollect:
		return r.addCollection(x)
	case kind.StripePayment:
		return r.addPayment(x)
	case kind.BookActivate:
		return r.addPrices(x)
	case KindNumber:
		return r.addVoidedNumber(x)
	case kind.InvoicePay, kind.InvoiceDispute, kind.InvoiceVoid:
		var b *kind.MoveBody
		b, err = kind.DecodeMoveBody(ev.Body)
		what = fmt.Sprintf("%s of invoice %s", x.Leaf.Kind, b.Number)
	case kind.CustomerSet:
		var b kind.CustomerBody
		if err = canon.Unmarshal(ev.Body, &b); err == nil {
			_, err = r.rebuild(b.Account)
		}
	case kind.SubscriptionSet:
		var b kind.SubscriptionBody
		if err = canon.Unmarshal(ev.Body, &b); err == nil {
			_, err = r.rebuild(b.Account)
		}
	case kind.ImportUsage:
		if ev.Account, _, err = r.place(ev.Account); err == nil { // there can be millions
			return r.queue(x, ev, r.branch.counts("imported usage", "run `creto usage import` again"))
		}
	}
	if err != nil {
		return err
	}
	return r.record(x, ev, r.branch.counts(what, fixRepeat))
}

// addPrices records the approval of a price book, and names it, because it may be what the restore is meant to undo.
func (r *Recorder) addPrices(x *entry) error {
	var book kind.BookBody
	if err := canon.Unmarshal(x.signed.Body, &book); err != nil {
		return err
	}
	b, name := r.branch, fmt.Sprintf("%q from %s", book.ID, time.Unix(0, book.Effective).UTC().Format(time.DateOnly))
	return r.record(x, restorelog.Event{Event: x.signed, Addenda: x.addenda}, func(refusal string) {
		if refusal == "" {
			b.Prices = append(b.Prices, name)
		} else {
			b.counts("the price book "+name, fixRepeat)(refusal)
		}
	})
}

// addDocument records an invoice or a credit note with its number and date.
func (r *Recorder) addDocument(x *entry) error {
	numbered, err := kind.DecodeNumbered(x.Detail)
	if err != nil {
		return err
	}
	b, number := r.branch, numbered.Number
	ev, original := restorelog.Event{Event: x.signed, Addenda: x.addenda}, billing.Original{Number: number}
	what, list, fix := "credit note "+number, &b.CreditNotes, "issue it again, and tell the customer which one it replaces"
	if x.Leaf.Kind == kind.InvoiceIssue {
		what, list, fix = "invoice "+number, &b.Invoices, "tell the customer that it is void; another invoice bills its period"
		body, err := r.invoiceBody(x)
		if err != nil {
			return err
		}
		ev.Body = canon.MustMarshal(body)
		original.Partial = b.gap || b.lacking[body.Customer] || b.lacking[nhi.ID{}]
		original.NoCredit = b.level < level.CustomerCredit
	}
	ev.Quotes = original.Encode()
	return r.record(x, ev, func(refusal string) {
		if refusal != "" {
			b.list(Unrecorded{What: what, Reason: refusal, Fix: fix}, nil)
		} else {
			*list = append(*list, number)
		}
	})
}

// invoiceBody returns the body of a lost invoice with the indexes of the new log.
func (r *Recorder) invoiceBody(x *entry) (*kind.InvoiceBody, error) {
	b, err := kind.DecodeInvoiceBody(x.signed.Body)
	if err == nil {
		err = r.flush() // so that refused usage is known
	}
	if err != nil {
		return nil, err
	}
	v, err := r.view()
	if err != nil {
		return nil, err
	}
	b.First, b.End = min(b.First, r.restored.NextIndex()), min(b.End, r.restored.NextIndex())
	for i, d := range b.Funds {
		_, b.Funds[i].Since, _ = versions.Table[billing.Fund](billing.TableFund).At(v, d.Fund[:], versions.Latest)
	}
	return b, nil
}

// addVoidedNumber voids an invoice that a cluster has replaced after a restore at feature level 8.
func (r *Recorder) addVoidedNumber(x *entry) error {
	b, err := DecodeNumber(x.signed.Body)
	if err != nil {
		return err
	}
	v, err := r.view()
	if err != nil {
		return err
	}
	if row, _, ok := billing.LookupInvoice(v, b.Number); !ok || row.State == billing.Void {
		return nil
	}
	ev := restorelog.Event{Event: x.signed}
	ev.ID, ev.Kind = newID(x.Leaf, 0), kind.InvoiceVoid
	ev.Body = canon.MustMarshal(kind.MoveBody{Number: b.Number, Reason: "replaced after a restore"})
	return r.record(x, ev, r.branch.counts(fmt.Sprintf("%s of invoice %s", ev.Kind, b.Number), fixRepeat))
}

// Records reports whether a Recorder takes care of the changes of a kind, so that no admin must repeat them.
func Records(name string) bool {
	return isRecord(name) || name == kind.Reverse
}
