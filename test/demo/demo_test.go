package demo

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/shared"
)

// names are the humans of the demonstration. They stand nowhere but in this file and where the demonstration puts them.
var names = []string{"Firstgivenname Firstfamilyname", "Secondgivenname Secondfamilyname"}

// TestDemo runs the README's demo, with less traffic.
func TestDemo(t *testing.T) {
	lane.Demo(t)
	checkDemo(t, program(t), "generated traffic", "--events", "900")
}

func TestDemoWithRecordedTrace(t *testing.T) {
	lane.Long(t)
	trace := shared.Path(t, "data", "azure-llm-code.csv")
	checkDemo(t, install(t), "recorded traffic from azure-llm-code.csv", "--csv", trace)
}

func TestDemoWithoutSandbox(t *testing.T) {
	lane.Long(t)
	checkDemo(t, program(t), "generated traffic", "--no-sandbox")
}

// checkDemo runs the demo in an empty directory, with a go command that always fails.
func checkDemo(t *testing.T, creto, traffic string, args ...string) {
	noGo := t.TempDir()
	if err := os.WriteFile(filepath.Join(noGo, "go"), []byte("#!/bin/sh\nexit 127\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	args = append([]string{"demo", "--human", names[0], "--human", names[1]}, args...)
	cmd := exec.CommandContext(t.Context(), creto, args...)
	cmd.Dir = t.TempDir()
	// With CI=true, the demo fails without a sandbox. Here, CRETO_REQUIRE_ALL decides that.
	cmd.Env = append(os.Environ(), "CI=", "CRETO_DATA=", "PATH="+noGo+":"+os.Getenv("PATH"))
	dir := filepath.Join(cmd.Dir, "demo-out")
	var out, talk bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &talk
	if err := cmd.Run(); err != nil {
		t.Fatalf("creto demo: %v\n%s%s%s", err, out.Bytes(), talk.Bytes(), logs(dir))
	}
	if talk.Len() > 0 {
		t.Errorf("without a terminal, got talk %q, want none", talk.Bytes())
	}
	if bytes.ContainsAny(out.Bytes(), "\x1b\r") {
		t.Error("without a terminal, got control characters in the output, want none")
	}
	for _, want := range []string{
		traffic,
		`started three local nodes \(PIDs \d+, \d+, \d+\)`,
		`engineering lead > coder > reviewer > tester`,
		`killed the leader \(node \d\)`,
		`requests refused, exactly those`,
		`each returned its original result`,
		`all three nodes are at Raft index [\d,]+ with state hash [0-9a-f]+`,
		`controller's vote was refused.*\s+the engineering lead approved`,
		`a second claim was refused: already claimed at index \d+`,
		`erased at index \d+`,
		`financial controller > buyer +\d+ `,
		`creto verify passes`,
		`recomputed from the log: [\d,]+ input`,
		`fails at step "leaves" with exit code 12: damaged`,
		`fails at step "leaves" with exit code 12: tampering`,
		`10 model calls through the inference gateway: 40,000 input and 4,000 output tokens`,
		`the provider is a stand-in`,
		`the buyer replied with message \d+: "Renewed contract `,
		`none has the messages' plaintext`,
		`the disclosure proves .* an altered copy fails`,
		`Try next:`,
	} {
		if !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("nothing printed matches %s", want)
		}
	}
	switch line := regexp.MustCompile(`the coder ran .creto version. in (bubblewrap|runc|oci) .*exit code 0`); {
	case line.Match(out.Bytes()):
	case slices.Contains(args, "--no-sandbox"):
	case bytes.Contains(out.Bytes(), []byte("SKIPPED: ")):
		t.Run("sandbox", func(t *testing.T) { lane.Missing(t, "neither bubblewrap nor runc works here") })
	default:
		t.Error("no command ran in a sandbox")
	}
	defer func() {
		if t.Failed() {
			t.Logf("it printed:\n%s", out.Bytes())
		}
	}()
	checkCosts(t, cmd.Dir, out.String())

	for _, found := range search(t, dir) {
		t.Error(found)
	}
	if found := leaks(out.Bytes()); found != "" {
		t.Errorf("a human's name in what was printed, %s", found)
	}
}

// TestLeakIsFound shows that the search finds what it is for.
func TestLeakIsFound(t *testing.T) {
	name := []byte(names[0])
	for form, leaked := range map[string][]byte{
		"text": name, "hex": []byte(hex.EncodeToString(name)), "base64": []byte(base64.StdEncoding.EncodeToString(append([]byte("{"), name...))),
		"url base64": []byte(base64.RawURLEncoding.EncodeToString(append([]byte("??"), name...))), "upper case": bytes.ToUpper(name),
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "000001.sst"), slices.Concat([]byte("before"), leaked, []byte("after")), 0o600); err != nil {
			t.Fatal(err)
		}
		if len(search(t, dir)) == 0 {
			t.Errorf("%s: a name in the clear was not found", form)
		}
	}
	if found := search(t, t.TempDir()); len(found) != 0 {
		t.Errorf("empty folder: got %q, want nothing", found)
	}
}

