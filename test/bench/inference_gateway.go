package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
)

// agentSet describes the agents that call a gateway. Each has a daily budget.
type agentSet struct {
	count int
	flags []string // of `creto agent create`
}

var budgetedAgents = agentSet{count: 8}

// gateway is Creto's gateway with a cluster and a provider of its own. Its name is its admission mode.
type gateway struct {
	*endpoint
	upstream   *provider.Server
	ledger     *devCluster
	tenant     nhi.ID
	accounts   []string // of the agents
	profileURL string   // only with -profile
}

// gatewayReady is the ready file of a gateway.
type gatewayReady struct {
	URL        string `json:"inference_url"`
	MetricsURL string `json:"metrics_url"`
	ProfileURL string `json:"profile_url"`
}

// withGateway runs fn with a new gateway, checks the bill, and returns the stopped cluster's directory.
func (b *bench) withGateway(ctx context.Context, admission string, agents agentSet, fn func(*gateway) error) (dir string, err error) {
	if dir, err = os.MkdirTemp(b.dir, admission+"-"); err != nil {
		return "", err
	}
	g := new(gateway)
	if g.upstream, err = provider.Start(provider.Options{}); err != nil {
		return "", err
	}
	defer g.upstream.Close()
	prices := filepath.Join(dir, "prices.json")
	if err := os.WriteFile(prices, provider.PriceList(), 0o600); err != nil {
		return "", err
	}
	if g.ledger, err = startDev(ctx, b.bin, dir, "--prices", prices); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, g.ledger.stop()) }()
	if g.tenant, err = nhi.ParseID(g.ledger.ready.Tenant); err != nil {
		return "", err
	}
	s, err := g.start(ctx, admission, agents, b.profiles != "")
	if err != nil {
		return "", err
	}
	err = fn(g)
	s.stop() // returns the spares
	if err != nil {
		return "", err
	}
	cost, err := g.checkBill(ctx)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(b.out, "  %s: the ledger and the provider both billed %s USD\n", admission, cost)
	time.Sleep(2 * time.Second) // until the last event is sealed, which adds to the state store
	return dir, nil
}

// start creates the agents, and registers and starts the gateway.
func (g *gateway) start(ctx context.Context, admission string, agents agentSet, profiled bool) (*server, error) {
	var keys []string
	for i := range agents.count {
		args := append([]string{"agent", "create", fmt.Sprint("bot", i), "--budget", "1000000USD/day", "-o", "json"}, agents.flags...)
		out, _, err := g.ledger.run(ctx, args...)
		if err != nil {
			return nil, err
		}
		var agent struct{ Token, Account string }
		if err := json.Unmarshal(out, &agent); err != nil {
			return nil, err
		}
		keys, g.accounts = append(keys, agent.Token), append(g.accounts, agent.Account)
	}
	dir := filepath.Join(g.ledger.dir, "gateway")
	if out, err := g.ledger.command(ctx, "inference", "register", "--name", "gateway", "--dir", dir).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("register the gateway: %w\n%s", err, out)
	}
	config, readyFile := filepath.Join(dir, "gateway.yaml"), filepath.Join(dir, "ready.json")
	err := configureGateway(config, admission, g.upstream.URL)
	if err != nil {
		return nil, err
	}
	cmd := g.ledger.command(ctx, "inference", "serve", "--config", config, "--ready", readyFile)
	if profiled {
		if cmd, err = selfCommand(ctx, gatewayEnv+"="+config, readyFile); err != nil {
			return nil, err
		}
	}
	var ready gatewayReady
	s, err := startServer(ctx, cmd, filepath.Join(dir, "gateway.log"), func(context.Context) error {
		text, err := os.ReadFile(readyFile)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &ready)
	})
	if err != nil {
		return nil, err
	}
	g.endpoint, g.profileURL = newEndpoint(admission, ready.URL, keys...), ready.ProfileURL
	g.pids, g.ledgerPID, g.metricsURL = []int{s.pid()}, g.ledger.ready.PID, ready.MetricsURL
	return s, nil
}

// configureGateway gives the file from `creto inference register` free ports and one deployment.
func configureGateway(path, admission, upstream string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var config map[string]any
	if err := yaml.Unmarshal(text, &config); err != nil {
		return err
	}
	config["listen"], config["metrics_listen"], config["admission"] = "127.0.0.1:0", "127.0.0.1:0", admission
	config["deployments"] = []map[string]string{{"name": "main", "url": upstream}}
	if text, err = yaml.Marshal(config); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

// checkBill fails unless a stopped gateway settled every call at the provider's price.
func (g *gateway) checkBill(ctx context.Context) (amount string, err error) {
	client, err := g.dial(ctx, g.ledger.ready.ReadToken)
	if err != nil {
		return "", err
	}
	defer client.Close()
	err = cluster.Eventually(ctx, time.Minute, "the settlements", func(ctx context.Context) error {
		for call, err := range modelcall.ListOpen(ctx, client, g.tenant, modelcall.Filter{}) {
			return errors.Join(err, fmt.Errorf("%s: call %d is open", g.name, call.GetId()))
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	out, _, err := g.ledger.run(ctx, "usage", "cost", "-o", "json")
	if err != nil {
		return "", err
	}
	var cost struct{ Amount string }
	if err := json.Unmarshal(out, &cost); err != nil {
		return "", err
	}
	if want := money.Amount(uint64(g.upstream.Bill().Total)).String(); cost.Amount != want {
		return "", fmt.Errorf("%s: the ledger charged %s USD, but the provider billed %s", g.name, cost.Amount, want)
	}
	return cost.Amount, nil
}

func (g *gateway) dial(ctx context.Context, token string) (*creto.Client, error) {
	return creto.Dial(ctx, creto.Options{Addrs: g.ledger.ready.GRPC, CA: g.ledger.ready.CA, Token: token})
}

// spareCounts has the values of creto_inference_spares_total.
type spareCounts struct{ used, unused float64 }

func readSpares(ctx context.Context, metricsURL string) (s spareCounts, err error) {
	text, err := cluster.Get(ctx, metricsURL, "")
	for result, count := range map[string]*float64{"used": &s.used, "unused": &s.unused} {
		if _, rest, ok := strings.Cut(string(text), fmt.Sprintf("\ncreto_inference_spares_total{result=%q} ", result)); ok && err == nil {
			value, _, _ := strings.Cut(rest, "\n")
			*count, err = strconv.ParseFloat(value, 64)
		}
	}
	return s, err
}
