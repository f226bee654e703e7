package price

import (
	"encoding/hex"
	"encoding/json"
	"strings"
	"testing"
)

func TestExcerptFindsWhatTheBookFinds(t *testing.T) {
	book, err := ParseBook([]byte(`{"id": "b", "currency": "EUR", "effective": "2026-01-01T00:00:00Z", "charges": [
		{"id": "deal", "meter": "in", "where": {"contract": ["ours", "secret"]}, "tiers": [{"price": "1"}]},
		{"id": "secret deal", "meter": "in", "where": {"contract": ["secret"], "model": ["a"]}, "tiers": [{"price": "2"}]},
		{"id": "base", "meter": "seats", "where": {"site": ["secret"]}, "tiers": [{"flat": "3"}]},
		{"id": "rest", "meter": "in", "ceiling": true, "tiers": [{"price": "4"}]}],
		"model_table": {"families": [{"newest": "gpt-5", "factor": "2"}], "models": [
			{"names": ["a", "secret alias"], "rates": [{"prices": {"in": "5"}}, {"where": {"tier": ["batch"]}, "prices": {"in": "6"}}]},
			{"names": ["no input"], "rates": [{"prices": {"out": "7"}}]},
			{"names": ["gpt-5"], "rates": [{"prices": {"in": "8", "tokens": "8"}}]},
			{"names": ["secret model"], "rates": [{"prices": {"in": "9"}}]}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	usage := []Query{{"other", nil}}
	for _, of := range []map[string]string{
		{"model": "a", "contract": "ours"}, {"model": "a", "contract": "new"}, {"model": "a", "tier": "batch"},
		{"model": "no input"}, {"model": "unknown"}, {"model": "gpt-5.1"}, {},
	} {
		usage = append(usage, Query{"in", of})
	}
	encode := func(b *Book) string {
		e, hash := b.Excerpt(usage, []string{"base"}), b.Hash()
		e.SHA256, e.Meters = hex.EncodeToString(hash[:]), []MeterReading{{Meter: "in"}, {Meter: "other"}}
		text, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	text := encode(book)
	if strings.Contains(text, "secret") {
		t.Errorf("the excerpt has more than the usage needs: %s", text)
	}
	var e Excerpt
	if err := json.Unmarshal([]byte(text), &e); err != nil {
		t.Fatal(err)
	}
	part, err := e.Open()
	if err != nil {
		t.Fatal(err)
	}
	describe := func(c *Charge, err error) string {
		if err != nil {
			return err.Error()
		}
		return c.ID + " " + c.Tiers[0].Price.String() + " " + c.Group(map[string]string{"model": "m"})
	}
	for _, q := range usage {
		if got, want := describe(part.Find(q.Meter, q.Of)), describe(book.Find(q.Meter, q.Of)); got != want {
			t.Errorf("%v: got %q, want %q", q, got, want)
		}
	}
	if again := encode(part); again != text {
		t.Errorf("got the excerpt %s of the excerpt %s", again, text)
	}

	for name, damage := range map[string]func(*Excerpt){
		"hash":     func(e *Excerpt) { e.SHA256 = "00" },
		"position": func(e *Excerpt) { e.ModelPrices = nil },
		"tiers":    func(e *Excerpt) { e.Book.Charges = []Charge{{ID: "x", Meter: "in"}} },
		"table":    func(e *Excerpt) { e.Book.ModelTable = book.ModelTable },
	} {
		damaged := e
		damage(&damaged)
		if _, err := damaged.Open(); err == nil {
			t.Errorf("an excerpt with a damaged %s was opened", name)
		}
	}
}
