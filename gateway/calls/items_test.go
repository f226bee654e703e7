package calls

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
)

func TestItemsNeedLevel5(t *testing.T) {
	settlement := func(w *world) kind.CallSettleBody {
		w.limit(w.account, usd, 100, kind.Block)
		item := kind.CallItem{Quantities: map[string]uint64{kind.TokensInput: 1}, Dims: map[string]string{kind.DimModel: "m"}, Cost: 20}
		return kind.CallSettleBody{
			Call: w.Accepted(w.reserve(100)).Index, Quantities: map[string]uint64{kind.TokensInput: 2}, Dims: item.Dims, Cost: 40,
			Items: []kind.CallItem{item, item},
		}
	}
	w := newWorldAt(t, level.V4)
	b, want := settlement(w), meter.RefuseBody(&canon.Error{Code: canon.UnknownField}).Detail
	for _, body := range []any{b, map[int]any{1: b.Call, 17: "text"}} {
		r := w.relay(w.gateway, kind.CallSettle, body)
		if w.Want(verify.OutcomeInvalid, r); !bytes.Equal(r.Detail, want) {
			t.Errorf("got detail %q, want %q", r.Detail, want)
		}
	}
	w = newWorldAt(t, level.V5)
	w.settle(settlement(w))
	w.wantCounter(usd, [3]uint64{40, 0, 0})
}
