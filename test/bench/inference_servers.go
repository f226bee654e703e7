package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/ports"
)

const proxyKey = "sk-benchmark-on-loopback-only"

// litellmConfig names a model of LiteLLM's built-in price list, so that it computes each call's cost.
// With custom prices, Python would serve the calls. It has no database, and therefore no budgets or
// spend records.
const litellmConfig = `model_list:
  - model_name: %[1]s
    litellm_params:
      model: anthropic/%[4]s
      api_base: %[2]s
      api_key: unused
general_settings:
  master_key: %[3]s
`

// litellmEnv selects the Rust gateway and production settings, and turns off telemetry and downloads.
var litellmEnv = []string{
	"LITELLM_RUST_FIRST=true", "LITELLM_MODE=PRODUCTION", "LITELLM_LOG=ERROR", "RUST_LOG=error",
	"LITELLM_TELEMETRY_DISABLED=True",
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

// stop asks the process to end, and kills it after a minute.
func (s *server) stop() {
	_ = s.cmd.Process.Signal(syscall.SIGTERM) // fails only if the process has ended
	defer time.AfterFunc(time.Minute, func() { _ = s.cmd.Process.Kill() }).Stop()
	<-s.exited
}

// processTree returns a process and its descendants.
func processTree(pid int) []int {
	pids := []int{pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread can have ended
		for field := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				pids = append(pids, processTree(child)...)
			}
		}
	}
	return pids
}

// selfCommand runs this program in the role that an environment variable selects.
func selfCommand(ctx context.Context, variable string, args ...string) (*exec.Cmd, error) {
	self, err := os.Executable()
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Env = []string{variable}
	return cmd, err
}

// startProxy starts a server on a free port, and waits until it answers GET path. The server gets
// PATH, a new HOME and the command's own variables. It runs until the comparison ends.
func (c *comparison) startProxy(ctx context.Context, name, path string, command func(host, port string) (*exec.Cmd, error)) (*endpoint, error) {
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
	cmd, err := command(host, port)
	if err != nil {
		return nil, err
	}
	cmd.Env = append(cmd.Env, "PATH="+os.Getenv("PATH"), "HOME="+c.dir)
	s, err := startServer(ctx, cmd, filepath.Join(c.dir, name+".log"), func(ctx context.Context) error {
		_, err := cluster.Get(ctx, "http://"+addr+path, "")
		return err
	})
	if err != nil {
		return nil, err
	}
	c.servers = append(c.servers, s)
	e := newEndpoint(name, "http://"+addr+"/v1", proxyKey)
	e.pids = processTree(s.pid())
	return e, nil
}

// startLiteLLM starts a supervisor, which runs the Rust gateway in front of a Python server.
func (c *comparison) startLiteLLM(ctx context.Context) (*endpoint, error) {
	program := filepath.Join(c.litellmDir, "bin", "litellm")
	if _, err := os.Stat(program + "-gateway"); err != nil {
		return nil, fmt.Errorf("find LiteLLM's Rust gateway (installed by `make bench-gateways`): %w", err)
	}
	config := filepath.Join(c.dir, "litellm.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, litellmConfig, provider.Large, strings.TrimSuffix(c.direct.url, "/v1"), proxyKey, provider.Claude), 0o600); err != nil {
		return nil, err
	}
	e, err := c.startProxy(ctx, "LiteLLM", "/health/liveliness", func(host, port string) (*exec.Cmd, error) {
		cmd := exec.CommandContext(ctx, program, "--config", config, "--host", host, "--port", port, "--num_workers", "1")
		cmd.Env = litellmEnv
		return cmd, nil
	})
	if err != nil {
		return nil, err
	}
	if len(e.pids) == 1 {
		return nil, fmt.Errorf("found no child of LiteLLM's supervisor in /proc/%d/task; see LiteLLM.log with -dir", e.pids[0])
	}
	// Without this header, the gateway has passed the request on to Python.
	e.require = map[string]string{"X-Litellm-Gateway": "rust"}
	return e, nil
}

func (c *comparison) startBareProxy(ctx context.Context) (*endpoint, error) {
	return c.startProxy(ctx, "proxy", "/prices", func(host, port string) (*exec.Cmd, error) {
		return selfCommand(ctx, proxyEnv+"="+c.direct.url, net.JoinHostPort(host, port))
	})
}
