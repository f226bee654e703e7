//go:build unix

package typescript

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/refundtest"
	"github.com/creto-systems/creto/test/lane"
)

// TestVercelAI runs creto/ai and its example with the AI SDK.
func TestVercelAI(t *testing.T) {
	lane.Long(t)
	lane.Reads(t, "sdk/testdata")
	installed, err := filepath.Abs("../../bin/ai")
	check(t, err)
	if _, err := os.Stat(filepath.Join(installed, "node_modules", ".ready")); err != nil {
		lane.Missing(t, "the AI SDK is not installed; run make vercel-ai")
	}
	node := lane.Program(t, "node")
	bin, build := prepareBuild(t)
	project := install(t, build)
	for _, name := range []string{"ai", "@ai-sdk", "zod"} {
		check(t, os.Symlink(filepath.Join(installed, "node_modules", name), filepath.Join(project.dir, "node_modules", name)))
	}
	example := filepath.Join(project.dir, "ai-refund.mts")
	copyFile(t, filepath.Join(sdk, "examples", "ai-refund.mts"), example)

	t.Run("types", func(t *testing.T) {
		modules := filepath.Join(build.dir, "node_modules")
		project.run(t, filepath.Join(modules, ".bin", "tsc"), "--strict", "--noEmit", "--skipLibCheck", "--module", "nodenext",
			"--target", "es2022", "--typeRoots", filepath.Join(modules, "@types"), "--types", "node", example)
	})
	t.Run("adapter", func(t *testing.T) {
		startDev(t, bin, project).nodeTestWith(t, node, filepath.Join("test", "ai", "ai.test.js"))
	})
	t.Run("situations", func(t *testing.T) {
		table, err := filepath.Abs("../../sdk/testdata/situations.json")
		check(t, err)
		dev := startDev(t, bin, project).with("CRETO_SITUATIONS=" + table)
		dev.nodeTestWith(t, node, filepath.Join("test", "ai", "situations.test.js"))
	})
	t.Run("example", func(t *testing.T) {
		refundtest.Start(t).Check(t, refundtest.Example{Command: []string{node, example}, Model: provider.Claude})
	})
}
