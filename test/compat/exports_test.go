package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/compat/internal/mock"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// TestExports writes every type of evidence from a new cluster that uses the features of the
// fixtures, and checks the files with the Go and the Python verifier.
func TestExports(t *testing.T) {
	lane.E2E(t)
	python := lane.Python(t)
	s := newSite(t)
	wanted := exports{}
	for _, use := range features {
		maps.Copy(wanted, use(s))
	}
	files := s.exportAll(wanted)
	s.run("", "invoice verify "+invoices+"/INV-000001.json"+trustFlags)
	proofs := slices.DeleteFunc(files, func(file string) bool { return file == invoices })
	s.wantVerified(s.command("", "verify "+strings.Join(proofs, " ")+trustFlags), proofs)
	s.verifyWithPython(python, proofs)
	// A run's file passes without the votes of a request whose evidence could not be built.
	s.run("", "verify void.creto-run"+trustFlags, `"lee"`)
}

const prices = `{"small": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 8000,
  "input_cost_per_token": 0.0001, "output_cost_per_token": 0.0002,
  "search_context_cost_per_query": {"search_context_size_medium": 0.01}}}`

// newSite starts a one-node cluster from testdata/creto.yaml with the current version.
func newSite(t *testing.T) *site {
	t.Helper()
	mocks := httptest.NewUnstartedServer(nil)
	url := "http://" + mocks.Listener.Addr().String()
	mocks.Config.Handler = mock.Providers(url)
	mocks.Start()
	t.Cleanup(mocks.Close)

	const apiOffset = 4
	port := ports.Block(t)
	s := &site{t: t, cli: cli{bin: currentBinary(t), files: t.TempDir()}, mocks: url, api: fmt.Sprint("http://127.0.0.1:", port+apiOffset)}
	s.vars = map[string]string{"HOST": fmt.Sprint("127.0.0.1:", port), "MOCKS": url, "DIR": s.files}
	writeText(t, s.path("creto.yaml"), os.Expand(readText(t, "testdata/creto.yaml"), func(name string) string { return s.vars[name] }))
	writeText(t, s.path("prices.json"), prices)
	writeText(t, s.path("passphrase"), "compatibility")
	writeText(t, s.path("secret"), "secret")
	check(t, os.Mkdir(s.path("backups"), 0o700))

	s.run("", "setup creto.yaml")
	s.editRecoveryFile(edit{})
	s.startServer()
	invitation := regexp.MustCompile(`https://\S+#\S+`).FindString(s.run("", "setup creto.yaml --yes"))
	s.person("ada").Accept(invitation)
	s.run("", "setup creto.yaml --yes") // the workload needs its owner
	s.awaitGateway()
	s.startSandboxHost("cluster/sandbox/box")
	s.writeKeys()
	s.run("authority", "ledger checkpoint --out first.checkpoint")
	return s
}

// exportAll writes the features' files, and those that cover the whole log. It returns their names.
func (s *site) exportAll(wanted exports) (files []string) {
	write := func(role, file, line string) {
		code := exit.OK
		if strings.HasPrefix(line, "inference reconcile") {
			code = exit.Different
		}
		s.runWithCode(code, role, line+" "+file)
		files = append(files, file)
	}
	for _, file := range slices.Sorted(maps.Keys(wanted)) {
		write("authority", file, wanted[file])
	}
	for kind, index := range s.latestEvents() {
		write("authority", kind+".creto-proof", "ledger proof "+index+" --out")
	}
	write("authority", "last.checkpoint", "ledger checkpoint --out")
	write("authority", "consistency.creto-proof", "ledger consistency first.checkpoint last.checkpoint --out")
	write("authority", "tenant.creto-complete", "ledger export --payloads --out")
	write("admin", "system.creto-complete", "ledger export --system --payloads --out")
	write("authority", "chains.creto-cost", "usage prove --by-chain --out")
	write("admin", "state.creto-backup", "cluster backup --keyring state.creto-keyring --out")
	files = append(files, "state.creto-keyring")
	for _, name := range strings.Fields("all approvals decisions usage refusals access-changes config-changes model-calls sandboxes") {
		write("authority", "population-"+name, "audit population "+name+" --out")
	}
	for _, name := range strings.Fields("approvals model-calls sandboxes") {
		write("authority", "sample-"+name, "audit sample population-"+name+" --size 100 --seed compat --out")
	}
	write("authority", "pack", "audit pack --out")

	// A node signs its first audit statement some time after its start.
	check(s.t, cluster.Eventually(s.t.Context(), 2*time.Minute, "an audit statement", func(context.Context) error {
		return s.command("authority", "ledger audit").Run()
	}))
	write("authority", "audit.creto-proof", "ledger audit --out")
	return files
}

// latestEvents returns the index of the latest event of each kind in the tenant's log.
func (s *site) latestEvents() map[string]string {
	var events []struct {
		Index json.Number
		Kind  string
	}
	out, err := s.command("authority", "event list --limit 1000 -o json").Output()
	check(s.t, err)
	check(s.t, json.Unmarshal(out, &events))
	latest := map[string]string{}
	for _, e := range slices.Backward(events) {
		latest[e.Kind] = e.Index.String()
	}
	return latest
}

const trustFlags = " --trust cluster/trust.txt -o json"

// pythonFormats matches the files that the Python verifier supports.
var pythonFormats = regexp.MustCompile(`\.(checkpoint|creto-(proof|complete|call|approval))$`)

// verifyWithPython verifies the files that the Python verifier supports.
func (s *site) verifyWithPython(python string, files []string) {
	files = slices.DeleteFunc(slices.Clone(files), func(file string) bool { return !pythonFormats.MatchString(file) })
	sdk, err := filepath.Abs(filepath.Join(moduleRoot, "sdk", "python"))
	check(s.t, err)
	args := slices.Concat([]string{"-B", "-m", "creto_verify"}, files, strings.Fields(trustFlags))
	cmd := exec.CommandContext(s.t.Context(), python, args...)
	cmd.Dir = s.files
	cmd.Env = []string{"PYTHONPATH=" + sdk}
	s.wantVerified(cmd, files)
}

// wantVerified runs a verifier that prints one JSON report for each file.
func (s *site) wantVerified(cmd *exec.Cmd, files []string) {
	s.t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, runErr := cmd.Output()
	var reports []struct {
		OK      bool
		Failure struct{ Class, Detail, Hint string }
	}
	if err := json.Unmarshal(out, &reports); err != nil || len(reports) != len(files) {
		s.t.Fatalf("%s: got %d reports (%v), want %d: %v\n%s", cmd, len(reports), err, len(files), runErr, &stderr)
	}
	for i, r := range reports {
		if !r.OK {
			s.t.Errorf("%s: %s: %+v", filepath.Base(cmd.Path), files[i], r.Failure)
		}
	}
}
