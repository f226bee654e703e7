package claudemodel

import (
	"strings"
	"testing"
)

func TestSelect(t *testing.T) {
	const (
		opus   = "claude-opus-5 claude-opus-5-5 "
		sonnet = "claude-sonnet-4-20250514 claude-sonnet-4-5 claude-sonnet-4-10-20270101 claude-sonnet-4-10 "
		haiku  = "claude-haiku-4-5 claude-haiku-5 "
	)
	served := strings.Fields(opus + sonnet + haiku + "gpt-6")
	for _, tt := range []struct{ allowed, want string }{
		{opus + sonnet + haiku + "gpt-6", ""},
		{opus + sonnet + haiku, ""},
		{"gpt-6", ""},
		{"", ""},
		{sonnet + "claude-haiku-4-5", "haiku=claude-haiku-4-5&opus=claude-sonnet-4-10"},
		{haiku, "opus=claude-haiku-5&sonnet=claude-haiku-5"},
		{"claude-opus-5", "haiku=claude-opus-5&opus=claude-opus-5&sonnet=claude-opus-5"},
	} {
		header := Select(served, strings.Fields(tt.allowed)).String()
		if got := Parse(header).String(); got != tt.want {
			t.Errorf("with %q allowed, got %q, want %q", tt.allowed, got, tt.want)
		}
	}
}

func TestParseIgnoresOtherValues(t *testing.T) {
	got := Parse("opus=claude-sonnet-5&path=claude-opus-5&haiku=%1b[2J&sonnet=%zz").String()
	if want := "opus=claude-sonnet-5"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
