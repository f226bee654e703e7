package money

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

// Apply writes an amount into the control record only if its currency is known. Servers with
// different tables would diverge, so a change to the table needs a feature level.
func TestCurrenciesAreThoseOfTheRelease(t *testing.T) {
	var codes []string
	for i := range 26 * 26 * 26 {
		code := string([]byte{'A' + byte(i/(26*26)), 'A' + byte(i/26%26), 'A' + byte(i%26)})
		if _, err := ParseCurrency(code); err == nil {
			codes = append(codes, code)
		}
	}
	sum := sha256.Sum256([]byte(strings.Join(codes, " ")))
	got := fmt.Sprintf("%d codes with digest %x", len(codes), sum[:8])
	if want := "307 codes with digest 10e5b11ceea17f31"; got != want {
		t.Errorf("got %s, want %s: %v", got, want, codes)
	}
}
