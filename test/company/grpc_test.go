//go:build linux

package company

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestGRPCGuide follows the guide with a finance login, and repeats its grpcurl call with the tokens
// of a workload and an engineer. Nobody exports a key.
func TestGRPCGuide(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "docs/guides/grpc-quota.md", "proto", "sdk/python/creto/__init__.py")
	lane.Program(t, "curl")
	lane.Program(t, "grpcurl")
	python := lane.Python(t)
	checkout, err := filepath.Abs("../..")
	expect.NoError(t, err)
	generator := filepath.Join(checkout, "bin/clients/grpc")
	if _, err := os.Stat(filepath.Join(generator, ".ready")); err != nil {
		lane.Missing(t, "grpcio-tools is not installed in bin/clients/grpc; run make e2e-deps")
	}

	h := readPage(t, "guides/grpc-quota")
	c := startCompany(t, size{people: len(cast), teams: 2}, trustJobs(t), func(c *company) {
		c.withoutKeys = true
		c.operator.edit(t, "teams:\n", "teams:\n  - {name: support, group: support, budget: 100USD/month,\n"+
			"     workloads: [{name: refunds, owner: ada@example.com, claims: {repository_id: 7, event_name: schedule}}]}\n")
	})
	finance := c.hireInto(t, "finance", "fin")
	h.c, h.people = c, map[string]*person{"admin": c.admin, "finance": finance}
	c.admin.loginAs(t, "tenant-admin")
	h.run(t, "creto quota set")

	// The SDK is on the path, as after pip install.
	finance.shell = finance.with("PYTHONPATH="+generator+":"+filepath.Join(checkout, "sdk/python"),
		"PYTHONDONTWRITEBYTECODE=1", "CURL_CA_BUNDLE="+c.path("tls.crt"))
	finance.write(t, "bundle.pem", readFile(t, c.operator.path("cluster/bundle.pem")))
	expect.NoError(t, os.Symlink(filepath.Join(checkout, "proto"), finance.path("proto")))
	node := c.hosts[0].grpcAddr(t)
	shown := h.fenceOf(t, "text")
	program := "import creto\n" + h.fenceOf(t, "python") + "print(creto.Client.__name__)\n"
	finance.write(t, "quota.py", program)

	// One shell runs all of finance's fences, because they share variables.
	script := &fence{page: "guides/grpc-quota", info: "sh finance", text: "PATH=" + filepath.Dir(python) + ":$PATH\n"}
	for _, f := range h.fences {
		if f.info == script.info {
			script.text += strings.ReplaceAll(f.text, "192.0.2.11:7401", node)
			f.used = true
		}
	}
	printed := h.runFence(t, script, shown+"Client\n")
	find(t, printed, `(?m)^\{"counters":.*"remaining": ?"1000"`) // from curl
	for line := range strings.Lines(h.fenceOf(t, "json")) {
		if strings.TrimSpace(line) != "..." {
			wantText(t, printed, line)
		}
	}
	h.wantAllRun(t)

	t.Run("Go", func(t *testing.T) {
		finance.write(t, "quota.go", strings.ReplaceAll(h.fenceOf(t, "go"), "https://creto.example.org", c.url))
		build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-w", "-o", finance.path("quota"), finance.path("quota.go"))
		if r := runCommand(t, "$ go build", build); r.code != 0 {
			t.Fatal(r)
		}
		token := strings.TrimSpace(finance.creto(t, "auth", "token"))
		run := exec.CommandContext(t.Context(), finance.path("quota"))
		run.Env = finance.with("TOKEN=" + token).env
		wantText(t, runCommand(t, "$ quota", run).String(), shown)
	})

	t.Run("own accounts", func(t *testing.T) {
		ada := c.people["ada"]
		ada.login(t)
		c.operator.creto(t, "setup", "creto.yaml", "--yes") // the workload has waited for its owner
		c.admin.change(t, "quota set support/refunds tokens 7 --period day")
		workload := c.jobToken(t, jwt.MapClaims{"repository_id": "7", "event_name": "schedule"})
		const hidden = "no account that you can read is named"
		for _, tt := range []struct{ token, method, account, want string }{
			{workload, "MeterService/GetQuota", "support/refunds", `"remaining": "7"`},
			{workload, "BudgetService/GetBudget", "refunds", `"limit": "100.00"`},
			{workload, "MeterService/GetQuota", "support/refunds-eu", hidden},
			{workload, "MeterService/GetQuota", "ada-agent", hidden},
			{ada.token, "BudgetService/GetBudget", "engineering/ada-agent", `"limit": "5.00"`},
			{ada.token, "BudgetService/GetBudget", "engineering", `"limit": "5000.00"`},
			{ada.token, "BudgetService/GetBudget", "support", hidden},
		} {
			call := exec.CommandContext(t.Context(), "grpcurl", "-cacert", finance.path("bundle.pem"), "-H", "authorization: Bearer "+tt.token,
				"-d", string(marshal(t, object{"account_text": tt.account})), node, "creto.v1."+tt.method)
			wantText(t, runCommand(t, "$ grpcurl "+tt.method+" "+tt.account, call).String(), tt.want)
		}
	})
}

// fenceOf returns the text of the first fence in a language.
func (h *handbook) fenceOf(t *testing.T, language string) string {
	t.Helper()
	for _, f := range h.fences {
		if f.info == language {
			return f.text
		}
	}
	t.Fatalf("the page has no %s fence", language)
	return ""
}
