//go:build unix

package sandboxsdk

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

var allPassed = regexp.MustCompile(`(?m)^# pass [1-9]\d*\n# fail 0\n# cancelled 0\n# skipped 0$`)

// testSDKs runs each SDK's sandbox tests and documented examples on the cluster of a ready file.
func testSDKs(t *testing.T, sh shell, ready string) {
	var vars map[string]string
	check(t, json.Unmarshal([]byte(sh.run(t, sandboxtest.Binary(t), "env", "--ready", ready, "-o", "json")), &vars))
	sh.env = slices.Clone(sh.env)
	for name, value := range vars {
		sh.env = append(sh.env, name+"="+value)
	}
	t.Run("Python", func(t *testing.T) {
		t.Parallel()
		tests := filepath.Join(sh.root, "sdk", "python", "tests", "sandbox")
		t.Log(sh.run(t, lane.Python(t), "-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider", tests))
	})
	t.Run("TypeScript", func(t *testing.T) {
		t.Parallel()
		testTypeScript(t, sh)
	})
}

func testTypeScript(t *testing.T, sh shell) {
	node, modules := lane.Program(t, "node"), filepath.Join(sh.root, "bin", "typescript", "node_modules")
	if _, err := os.Stat(filepath.Join(modules, ".ready")); err != nil {
		lane.Missing(t, "the packages of sdk/typescript are not installed; run make typescript-env")
	}
	sdk := filepath.Join(sh.root, "sdk", "typescript")
	sh.dir = t.TempDir()
	check(t, os.Symlink(modules, filepath.Join(sh.dir, "node_modules")))
	for _, name := range []string{"src", "test"} {
		check(t, os.CopyFS(filepath.Join(sh.dir, name), os.DirFS(filepath.Join(sdk, name))))
	}
	files := map[string]string{
		"package.json":  readFile(t, filepath.Join(sdk, "package.json")),
		"tsconfig.json": readFile(t, filepath.Join(sdk, "tsconfig.json")),
		"src/guide.ts":  example(t, filepath.Join(sh.root, "docs", "guides", "sandboxes.md"), "Python and TypeScript"),
		"src/readme.ts": `import { Client } from "creto";` + "\n" + example(t, filepath.Join(sdk, "README.md"), "Sandboxes") +
			`await useSandbox(new Client({ agent: "bot" }));`,
		"src/readme-code.ts": example(t, filepath.Join(sdk, "README.md"), "Run Python code") + "export { plot };",
	}
	for name, text := range files {
		check(t, os.WriteFile(filepath.Join(sh.dir, name), []byte(text), 0o600))
	}
	// test/typescript checks the types.
	sh.run(t, node, filepath.Join(modules, "typescript", "bin", "tsc"), "--noCheck", "--declaration", "false")

	if out := sh.run(t, node, "--test", "--test-reporter=tap", "test/sandbox/sandbox.test.js",
		"test/sandbox/code.test.js", "test/sandbox/directory.test.js"); !allPassed.MatchString(out) {
		t.Errorf("node ran no tests or skipped some:\n%s", out)
	}
	for program, want := range map[string]string{"dist/readme.js": "42\nHELLO\n", "dist/guide.js": "42\n"} {
		if got := sh.run(t, node, program); got != want {
			t.Errorf("%s: got %q, want %q", program, got, want)
		}
	}
}

// example returns the first TypeScript block after a heading.
func example(t *testing.T, page, heading string) string {
	t.Helper()
	m := regexp.MustCompile("(?s)## " + heading + "\n.*?```ts\n(.*?)```").FindStringSubmatch(readFile(t, page))
	if m == nil {
		t.Fatalf("%s has no TypeScript example under %q", page, heading)
	}
	return m[1]
}
