//go:build unix

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

const grpcGuide = "docs/guides/grpc-quota.md"

// TestGRPCGuideOutput runs the guide's commands and Go program and checks the output that it shows.
func TestGRPCGuideOutput(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "grpcurl")
	page, bin := read(t, grpcGuide), binaryDir(t)
	source := filepath.Join(t.TempDir(), "quota.go")
	if err := os.WriteFile(source, []byte(FencedScript(page, "go")), 0o600); err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-o", filepath.Join(bin, "guide-program"), source)
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	out, err := runScript(t, FencedScript(page, "sh")+"guide-program\n", bin+":"+os.Getenv("PATH"))
	t.Log(out)
	if err != nil {
		t.Fatal(err)
	}
	for _, fence := range []string{"json", "text"} {
		shown := FencedScript(page, fence)
		if shown == "" {
			t.Errorf("the guide has no %s fence", fence)
		}
		for line := range strings.Lines(shown) {
			if strings.TrimSpace(line) != "..." && !strings.Contains(out, line) {
				t.Errorf("the output lacks the line %q", line)
			}
		}
	}
}
