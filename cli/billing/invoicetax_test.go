package billing

import (
	"testing"
)

// Only an empty list means that there are no taxes.
func TestTaxAnswers(t *testing.T) {
	for text, ok := range map[string]bool{
		taxExample: true, "[]\n": true, "": false, "null": false, "[] []": false, `[{"name": "VAT"}]`: false, `[{"name": "VAT", "percent": -1}]`: false,
		`[{"name": "VAT", "percent": 1, "amount": 2}]`: false,
	} {
		if _, err := taxAnswer(text).taxes(); (err == nil) != ok {
			t.Errorf("%q: got %v, want that it is read: %t", text, err, ok)
		}
	}
}