func TestRefuses(t *testing.T) {
	lane.E2E(t)
	creto := program(t)
	foreign := t.TempDir()
	keep := filepath.Join(foreign, "keep")
	if err := os.WriteFile(keep, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		env  string
		args []string
		want string
	}{
		{"a folder of somebody else", "CI=", []string{"--dir", foreign}, "not created by the demo"},
		{"a sandbox left out in CI", "CI=true", []string{"--no-sandbox", "--dir", t.TempDir()}, "not allowed when CI=true"},
		{"one human", "CI=", []string{"--human", "A", "--dir", t.TempDir()}, "two humans"},
		{"too little traffic", "CI=", []string{"--events", "3", "--dir", t.TempDir()}, "too few"},
		{"no such file", "CI=", []string{"--csv", filepath.Join(foreign, "none.csv"), "--dir", t.TempDir()}, "none.csv"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), creto, append([]string{"demo"}, tt.args...)...)
			cmd.Env = append(os.Environ(), tt.env)
			out, err := cmd.CombinedOutput()
			exit, ok := errors.AsType[*exec.ExitError](err)
			if !ok || exit.ExitCode() != 1 {
				t.Errorf("got %v, want exit code 1", err)
			}
			if !strings.Contains(string(out), tt.want) {
				t.Errorf("got %q, want something about %q", out, tt.want)
			}
		})
	}
	if b, err := os.ReadFile(keep); err != nil || string(b) != "mine" {
		t.Errorf("the folder of somebody else was touched: got %q, %v", b, err)
	}
}

// search looks for the humans' names in every file below dir and says where it found one.
func search(t *testing.T, dir string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if leak := leaks([]byte(d.Name())); leak != "" {
			found = append(found, fmt.Sprintf("a human's name in the name of %s", path))
		}
		if !d.Type().IsRegular() {
			return nil
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if leak := leaks(b); leak != "" {
			found = append(found, fmt.Sprintf("a human's name in %s, %s", path, leak))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// leaks says in which form data holds a human's name, or one of its words, "" if in none.
func leaks(data []byte) string {
	lower := bytes.ToLower(data)
	for _, name := range names {
		for _, word := range append(strings.Fields(name), name) {
			if bytes.Contains(lower, []byte(strings.ToLower(word))) {
				return "as text"
			}
			if bytes.Contains(lower, []byte(hex.EncodeToString([]byte(word)))) {
				return "as hex"
			}
			var wide []byte
			for _, u := range utf16.Encode([]rune(word)) {
				wide = append(wide, byte(u), byte(u>>8))
			}
			if bytes.Contains(data, wide) {
				return "as UTF-16"
			}
			for _, e := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
				for shift := range 3 {
					if bytes.Contains(data, inside(e, word, shift)) {
						return "as base64"
					}
				}
			}
		}
	}
	return ""
}

// inside is the part of the base64 of text that does not depend on what stands before and after it, where shift bytes
// (modulo 3) stand before it.
func inside(e *base64.Encoding, text string, shift int) []byte {
	padded := append(make([]byte, shift), text...)
	encoded := e.EncodeToString(padded[:len(padded)/3*3])
	return []byte(encoded[(shift*8+5)/6:])
}

// logs returns the end of what the servers said, for a failure.
func logs(dir string) (out []byte) {
	files, _ := filepath.Glob(filepath.Join(dir, "logs", "*.log"))
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			continue
		}
		out = fmt.Appendf(out, "--- %s\n%s\n", filepath.Base(f), b[max(0, len(b)-4000):])
	}
	return out
}
