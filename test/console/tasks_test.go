//go:build unix

package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// TestManagerTasks does a manager's nine tasks in the browser, as a tenant admin of a strict tenant on
// three servers. An engineer can do none of them to another team's agent.
func TestManagerTasks(t *testing.T) {
	lane.System(t)
	p := startStrictTenant(t)
	p.publishPrices(t)
	gateway := p.startGateway(t)
	p.creto(t, "account", "create", "--name", "research")
	p.creto(t, "account", "create", "--name", "finance")
	p.creto(t, "approver", "invite", "fred")
	p.creto(t, "agent", "create", "payroll-bot", "--as", "fred", "--account", "finance", "--budget", "0.40USD/day")

	p.runScript(t, "tasks.mjs", "GATEWAY_URL="+gateway, "PAYROLL_KEY="+p.creto(t, "agent", "env", "payroll-bot", "--api", "-q"))

	check(t, p.Settle(t.Context()))
	check(t, p.Stop())
	p.checkReplicas(t)
}

func (p *firstPath) publishPrices(t *testing.T) {
	list, book := p.path("list.json"), p.path("prices.yaml")
	check(t, os.WriteFile(list, provider.PriceList(), 0o600))
	check(t, os.WriteFile(book, []byte(p.creto(t, "price", "import", list, "--effective", "2020-01-01")), 0o600))
	p.creto(t, "identity", "create", "--type", "human", "--name", "controller", "--plain")
	p.creto(t, "role", "set", "controller", "billing")
	p.creto(t, "price", "publish", book, "--as", p.vars["CRETO_AUTHORITY"])
	p.creto(t, "price", "approve", book, "--as", "controller")
}

// startGateway starts an inference gateway in front of a fake provider, and returns its base URL.
func (p *firstPath) startGateway(t *testing.T) string {
	fake, err := provider.Start(provider.Options{})
	check(t, err)
	t.Cleanup(fake.Close)
	p.creto(t, "inference", "register", "--dir", p.path("gateway"))
	config, readyFile := p.path("gateway/gateway.yaml"), p.path("gateway/ready.json")
	text, err := os.ReadFile(config)
	check(t, err)
	text = fmt.Appendf(text, "deployments: [{name: main, url: %q, provider: fake, context_window: 200000, fit_output: false}]\n", fake.URL)
	check(t, os.WriteFile(config, text, 0o600))

	log, err := os.Create(p.path("gateway/log"))
	check(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), p.bin, "inference", "serve", "--config", config, "--listen", "127.0.0.1:0", "--ready", readyFile)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"HOME=" + p.dir}, log, log
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the test's context has killed it
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("gateway log:\n%s", text)
		}
	})
	var ready struct {
		URL string `json:"inference_url"`
	}
	check(t, cluster.Eventually(t.Context(), time.Minute, "the gateway", func(context.Context) error {
		text, err := os.ReadFile(readyFile)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &ready)
	}))
	return ready.URL
}
