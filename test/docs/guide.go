package docs

import (
	"os"
	"testing"
)

// GuideScript returns the commands in a guide's fences that have the given info string.
func GuideScript(t testing.TB, path, fence string) string {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return FencedScript(string(page), fence)
}
