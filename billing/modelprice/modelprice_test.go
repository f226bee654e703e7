package modelprice

import (
	"errors"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

const (
	charges = `"charges": [
		{"id": "in", "meter": "llm_tokens_input", "where": {"model": ["oak"]}, "tiers": [{"price": "2"}]},
		{"id": "out", "meter": "llm_tokens_output", "where": {"model": ["oak", "elm"]}, "tiers": [{"price": "8"}]}]`
	table = `"model_table": {"models": [
		{"names": ["a/elm"], "rates": [{"prices": {"llm_tokens_input": "1"}}]},
		{"names": ["b/elm"], "rates": [{"prices": {"llm_tokens_input": "4"}}]}]}`
)

func bookWith(t *testing.T, fields string) *price.Book {
	t.Helper()
	book, err := price.ParseBook([]byte(`{"id": "b", "currency": "USD", "effective": "2026-01-01T00:00:00Z", ` + fields + `}`))
	if err != nil {
		t.Fatal(err)
	}
	return book
}

// prices returns a model's prices of input, output and hour-long cache writes.
func prices(book *price.Book, model string) string {
	var out []string
	for _, meter := range []string{kind.TokensInput, kind.TokensOutput, kind.TokensCacheWriteHour} {
		if p, err := money.UnitPrice(book, meter, map[string]string{kind.DimModel: model}); err == nil {
			out = append(out, p.String())
		} else {
			out = append(out, "-")
		}
	}
	return strings.Join(out, " ")
}

func TestAlias(t *testing.T) {
	book := bookWith(t, charges+","+table)
	before := string(book.Canonical())
	for _, c := range []struct{ name, provider, other, want string }{
		{"new", "", "oak", "2 8 -"},
		{"new", "b", "elm", "4 8 -"}, // the table's input price and the charge's output price
		{"oak", "", "a/elm", "1 - -"},
	} {
		next, err := Alias(book, c.name, c.provider, c.other)
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if got := prices(next, c.name); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
	if _, err := Alias(book, "new", "", "elm"); !errors.Is(err, ErrAmbiguous) {
		t.Errorf("got %v, want ErrAmbiguous", err)
	}
	if _, err := Alias(book, "new", "", "ash"); err == nil {
		t.Error("an unknown model was copied")
	}
	if string(book.Canonical()) != before {
		t.Error("the original book changed")
	}
}

func TestAdd(t *testing.T) {
	rates := []price.Rate{{Prices: map[string]price.Decimal{kind.TokensInput: price.Int(3), kind.TokensOutput: price.Int(15)}}}
	for _, book := range []*price.Book{bookWith(t, charges), bookWith(t, charges+","+table)} {
		for _, name := range []string{"new", "oak"} {
			next, err := Add(book, name, rates)
			if err != nil {
				t.Fatal(err)
			}
			if got := prices(next, name); got != "3 15 3" {
				t.Errorf("%s: got %s, want 3 15 3", name, got)
			}
			for _, other := range []string{"elm", "a/elm", "unknown"} {
				if got, want := prices(next, other), prices(book, other); got != want {
					t.Errorf("adding %s changed %s from %s to %s", name, other, want, got)
				}
			}
		}
	}
	flat := bookWith(t, `"charges": [{"id": "all", "meter": "llm_tokens_input", "tiers": [{"price": "1"}]}]`)
	if _, err := Add(flat, "new", rates); err == nil || !strings.Contains(err.Error(), `charge "all"`) {
		t.Errorf("got %v, want an error about the overriding charge", err)
	}
}
