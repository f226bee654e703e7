//go:build linux

package company

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// wantText stops the test unless a text has all the parts.
func wantText(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("want %q in:\n%s", part, text)
		}
	}
}

// find returns what the last group of a pattern matches in a text.
func find(t testing.TB, text, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("want a match of %q in:\n%s", pattern, text)
	}
	return match[len(match)-1]
}

func readFile(t testing.TB, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	expect.NoError(t, err)
	return string(data)
}
