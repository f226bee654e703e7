//go:build unix

// Package mcp tests "creto mcp" and "creto mcp-gateway" between the official SDKs' clients and servers,
// on a development cluster.
package mcp

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/expect"
)

var policyFiles = map[string]string{
	"hard.cedar": `@id("permit") permit (principal, action, resource);
@id("max-payment") forbid (principal, action == Action::"mcp.bank.Send-Payment", resource) when { context.amount > 1000 };`,
	"soft.cedar": `@id("large") @oversight("people") forbid (principal, action in Action::"mcp.bank", resource)
when { context has amount && context.amount > 100 };
@id("urgent") @oversight("quick") forbid (principal, action in Action::"mcp.bank", resource) when { context has urgent };`,
	"chains.yaml": `[{name: people, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]},
 {name: quick, steps: [{eligible: [dev-approver], approve: 1, timeout: 1s}]}]`,
}

var requestID = regexp.MustCompile(`request (\d+)`)

// dev is a running development cluster.
type dev struct {
	bin, dir string
	env      []string
	stop     func()
}

func startDev(t *testing.T) *dev {
	t.Helper()
	bin, err := cluster.Binary(t.TempDir())
	check(t, err)
	d := &dev{bin: bin, dir: t.TempDir(), env: []string{"HOME=" + t.TempDir(), "CRETO_HEADS=off"}}
	process := devtest.Run(t, devtest.Config{Bin: bin, Dir: d.dir})
	d.stop = func() { check(t, process.Stop()) }
	d.env = append(d.env, d.variables(t, "env", "--ready", process.ReadyFile)...)
	d.publish(t, policyFiles["hard.cedar"], policyFiles["soft.cedar"])
	return d
}

func (d *dev) publish(t *testing.T, hard, soft string) {
	t.Helper()
	for name, text := range map[string]string{"hard.cedar": hard, "soft.cedar": soft, "chains.yaml": policyFiles["chains.yaml"]} {
		check(t, os.WriteFile(filepath.Join(d.dir, name), []byte(text), 0o600))
	}
	d.creto(t, "policy", "publish", "--prune", "--hard", "hard.cedar", "--soft", "soft.cedar", "--chains", "chains.yaml")
}

func (d *dev) token(t *testing.T, agent string) string {
	t.Helper()
	return strings.TrimSpace(d.creto(t, "agent", "env", agent, "--api", "-q"))
}

