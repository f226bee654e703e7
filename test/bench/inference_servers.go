package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/ports"
)

const (
	budgetedAgents = 8
	proxyKey       = "sk-benchmark-on-loopback-only"
)

// litellmConfig has prices, so that LiteLLM computes each call's cost. It has no database, and
// therefore no budgets or spend records.
const litellmConfig = `model_list:
  - model_name: %[1]s
    litellm_params:
      model: openai/%[1]s
      api_base: %[2]s
      api_key: unused
      input_cost_per_token: 0.000003
      output_cost_per_token: 0.000015
general_settings:
  master_key: %[3]s
`

// litellmEnv selects production settings, and turns off telemetry and downloads.
var litellmEnv = []string{
	"LITELLM_MODE=PRODUCTION", "LITELLM_LOG=ERROR", "LITELLM_TELEMETRY_DISABLED=True",
	"LITELLM_LOCAL_MODEL_COST_MAP=True", "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS=True",
	"LITELLM_LOCAL_AUTOROUTER_PRESETS=True", "LITELLM_LOCAL_BLOG_POSTS=True", "LITELLM_LOCAL_POLICY_TEMPLATES=True",
}

// server is a running process.
type server struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

// startServer starts a process with its output in a log file, and waits until ready succeeds.
func startServer(ctx context.Context, cmd *exec.Cmd, log string, ready func(context.Context) error) (*server, error) {
	file, err := os.Create(log)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	cmd.Stdout, cmd.Stderr = file, file
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s := &server{cmd, make(chan struct{})}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_ = cmd.Wait() // the log explains an early exit
		cancel()
		close(s.exited)
	}()
	if err := cluster.Eventually(ctx, 5*time.Minute, filepath.Base(log), ready); err != nil {
		s.stop()
		text, _ := os.ReadFile(log) // only to explain err
		return nil, fmt.Errorf("%w\n%s", err, text)
	}
	return s, nil
}

func (s *server) pid() int { return s.cmd.Process.Pid }

func (s *server) stop() {
	_ = s.cmd.Process.Kill() // fails only if the process has ended
	<-s.exited
}

// startProxy starts a server on a free port, and waits until it answers GET path. The server gets
// PATH, a new HOME and the command's own variables. It runs until the comparison ends.
func (c *comparison) startProxy(ctx context.Context, name, path string, command func(host, port string) *exec.Cmd) (*endpoint, error) {
	var pool ports.Pool
	defer pool.Close()
	addr, err := pool.Take()
	if err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	cmd := command(host, port)
	cmd.Env = append(cmd.Env, "PATH="+os.Getenv("PATH"), "HOME="+c.ledger.dir)
	s, err := startServer(ctx, cmd, filepath.Join(c.ledger.dir, name+".log"), func(ctx context.Context) error {
		_, err := cluster.Get(ctx, "http://"+addr+path, "")
		return err
	})
	if err != nil {
		return nil, err
	}
	c.servers = append(c.servers, s)
	e := newEndpoint("http://"+addr+"/v1", proxyKey)
	e.pid = s.pid()
	return e, nil
}

func (c *comparison) startLiteLLM(ctx context.Context) (*endpoint, error) {
	packages, err := filepath.Abs(c.litellmDir)
	if err != nil {
		return nil, err
	}
	program := filepath.Join(packages, "bin", "litellm")
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("find LiteLLM (installed by `make bench-gateways`): %w", err)
	}
	config := filepath.Join(c.ledger.dir, "litellm.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, litellmConfig, provider.Large, c.upstream.URL, proxyKey), 0o600); err != nil {
		return nil, err
	}
	return c.startProxy(ctx, "litellm", "/health/liveliness", func(host, port string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "python3", "-S", program, "--config", config, "--host", host, "--port", port, "--num_workers", "1")
		cmd.Env = append([]string{"PYTHONPATH=" + packages}, litellmEnv...)
		return cmd
	})
}

// startPortkey starts Portkey's gateway without its console. It listens on every interface, which
// in the benchmark's namespace is only loopback.
func (c *comparison) startPortkey(ctx context.Context) (*endpoint, error) {
	program := filepath.Join(c.portkeyDir, "node_modules", "@portkey-ai", "gateway", "build", "start-server.js")
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("find Portkey (installed by `make bench-gateways`): %w", err)
	}
	e, err := c.startProxy(ctx, "portkey", "/", func(_, port string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "node", program, "--headless", "--port="+port)
		cmd.Env = []string{"NODE_ENV=production"}
		return cmd
	})
	if err != nil {
		return nil, err
	}
	e.header = map[string]string{"X-Portkey-Provider": "openai", "X-Portkey-Custom-Host": c.upstream.URL}
	return e, nil
}

func (c *comparison) startBareProxy(ctx context.Context) (*endpoint, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return c.startProxy(ctx, "proxy", "/prices", func(host, port string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, self, net.JoinHostPort(host, port))
		cmd.Env = []string{proxyEnv + "=" + c.upstream.URL}
		return cmd
	})
}

func (c *comparison) startLedger(ctx context.Context, dir string) (err error) {
	prices := filepath.Join(dir, "prices.json")
	if err := os.WriteFile(prices, provider.PriceList(), 0o600); err != nil {
		return err
	}
	c.ledger, err = startDev(ctx, c.bin, dir, "--prices", prices)
	return err
}

// startGateway registers and starts a gateway, and creates the agents that call it.
func (c *comparison) startGateway(ctx context.Context) (*server, error) {
	var keys []string
	for i := range budgetedAgents {
		out, _, err := c.ledger.run(ctx, "agent", "create", fmt.Sprint("bot", i), "--budget", "1000000USD/day", "-o", "json")
		if err != nil {
			return nil, err
		}
		var agent struct{ Token string }
		if err := json.Unmarshal(out, &agent); err != nil {
			return nil, err
		}
		keys = append(keys, agent.Token)
	}
	dir := filepath.Join(c.ledger.dir, "gateway")
	if out, err := c.ledger.command(ctx, "inference", "register", "--name", "gateway", "--dir", dir).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("register the gateway: %w\n%s", err, out)
	}
	config, readyFile := filepath.Join(dir, "gateway.yaml"), filepath.Join(dir, "ready.json")
	if err := configureGateway(config, c.upstream.URL); err != nil {
		return nil, err
	}
	var ready struct {
		URL string `json:"inference_url"`
	}
	cmd := c.ledger.command(ctx, "inference", "serve", "--config", config, "--ready", readyFile)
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
	c.creto = newEndpoint(ready.URL, keys...)
	c.creto.pid = s.pid()
	return s, nil
}

// configureGateway gives the file from `creto inference register` a free port and one deployment.
func configureGateway(path, upstream string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var config map[string]any
	if err := yaml.Unmarshal(text, &config); err != nil {
		return err
	}
	config["listen"] = "127.0.0.1:0"
	config["deployments"] = []map[string]string{{"name": "main", "url": upstream}}
	if text, err = yaml.Marshal(config); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}
