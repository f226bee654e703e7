package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/compat/internal/mock"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// TestReleasedCLI has the latest release's CLI write every type of evidence from a current cluster
// that uses all features, and checks the files with the current and the released verifiers.
func TestReleasedCLI(t *testing.T) {
	lane.E2E(t)
	s, released := testReleasedCLI(t, level7, limitsOfLevel7, featuresOfLevel7...)
	s.wantBothRecordVersions(released)
	source, err := cluster.ReleaseSource(t.TempDir(), level7)
	check(t, err)
	s.wantVoidsReadable(released, lane.Python(t), source)
}

// wantBothRecordVersions checks that the release has written version 1 of the control record, and that it
// reports version 2, which has the escape, as newer.
func (s *site) wantBothRecordVersions(released string) {
	if !strings.HasPrefix(readText(s.t, s.path("controls/record.creto-control")), "creto-control/v1\n") {
		s.t.Error("the release's control record is not of version 1")
	}
	s.run("authority", "audit controls --out controls-v2 -o json", `"version": 2\b`, `"no-team": 1\b`)
	if got := s.verifyWithGo(released, []string{"controls-v2"})["controls-v2"]; !strings.Contains(got, needsNewer) {
		s.t.Errorf("the release's verdict on version 2: got %q, want %q", got, needsNewer)
	}
}

// The earlier releases are in the long lane, because the gate builds only the latest.

func TestReleasedCLILevel6(t *testing.T) {
	lane.Long(t)
	testReleasedCLI(t, level6, limitsOfLevel6)
}

func TestReleasedCLILevel5(t *testing.T) {
	lane.Long(t)
	testReleasedCLI(t, level5, limitsOfLevel5)
}

// testReleasedCLI returns the cluster and the release's binary.
func testReleasedCLI(t *testing.T, release string, known limits, more ...func(*site) exports) (*site, string) {
	python := lane.Python(t)
	released, err := cluster.ReleaseBinary(t.TempDir(), release)
	check(t, err)
	source, err := cluster.ReleaseSource(t.TempDir(), release)
	check(t, err)

	s := newSite(t)
	wanted := exports{}
	for _, use := range slices.Concat(features, more) {
		maps.Copy(wanted, use(s))
	}
	s.run("authority", "agent create coder --as ada --account engineering --supervised")
	s.wantEnforcerHolds(released, "team-approvers")

	results := s.exportAll(released, wanted)
	// A command that fails can still leave a file.
	written := slices.DeleteFunc(slices.Sorted(maps.Keys(results)), func(file string) bool {
		_, err := os.Stat(s.path(file))
		return err != nil && results[file] != ""
	})
	known.compare(t, export, results)
	known.compare(t, currentGo, s.verifyWithGo(s.bin, written))
	known.compare(t, releasedGo, s.verifyWithGo(released, written))
	known.compare(t, currentPython, s.verifyWithPython(python, moduleRoot, written))
	known.compare(t, releasedPython, s.verifyWithPython(python, source, written))
	return s, released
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
	check(t, cluster.Eventually(t.Context(), 2*time.Minute, "the node", func(context.Context) error {
		conn, err := net.Dial("tcp", s.config().Listen.GRPC)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	invitation := regexp.MustCompile(`https://\S+#\S+`).FindString(s.run("", "setup creto.yaml --yes"))
	s.person("ada").Accept(invitation)
	s.run("", "setup creto.yaml --yes") // the workload needs its owner
	s.awaitGateway()
	s.startSandboxHost("cluster/sandbox/box")
	s.writeKeys()
	s.run("admin", "cluster status -o json", fmt.Sprintf(`"active_level": %d\b`, ledger.SupportedLevel))
	s.run("authority", "ledger checkpoint --out first.checkpoint")
	return s
}

// exportAll has a binary write the features' files, and those that cover the whole log.
func (s *site) exportAll(bin string, wanted exports) failures {
	results := failures{}
	write := func(role, file, line string) {
		results[file] = s.export(bin, role, line+" "+file)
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
	results["state.creto-keyring"] = results["state.creto-backup"]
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
	return results
}

// export runs a command of a binary, and returns its output if it fails.
func (s *site) export(bin, role, line string) string {
	cmd := s.command(role, line)
	cmd.Path = bin
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Sprintf("%v: %s", err, out)
	}
	return ""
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

// verifyWithGo verifies files, directories and invoices with a binary.
func (s *site) verifyWithGo(bin string, files []string) failures {
	results := failures{}
	var proofs []string
	for _, file := range files {
		if file == invoices {
			results[file] = s.export(bin, "", "invoice verify "+file+"/INV-000001.json"+trustFlags)
		} else {
			proofs = append(proofs, file)
		}
	}
	cmd := s.command("", "verify "+strings.Join(proofs, " ")+trustFlags)
	cmd.Path = bin
	maps.Copy(results, s.verdicts(cmd, proofs))
	return results
}

// pythonFormats matches the files that the Python verifier supports.
var pythonFormats = regexp.MustCompile(`\.(checkpoint|creto-(proof|complete|call|approval))$`)

// verifyWithPython verifies the supported files with the verifier of a source tree.
func (s *site) verifyWithPython(python, root string, files []string) failures {
	files = slices.DeleteFunc(slices.Clone(files), func(file string) bool { return !pythonFormats.MatchString(file) })
	sdk, err := filepath.Abs(filepath.Join(root, "sdk", "python"))
	check(s.t, err)
	args := slices.Concat([]string{"-B", "-m", "creto_verify"}, files, strings.Fields(trustFlags))
	cmd := exec.CommandContext(s.t.Context(), python, args...)
	cmd.Dir = s.files
	cmd.Env = []string{"PYTHONPATH=" + sdk}
	return s.verdicts(cmd, files)
}

// verdicts runs a verifier that prints one JSON report for each file.
func (s *site) verdicts(cmd *exec.Cmd, files []string) failures {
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
	results := failures{}
	for i, r := range reports {
		results[files[i]] = ""
		if !r.OK {
			results[files[i]] = fmt.Sprintf("%s: %s; %s", r.Failure.Class, r.Failure.Detail, r.Failure.Hint)
		}
	}
	return results
}
