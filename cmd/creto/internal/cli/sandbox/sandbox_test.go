package sandbox

import (
	"testing"
)

func TestParseSize(t *testing.T) {
	for text, want := range map[string]uint64{"64MiB": 64 << 20, "1GiB": 1 << 30, "100MB": 1e8, "4096": 4096} {
		if got, err := parseSize(text); err != nil || got != want {
			t.Errorf("size %q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "x", "5XB", "-1", "99999999999999999999"} {
		if got, err := parseSize(text); err == nil {
			t.Errorf("size %q: got %d, want an error", text, got)
		}
	}
}

func TestCommandLine(t *testing.T) {
	if got, want := (commandLine{"/hello", "world", "it's here"}).String(), `/hello world 'it'\''s here'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
