package compat

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/ledger"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/compat/internal/mock"
	"github.com/creto-systems/creto/test/lane"
)

// TestSetupCluster operates the cluster that the release's "creto setup" made, from its recovery
// file and state: as opened, after finalizing, and after restoring its backup. The node is a
// "creto server" on the wall clock, so to the cluster it has been down since March 2024.
func TestSetupCluster(t *testing.T) {
	lane.E2E(t)
	testSetupCluster(t, level7Setup)
}

func TestSetupClusterLevel6(t *testing.T) {
	lane.E2E(t)
	testSetupCluster(t, level6Setup)
}

func testSetupCluster(t *testing.T, release string) {
	startMocks(t)
	s := openSite(t, release, "box/svid")
	s.run("", "verify archive --trust cluster/trust.txt")
	// The node adds backups, and deletes keyrings that are older than 35 days.
	check(t, os.CopyFS(s.path("released-backups"), os.DirFS(s.path("backups"))))
	file, state := readText(t, s.path("creto.yaml")), readText(t, s.path("creto.state"))
	stop := s.startNode()
	s.startSandboxHost("box")
	s.run("", "setup creto.yaml --export keys")
	s.run("admin", "cluster status -o json", fmt.Sprintf(`"active_level": %d\b`, s.level))
	s.run("", "setup creto.yaml --yes", "renew the workload fixer") // its delegation lasted a year
	s.operate("500", "600")
	s.continueTeams("opened")
	if s.level == 6 {
		s.wantNoRunBudgets()
	}

	s.run("", "setup creto.yaml --finalize --yes")
	s.run("admin", "cluster status -o json", fmt.Sprintf(`"active_level": %d\b`, ledger.SupportedLevel))
	s.operate("600", "700")
	s.continueTeams("finalized")
	s.run("", "setup creto.yaml --test-restore", `The archive has all \d+ objects`)
	s.host.stop()
	stop()

	// The release's backups are from before the edits.
	writeText(t, s.path("creto.yaml"), file)
	writeText(t, s.path("creto.state"), state)
	check(t, os.RemoveAll(s.path("backups")))
	check(t, os.Rename(s.path("released-backups"), s.path("backups")))
	s.restore("newest")
	s.run("", "setup creto.yaml --yes", "write a new directory for the sandbox host box")
}

// wantNoRunBudgets checks that a cluster at level 6 refuses the budgets that it cannot enforce.
func (s *site) wantNoRunBudgets() {
	t := s.t
	t.Helper()
	const want = "budgets of runs require feature level 7"
	out, err := s.command("authority", "sandbox template set coder --max-budget 5USD --wait 0s").CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		t.Errorf("a template's budget: got %v and %s, want %q", err, out, want)
	}
	_, err = cretov1.NewSandboxSessionServiceClient(s.dial(s.workloadToken())).CreateSandbox(t.Context(), &cretov1.CreateSandboxRequest{
		Tenant: s.host.tenant[:], Template: "coder", Secrets: []string{kind.RunSecret}, Budget: "5USD",
	})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("a run's budget: got %v, want %q", err, want)
	}
}

// continueTeams repeats the work of a fixture from level 6 on with its teams, people, workloads and
// sandbox host. It writes the evidence of that work and of the release's to a directory, and verifies it.
func (s *site) continueTeams(dir string) {
	s.t.Helper()
	wanted := exports{
		"released.creto-run":      "sandbox evidence $RUN --run --out",
		"released.creto-approval": "approval evidence $PUSH --out",
	}
	for _, use := range []func(*site) exports{useGroupApprover, useSeat, useRun} {
		maps.Copy(wanted, use(s))
	}
	if s.level >= 7 {
		wanted["delivered.creto-run"] = "sandbox evidence $DELIVERED --run --out"
		for _, use := range []func(*site) exports{useDelivery, useCustomerCall, useControlRecord} {
			maps.Copy(wanted, use(s))
		}
	}
	if got, want := s.person("sam").Login().Creto.Person, s.vars["SAM"]; got != want {
		s.t.Errorf("sam signed in as %s, want %s", got, want)
	}
	check(s.t, os.Mkdir(s.path(dir), 0o700))
	verify := "verify --trust cluster/trust.txt"
	for name, line := range wanted {
		s.run("authority", line+" "+filepath.Join(dir, name))
		verify += " " + filepath.Join(dir, name)
	}
	s.run("", verify)
}

