//go:build unix

// Package refundtest checks the SDKs' refund examples against "creto dev" and its gateway. Only the
// model provider is a fake.
package refundtest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/expect"
)

const (
	patience = 5 * time.Minute
	policy   = `@id("large") @oversight("finance")
forbid (principal, action == Action::"refund", resource) when { context.amount > 50000 };`
	chains = `[{name: finance, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]}]`
)

var (
	prompt     = regexp.MustCompile(`Please refund (\d+) cents`)
	toolName   = regexp.MustCompile(`"name": ?"((?:mcp__\w+__)?refund)"`)
	toolResult = regexp.MustCompile(`Refunded \d+ cents to acme\.|This call (already ran|was not run)`)
)

// Example is a program that takes a prompt as its last argument.
type Example struct {
	Command []string
	Env     []string // besides PATH, HOME, MODEL, THREAD and Creto's variables
	Model   string
	// Waits means that the tool waits silently, and that a restart asks the model again.
	Waits bool
}

// Cluster has a gateway, and requires approval for refunds above 500 USD.
type Cluster struct {
	bin      string
	vars     map[string]string
	provider *provider.Server
}

// Start starts a cluster that stops with the test.
func Start(t *testing.T) *Cluster {
	t.Helper()
	dir := t.TempDir()
	bin, err := cluster.Binary(dir)
	expect.NoError(t, err)
	fake, err := provider.Start(provider.Options{})
	expect.NoError(t, err)
	t.Cleanup(fake.Close)
	prices := write(t, dir, "prices.json", string(provider.FullPriceList()))
	dev := devtest.Run(t, devtest.Config{Bin: bin, Dir: dir, Args: []string{"--upstream", fake.URL, "--prices", prices}})
	vars, err := dev.Variables()
	expect.NoError(t, err)
	c := &Cluster{bin: bin, vars: vars, provider: fake}
	c.run(t, "policy", "publish", "--soft", write(t, dir, "soft.cedar", policy), "--chains", write(t, dir, "chains.yaml", chains))
	return c
}

// Check runs an example with a new agent. Calls must not overlap.
func (c *Cluster) Check(t *testing.T, example Example) {
	w := &worker{Example: example, cluster: c, dir: t.TempDir()}
	var agent struct{ ID, Token string }
	name := strings.ToLower(filepath.Base(t.Name()))
	created := c.run(t, "agent", "create", name, "--scope", "refund,inference.*", "--budget", "100USD/day", "-o", "json")
	expect.NoError(t, json.Unmarshal([]byte(created), &agent))
	w.agent, w.tokenFile = agent.ID, write(t, w.dir, "token", agent.Token)

	w.checkSmallRefund(t)
	w.checkLargeRefund(t)
}

// checkSmallRefund also revokes the token between the two model calls of one process.
func (w *worker) checkSmallRefund(t *testing.T) {
	var once sync.Once
	w.cluster.provider.SetPlan(func(api string, body []byte) provider.Script {
		script := plan(api, body)
		if script.Tool != "" {
			once.Do(func() {
				if err := w.rotateToken(t.Context()); err != nil {
					t.Errorf("rotate the token: %v", err)
				}
			})
		}
		return script
	})
	w.start(t, "small", 20000).wantRefund(t, 20000)
	if pending := w.pending(t); len(pending) > 0 {
		t.Fatalf("got requests %v for 200 USD, want none", pending)
	}
}

func (w *worker) checkLargeRefund(t *testing.T) {
	w.cluster.provider.SetPlan(plan)
	first := w.start(t, "large", 60000)
	first.awaitPause(t)
	first.kill()
	requests := w.pending(t)
	if len(requests) != 1 || strings.Contains(first.output(), "refunded") {
		t.Fatalf("got requests %v, want one and no refund:\n%s", requests, first.output())
	}

	calls := w.cluster.provider.Bill().Requests
	second := w.start(t, "large", 60000)
	second.awaitPause(t)
	if again := w.cluster.provider.Bill().Requests - calls; again > 0 && !w.Waits {
		t.Errorf("got %d model calls from the restart, want none", again)
	}
	w.cluster.run(t, "approval", "approve", requests[0], "--as", "dev-approver", "--yes")
	second.wantRefund(t, 60000)
	if pending := w.pending(t); len(pending) > 0 {
		t.Errorf("got requests %v after the restart, want none", pending)
	}
	if executed := w.requests(t, "executed"); !slices.Contains(executed, requests[0]) {
		t.Errorf("got executed requests %v, want %s among them", executed, requests[0])
	}
}

// plan calls the tool as the prompt asks, and then repeats its result.
func plan(_ string, body []byte) provider.Script {
	if result := toolResult.Find(body); result != nil {
		return provider.Script{Text: string(result)}
	}
	amount, tool := prompt.FindSubmatch(body), toolName.FindSubmatch(body)
	if amount == nil || tool == nil {
		return provider.Script{}
	}
	return provider.Script{Tool: string(tool[1]), Arguments: fmt.Sprintf(`{"customer":"acme","amount":%s}`, amount[1])}
}

