package server

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/lane"
)

// TestPublishedClients lets the clients that two products publish report usage here, and read it back. CRETO_NODE_MODULES names a folder that has them,
// which `make` fills.
func TestPublishedClients(t *testing.T) {
	lane.System(t)
	dir := os.Getenv("CRETO_NODE_MODULES")
	if _, err := os.Stat(filepath.Join(dir, "node_modules")); dir == "" || err != nil {
		lane.Missing(t, "CRETO_NODE_MODULES names no folder with their clients")
	}
	s := openShop(t, DevConfig{Nodes: 1})
	s.byAuthority(meterkind.MeterDefine, &meterkind.MeterBody{Name: "om-tokens", Version: 1, Unit: "token", Aggregation: meterkind.Sum, GroupBy: []string{"model"}})
	source, err := os.ReadFile("testdata/clients/clients.mjs")
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(dir, "clients.mjs") // modules are found from where the script lies
	if err := os.WriteFile(script, source, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "node", script, s.Servers()[0].APIURL(), s.token, s.account.String(), s.Tenant.String()+":"+s.ReadToken).CombinedOutput()
	if err != nil {
		t.Fatalf("run clients: %v\n%s", err, out)
	}
	want := []string{
		`openmeter one: "done"`,
		`openmeter again: "done"`,
		`openmeter batch: "done"`,
		`openmeter conflict: {"refused":409}`,
		`openmeter query: [[21,true,true,{"model":"m"}]]`,
		`openmeter filtered: []`,
		`openmeter query by body: [[21,false,true,{}]]`,
		`openmeter query by who reports: {"refused":404}`,
		`lago one: {"transaction_id":"tx-1","code":"lago-tokens","timestamp":"2026-01-01T00:00:00.000Z"}`,
		`lago again: {"refused":422}`,
		`lago batch: [{"transaction_id":"tx-2","code":"lago-tokens","timestamp":"2026-01-01T00:00:00.000Z"},{"transaction_id":"tx-3","code":"lago-tokens","timestamp":"2026-01-01T00:00:00.000Z"}]`,
		`lago stranger: {"refused":401}`,
	}
	if diff := cmp.Diff(want, strings.Split(strings.TrimSpace(string(out)), "\n")); diff != "" {
		t.Errorf("what the clients say (-want +got):\n%s", diff)
	}
	for meter, want := range map[string]uint64{"om-tokens": 21, "lago-tokens": 15} {
		if got := s.spent(meter); got != want {
			t.Errorf("%s: got %d, want %d", meter, got, want)
		}
	}
}

// TestSchemathesis asks what the description of the API allows, and what it does not: a few requests for each operation, the same in every run. With
// CRETO_SCHEMATHESIS_LONG (`make clients`) it asks many more, at random, with each kind of token. CRETO_SCHEMATHESIS names the folder with its packages,
// which `make` fills.
func TestSchemathesis(t *testing.T) {
	lane.System(t)
	packages := os.Getenv("CRETO_SCHEMATHESIS")
	if _, err := os.Stat(filepath.Join(packages, "schemathesis")); packages == "" || err != nil {
		lane.Missing(t, "CRETO_SCHEMATHESIS names no folder with schemathesis")
	}
	s := openShop(t, DevConfig{Nodes: 1})
	dir := t.TempDir()
	config := "[parameters]\n\"path.tenant\" = \"" + s.Tenant.String() + "\"\n"
	long := os.Getenv("CRETO_SCHEMATHESIS_LONG") != ""
	if !long { // answers have random ids and times: requests that are made of them differ from run to run
		config += "[phases.fuzzing]\nextra-data-sources.responses = false\nerror-feedback.enabled = false\n"
	}
	if err := os.WriteFile(filepath.Join(dir, "schemathesis.toml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens := map[string]string{"read token": s.ReadToken}
	extent := []string{"--phases", "fuzzing", "--max-examples", "8", "--seed", "1", "--generation-database", "none", "--no-shrink"}
	if long {
		tokens["agent's token"], extent = s.token, []string{"--max-examples", "25"}
	}
	for name, token := range tokens {
		cmd := exec.CommandContext(t.Context(), "python3", "-S", // no package of the machine's own
			"-m", "schemathesis.cli", "run", s.Servers()[0].APIURL()+"/v1/openapi.json", "--header", "Authorization: Bearer "+token,
			"--checks", "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance",
			"--exclude-path-regex", "tail|export|await|watch", // these wait, or answer in pieces
			"--suppress-health-check", "all", "--request-timeout", "300", // a slow machine is no finding
			"--no-color")
		cmd.Args = append(cmd.Args, extent...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "PYTHONPATH="+packages, "PYTHONHASHSEED=0", "PYTHONUTF8=1", "no_proxy=*")
		out, err := cmd.CombinedOutput()
		if t.Logf("%s:\n%s", name, out); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
