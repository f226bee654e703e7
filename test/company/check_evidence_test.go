//go:build linux

package company

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// evidence is what the auditor keeps of the first chapter. Her shell has no login and no address, so
// she verifies offline.
type evidence struct {
	auditor *person
	files   []keptFile
}

type keptFile struct {
	name  string
	facts []string // that its report must state
	leaf  leaf     // that it is about
}

type leaf struct {
	Index string
	Hash  string `json:"leaf_hash"`
}

// start gives the auditor the trust file from setup.
func (e *evidence) start(t *testing.T, c *company, auditor *person) {
	e.auditor = auditor
	auditor.write(t, "trust.txt", readFile(t, c.operator.path("cluster/trust.txt")))
}

// keep verifies a file in the auditor's home, now and after later chapters.
func (e *evidence) keep(t *testing.T, name string, facts ...string) {
	t.Helper()
	e.verify(t, name, facts...)
	e.files = append(e.files, keptFile{name, facts, e.leafOf(t, name)})
}

// keepCheckpoint saves the state of the log, which every later state must extend.
func (e *evidence) keepCheckpoint(t *testing.T, c *company) {
	t.Helper()
	c.operator.authority.creto(t, "ledger", "checkpoint", "--out", e.auditor.path("first.checkpoint"))
}

// verify stops the test unless a file or directory verifies, and its report states the facts.
func (e *evidence) verify(t *testing.T, path string, facts ...string) {
	t.Helper()
	e.verifyWithCLI(t, path, facts...)
	e.auditor.verifyWithPython(t, "trust.txt", path)
}

func (e *evidence) verifyWithCLI(t *testing.T, path string, facts ...string) {
	t.Helper()
	report := e.auditor.creto(t, "verify", path, "--trust", "trust.txt")
	wantText(t, report, append(facts, "PASS")...)
}

// verifyApproval verifies and returns the evidence of a request, which the auditor downloads from the console.
func (e *evidence) verifyApproval(t *testing.T, request string, facts ...string) string {
	t.Helper()
	name := "request-" + request + ".creto-approval"
	url := e.auditor.company.console("/approvals/" + request + "/evidence")
	file := e.auditor.browser.Get(t, url).Body
	e.auditor.write(t, name, file)
	e.verify(t, name, facts...)
	return file
}

func (s *shell) runPythonVerifier(t *testing.T, args ...string) result {
	t.Helper()
	sdk, err := filepath.Abs("../../sdk/python")
	expect.NoError(t, err)
	args = append([]string{"-B", "-m", "creto_verify"}, args...)
	cmd := exec.CommandContext(t.Context(), lane.Python(t), args...)
	cmd.Dir = s.home
	cmd.Env = s.with("PYTHONPATH=" + sdk).env
	return runCommand(t, s.owner+"$ python "+strings.Join(args, " "), cmd)
}

// wantPythonNames requires that the Python verifier's report on a file names these people.
func (s *shell) wantPythonNames(t *testing.T, path string, names ...string) {
	t.Helper()
	wantText(t, s.runPythonVerifier(t, "--trust", "trust.txt", path).stdout, names...)
}

// pythonReads has the extensions of the files that the Python verifier supports.
var pythonReads = []string{".creto-approval", ".creto-call", ".creto-complete", ".creto-proof"}

// verifyWithPython requires that the Python verifier passes the valid files that it supports, and
// says that it cannot check the others.
func (s *shell) verifyWithPython(t *testing.T, trust string, paths ...string) {
	t.Helper()
	r := s.runPythonVerifier(t, append([]string{"--trust", trust, "-o", "json"}, paths...)...)
	var reports []struct{ OK, Unsupported bool }
	if err := json.Unmarshal([]byte(r.stdout), &reports); err != nil || len(reports) != len(paths) {
		t.Fatalf("want a report for each file:\n%s", r)
	}
	for i, got := range reports {
		supported := slices.Contains(pythonReads, filepath.Ext(paths[i]))
		if got.OK != supported || got.Unsupported == supported {
			t.Fatalf("%s: got %+v, want a pass if Python supports it (%t), or else unsupported:\n%s", paths[i], got, supported, r)
		}
	}
}

// leafOf verifies a proof, and returns the leaf that it is about.
func (e *evidence) leafOf(t *testing.T, path string) leaf {
	t.Helper()
	var reports []struct{ Subject leaf }
	e.auditor.cretoJSON(t, &reports, "verify", path, "--trust", "trust.txt")
	if len(reports) != 1 || reports[0].Subject.Hash == "" {
		t.Fatalf("%s: got %+v, want one leaf", path, reports)
	}
	return reports[0].Subject
}

// checkEvidence verifies the kept files again. It also requires that today's log has the same leaves
// at the same positions, and extends the log of the first chapter.
func checkEvidence(t *testing.T, c *company, _ fault) {
	e, log, dir := &c.evidence, c.operator.authority, t.TempDir()
	if len(e.files) == 0 {
		t.Fatal("the first chapter kept no evidence")
	}
	var proofs []string
	for _, file := range e.files {
		e.verifyWithCLI(t, file.name, file.facts...)
		proof := filepath.Join(dir, file.leaf.Index+".creto-proof")
		log.creto(t, "ledger", "proof", file.leaf.Index, "--out", proof)
		proofs = append(proofs, proof)
		if now := e.leafOf(t, proof); now != file.leaf {
			t.Errorf("%s is about %+v, but the log has %+v", file.name, file.leaf, now)
		}
	}

	first, latest := e.auditor.path("first.checkpoint"), filepath.Join(dir, "latest.checkpoint")
	expect.Eventually(t, "a later checkpoint", func() error {
		checkpoint := log.creto(t, "ledger", "checkpoint")
		if checkpointSize(t, checkpoint) == checkpointSize(t, readFile(t, first)) {
			return fmt.Errorf("the log still has the size %s", checkpointSize(t, checkpoint))
		}
		return os.WriteFile(latest, []byte(checkpoint), 0o600)
	})
	proof := filepath.Join(dir, "extends.creto-proof")
	log.creto(t, "ledger", "consistency", first, latest, "--out", proof)
	e.verifyWithCLI(t, proof)
	e.auditor.verifyWithPython(t, "trust.txt", append(proofs, proof)...)
}

func checkpointSize(t *testing.T, checkpoint string) string {
	t.Helper()
	return find(t, checkpoint, `^\S+\n(\d+)\n`)
}
