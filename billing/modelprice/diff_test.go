package modelprice

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/meter/price"
)

func TestDiff(t *testing.T) {
	parse := func(rest string) *price.Book {
		b, err := price.ParseBook([]byte(`{"id":"b","currency":"USD","effective":"2026-01-01T00:00:00Z",` + rest + `}`))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	before := parse(`"charges":[{"id":"c","meter":"images","where":{"model":["elm","fir"]},"tiers":[{"price":"1"}]}],
		"model_table":{"models":[{"names":["ash","oak","yew"],"rates":[{"prices":{"llm_tokens_input":"0.000002"}}]}]}`)
	after := parse(`"charges":[{"id":"c","meter":"images","where":{"model":["elm"]},"tiers":[{"price":"1"}]},
		{"id":"d","meter":"calls","tiers":[{"price":"1"}]}],
		"model_table":{"models":[{"names":["ash","bay"],"rates":[{"prices":{"llm_tokens_input":"0.000002"}}]},
		{"names":["oak"],"rates":[{"prices":{"llm_tokens_input":"0.0000025"}}]}]}`)
	changes := Diff(before, after)
	for kind, want := range map[string][]string{Added: {"bay"}, Changed: {"oak"}, Removed: {"fir", "yew"}} {
		if got := Models(changes, kind); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", kind, got, want)
		}
	}
	if want := (Change{Changed, "oak", "llm_tokens_input", "2 per million", "2.5 per million"}); !slices.Contains(changes, want) {
		t.Errorf("got %v, want it to contain %v", changes, want)
	}
	if c := changes[0]; c.Kind != Added || c.Model != "" || c.Item != "charge d" {
		t.Errorf("got %v, want the new charge without a model", c)
	}
	if changes := Diff(after, after); len(changes) > 0 {
		t.Errorf("a book differs from itself: %v", changes)
	}
}
