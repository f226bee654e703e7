package price

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const familyBook = `{"id": "b", "currency": "USD", "effective": "2026-01-01T00:00:00Z",
"charges": [
 {"id": "any", "meter": "input_tokens", "ceiling": true, "tiers": [{"price": "999"}]},
 {"id": "deal", "meter": "output_tokens", "where": {"model": ["claude-opus-5-9"]}, "tiers": [{"price": "1"}]}],
"model_table": {"fallbacks": {"cache_tokens": "input_tokens"}, "models": [
 {"names": ["claude-opus-4-8", "claude-opus-5"], "rates": [{"prices": {"input_tokens": "5"}}]},
 {"names": ["claude-opus-5-5", "claude-opus-5-5-20260901"], "rates": [
  {"prices": {"input_tokens": "4", "output_tokens": "20"}},
  {"where": {"prompt_above": ["200000"]}, "prices": {"input_tokens": "6"}}]},
 {"names": ["claude-opus-5-8"]},
 {"names": ["us.anthropic.claude-opus-5-5-v1:0", "vertex_ai/claude-opus-5-5@default"], "rates": [{"prices": {"input_tokens": "4.4"}}]},
 {"names": ["gpt-5.9", "gpt-4o", "gemini-3.1-pro"], "rates": [{"prices": {"input_tokens": "1"}}]},
 {"names": ["gpt-5.10", "gemini-3.1-pro-preview"], "rates": [{"prices": {"input_tokens": "3"}}]},
 {"names": ["gpt-5.4-pro"], "rates": [{"prices": {"input_tokens": "30"}}]},
 {"names": ["gpt-5.4-mini"], "rates": [{"prices": {"input_tokens": "0"}}]}]FAMILIES}}`

func parseFamilyBook(families string) (*Book, error) {
	return ParseBook([]byte(strings.Replace(familyBook, "FAMILIES", families, 1)))
}

func TestFallbackPrices(t *testing.T) {
	b, err := parseFamilyBook("")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(b.Canonical()), "families") {
		t.Error("a book without families mentions them, which changes its hash")
	}
	table := *b.ModelTable
	table.Families = table.FindFamilies(Int(2), func(string) bool { return true })
	var got []string
	for _, f := range table.Families {
		got = append(got, f.Name()+" "+f.Newest)
	}
	want := []string{
		"claude-opus claude-opus-5-5", "gemini-pro gemini-3.1-pro-preview", "gpt gpt-5.10", "gpt-pro gpt-5.4-pro",
		"us.anthropic.claude-opus us.anthropic.claude-opus-5-5-v1:0", "vertex_ai/claude-opus vertex_ai/claude-opus-5-5@default",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("families (-want +got):\n%s", diff)
	}
	if err := b.SetModels(&table); err != nil {
		t.Fatal(err)
	}
	if b, err = ParseBook(b.Canonical()); err != nil {
		t.Fatal(err)
	}
	unitPrice := func(meter string, dims map[string]string) string {
		c, err := b.Find(meter, dims)
		switch {
		case err != nil:
			return "none"
		case IsEstimate(c.ID) && c.Ceiling:
			return "estimate " + c.Tiers[0].Price.String()
		}
		return c.Tiers[0].Price.String()
	}
	for want, models := range map[string][]string{
		"estimate 8":   {"claude-opus-5-6", "claude-opus-6", "claude-opus-5-6-20270101", "claude-opus-6-20270101", "claude-opus-5-5-20270101"},
		"estimate 8.8": {"us.anthropic.claude-opus-5-6", "us.anthropic.claude-opus-6-20270101-v1:0"},
		"estimate 6":   {"gpt-5.11", "gpt-6", "gpt-6-2027-01-01", "gemini-3.5-pro", "gemini-4-pro-preview-01-2027"},
		"estimate 60":  {"gpt-6-pro"},
		"4":            {"claude-opus-5-5"},
		"none":         {"claude-opus-5-8"}, // listed without a price
		"999": {
			"claude-opus-4-1", "claude-opus-5-9", "claude-opus", "claude-opus-56", "claude-opus-5-66", "claude-opus-5.6", "claude-opsu-5-6",
			"claude-opus-5-6-fast", "eu.anthropic.claude-opus-5-6", "gpt-6-mini", "gpt-6-pro-max", "gpt-6-1", "gpt-6o", "ft:gpt-6:a::b", "",
		},
	} {
		for _, model := range models {
			if got := unitPrice("input_tokens", map[string]string{"model": model}); got != want {
				t.Errorf("%q: got %s, want %s", model, got, want)
			}
		}
	}
	for _, c := range []struct{ meter, dim, value, want string }{
		{"output_tokens", "provider", "anthropic", "estimate 40"},
		{"cache_tokens", "provider", "anthropic", "estimate 8"},
		{"input_tokens", "provider", "vertex_ai", "estimate 8.8"},
		{"input_tokens", "prompt_above", "200000", "estimate 12"},
		{"output_tokens", "prompt_above", "200000", "none"},
	} {
		if got := unitPrice(c.meter, map[string]string{"model": "claude-opus-5-6", c.dim: c.value}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestInvalidFamilies(t *testing.T) {
	for families, want := range map[string]string{
		`{"newest": "gpt-7", "factor": "2"}`:  "is not in model_table.models",
		`{"newest": "gpt-4o", "factor": "2"}`: "with a version",
		`{"newest": "gpt-5.9"}`:               "at least 1",
		`{"newest": "gpt-5.9", "factor": "2"}, {"newest": "gpt-5.10", "factor": "2"}`: "listed twice",
	} {
		if _, err := parseFamilyBook(`, "families": [` + families + `]`); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", families, err, want)
		}
	}
}

func FuzzSplitVersion(f *testing.F) {
	for _, name := range []string{"claude-opus-5-6", "azure/eu/gpt-6.2-sol-2026-09-22", "us.anthropic.claude-haiku-4-5-20251001-v1:0", "gemini-3-pro-preview", "gpt-"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		family, v, ok := splitVersion(name)
		if ok != (family != "") || ok != (v.major > 0) || len(family) > len(name) {
			t.Errorf("%q: got family %q, version %v, %t", name, family, v, ok)
		}
	})
}
