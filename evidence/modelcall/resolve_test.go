package modelcall

import (
	"errors"
	"maps"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestResolutionBody(t *testing.T) {
	call := &cretov1.OpenCall{
		Id: 9, Model: "large", Provider: "acme", Currency: "USD", MaxCost: "2", RequestId: "req", Unresolved: true,
		Bounds: map[string]uint64{kind.TokensInput: 300_000, kind.TokensCacheRead: 300_000, kind.TokensOutput: 9, kind.TokensReasoning: 9},
	}
	use := func(meter string, n uint64) []verify.Quantity { return []verify.Quantity{{Meter: meter, N: n}} }
	for name, c := range map[string]struct {
		Resolution
		cost uint64
	}{
		"unbilled":      {Resolution{}, 0},
		"reserved":      {Resolution{Reserved: true}, 2e9},
		"counts":        {Resolution{Usage: use(kind.TokensInput, 1000)}, 3e6},
		"long prompt":   {Resolution{Usage: use(kind.TokensInput, 210_000)}, 1.26e9},
		"stated prompt": {Resolution{Usage: use(kind.TokensInput, 210_000), Dims: map[string]string{kind.DimPromptAbove: ""}}, 0.63e9},
		"dated model":   {Resolution{Usage: use(kind.TokensOutput, 10), Dims: map[string]string{kind.DimModel: "large-0101"}}, 150_000},
		"forced":        {Resolution{Usage: use(kind.TokensOutput, 200_000), Force: true}, 3e9},
	} {
		b, err := c.body(call, testBook)
		if err != nil || b.Cost != c.cost || b.Call != 9 || b.RequestID != "req" || c.cost > 0 && b.Dims[kind.DimModel] != "large" {
			t.Errorf("%s: got %+v, %v, want cost %d", name, b, err, c.cost)
		}
		if c.Reserved && !maps.Equal(b.Quantities, map[string]uint64{kind.TokensInput: 300_000, kind.TokensOutput: 9}) {
			t.Errorf("%s: got %v, want the input and output bounds", name, b.Quantities)
		}
	}
	if _, err := (Resolution{Usage: use(kind.TokensOutput, 200_000)}).body(call, testBook); !errors.Is(err, ErrAboveHold) {
		t.Errorf("above the hold: got %v", err)
	}
	if _, err := (Resolution{Usage: use("tokens", 1)}).body(call, testBook); !errors.As(err, new(*price.UnpricedError)) {
		t.Errorf("unpriced meter: got %v", err)
	}
	if _, err := (Resolution{Reported: true}).body(call, testBook); !errors.Is(err, ErrNotReported) {
		t.Errorf("nothing reported: got %v", err)
	}
	call.Reported = map[string]uint64{kind.TokensInput: 1000, kind.TokensOutput: 1}
	if b, err := (Resolution{Reported: true, Usage: use(kind.TokensOutput, 10)}).body(call, testBook); err != nil || b.Cost != 3_150_000 {
		t.Errorf("reported input and stated output: got %+v, %v, want cost 3150000", b, err)
	}
	call.Unresolved = false
	if _, err := Resolve(t.Context(), nil, nhi.ID{}, call, Resolution{}); !errors.Is(err, ErrRunning) {
		t.Errorf("running call: got %v", err)
	}
	if _, err := Resolve(t.Context(), nil, nhi.ID{}, call, Resolution{Force: true}); err != nil {
		t.Errorf("running call with force: %v", err)
	}
}

func TestResolutionRefusesADimensionWithoutAPrice(t *testing.T) {
	call := &cretov1.OpenCall{Id: 9, Model: "large", Provider: "acme", Currency: "USD", MaxCost: "2"}
	r := Resolution{Usage: []verify.Quantity{{Meter: kind.TokensInput, N: 1}}, Dims: map[string]string{"email": "ada@example.org"}}
	if b, err := r.body(call, testBook); err == nil {
		t.Errorf("got %+v, want an error", b)
	}
}
