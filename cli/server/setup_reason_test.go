package server

import (
	"strings"
	"testing"
)

func TestIsReason(t *testing.T) {
	for text, want := range map[string]bool{
		"Ada lost her passkey": true, strings.Repeat("é", maxReasonLength): true,
		"": false, " ": false, "--yes": false, "two\nlines": false, "\xff": false, strings.Repeat("x", maxReasonLength+1): false,
	} {
		if got := isReason(text); got != want {
			t.Errorf("isReason(%q) = %t, want %t", text, got, want)
		}
	}
}
