package modelcall

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

func TestVerifyPricesEachItem(t *testing.T) {
	w := newWorld()
	for want, edit := range map[string]func([]kind.CallItem){
		"":                         func([]kind.CallItem) {},
		"but the price book gives": func(items []kind.CallItem) { items[0].Cost++; items[1].Cost-- },
		"priced for provider":      func(items []kind.CallItem) { items[1].Dims[kind.DimProvider] = "other" },
	} {
		_, s, err := w.verify(w.evidence(func(c *call) {
			b := &c.settle
			advisor := map[string]string{kind.DimModel: "advisor", kind.DimProvider: "acme", kind.DimPromptAbove: "200000"}
			b.Items = []kind.CallItem{
				{Quantities: b.Quantities, Dims: b.Dims, Cost: b.Cost},
				{Quantities: map[string]uint64{kind.TokensInput: 1000}, Dims: advisor, Cost: 6_000_000},
			}
			b.Quantities, b.Cost = map[string]uint64{kind.TokensInput: 2000, kind.TokensOutput: 200}, 12_000_000
			edit(b.Items)
		}), Bodies{})
		if want == "" && (err != nil || s.Cost != "0.012") || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("got %+v and %v, want %q", s, err, want)
		}
	}
}
