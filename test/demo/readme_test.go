package demo

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// TestReadmeCommands runs the README's first commands, which install creto and run the whole demo.
func TestReadmeCommands(t *testing.T) {
	lane.E2E(t)
	cmd := exec.CommandContext(t.Context(), filepath.Join("..", "..", "tools", "readme.sh"), "README.md")
	cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
