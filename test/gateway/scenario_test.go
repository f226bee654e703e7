package gateway

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
)

// dollar is one USD in the unit of the fake provider's bill and of the money meter.
const dollar int64 = 1e9

type object = map[string]any

// scenario is one test case. It has its own team account, agents, providers and gateways.
type scenario struct {
	*tenant
	t         *testing.T
	team      nhi.ID
	admission string // of new gateways; empty for the default
	agents    []*agent
	providers []*provider.Server
	gateways  []*gateway
}

// names numbers the agents, whose names must be unique in a tenant.
var names atomic.Int64

func (n *tenant) newScenario(t *testing.T) *scenario {
	t.Helper()
	s := &scenario{tenant: n, t: t}
	var err error
	s.team, err = nhi.ParseID(n.run(t, "account", "create", "-q"))
	must(t, err)
	s.setBudget(s.team, 1000*dollar)
	return s
}

// setBudget sets a budget that never resets, so that tests can run across midnight.
func (s *scenario) setBudget(account nhi.ID, limit int64) {
	s.t.Helper()
	s.run(s.t, "budget", "set", account.String(), provider.Dollars(limit)+"USD/total")
}

type agent struct {
	name, token string
	id, account nhi.ID
	link        nhi.LinkID
}

// newAgent creates an agent in the team. A budget of 0 leaves it with only the team's.
func (s *scenario) newAgent(budget int64, flags ...string) *agent {
	s.t.Helper()
	a := &agent{name: fmt.Sprint("bot", names.Add(1))}
	if budget > 0 {
		flags = append(flags, "--budget", provider.Dollars(budget)+"USD/total")
	}
	if len(flags) == 0 || flags[0] != "--parent" {
		flags = append(flags, "--account", s.team.String(), "--as", "owner")
	}
	var out struct {
		ID, Account, Token string
		Link               string `json:"link_id"`
	}
	s.runJSON(s.t, &out, append([]string{"agent", "create", a.name}, flags...)...)
	var err error
	a.token = out.Token
	a.id, err = nhi.ParseID(out.ID)
	must(s.t, err)
	a.account, err = nhi.ParseID(out.Account)
	must(s.t, err)
	a.link, err = nhi.ParseLinkID(out.Link)
	must(s.t, err)
	s.agents = append(s.agents, a)
	return a
}

func (s *scenario) newProvider() *provider.Server {
	s.t.Helper()
	return s.startProvider(provider.Options{Key: providerKey, KeepRequests: true})
}

func (s *scenario) startProvider(o provider.Options) *provider.Server {
	s.t.Helper()
	p, err := provider.Start(o)
	must(s.t, err)
	s.t.Cleanup(p.Close)
	s.providers = append(s.providers, p)
	return p
}

// strictBounds turns off the estimates and the lowering of output limits, so that a case can compute
// each reservation.
var strictBounds = object{
	"count_tokens": false, "fit_output": false, "forward_unknown": false, "hosted_search": false, "unbilled_errors": false,
	"image_tokens": 0, "search_tokens": 0, "limit_field": "", "timeout": "10m",
}

// withDefaults removes strictBounds from a gateway's configuration.
func withDefaults(config object) object {
	for _, d := range config["deployments"].([]object) {
		maps.DeleteFunc(d, func(key string, _ any) bool { return strictBounds[key] != nil })
	}
	return config
}

// mainName differs for each provider, because a gateway learns of failures by the deployment's name.
func mainName(p *provider.Server) string {
	return "main-" + strings.TrimSuffix(p.URL[strings.LastIndex(p.URL, ":")+1:], "/v1")
}

// deployment returns the configuration of a deployment, with additional settings.
func deployment(name string, p *provider.Server, settings object) object {
	d := object{"name": name, "url": p.URL, "provider": "fake", "key_file": "provider.key", "context_window": 200_000}
	maps.Copy(d, strictBounds)
	maps.Copy(d, settings)
	return d
}

// passThrough returns a gateway configuration that sends every priced model to one provider.
func passThrough(p *provider.Server, settings object) object {
	return object{"deployments": []object{deployment(mainName(p), p, settings)}}
}

// withFallback returns a gateway configuration whose alias "smart" tries deployments in order.
func withFallback(deployments ...object) object {
	var targets []object
	for _, d := range deployments {
		targets = append(targets, object{"name": d["name"]})
	}
	return object{"deployments": deployments, "aliases": []object{{"name": "smart", "deployments": targets}}}
}

