package gateway

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

func TestServedModelSetsThePrice(t *testing.T) {
	charges := []string{`{"id": "any", "meter": "` + kind.TokensInput + `", "tiers": [{"price": "99"}]}`}
	for model, unit := range map[string]int{"host/router": 1, "host/large": 7, "large": 5, "twin": 5, "large-2030-01-01": 9, "large-2031-01-01": 3} {
		charges = append(charges, fmt.Sprintf(`{"id": %q, "meter": %q, "where": {"model": [%[1]q]}, "tiers": [{"price": "%[3]d"}]}`, model, kind.TokensInput, unit))
	}
	parsed, err := price.ParseBook([]byte(`{"id": "b", "currency": "USD", "effective": "2026-01-01T00:00:00Z", "charges": [` + strings.Join(charges, ",") + `]}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		config                      DeploymentConfig
		requested, served, pricedAs string
		cost                        uint64
		noted                       bool
	}{
		{requested: "large", served: "", pricedAs: "large", cost: 5},
		{requested: "large", served: "Large-20320101", pricedAs: "large", cost: 5},
		{requested: "host/large", served: "large", pricedAs: "host/large", cost: 7},
		{requested: "large", served: "eu.vendor.large-20320101-v1:0", pricedAs: "large", cost: 5},
		{config: DeploymentConfig{UpstreamModel: "large"}, requested: "host/router", served: "large", pricedAs: "host/router", cost: 1},
		{requested: "host/router", served: "large", pricedAs: "host/large", cost: 7, noted: true},
		{requested: "host/router", served: "twin-2032-01-01", pricedAs: "twin", cost: 5, noted: true},
		{requested: "large-2030-01-01", served: "large-2031-01-01", pricedAs: "large-2031-01-01", cost: 3, noted: true},
		{requested: "large", served: "large-2030-01-01", pricedAs: "large", cost: 5, noted: true},
		{requested: "large", served: "twin", pricedAs: "large", cost: 5, noted: true},
		{requested: "large", served: "/models/weights.gguf", pricedAs: "large", cost: 5, noted: true},
		{config: DeploymentConfig{Local: true}, requested: "host/router", served: "large", pricedAs: "host/router", cost: 1, noted: true},
	} {
		u, err := (&book{Book: parsed}).bill(target{deployment: &deployment{DeploymentConfig: c.config}, model: c.requested}, genai.Call{Model: c.served, Tokens: genai.Tokens{Input: 1}})
		if err != nil || u.cost != c.cost*1e9 || u.dims[kind.DimModel] != c.pricedAs || (u.note != "") != c.noted ||
			(u.dims[kind.DimRequestedModel] == c.requested) != (c.pricedAs != c.requested) {
			t.Errorf("%s served by %s: got %+v and %v", c.requested, c.served, u, err)
		}
	}
}
