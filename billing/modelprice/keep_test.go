package modelprice

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

func TestKeep(t *testing.T) {
	parse := func(charges, models string) *price.Book {
		b, err := price.ParseBook([]byte(`{"id":"m","currency":"USD","effective":"2026-01-01T00:00:00Z","charges":[` + charges + `],"model_table":{"models":[` + models + `]}}`))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	old := parse(`{"id":"own","meter":"llm_tokens_input","where":{"model":["charged"]},"tiers":[{"price":"3"}]}`,
		`{"names":["dropped","emptied","repriced"],"rates":[{"prices":{"llm_tokens_input":"1"}}]}`)
	next := parse(`{"id":"own","meter":"llm_tokens_input","where":{"model":["new"]},"tiers":[{"price":"4"}]}`,
		`{"names":["emptied"]},{"names":["repriced"],"rates":[{"prices":{"llm_tokens_input":"2"}}]}`)
	got, err := Keep(next, old)
	if err != nil {
		t.Fatal(err)
	}
	for model, want := range map[string]string{"dropped": "1", "emptied": "1", "repriced": "2", "charged": "3", "new": "4"} {
		if c, err := got.Find(kind.TokensInput, map[string]string{kind.DimModel: model}); err != nil || c.Tiers[0].Price.String() != want {
			t.Errorf("%s: got %v, %v, want the price %s", model, c, err, want)
		}
	}
	if again, err := Keep(next, got); err != nil || !slices.Equal(again.Canonical(), got.Canonical()) {
		t.Errorf("a second update changed the book: %v", err)
	}
	next.Currency = "EUR"
	if _, err := Keep(next, old); err == nil {
		t.Error("got no error for another currency")
	}
}

func TestKeepModels(t *testing.T) {
	old := bookWith(t, `"charges": [], "model_table": {"models": [{"names": ["gpt-5", "elm"], "rates": [{"prices": {"llm_tokens_input": "1"}}]}]}`)
	next := bookWith(t, `"charges": [], "model_table": {"models": [{"names": ["gpt-5", "elm"], "rates": [{"prices": {"llm_tokens_input": "4"}}]}],
		"families": [{"newest": "gpt-5", "factor": "2"}]}`)
	got, err := KeepModels(next, old, []string{"gpt-5"})
	if err != nil {
		t.Fatal(err)
	}
	for model, want := range map[string]string{"gpt-5": "1 - -", "elm": "4 - -", "gpt-6": "2 - -"} {
		if got := prices(got, model); got != want {
			t.Errorf("%s: got %s, want %s", model, got, want)
		}
	}
}
