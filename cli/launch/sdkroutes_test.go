package launch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestSDKsClearClaudeRoutes keeps the SDKs' gateway helpers in step with pinnedSettings.
func TestSDKsClearClaudeRoutes(t *testing.T) {
	const sdk = "../../sdk/"
	var want []string
	for name, value := range new(Sandboxed).pinnedSettings().Env {
		if value == "" {
			want = append(want, name)
		}
	}
	slices.Sort(want)

	helper := filepath.FromSlash(sdk + "python/creto/gateway.py")
	source, err := os.ReadFile(helper)
	if err != nil {
		t.Fatal(err)
	}
	list := regexp.MustCompile(`(?s)\n_CLAUDE_OVERRIDES = \(.*?\)`).FindString(string(source))
	got := regexp.MustCompile(`[A-Z][A-Z_]+`).FindAllString(strings.TrimPrefix(list, "\n_CLAUDE_OVERRIDES"), -1)
	slices.Sort(got)
	if !slices.Equal(got, want) || len(want) < len(claudeRoutes) {
		t.Errorf("%s clears %v, want %v", helper, got, want)
	}

	for _, dir := range []string{"python/creto", "typescript/src", "go"} {
		err := filepath.WalkDir(filepath.FromSlash(sdk+dir), func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || path == helper || filepath.Ext(path) == ".pyc" {
				return err
			}
			source, err := os.ReadFile(path)
			if strings.Contains(string(source), "apiKeyHelper") {
				t.Errorf("%s configures Claude Code too; check its routes in this test", path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
