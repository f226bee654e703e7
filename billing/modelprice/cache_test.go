package modelprice

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// claude-opus-5-6 is the newest of its family, but has no cache prices.
const familyTable = `"charges": [], "model_table": {"models": [
	{"names": ["claude-opus-5"], "rates": [{"prices": {"llm_tokens_input": "0.000005", "llm_tokens_cache_read": "0.0000005"}}]},
	{"names": ["claude-opus-5-5"], "rates": [
		{"where": {"service_tier": ["batch"]}, "prices": {"llm_tokens_input": "0.000002", "llm_tokens_cache_read": "0.000001"}},
		{"prices": {"llm_tokens_input": "0.000004", "llm_tokens_cache_read": "0.0000002", "llm_tokens_cache_write": "0.000005", "llm_tokens_cache_write_hour": "0.000008"}}]},
	{"names": ["claude-opus-5-6"], "rates": [{"prices": {"llm_tokens_input": "0.000004"}}]},
	{"names": ["gpt-5"], "rates": [{"prices": {"llm_tokens_input": "0.000003", "llm_tokens_cache_read": "0.000001"}}]}]}`

func TestWithCachePrices(t *testing.T) {
	book := bookWith(t, familyTable)
	for _, c := range []struct{ name, read, want, note string }{
		{"claude-opus-5-7", "", "0.4 10 16", "ratios of claude-opus-5-5: cache reads 0.4, cache writes 10, one-hour cache writes 16 USD"},
		{"claude-opus-5-6", "", "0.4 10 16", "ratios of claude-opus-5-5"},
		{"eu.anthropic.claude-opus-6-v1:0", "", "0.4 10 16", "ratios of claude-opus-5-5"},
		{"claude-opus-5-7", "0", "0 10 16", "claude-opus-5-5: cache writes 10"},
		{"claude-opus-5", "", "0.8 8 8", "ratios of claude-opus-5:"},
		{"gpt-6", "", "2.666667 8 8", "ratios of gpt-5:"},
		{"gpt-6", "1", "1 8 8", ""},
		{"gpt-6-mini", "", "", "gpt-6-mini needs prices for cache reads and cache writes"},
		{"birch", "1", "", "birch needs prices for cache writes"},
	} {
		given := map[string]price.Decimal{kind.TokensInput: price.MustParse("0.000008")}
		if c.read != "" {
			given[kind.TokensCacheRead], _ = ParsePerMillion(c.read)
		}
		prices, note, err := WithCachePrices(book, c.name, given)
		if err != nil || c.want == "" {
			if c.want != "" || !errors.Is(err, ErrNoCachePrices) || !strings.Contains(err.Error(), c.note) {
				t.Errorf("%+v: got the error %v", c, err)
			}
			continue
		}
		next, err := Add(book, c.name, []price.Rate{{Prices: prices}})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, meter := range []string{kind.TokensCacheRead, kind.TokensCacheWrite, kind.TokensCacheWriteHour} {
			charge, err := next.Find(meter, map[string]string{kind.DimModel: c.name})
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, charge.Tiers[0].Price.Mul(price.Int(1_000_000)).String())
		}
		if strings.Join(got, " ") != c.want || !strings.Contains(note, c.note) || (note == "") != (c.note == "") {
			t.Errorf("%+v: got %v and the note %q", c, got, note)
		}
	}
}

func TestDiffShowsCachePricesThatFallBack(t *testing.T) {
	book := bookWith(t, charges)
	next, err := Add(book, "birch", []price.Rate{{Prices: map[string]price.Decimal{kind.TokensInput: price.MustParse("0.000003")}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, meter := range []string{kind.TokensCacheRead, kind.TokensCacheWrite} {
		if changes := Diff(book, next); !slices.Contains(changes, Change{Added, "birch", meter, "", "3 per million"}) {
			t.Errorf("got %v, want %s at the input price", changes, meter)
		}
	}
}
