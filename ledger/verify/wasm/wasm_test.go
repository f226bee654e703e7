package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/test/lane"
)

// browser is the program, run under node.
type browser struct{ node, runtime, program string }

func newBrowser(t *testing.T) *browser {
	t.Helper()
	b := &browser{program: filepath.Join(t.TempDir(), "verify.wasm")}
	build := exec.CommandContext(t.Context(), "go", "build", "-o", b.program, ".")
	build.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	var err error
	if b.node, err = exec.LookPath("node"); err != nil {
		lane.Missing(t, "node is absent: the program was built, not run")
	}
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	b.runtime = filepath.Join(strings.TrimSpace(string(root)), "lib", "wasm", "wasm_exec.js")
	return b
}

// run runs a script that has cretoVerify and input, and decodes what it prints.
func (b *browser) run(t *testing.T, input any, script string, output any) {
	t.Helper()
	dir := t.TempDir()
	in, err := json.Marshal(input)
	if err != nil {
		t.Fatal(err)
	}
	script = `
require(process.argv[2]);
const fs = require("fs");
const go = new Go();
const bytes = text => new Uint8Array(Buffer.from(text, "base64"));
WebAssembly.instantiate(fs.readFileSync(process.argv[3]), go.importObject).then(({instance}) => {
  go.run(instance);
  const input = JSON.parse(fs.readFileSync(process.argv[4], "utf8"));
` + script + `
  process.exit(0);
});`
	for name, content := range map[string][]byte{"in.json": in, "run.js": []byte(script)} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out := filepath.Join(dir, "out.json")
	said, err := exec.CommandContext(t.Context(), b.node, filepath.Join(dir, "run.js"), b.runtime, b.program, filepath.Join(dir, "in.json"), out).CombinedOutput()
	if err != nil {
		t.Fatalf("run: %v\n%s", err, said)
	}
	raw, err := os.ReadFile(out)
	if err == nil {
		err = json.Unmarshal(raw, output)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, raw)
	}
}

// TestBrowserBuild builds the WebAssembly program, runs it under node and has it answer calls that are wrong, and say to every file of
// test/vectors, and to each of them with one field changed, what ledger/verify does.
func TestBrowserBuild(t *testing.T) {
	lane.System(t)
	b := newBrowser(t)
	files, hostile, err := verifytest.ReadFiles(filepath.Join("..", "..", "..", "test", "vectors"))
	if err != nil {
		t.Fatal(err)
	}
	for i, f := range hostile {
		if i%5 == 0 || strings.HasPrefix(f.Name, "fork: ") || strings.HasPrefix(f.Name, "audit") || os.Getenv("CRETO_STRIDE") == "1" {
			files = append(files, f)
		}
	}
	var got struct {
		Calls []verify.Report
		Files [][]any
	}
	b.run(t, files, `
  const file = bytes(input[0].Bytes), trust = input[0].Trust;
  const flipped = file.slice(); flipped[flipped.length >> 1] ^= 1;
  const calls = [cretoVerify(file, trust), cretoVerify(flipped, trust), cretoVerify(file, "junk"), cretoVerify("x", trust), cretoVerify(),
    cretoVerify(file, trust, 1), cretoVerify(file, trust, ["x"])].map(JSON.parse);
  const files = input.map(f => {
    const r = JSON.parse(cretoVerify(bytes(f.Bytes), f.Trust, (f.Audits || []).map(bytes)));
    return r.ok ? [0, "", ""] : [r.failure.exit_code, r.failure.step, r.failure.class];
  });
  fs.writeFileSync(process.argv[5], JSON.stringify({calls, files}));`, &got)
	if len(got.Calls) != 7 || !got.Calls[0].OK || got.Calls[0].Kind != verify.KindEvent {
		t.Fatalf("got %+v, want the proof verified first", got.Calls)
	}
	for i, r := range got.Calls[1:] {
		if r.OK || r.Failure == nil || r.Failure.Detail == "" {
			t.Errorf("call %d: got %+v, want a failure", i+1, r)
		}
	}
	if len(got.Files) != len(files) {
		t.Fatalf("got %d answers to %d files", len(got.Files), len(files))
	}
	for i, f := range files {
		a := got.Files[i]
		exit, _ := a[0].(float64)
		step, _ := a[1].(string)
		class, _ := a[2].(string)
		if d := f.Differs(int(exit), step, class); d != "" {
			t.Error(d)
		}
	}
}
