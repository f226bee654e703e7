package invoiceapi

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

const secretCost = 0x1122334455

func hasSecretCost(file []byte) bool {
	return bytes.Contains(file, binary.BigEndian.AppendUint64(nil, secretCost))
}

func TestEvidenceHidesCostsBesideUsage(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	use := func() uint64 {
		event := w.Event(w.Authority, kind.Usage, kind.UsageBody{
			Quantities: []verify.Quantity{{Meter: "cost_eur", N: secretCost}, {Meter: "tokens", N: 100}}, Dims: []kind.Dim{{Name: "model", Value: "small"}},
		})
		event.Event.Account = acme
		return w.Accepted(w.Submit(event)...).Index
	}
	w.reverse(use(), "twice")
	external := w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{
		External: kind.External(w.Tenant, kind.ExternalCustomer, "acme"), Quantities: map[string]uint64{"cost_eur": secretCost, "tokens": 20},
	})
	external.Event.Account = w.Tenant
	w.Accepted(w.Submit(external)...)
	use()
	w.Now = day(2, 2)
	draft := w.preview(acme, "2026-01")
	if hasSecretCost(w.evidence(w.wantVerified(draft, "3.00"))) {
		t.Error("the draft's evidence has the seller's cost")
	}
	inv := w.wantVerified(w.issue(acme, "2026-01"), "3.00")

	var whole []byte
	must(invoicing.FetchEvidence(t.Context(), w.conn, invoicing.EvidenceRequest{
		Tenant: w.Tenant, Invoices: []*invoice.Invoice{inv}, WithCosts: true, Progress: func(uint64, uint64) {},
		Write: func(_ int, data []byte) error { whole = append(whole, data...); return nil },
	}))(t)
	for withCosts, file := range map[bool][]byte{false: w.evidence(inv), true: whole} {
		unchecked := must(w.check(inv, file))(t).Unverified
		listed := slices.ContainsFunc(unchecked, func(s string) bool { return strings.Contains(s, "the contents of 4 events") })
		if hasSecretCost(file) != withCosts || listed == withCosts {
			t.Errorf("with costs: %t; the file has them: %t; unchecked: %q", withCosts, hasSecretCost(file), unchecked)
		}
	}
}

func TestModelCallHidesItsCostUnderSellingPrices(t *testing.T) {
	tokens, dims := map[string]uint64{kind.TokensInput: 7}, map[string]string{kind.DimModel: "small"}
	body := must(kind.CallSettleBody{
		Call: 1, Quantities: map[string]uint64{kind.TokensInput: 14}, Dims: dims, Cost: secretCost,
		Items: []kind.CallItem{{Quantities: tokens, Dims: dims, Cost: secretCost}, {Quantities: tokens, Dims: dims}},
	}.Encode())(t)
	leaf := &verify.Leaf{V: 1, Kind: kind.CallResolved, Quantities: []verify.Quantity{{Meter: "cost_usd", N: secretCost}, {Meter: kind.TokensInput, N: 14}}}
	if raw, _, err := new(redactor).redact(leaf, body); raw != nil || err != nil {
		t.Errorf("got a copy of a call that is billed at its cost, or the error %v", err)
	}
	raw, event, err := (&redactor{sells: true}).redact(leaf, body)
	got := must(kind.ReadCallUsage(must(verify.DecodeLeaf(must(raw, err)(t)))(t), event))(t)
	if hasSecretCost(slices.Concat(raw, event)) || got.Quantities[kind.TokensInput] != 14 || len(got.Items) != 2 {
		t.Errorf("got %+v, want the call's tokens without its cost", got)
	}
}
