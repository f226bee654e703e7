//go:build unix

// Package typescript tests sdk/typescript as its users get it: packed, and installed in a new
// project. Everything is built in temporary directories, so the checkout stays clean.
//
// It runs eslint, tsc and the SDK's tests, and sends messages to and from Python through sidecars
// that are killed.
package typescript

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

const (
	sdk          = "../../sdk/typescript"
	failoverTest = "failover.test.js"
)

var (
	fence          = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$")
	expectedOutput = regexp.MustCompile(`(?m)console\.log\(.*\); // (.*)$`)
	allPassed      = regexp.MustCompile(`(?m)^# pass [1-9]\d*\n# fail 0\n# cancelled 0\n# skipped 0$`)
)

// prepareBuild returns the creto binary, and a copy of the SDK with its packages installed.
func prepareBuild(t *testing.T) (bin string, build shell) {
	t.Helper()
	lane.Program(t, "node")
	lane.Program(t, "npm")
	bin, err := cluster.Binary(t.TempDir())
	check(t, err)
	vectors, err := filepath.Abs("../vectors/sdk.json")
	check(t, err)
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CRETO_") })
	env = append(env, "CRETO_SDK_VECTORS="+vectors, "CRETO_HEADS=off", "PATH="+filepath.Dir(bin)+":"+os.Getenv("PATH"),
		"npm_config_audit=false", "npm_config_fund=false", "npm_config_update_notifier=false", "npm_config_prefer_offline=true")

	build = shell{t.TempDir(), env}
	copySource(t, build.dir)
	if out, err := build.try(t, "npm", "ci", "--ignore-scripts"); err != nil {
		lane.Missing(t, "cannot install the packages of sdk/typescript: %v\n%s", err, out)
	}
	return bin, build
}

func TestTypeScriptClient(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "console/static", "test/clients/testdata", "test/console/testdata")
	bin, build := prepareBuild(t)
	t.Run("eslint", func(t *testing.T) {
		t.Parallel()
		// This is the repository's only eslint installation, so it also checks other tests' scripts.
		for pattern, dir := range map[string]string{
			"../clients/testdata/*.mjs": ".", "../console/testdata/*.mjs": "console", "../../console/static/*.js": "browser",
		} {
			scripts, err := filepath.Glob(pattern)
			check(t, err)
			check(t, os.MkdirAll(filepath.Join(build.dir, dir), 0o700))
			for _, script := range scripts {
				copyFile(t, script, filepath.Join(build.dir, dir, filepath.Base(script)))
			}
		}
		build.run(t, "npm", "run", "lint")
	})
	project := install(t, build)

	dev := startDev(t, bin, project)
	t.Run("dev cluster", func(t *testing.T) {
		t.Parallel()
		files, err := filepath.Glob(filepath.Join(project.dir, "test", "*.test.js"))
		check(t, err)
		dev.nodeTest(t, slices.DeleteFunc(files, func(f string) bool { return filepath.Base(f) == failoverTest })...)
	})
	t.Run("README and types", func(t *testing.T) {
		t.Parallel()
		testConsumers(t, dev, build.dir)
	})
}

func TestTypeScriptMessagesAndFailover(t *testing.T) {
	lane.System(t)
	bin, build := prepareBuild(t)
	project := install(t, build)
	dev := startDev(t, bin, project)
	t.Run("messages", func(t *testing.T) {
		t.Parallel()
		testMessages(t, bin, dev)
	})
	t.Run("TLS and failover", func(t *testing.T) {
		t.Parallel()
		startProcesses(t, bin, project).with("CRETO_OTHER_CA="+dev.get("CRETO_CA")).nodeTest(t, filepath.Join("test", failoverTest))
	})
}

func TestLockFileNamesNoRegistry(t *testing.T) {
	lock, err := os.ReadFile(filepath.Join(sdk, "package-lock.json"))
	check(t, err)
	if strings.Contains(string(lock), `"resolved"`) {
		t.Error(`package-lock.json has "resolved" URLs; run npm install --omit-lockfile-registry-resolved`)
	}
}