// TestSetupClusterLevel5 also has setup replace the release's copies of the rules with team records.
func TestSetupClusterLevel5(t *testing.T) {
	lane.E2E(t)
	startMocks(t)
	s := openSite(t, level5Setup)
	file, state := readText(t, s.path("creto.yaml")), readText(t, s.path("creto.state"))
	s.run("", "verify archive --trust cluster/trust.txt")
	stop := s.startNode()
	s.run("", "setup creto.yaml --export keys")
	s.run("admin", "cluster status -o json", `"active_level": 5\b`)
	s.operate("500", "600")
	s.editTeamPolicy()
	s.wantSupervision("tools-support")

	for range ledger.SupportedLevel - 5 {
		s.run("admin", "cluster finalize")
	}
	s.run("admin", "cluster status -o json", fmt.Sprintf(`"active_level": %d\b`, ledger.SupportedLevel))
	s.wantSupervision("tools-support")
	s.run("", "setup creto.yaml --yes", "supervision of support: enforce", "remove 7 unedited copies", "remove the usage action")
	s.wantSupervision("team-approvers")
	s.run("authority", "policy explain tool.Bash repo --agent coder --params @push.json -o json", `"policy": "approval"`)
	s.operate("600", "700")
	s.run("authority", "ledger archive")
	s.run("", "verify archive --trust cluster/trust.txt")
	stop()

	// The backup is from before the edits.
	writeText(t, s.path("creto.yaml"), file)
	writeText(t, s.path("creto.state"), state)
	s.restore("state.creto-backup")
	s.run("", "setup creto.yaml", "Nothing to do")
}

// TestRestoredSetupCluster goes on working after the restore. It is outside the gate because the new
// recovery file and the exported keys need many more runs of scrypt.
func TestRestoredSetupCluster(t *testing.T) {
	lane.Long(t)
	testRestoredSetupCluster(t, level7Setup)
}

func TestRestoredSetupClusterLevel6(t *testing.T) {
	lane.Long(t)
	testRestoredSetupCluster(t, level6Setup)
}

func testRestoredSetupCluster(t *testing.T, release string) {
	startMocks(t)
	s := openSite(t, release)
	s.restore("newest")
	s.run("", "setup creto.yaml --yes")
	check(t, os.Rename(s.path("cluster/sandbox/box"), s.path("new-box")))
	s.startSandboxHost("new-box")
	s.run("", "setup creto.yaml --export keys")
	s.run("authority", "kill-switch clear --all")
	s.operate("500", "600")
	s.continueTeams("restored")
}

func TestRestoredSetupClusterLevel5(t *testing.T) {
	lane.Long(t)
	startMocks(t)
	s := openSite(t, level5Setup)
	s.restore("state.creto-backup")
	s.run("", "setup creto.yaml --export keys")
	s.run("authority", "kill-switch clear --all")
	s.operate("500", "600")
}

// site is an operator's directory.
type site struct {
	t *testing.T
	cli
	api, mocks string // the URLs of the node's API and of mock.Providers
	host       *sandboxHost
	level      uint32 // of the release that set the cluster up
}

func (s *site) config() *datadir.Config {
	s.t.Helper()
	config, err := datadir.LoadConfig(s.path("cluster/node1/node.yaml"))
	check(s.t, err)
	return config
}

func (s *site) path(name string) string { return filepath.Join(s.files, name) }

