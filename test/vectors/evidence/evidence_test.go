// Package evidence generates test/vectors/evidence/manifest.json: the verdict that every verifier must
// give to the recorded evidence files in this directory, and to altered copies of them. To rewrite the
// manifest, run go test ./test/vectors/evidence -update.
package evidence

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
)

var update = flag.Bool("update", false, "rewrite manifest.json")

// vector is one case of the manifest.
type vector struct {
	File     string `json:"file"`
	What     string `json:"what"`
	Trust    string `json:"trust"`
	ExitCode int    `json:"exit_code"`
	Step     string `json:"step,omitempty"`
	Class    string `json:"class,omitempty"`
	Newer    bool   `json:"needs_newer_version,omitempty"`
	// Shows has members of the JSON report's "call" or "approval".
	Shows map[string]any `json:"shows,omitempty"`
	Cuts  []cut          `json:"cuts,omitempty"`
}

var shown = []string{"status", "agent", "chain", "model", "tokens", "cost", "outcome", "decided_by", "action", "delegation", "causes"}

// cut replaces count bytes at a position.
type cut struct {
	at, count int
	put       []byte
}

func (c cut) MarshalJSON() ([]byte, error) {
	return json.Marshal([]any{c.at, c.count, hex.EncodeToString(c.put)})
}

// diff returns ascending cuts that turn old, which starts at a position, into altered.
func diff(old, altered []byte, at int) []cut {
	for len(old) > 0 && len(altered) > 0 && old[0] == altered[0] {
		old, altered, at = old[1:], altered[1:], at+1
	}
	for len(old) > 0 && len(altered) > 0 && old[len(old)-1] == altered[len(altered)-1] {
		old, altered = old[:len(old)-1], altered[:len(altered)-1]
	}
	const anchor = 32
	for i := 0; i+anchor <= len(altered); i += anchor {
		part := altered[i : i+anchor]
		if j := bytes.Index(old, part); j >= 0 && !bytes.Contains(old[j+1:], part) {
			return append(diff(old[:j], altered[:i], at), diff(old[j:], altered[i:], at+j)...)
		}
	}
	if len(old)+len(altered) == 0 {
		return nil
	}
	return []cut{{at, len(old), altered}}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func read(name string) []byte { return must(os.ReadFile(name)) }

func trustOf(name string) string { return path.Join(path.Dir(name), "trust.txt") }

type manifest struct {
	t     *testing.T
	cases []vector
}

// add records the verdict on a variant of a file, and returns the step that failed.
func (m *manifest) add(name, what, trust string, file []byte) string {
	v := vector{File: name, What: what, Trust: trust, Cuts: diff(read(name), file, 0)}
	file = read(name)
	for _, c := range slices.Backward(v.Cuts) {
		file = slices.Replace(file, c.at, c.at+c.count, c.put...)
	}
	res, err := evidence.VerifyStream(m.t.Context(), bytes.NewReader(file), must(verify.ParseTrust(read(trust))), evidence.Options{})
	if f, ok := errors.AsType[*verify.Failure](err); ok {
		v.ExitCode, v.Step, v.Class = f.ExitCode, f.Step, string(f.Class)
		v.Newer = errors.Is(f, verify.ErrNewerVersion)
	} else {
		var summary any = must(res, err).Call
		if res.Call == nil {
			summary = res.Approval
		}
		var all map[string]any
		must(0, json.Unmarshal(must(json.Marshal(summary)), &all))
		v.Shows = map[string]any{}
		for _, member := range shown {
			if value, ok := all[member]; ok {
				v.Shows[member] = value
			}
		}
	}
	m.cases = append(m.cases, v)
	return v.Step
}

// expect records a variant that must fail at a step, or pass if the step is empty.
func (m *manifest) expect(name, what, step string, file []byte) {
	if got := m.add(name, what, trustOf(name), file); got != step {
		m.t.Errorf("%s, %s: got a failure at step %q, want %q", name, what, got, step)
	}
}

// expectClass is expect for a failure of a class.
func (m *manifest) expectClass(name, what, step string, class verify.FailureClass, file []byte) {
	m.expect(name, what, step, file)
	if got := m.cases[len(m.cases)-1]; got.Class != string(class) || got.Newer != (class == verify.ClassMalformed) {
		m.t.Errorf("%s, %s: got the class %q and needs a newer version %t, want %q", name, what, got.Class, got.Newer, class)
	}
}

// validFiles returns the recorded files that match a pattern, except those that only serve variants.
func validFiles(pattern string) []string {
	return slices.DeleteFunc(must(fs.Glob(os.DirFS("."), pattern)), func(name string) bool { return name == unknownFile })
}

func TestManifest(t *testing.T) {
	m := &manifest{t: t}
	for _, name := range validFiles("*/*.creto-*") {
		step := ""
		if strings.HasPrefix(path.Base(name), "bad-") {
			step = "cost"
		}
		m.expect(name, "as recorded", step, read(name))
	}
	m.alterContainers()
	m.alterCalls()
	m.alterApprovals()
	m.addUnknownContent()
	m.addRelease05()

	var lines [][]byte
	for _, v := range m.cases {
		lines = append(lines, must(json.Marshal(v)))
	}
	got := slices.Concat([]byte("{\"cases\": [\n"), bytes.Join(lines, []byte(",\n")), []byte("\n]}\n"))
	if *update {
		must(0, os.WriteFile("manifest.json", got, 0o644))
	}
	if !bytes.Equal(got, read("manifest.json")) {
		t.Error("manifest.json is out of date; run go test ./test/vectors/evidence -update")
	}
}