func (c *Cluster) try(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, c.bin, args...)
	cmd.Env = []string{"CRETO_HEADS=off"}
	for name, value := range c.vars {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("creto %s: %w\n%s", args, err, &stderr)
	}
	return string(out), nil
}

func (c *Cluster) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.try(t.Context(), args...)
	expect.NoError(t, err)
	return out
}

func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	expect.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// worker runs an example as one agent, in one directory.
type worker struct {
	Example
	cluster               *Cluster
	dir, agent, tokenFile string
}

// rotateToken replaces the token in its file, and returns when the gateway refuses the old one.
func (w *worker) rotateToken(ctx context.Context) error {
	old, err := os.ReadFile(w.tokenFile)
	if err != nil {
		return err
	}
	if _, err := w.cluster.try(ctx, "token", "rotate", w.tokenFile, "--out", w.tokenFile+".new", "--overlap", "0s"); err != nil {
		return err
	}
	if err := os.Rename(w.tokenFile+".new", w.tokenFile); err != nil {
		return err
	}
	return cluster.Eventually(ctx, patience, "the gateway to refuse the old token", func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, w.cluster.vars["CRETO_INFERENCE_URL"]+"/models", nil)
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+string(old))
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusUnauthorized {
			return fmt.Errorf("got status %d", response.StatusCode)
		}
		return nil
	})
}

func (w *worker) pending(t *testing.T) []string { return w.requests(t, "pending") }

func (w *worker) requests(t *testing.T, state string) (ids []string) {
	t.Helper()
	var listed []struct {
		ID    json.Number `json:"request_id"`
		Agent string
	}
	expect.NoError(t, json.Unmarshal([]byte(w.cluster.run(t, "approval", "list", "--state", state, "-o", "json")), &listed))
	for _, request := range listed {
		if request.Agent == w.agent {
			ids = append(ids, request.ID.String())
		}
	}
	return ids
}

// process is one run of an example.
type process struct {
	*worker
	cmd        *exec.Cmd
	log        string
	modelCalls int // before it started
	exited     chan struct{}
	err        error // valid after exited
}

func (w *worker) start(t *testing.T, thread string, amount int) *process {
	t.Helper()
	log, err := os.CreateTemp(w.dir, "log")
	expect.NoError(t, err)
	defer log.Close()
	cmd := exec.Command(w.Command[0], slices.Concat(w.Command[1:], []string{fmt.Sprintf("Please refund %d cents to acme.", amount)})...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = w.dir, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = slices.Concat(w.Env, []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + w.dir, "MODEL=" + w.Model, "THREAD=" + thread, "CRETO_TOKEN_FILE=" + w.tokenFile,
		"CRETO_API_URL=" + w.cluster.vars["CRETO_API_URL"], "CRETO_INFERENCE_URL=" + w.cluster.vars["CRETO_INFERENCE_URL"],
	})
	p := &process{worker: w, cmd: cmd, log: log.Name(), modelCalls: w.cluster.provider.Bill().Requests, exited: make(chan struct{})}
	expect.NoError(t, cmd.Start())
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	t.Cleanup(p.kill)
	return p
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

func (p *process) kill() {
	if !p.hasExited() {
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // it may have exited since
	}
	<-p.exited
}

func (p *process) output() string {
	text, _ := os.ReadFile(p.log) // start created it
	return string(text)
}

func (p *process) awaitPause(t *testing.T) {
	t.Helper()
	err := cluster.Eventually(t.Context(), patience, "the example to wait", func(context.Context) error {
		switch {
		case p.hasExited(), strings.Contains(p.output(), "waiting for approval"):
		case p.Waits && p.cluster.provider.Bill().Requests > p.modelCalls && len(p.pending(t)) > 0:
		default:
			return errors.New("it is running")
		}
		return nil
	})
	if err != nil || p.hasExited() {
		t.Fatalf("the example did not wait for approval (%v):\n%s", err, p.output())
	}
}

// wantRefund checks that the process refunds once, and that the model gets the tool's result.
func (p *process) wantRefund(t *testing.T, amount int) {
	t.Helper()
	select {
	case <-p.exited:
	case <-time.After(patience):
		p.kill()
	}
	out := p.output()
	refunds := strings.Count(out, fmt.Sprintf("refunded %d cents to acme\n", amount))
	if p.err != nil || refunds != 1 || !strings.Contains(out, fmt.Sprintf("agent: Refunded %d cents to acme.", amount)) {
		t.Fatalf("got error %v and %d refunds, want one refund and the model's answer:\n%s", p.err, refunds, out)
	}
}
