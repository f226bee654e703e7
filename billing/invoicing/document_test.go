package invoicing

import (
	"strings"
	"testing"
)

func TestParseRejectsAmbiguousDocuments(t *testing.T) {
	for text, want := range map[string]string{
		`{"version": 1, "total": "1.00", "total": "9.00"}`:                  "duplicate",
		`{"version": 1, "total": "1.00", "Total": "9.00"}`:                  `"Total"`,
		`{"version": 1, "details": {"buyer": "Other", "Buyer": "Acme"}}`:    `"Buyer"`,
		`{"version": 1, "unpriced": [{"of": {"model": "a", "model": ""}}]}`: "duplicate",
		`{"version": 1, "total": "9.00"} {"total": "1.00"}`:                 "after top-level value",
		`{"version": 1, "total": 9}`:                                        "total: unexpected number",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", text, err, want)
		}
	}
	inv, err := Parse([]byte(`{"version": 1, "unpriced": [{"of": {"model": "a", "Model": "b"}}]}`))
	if err != nil || len(inv.Unpriced[0].Of) != 2 {
		t.Errorf("dimensions that differ in case: got %v, %v, want both", inv, err)
	}
}
