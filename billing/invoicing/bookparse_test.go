package invoicing

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/price"
)

func TestParseBookHashesTheInstant(t *testing.T) {
	want, err := price.ParseBook([]byte(`{"id":"b","currency":"CHF","effective":"2026-09-01T00:00:00Z","charges":[{"id":"c","meter":"m","tiers":[{"price":"1.125"}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, effective := range []string{
		"2026-09-01T00:00:00Z", "2026-09-01", "'2026-09-01'", "2026-09-01T00:00:00+00:00", "2026-08-31T20:00:00-04:00", "2026-09-01 05:30:00 +0530",
	} {
		text := "\ufeffid: b\r\ncurrency: CHF\r\neffective: " + effective + "\r\ncharges: [{id: c, meter: m, tiers: [{price: 1.125}]}]"
		if got, err := ParseBook([]byte(text)); err != nil || got.Hash() != want.Hash() {
			t.Errorf("%s: got %+v, %v; want the hash of %+v", effective, got, err, want)
		}
	}
}

func TestNewBookErrors(t *testing.T) {
	for fields, want := range map[string]string{
		"tiers: [{price: 0,75}]":                       `line 6: charges[0].tiers[0].price is "0,75": write numbers with a decimal point`,
		"tiers: [{price: '0,75'}]":                     `line 6: charges[0].tiers[0].price is "0,75": write numbers with a decimal point`,
		"tiers: [{price: $2}]":                         `line 6: charges[0].tiers[0].price: read decimal "$2"`,
		"tiers: [{price: 2, per: 1.000}]":              `line 6: charges[0].tiers[0].per is "1.000": ambiguous number; write 1 or 1000`,
		"tiers: [{price: -2}]":                         `line 6: charges[0].tiers[0].price is "-2": negative`,
		"tiers: [{price: 2}], where: {model: [“big”]}": "line 6: charges[0].where.model[0] is \"“big”\": the typographic quotes",
		"tiers: [{price: 2, per: }]":                   "line 6: charges[0].tiers[0].per is empty: give this key a value",
		"unit: s":                                      "line 5: charges[0].tiers: ",
	} {
		text := "id: b\ncurrency: CHF\neffective: 2026-09-01\ncharges:\n- {id: c, meter: m,\n  " + fields + "}"
		if err := CheckNewBook([]byte(text), limits.StandardMeters); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}

func TestScaledMeterNeedsAUnit(t *testing.T) {
	book := func(fields string) []byte {
		return []byte("id: b\ncurrency: EUR\neffective: 2026-09-01\ncharges:\n- {id: c, meter: gpu_seconds, " + fields + "}")
	}
	stored := book("tiers: [{price: 0.01}]")
	const want = "line 5: charges[0].meter is \"gpu_seconds\": the price can be per 1 s or per 0.001 s; add `unit: s`, and for the latter also `convert: {multiply: 1000}`"
	if err := CheckNewBook(stored, limits.StandardMeters); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	if b, err := ParseBook(stored); err != nil || b.Charges[0].Unit != "" {
		t.Errorf("got %+v, %v; want a stored book as it is written", b, err)
	}
	if err := CheckNewBook(book("unit: s, tiers: [{price: 1.875, up_to: 1.875}, {price: 2.000}]"), limits.StandardMeters); err != nil {
		t.Errorf("got %v, want decimals to be valid", err)
	}
}