func (d *dev) creto(t *testing.T, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), d.bin, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = d.dir, d.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("creto %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}

func (d *dev) variables(t *testing.T, args ...string) (env []string) {
	t.Helper()
	var vars map[string]string
	check(t, json.Unmarshal([]byte(d.creto(t, append(args, "-o", "json")...)), &vars))
	for name, value := range vars {
		env = append(env, name+"="+value)
	}
	return env
}

func (d *dev) vote(t *testing.T, verb, request string, flags ...string) {
	t.Helper()
	d.creto(t, append([]string{"approval", verb, request, "--as", "dev-approver", "--yes"}, flags...)...)
}

func (d *dev) waitForState(t *testing.T, request, want string) {
	t.Helper()
	eventually(t, "the state of request "+request, func() error {
		var got struct{ State string }
		check(t, json.Unmarshal([]byte(d.creto(t, "approval", "show", request, "-o", "json")), &got))
		if got.State != want {
			return fmt.Errorf("got %s, want %s", got.State, want)
		}
		return nil
	})
}

// agent has the settings that the gates of one agent share.
type agent struct {
	*dev
	name, runLog string
	gateEnv      []string
	protocol     string // empty means the latest
}

func (d *dev) newAgent(t *testing.T, name string, flags ...string) *agent {
	t.Helper()
	d.creto(t, append([]string{"agent", "create", name, "--scope", "mcp.bank.*,usage"}, flags...)...)
	a := &agent{dev: d, name: name, runLog: filepath.Join(t.TempDir(), "runs")}
	a.gateEnv = append(d.variables(t, "agent", "env", name, "--api"), "HOME="+t.TempDir(), runLog+"="+a.runLog)
	return a
}

// wantRuns waits until the server has received exactly these calls.
func (a *agent) wantRuns(t *testing.T, want ...string) {
	t.Helper()
	eventually(t, "the server's calls", func() error {
		text, _ := os.ReadFile(a.runLog) // missing until the first call
		if diff := cmp.Diff(strings.Join(want, "\n"), strings.TrimSpace(string(text))); diff != "" {
			return fmt.Errorf("-want +got:\n%s", diff)
		}
		return nil
	})
}

// session is a client that is connected through a gate. It accepts every elicitation.
type session struct {
	*mcp.ClientSession
	gate     *exec.Cmd
	messages chan string // of progress notifications, or "tools changed"
}

func (a *agent) connect(t *testing.T, flags ...string) *session {
	t.Helper()
	self, err := os.Executable()
	check(t, err)
	gate := exec.Command(a.bin, slices.Concat([]string{"mcp", "--name", "bank"}, flags, []string{"--", self})...)
	gate.Env, gate.Stderr = a.gateEnv, t.Output()
	s := connect(t, &mcp.CommandTransport{Command: gate}, a.protocol)
	s.gate = gate
	return s
}

func connect(t *testing.T, transport mcp.Transport, protocol string) *session {
	t.Helper()
	s := &session{messages: make(chan string, 100)}
	client := mcp.NewClient(&mcp.Implementation{Name: "test"}, &mcp.ClientOptions{
		ProgressNotificationHandler: func(_ context.Context, r *mcp.ProgressNotificationClientRequest) { s.messages <- r.Params.Message },
		ToolListChangedHandler:      func(context.Context, *mcp.ToolListChangedRequest) { s.messages <- "tools changed" },
		ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
			return &mcp.ElicitResult{Action: "accept", Content: map[string]any{}}, nil
		},
	})
	var err error
	s.ClientSession, err = client.Connect(t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: protocol})
	check(t, err)
	t.Cleanup(func() { _ = s.Close() }) // fails if the test killed the gate
	return s
}

// call returns the text of a call's result, after "error: " if it is one.
func (s *session) call(ctx context.Context, tool, arguments string) string {
	result, err := s.CallTool(ctx, &mcp.CallToolParams{Meta: mcp.Meta{"progressToken": "p"}, Name: tool, Arguments: json.RawMessage(arguments)})
	if err != nil {
		return "failed: " + err.Error()
	}
	var texts []string
	for _, content := range result.Content {
		texts = append(texts, content.(*mcp.TextContent).Text)
	}
	if result.IsError {
		return "error: " + strings.Join(texts, "\n")
	}
	return strings.Join(texts, "\n")
}

// want calls a tool, checks its result against a regular expression and returns it.
func (s *session) want(t *testing.T, tool, arguments, pattern string) string {
	t.Helper()
	got := s.call(t.Context(), tool, arguments)
	match(t, got, pattern)
	return got
}

// pending makes a call that must return as pending, and returns its request.
func (s *session) pending(t *testing.T, tool, arguments string) string {
	t.Helper()
	return requestID.FindStringSubmatch(s.want(t, tool, arguments, `^error: .*request \d+ is pending`))[1]
}

// start makes a call in the background, and returns its request once the gate reports that it waits.
func (s *session) start(ctx context.Context, t *testing.T, tool, arguments string) (request string, result <-chan string) {
	t.Helper()
	done := make(chan string, 1)
	go func() { done <- s.call(ctx, tool, arguments) }()
	message := receive(t, s.messages)
	match(t, message, `request \d+ is pending \(required by large\)`)
	return requestID.FindStringSubmatch(message)[1], done
}

func receive(t *testing.T, c <-chan string) string {
	t.Helper()
	select {
	case s := <-c:
		return s
	case <-time.After(time.Minute):
		t.Fatal("got no message in a minute")
		return ""
	}
}

func match(t *testing.T, got, pattern string) {
	t.Helper()
	if !regexp.MustCompile("(?s)" + pattern).MatchString(got) {
		t.Fatalf("got %q, want a match of %s", got, pattern)
	}
}

var eventually = expect.Eventually

var check = expect.NoError
