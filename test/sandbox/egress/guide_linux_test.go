package egress

import (
	"os"
	"testing"

	"github.com/creto-systems/creto/test/docs"
)

// guideScript returns the commands in a guide's fences that have the given info string.
func guideScript(t testing.TB, path, fence string) string {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return docs.FencedScript(string(page), fence)
}
