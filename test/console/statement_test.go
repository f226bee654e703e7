//go:build unix

package console

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// startTeamChange starts a cluster on which ada has called a model from the team data, and then
// from engineering, to which her identity provider moved her.
func startTeamChange(t *testing.T) *devCluster {
	models, err := provider.Start(provider.Options{})
	check(t, err)
	t.Cleanup(models.Close)
	idp, err := mockoidc.Run()
	check(t, err)
	t.Cleanup(func() { idp.Shutdown() })
	dir, manifests := t.TempDir(), t.TempDir()
	write := func(path, text string) string {
		check(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	prices := write(filepath.Join(dir, "prices.json"), `{"small": {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 0.001, "output_cost_per_token": 0}}`)
	flags := []string{"--dir", filepath.Join(dir, "data"), "--port", fmt.Sprint(ports.Block(t)), "--upstream", models.URL, "--prices", prices}
	d := startReports(t, flags...)
	ready := d.process.Ready
	origin, node := strings.Replace(ready.API, "127.0.0.1", "localhost", 1), filepath.Join(dir, "data", "node1", "node.yaml")

	restart := func(config string) {
		check(t, d.process.Stop())
		write(node, config)
		d.process, err = devtest.Start(t.Context(), devtest.Config{Bin: d.bin, Dir: d.dir, Args: flags})
		check(t, err)
		d.vars, err = d.process.Variables()
		check(t, err)
	}
	config, err := os.ReadFile(node)
	check(t, err)
	restart(fmt.Sprintf("%sconsole: {url: %q, oidc: [{tenant: %s, issuer: %q, client_id: %q, client_secret_file: %q, scopes: [groups, profile]}]}\n",
		config, origin, ready.Tenant, idp.Issuer(), idp.ClientID, write(filepath.Join(dir, "secret"), idp.ClientSecret)))
	write(filepath.Join(manifests, "teams.yaml"), `accounts: {data: {type: team}, engineering: {type: team}}
quotas: [{account: data, budget: 100USD/day}, {account: engineering, budget: 100USD/day}]
sign_in: {rules: [{group: data, account: data}, {group: engineering, account: engineering}]}
`)
	d.creto(t, "apply", "-f", manifests, "--yes")

	laptop := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "CRETO_CREDENTIAL_STORE=file", "BROWSER=curl -sL -b none -o /dev/null %s"}
	signInAndCall := func(team string, inputTokens int) {
		t.Helper()
		idp.QueueUser(&mockoidc.MockUser{Subject: "1", PreferredUsername: "ada", Groups: []string{team}})
		run(t, laptop, d.bin, "login", origin)
		req, err := http.NewRequestWithContext(t.Context(), "POST", ready.InferenceURL+"/chat/completions", strings.NewReader(
			fmt.Sprintf(`{"model": "small", "max_tokens": 10, "messages": [{"role": "user", "content": "[[fake input=%d output=5]]"}]}`, inputTokens)))
		check(t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + run(t, laptop, d.bin, "auth", "token")}, "Content-Type": {"application/json"}}
		res, err := http.DefaultClient.Do(req)
		check(t, err)
		if check(t, res.Body.Close()); res.StatusCode != http.StatusOK {
			t.Fatalf("the model call got %s", res.Status)
		}
		check(t, cluster.Eventually(t.Context(), time.Minute, "the call's settlement", func(context.Context) error {
			if open := d.creto(t, "inference", "calls", "-q"); open != "" {
				return fmt.Errorf("call %s is open", open)
			}
			return nil
		}))
	}
	signInAndCall("data", 34)
	signInAndCall("engineering", 10)
	restart(string(config)) // a console with a provider has no development sign-in
	return d
}

func TestStatementSurvivesAChangeOfTeam(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "curl")
	d := startTeamChange(t)
	d.creto(t, "role", "set", "dev-approver", "billing")
	d.creto(t, "dev", "clock", "advance", "next-month")

	finance := newViewer(t, d, "dev-approver")
	const download = "spend?period=last-month&format=csv&table=statement"
	file := finance.get(download, 200)
	month := csvColumns(t, file, "day")[0][:len("2006-01")]
	rows := csvColumns(t, file, "team", "person", "agent", "provider", "model", "input_tokens", "output_tokens", "cost", "currency", "correction")
	if want := []string{"data|ada|ada-agent|upstream|small|34|5|0.034|USD|", "engineering|ada|ada-agent|upstream|small|10|5|0.01|USD|"}; !slices.Equal(slices.Sorted(slices.Values(rows)), want) {
		t.Errorf("got rows %q, want %q", rows, want)
	}
	res, err := finance.client.Get(finance.base + download)
	check(t, err)
	if check(t, res.Body.Close()); !strings.Contains(res.Header.Get("Content-Disposition"), "statement-"+month+".csv") {
		t.Errorf("got %q, want a name with the month %s", res.Header.Get("Content-Disposition"), month)
	}

	d.creto(t, "account", "move", "ada-agent", "--to", "/")
	d.creto(t, "price", "add-model", "small", "--input", "1000", "--output", "0", "--cache-read", "1000", "--cache-write", "1000", "--replace")
	if cli, console := d.creto(t, "usage", "statement", month)+"\n", finance.get(download, 200); cli != file || console != file {
		t.Errorf("after the move, the CLI has\n%sand the console\n%swant\n%s", cli, console, file)
	}
	for table, want := range map[string][]string{"team": {"data|0.034", "ada-agent|0.034", "engineering|0.01", "ada-agent|0.01"}, "person": {"ada|0.044"}} {
		if got := csvColumns(t, finance.get("spend?period=last-month&format=csv&table="+table, 200), table, "amount"); !slices.Equal(got, want) {
			t.Errorf("Spend by %s: got %q, want %q", table, got, want)
		}
	}
	if got := d.creto(t, "usage", "cost", "--from", month, "--account", "data"); !strings.Contains(got, "0.034") {
		t.Errorf("usage cost: got\n%s\nwant ada's cost before her move", got)
	}

	bill := filepath.Join(t.TempDir(), "bill.csv")
	check(t, os.WriteFile(bill, []byte("request_id,time,model,input_tokens,output_tokens\ndirect,"+month+"-01T00:00:00Z,small,1,1\n"), 0o600))
	reconcile := exec.CommandContext(t.Context(), d.bin, "inference", "reconcile", bill, "--from", month, "--to", "2100-01")
	reconcile.Env = d.environ()
	if out, _ := reconcile.CombinedOutput(); reconcile.ProcessState.ExitCode() != 15 {
		t.Fatalf("inference reconcile: got %s, want exit code 15:\n%s", reconcile.ProcessState, out)
	}
	if want := "0 matched, 0 different, 1 only at the provider, 2 only in Creto"; !strings.Contains(finance.get("spend", 200), want) {
		t.Errorf("the Spend page lacks %q", want)
	}
	if strings.Contains(newViewer(t, d, "ada").get("spend", 200), "only at the provider") {
		t.Error("a member sees the reconciliation")
	}

	if own := newViewer(t, d, "ada").get(download, 200); own != file {
		t.Errorf("ada's own statement is\n%swant\n%s", own, file)
	}
	d.creto(t, "role", "set", "dev-approver", "member")
	if rows := csvColumns(t, newViewer(t, d, "dev-approver").get(download, 200), "person"); len(rows) > 0 {
		t.Errorf("a member got the rows of %q", rows)
	}
}