// basic starts a provider and a gateway in front of it.
func (s *scenario) basic() (*provider.Server, *gateway) {
	s.t.Helper()
	p := s.newProvider()
	return p, s.newGateway(passThrough(p, nil))
}

// gateway is one replica. It keeps its directory across restarts.
type gateway struct {
	s     *scenario
	dir   string
	enter []string // prefix of its command
	cmd   *exec.Cmd
	done  chan struct{}
	ready atomic.Pointer[readyFile]
}

type readyFile struct {
	InferenceURL string `json:"inference_url"`
	MetricsURL   string `json:"metrics_url"`
}

// newGateway starts a gateway, optionally through a command that enters a network namespace.
func (s *scenario) newGateway(config object, enter ...string) *gateway {
	s.t.Helper()
	g := &gateway{s: s, dir: s.t.TempDir(), enter: enter}
	s.gateways = append(s.gateways, g)
	writeFile(s.t, g.path("provider.key"), providerKey+"\n")
	g.configure(config)
	s.t.Cleanup(func() {
		g.signal(syscall.SIGKILL)
		if log, _ := os.ReadFile(g.path("log")); s.t.Failed() {
			s.t.Logf("gateway log:\n%s", log[max(0, len(log)-4000):])
		}
	})
	g.start()
	return g
}

func (g *gateway) path(name string) string { return filepath.Join(g.dir, name) }

// clusterConfig returns the "cluster" setting of a gateway that tries nodes in the given order.
func (s *scenario) clusterConfig(addresses []string) object {
	return object{
		"addresses": addresses, "ca_file": s.path("gateway/ca.pem"),
		"key_file": s.path("gateway/gateway.key"), "token_file": s.path("gateway/gateway.token"),
	}
}

func (g *gateway) configure(config object) {
	g.s.t.Helper()
	all := object{
		"listen": "127.0.0.1:0", "metrics_listen": "127.0.0.1:0", "data_dir": "data", "wait": "1m",
		"cluster": g.s.clusterConfig(g.s.cluster.Addrs()),
	}
	if g.s.admission != "" {
		all["admission"] = g.s.admission
	}
	maps.Copy(all, config)
	text, err := yaml.Marshal(all)
	must(g.s.t, err)
	writeFile(g.s.t, g.path("gateway.yaml"), string(text))
}

func (g *gateway) start() {
	t := g.s.t
	t.Helper()
	must(t, os.RemoveAll(g.path("ready.json")))
	log, err := os.OpenFile(g.path("log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(t, err)
	defer log.Close()
	command := slices.Concat(g.enter, []string{g.s.bin, "inference", "serve", "--config", g.path("gateway.yaml"), "--ready", g.path("ready.json")})
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"HOME=" + g.dir, "GOGC=" + os.Getenv("GOGC")}, log, log
	must(t, cmd.Start())
	done := make(chan struct{})
	g.cmd, g.done = cmd, done
	go func() {
		_ = cmd.Wait() // stop reads the exit code
		close(done)
	}()
	waitFor(t, "the gateway to start", func() bool {
		select {
		case <-done:
			t.Fatalf("the gateway exited with code %d", cmd.ProcessState.ExitCode())
		default:
		}
		var ready readyFile
		if text, err := os.ReadFile(g.path("ready.json")); err != nil || json.Unmarshal(text, &ready) != nil {
			return false
		}
		g.ready.Store(&ready)
		return true
	})
}

// signal sends a signal and waits for the process to exit.
func (g *gateway) signal(sig syscall.Signal) {
	if g.cmd != nil {
		_ = g.cmd.Process.Signal(sig) // fails if it has exited
		<-g.done
	}
}

func (g *gateway) kill() { g.signal(syscall.SIGKILL) }

func (g *gateway) stop() {
	g.s.t.Helper()
	g.signal(syscall.SIGTERM)
	equal(g.s.t, "exit code after SIGTERM", g.cmd.ProcessState.ExitCode(), 0)
}

func (g *gateway) metrics() []byte {
	g.s.t.Helper()
	text, err := cluster.Get(g.s.t.Context(), strings.TrimSuffix(g.ready.Load().MetricsURL, "/metrics")+"/metrics", "")
	must(g.s.t, err)
	return text
}

// checkNoSecrets searches the spool, log and metrics of a running gateway.
func (g *gateway) checkNoSecrets() {
	g.s.t.Helper()
	checkNoSecrets(g.s.t, g.path("data"))
	checkNoSecrets(g.s.t, g.path("log"))
	checkNoSecretsIn(g.s.t, "metrics", g.metrics())
}
