package invoiceapi

import (
	"maps"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// redactor removes the seller's costs from the events of an evidence file.
type redactor struct {
	sold  map[string]bool // the meters and quantities that the file's periods price or list
	sells bool            // the invoice may have selling prices, so it does not show what a model call has cost
}

// add notes what an invoice or a restated time bills.
func (r *redactor) add(inv *invoice.Invoice, book *price.Book) {
	for _, name := range invoice.Meters(invoice.AllCharges(book, inv.Terms)) {
		r.sold[name] = true
	}
	for _, m := range inv.Meters {
		if rule, err := m.Rule(); err == nil { // the draft has checked it
			r.sold[rule.Quantity] = true
		}
	}
	for _, u := range inv.Unpriced {
		r.sold[u.Meter] = true
	}
}

func (r *redactor) isCost(leaf *verify.Leaf, meter string) bool {
	_, money := kind.MoneyCurrency(meter)
	if kind.IsCallUsage(leaf.Kind) {
		return money && r.sells
	}
	return money && !r.sold[meter]
}

// redact returns a leaf and its event without costs, or nil if they have none. The copies also lack the
// nonce and the digests, with which a reader could test a guess against the leaf's hash.
func (r *redactor) redact(leaf *verify.Leaf, payload []byte) (raw, event []byte, err error) {
	isCost := func(q verify.Quantity) bool { return r.isCost(leaf, q.Meter) }
	if leaf.Kind != kind.ImportUsage && !slices.ContainsFunc(leaf.Quantities, isCost) {
		return nil, nil, nil
	}
	if payload != nil {
		if event, err = r.redactEvent(leaf, payload); err != nil || event == nil && leaf.Kind == kind.ImportUsage {
			return nil, nil, err
		}
	}
	out := *leaf
	out.Quantities = slices.DeleteFunc(slices.Clone(leaf.Quantities), isCost)
	out.Payload, out.Signature, out.Outcome.Detail, out.Decision = nhi.PayloadDigest(event), nhi.Digest{}, nhi.Digest{}, nhi.Digest{}
	raw, err = out.Encode()
	return raw, event, err
}

// redactEvent returns the part of an event that an invoice reads. It returns nil for an import without
// costs, and for the kinds whose events no invoice reads.
func (r *redactor) redactEvent(leaf *verify.Leaf, payload []byte) ([]byte, error) {
	if leaf.Kind == kind.CallResolved { // its payload is only a body
		return redactCall(payload)
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return nil, err
	}
	if ev.Body, err = r.redactBody(leaf, ev.Body); err != nil || ev.Body == nil {
		return nil, err
	}
	ev.Nonce, ev.Gateway = [16]byte{}, nil
	return ev.Encode()
}

func (r *redactor) redactBody(leaf *verify.Leaf, body []byte) ([]byte, error) {
	isCost := func(meter string, _ uint64) bool { return r.isCost(leaf, meter) }
	switch leaf.Kind {
	case kind.CallSettle:
		return redactCall(body)
	case kind.Usage:
		b, err := kind.DecodeUsageBody(body)
		if err != nil {
			return nil, err
		}
		b.Quantities = withPlaceholder(slices.DeleteFunc(b.Quantities, func(q verify.Quantity) bool { return isCost(q.Meter, q.N) }))
		return b.Encode()
	case kind.ExternalUsage:
		b, err := kind.DecodeExternalUsageBody(body)
		if err != nil {
			return nil, err
		}
		if maps.DeleteFunc(b.Quantities, isCost); len(b.Quantities) == 0 {
			b.Quantities[placeholder] = 0
		}
		return b.Encode()
	case kind.ImportUsage:
		b, err := kind.DecodeImportBody(body)
		if err != nil {
			return nil, err
		}
		all := len(b.Quantities)
		if maps.DeleteFunc(b.Quantities, isCost); len(b.Quantities) == all {
			return nil, nil
		} else if len(b.Quantities) == 0 {
			b.Quantities[placeholder] = 0
		}
		return b.Encode()
	}
	return nil, nil
}

// placeholder is the quantity of a body that had only costs. Its event is there because a meter counts it.
const placeholder = "redacted"

func withPlaceholder(list []verify.Quantity) []verify.Quantity {
	if len(list) == 0 {
		return []verify.Quantity{{Meter: placeholder}}
	}
	return list
}

func redactCall(body []byte) ([]byte, error) {
	b, err := kind.DecodeCallSettleBody(body)
	if err != nil {
		return nil, err
	}
	out := kind.CallSettleBody{Call: b.Call, Quantities: b.Quantities, Dims: b.Dims}
	for _, item := range b.Items {
		out.Items = append(out.Items, kind.CallItem{Quantities: item.Quantities, Dims: item.Dims})
	}
	return out.Encode()
}