// copySource copies the package without what a developer's own build may have left in it.
func copySource(t *testing.T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(sdk)
	check(t, err)
	for _, e := range entries {
		from, to := filepath.Join(sdk, e.Name()), filepath.Join(dir, e.Name())
		switch {
		case e.Name() == "node_modules" || e.Name() == "dist":
		case e.IsDir():
			check(t, os.CopyFS(to, os.DirFS(from)))
		default:
			copyFile(t, from, to)
		}
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	text, err := os.ReadFile(from)
	check(t, err)
	check(t, os.WriteFile(to, text, 0o600))
}

// install packs the package, which runs tsc, and installs it in a new project with the tests.
func install(t *testing.T, build shell) shell {
	t.Helper()
	project := shell{t.TempDir(), build.env}
	build.run(t, "npm", "pack", "--pack-destination", project.dir)
	archives, err := filepath.Glob(filepath.Join(project.dir, "*.tgz"))
	check(t, err)
	check(t, os.WriteFile(filepath.Join(project.dir, "package.json"), []byte(`{"private": true, "type": "module"}`), 0o600))
	project.run(t, "npm", append([]string{"install", "--ignore-scripts"}, archives...)...)
	check(t, os.CopyFS(filepath.Join(project.dir, "test"), os.DirFS(filepath.Join(sdk, "test"))))
	return project
}

// testConsumers type-checks and runs the README's examples and a CommonJS program. A comment after
// a console.log call in the README is its expected output.
func testConsumers(t *testing.T, dev shell, buildDir string) {
	readme, err := os.ReadFile(filepath.Join(sdk, "README.md"))
	check(t, err)
	code := make(map[string]string)
	for _, m := range fence.FindAllStringSubmatch(string(readme), -1) {
		code[m[1]] += m[2]
	}
	var want []string
	for _, m := range expectedOutput.FindAllStringSubmatch(code["ts"], -1) {
		want = append(want, m[1])
	}
	check(t, os.WriteFile(filepath.Join(dev.dir, "readme.mts"), []byte(code["ts"]), 0o600))

	// Without @types/node, so that the declarations must not need it.
	dev.run(t, filepath.Join(buildDir, "node_modules", ".bin", "tsc"), "--strict", "--noUncheckedIndexedAccess",
		"--module", "nodenext", "--target", "es2022", "--skipDefaultLibCheck", "readme.mts", "test/consumer.cts")
	dev.run(t, "sh", "-ec", code["sh"])
	got := strings.Split(strings.TrimSpace(dev.run(t, "node", "readme.mjs")), "\n")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("output of the README's examples (-want +got):\n%s", diff)
	}
	if got := dev.run(t, "node", "test/consumer.cjs"); got != "function\n" {
		t.Errorf("consumer.cjs: got %q, want function", got)
	}
}

// shell runs commands in one directory and environment.
type shell struct {
	dir string
	env []string
}

func (s shell) with(env ...string) shell { return shell{s.dir, slices.Concat(s.env, env)} }

func (s shell) get(name string) (value string) {
	for _, v := range s.env {
		if rest, ok := strings.CutPrefix(v, name+"="); ok {
			value = rest
		}
	}
	return value
}

// try returns a command's standard output, followed by its standard error if it fails.
func (s shell) try(t *testing.T, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env, cmd.Stderr, cmd.WaitDelay = s.dir, s.env, &stderr, 10*time.Second
	out, err := cmd.Output()
	if err != nil {
		return string(out) + stderr.String(), err
	}
	return string(out), nil
}

func (s shell) run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := s.try(t, name, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return out
}

func (s shell) nodeTest(t *testing.T, files ...string) {
	t.Helper()
	s.nodeTestWith(t, "node", files...)
}

func (s shell) nodeTestWith(t *testing.T, node string, files ...string) {
	t.Helper()
	out := s.run(t, node, append([]string{"--test", "--test-reporter=tap"}, files...)...)
	summary := allPassed.FindString(out)
	if summary == "" {
		t.Fatalf("node ran no tests or skipped some:\n%s", out)
	}
	t.Log(summary)
}

var check = expect.NoError
