package pdf

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
)

func sample(items int) *invoice.Invoice {
	inv := &invoice.Invoice{
		Version: invoice.Version, Tenant: "gsjwbfvuxvbfmqq32ucwaorqx4", From: "2026-11-01T00:00:00Z", To: "2026-12-01T00:00:00Z", Currency: "EUR",
		Log: invoice.Interval{First: 12, End: 4711, Leaves: 4699}, Book: invoice.BookRef{ID: "example-2026", SHA256: fmt.Sprintf("%064x", 7)},
		Terms: &invoice.Terms{Fees: []invoice.Fee{{Plan: "pro", Name: "base", From: "2026-11-01T00:00:00Z", To: "2026-12-01T00:00:00Z", Price: "49", Days: 30, Of: 30, Amount: "49.00"}}},
		Net:   "1231.38", Total: "1465.34", Taxes: []invoice.Tax{{Name: "VAT", Percent: "19", Amount: "233.96"}},
		Unpriced: []invoice.Unknown{{Meter: "disk", Units: "7"}},
		Details:  invoice.Details{Number: "INV-000007", Issued: "2026-12-01", Due: "2026-12-31", Seller: "Żółć Software Ελλάς", Buyer: "Пример ООО\nStraße 1\nDE123", Note: "Thank you."},
	}
	for i := range items {
		inv.Items = append(inv.Items, invoice.Item{Charge: fmt.Sprintf("model %d", i), Meter: "llm.tokens", Units: "3000000", Included: "1000", Events: 12, Amount: "1.5"})
	}
	return inv
}

// An invoice is written on as many pages as it needs, each time with the same bytes. With CRETO_PDF set to a file, it is kept to be looked at.
func TestWrite(t *testing.T) {
	for _, tt := range []struct{ items, pages int }{{3, 1}, {60, 5}} {
		var a, b bytes.Buffer
		if err := errors.Join(Write(&a, sample(tt.items)), Write(&b, sample(tt.items))); err != nil {
			t.Fatal(err)
		}
		if !bytes.HasPrefix(a.Bytes(), []byte("%PDF-")) || !bytes.Equal(a.Bytes(), b.Bytes()) {
			t.Errorf("%d items: no PDF, or another one each time", tt.items)
		}
		if got := bytes.Count(a.Bytes(), []byte("/Type /Page\n")); got != tt.pages {
			t.Errorf("%d items: got %d pages, want %d", tt.items, got, tt.pages)
		}
		if path := os.Getenv("CRETO_PDF"); path != "" {
			if err := os.WriteFile(fmt.Sprint(path, tt.items, ".pdf"), a.Bytes(), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// What the font cannot show is refused, wherever it stands.
func TestGlyphs(t *testing.T) {
	for _, text := range []string{"漢", "\U0001F600", "a\tb"} {
		inv := sample(1)
		inv.Details.Buyer = text
		var g *GlyphError
		if err := Write(new(bytes.Buffer), inv); !errors.As(err, &g) {
			t.Errorf("%q: got %v, want a GlyphError", text, err)
		}
	}
}

// Lines of funds and their balances are on the page.
func TestFundsAreShown(t *testing.T) {
	lined, balanced := sample(1), sample(1)
	lined.Lines, balanced.Balances = []invoice.Line{{Name: "漢", Amount: "1"}}, []invoice.Balance{{Name: "漢"}}
	for _, inv := range []*invoice.Invoice{lined, balanced} {
		if _, shown := errors.AsType[*GlyphError](Write(new(bytes.Buffer), inv)); !shown {
			t.Errorf("the font was not asked for the name in %v %v", inv.Lines, inv.Balances)
		}
	}
}