// openSite unpacks a fixture, and changes only the paths of its stores and the dates of its
// certificates. svids names the directories of those other than the node's.
func openSite(t *testing.T, release string, svids ...string) *site {
	t.Helper()
	a := readAbout(t, release)
	s := &site{t: t, cli: cli{currentBinary(t), unpack(t, release), a.Vars}, api: mock.HostAPI, mocks: mock.URL, level: a.level()}
	for _, name := range []string{"creto.yaml", "cluster/node1/node.yaml"} {
		writeText(t, s.path(name), strings.ReplaceAll(readText(t, s.path(name)), s.vars["DIR"], s.files))
	}
	encodedCA := func() string {
		return base64.StdEncoding.EncodeToString([]byte(readText(t, s.path("cluster/node1/ca/ca.pem"))))
	}
	old := encodedCA()
	renewed := []string{s.path("cluster/node1/svid")}
	for _, dir := range svids {
		renewed = append(renewed, s.path(dir))
	}
	renewCA(t, s.path("cluster/node1/ca"), renewed...)
	s.editRecoveryFile(edit{old: old, new: encodedCA()})
	return s
}

// command returns a command that uses the exported keys of a role, unless that is empty.
func (s *site) command(role, line string) *exec.Cmd {
	cmd := s.cli.command(s.t, line)
	cmd.Env = append(cmd.Env, "CRETO_PASSPHRASE_FILE=passphrase")
	if role != "" {
		cmd.Env = append(cmd.Env, "CRETO_CONFIG=keys/"+role+"/config.yaml")
	}
	return cmd
}

// run runs a command that must succeed, and whose output must match each pattern. It returns
// the output.
func (s *site) run(role, line string, patterns ...string) string {
	s.t.Helper()
	out, err := s.command(role, line).CombinedOutput()
	if err != nil {
		s.t.Fatalf("creto %s: %v\n%s", line, err, out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).Match(out) {
			s.t.Errorf("creto %s: want %s, got:\n%s", line, pattern, out)
		}
	}
	return strings.TrimSpace(string(out))
}

// startNode runs the node until the test ends or stop is called, and waits for its gateway.
func (s *site) startNode() (stop func()) {
	s.t.Helper()
	stop = s.startServer()
	s.awaitGateway()
	return stop
}

func (s *site) startServer() (stop func()) {
	t := s.t
	t.Helper()
	server := exec.Command(s.bin, "server", "--dir", s.path("cluster/node1"), "--log-level", "warn")
	server.Stderr = t.Output()
	check(t, server.Start())
	stop = sync.OnceFunc(func() {
		check(t, server.Process.Signal(os.Interrupt))
		check(t, server.Wait())
	})
	t.Cleanup(stop)
	return stop
}

func (s *site) awaitGateway() {
	t := s.t
	t.Helper()
	check(t, cluster.Eventually(t.Context(), 2*time.Minute, "the node's gateway", func(context.Context) error {
		resp, err := http.Get(s.api + "/inference/readyz")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	}))
}

// restore replaces the stopped node with one from the release's backup, and starts it.
func (s *site) restore(backup string) {
	s.t.Helper()
	check(s.t, os.RemoveAll(s.path("cluster")))
	s.run("", "setup creto.yaml --yes --restore "+backup)
	s.startNode()
}

// operate checks that setup has nothing to change, and has it raise the team's budget. A person
// of the release then signs in and makes a call, and the authority proves an archived event.
func (s *site) operate(budget, raised string) {
	t := s.t
	t.Helper()
	s.run("", "setup creto.yaml", "Nothing to do")
	edit{old: budget + "USD", new: raised + "USD"}.applyToFile(t, s.path("creto.yaml"))
	s.run("", "setup creto.yaml --yes")
	s.run("authority", "budget get engineering -o json", `"limit": "`+raised+`\.00"`)

	login := s.person("eve").Login()
	if got, want := login.Creto.Person, s.vars["EVE"]; got != want {
		t.Errorf("eve signed in as %s, want %s", got, want)
	}
	check(t, callModel(t, s.api+"/inference/v1", login.Token))

	proof := raised + ".creto-proof"
	s.run("authority", "retention show -o json", `"removed_from_nodes": "?[1-9]`)
	s.run("authority", "ledger proof $ARCHIVED --out "+proof)
	s.run("", "verify "+proof+" --trust cluster/trust.txt -o json", `"kind": "usage"`, `\b900\b`)
}
