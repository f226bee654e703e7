package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// bufConfig selects buf's strictest rules, which protect generated code as well as the wire format.
const bufConfig = "{version: v2, breaking: {use: [FILE], ignore: [buf]}}"

// bufFoundBreaks is buf's exit code when it has findings.
const bufFoundBreaks = 100

// bufPosition matches a finding's line and column, which change with unrelated edits.
var bufPosition = regexp.MustCompile(`:\d+:\d+:`)

// protovalidate is the module that holds the imported .proto files, as in tools/generate.sh.
const protovalidate = "github.com/bufbuild/protovalidate@v1.2.2"

// TestProtobufAPI runs "buf breaking" against the release's .proto files. It builds the buf that
// tools/go.mod pins, unless CRETO_BUF names a binary.
func TestProtobufAPI(t *testing.T) {
	lane.E2E(t)
	buf := os.Getenv("CRETO_BUF")
	if buf == "" {
		buf = filepath.Join(t.TempDir(), "buf")
		goInTools(t, "build", "-trimpath", "-ldflags=-w", "-o", buf, "github.com/bufbuild/buf/cmd/buf")
	}
	var validate struct{ Dir string }
	check(t, json.Unmarshal(goInTools(t, "mod", "download", "-json", protovalidate), &validate))

	// Each side gets a copy of its imports, so buf needs no registry.
	workspace := func(root string) string {
		dir := t.TempDir()
		check(t, os.CopyFS(filepath.Join(dir, "creto"), os.DirFS(filepath.Join(root, "proto/creto"))))
		check(t, os.CopyFS(filepath.Join(dir, "buf"), os.DirFS(filepath.Join(validate.Dir, "proto/protovalidate/buf"))))
		check(t, os.WriteFile(filepath.Join(dir, "buf.yaml"), []byte(bufConfig), 0o600))
		return dir
	}
	source := releaseSource(t)
	released := workspace(source)
	breaks := func(dir string) []string {
		cmd := exec.CommandContext(t.Context(), buf, "breaking", "--against", released)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "BUF_CACHE_DIR="+t.TempDir())
		out, err := cmd.CombinedOutput()
		if err == nil {
			return nil
		}
		if cmd.ProcessState.ExitCode() != bufFoundBreaks {
			t.Fatalf("buf: %v\n%s", err, out)
		}
		return strings.Split(bufPosition.ReplaceAllString(strings.TrimSpace(string(out)), ": "), "\n")
	}
	failOnBreaks(t, breaks(workspace(moduleRoot)))

	for _, e := range []edit{
		{"bool thaw = 3;", "bool thaw = 3; bool added = 99;", ""},
		{"bool thaw = 3;", "bool thaw = 99;", `"thaw" on message "SetClockRequest" was deleted`},
		{"bool thaw = 3;", "string thaw = 3;", "changed type"},
		{"rpc SetClock(", "rpc Added(SetClockRequest) returns (SetClockResponse); rpc SetClock(", ""},
		{"rpc SetClock(", "rpc MoveClock(", `RPC "SetClock"`},
	} {
		dir := workspace(source)
		e.applyToFile(t, filepath.Join(dir, "creto/v1/cluster.proto"))
		e.expect(t, breaks(dir))
	}
}

// goInTools runs the go command in the tools module and returns its output.
func goInTools(t *testing.T, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = filepath.Join(moduleRoot, "tools"), t.Output()
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return out
}
