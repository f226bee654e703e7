//go:build linux

package clients

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/idp"
	"github.com/creto-systems/creto/test/lane"
)

// A laptop belongs to ada, an engineer who has no Creto setting or key.
type laptop struct {
	*gateway
	provider *idp.Provider
	console  string
	env      []string
}

// newLaptop starts a cluster whose engineers get 5 USD a day. It needs its own network namespace.
func newLaptop(t *testing.T, s *session, ruleFields ...string) *laptop {
	t.Helper()
	g := startGateway(t, s.upstream.URL, providerKey, provider.CodingPriceList(), "--port", strconv.Itoa(20000+100*int(clusters.Add(1))))
	p := idp.Start(t)
	l := &laptop{gateway: g, provider: p, console: strings.Replace(g.dev.Ready.API, "127.0.0.1", "localhost", 1)}
	l.env = append(p.Env("ada"), "XDG_STATE_HOME="+t.TempDir(), "CRETO_CREDENTIAL_STORE=file")
	p.AddRedirectURI(l.console + "/console/oidc/" + g.tenant.String() + "/callback")
	p.SetUser("ada", "engineering")

	check(t, g.dev.Stop())
	path := filepath.Join(g.dir, "data", "node1", "node.yaml")
	config, err := os.ReadFile(path)
	check(t, err)
	check(t, os.WriteFile(path, fmt.Appendf(config, "console: {url: %q, oidc: [{tenant: %s, issuer: %q, client_id: %s, client_secret_file: %q, scopes: [groups, profile]}]}\n",
		l.console, g.tenant, p.Issuer, idp.ClientID, p.SecretFile), 0o600))
	g.dev = devtest.Run(t, g.config)

	rules := t.TempDir()
	check(t, os.WriteFile(filepath.Join(rules, "access.yaml"), fmt.Appendf(nil, `accounts: {engineering: {type: team}}
quotas: [{account: engineering, budget: 100USD/day}]
sign_in: {inference_url: %q, rules: [{group: engineering, account: engineering, budgets: [5USD/day], %s}]}
`, g.url, strings.Join(ruleFields, ", ")), 0o600))
	output(t, g.command("apply", "-f", rules, "--yes"))
	return l
}

func (l *laptop) creto(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), l.bin, args...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}, l.env...)
	return cmd
}

// endToken revokes the current token, which a test cannot wait an hour for, and returns it.
func (l *laptop) endToken(t *testing.T) string {
	t.Helper()
	token := strings.TrimSpace(string(output(t, l.creto(t, "auth", "token"))))
	resp, err := http.PostForm(l.console+"/oauth/tenants/"+l.tenant.String()+"/revoke", url.Values{"client_id": {"creto-cli"}, "token": {token}})
	check(t, err)
	check(t, resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("revoke: got %s", resp.Status)
	}
	return token
}

func contains(t *testing.T, what, got string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(got, part) {
			t.Errorf("%s: got %q, want it to contain %q", what, got, part)
		}
	}
}

// TestSignIn follows running programs through the end of a token, the engineer's removal at a real
// provider, a new login and a logout.
func TestSignIn(t *testing.T) {
	lane.System(t)
	lane.Program(t, "curl")
	idp.Script(t)
	if !isolated(t) {
		return
	}
	s := startSession(t, scenario{}, shellTool("none"))
	l := newLaptop(t, s)
	contains(t, "login", string(output(t, l.creto(t, "login", l.console+"/console/"))), "Signed in", "ada")

	call := l.startProgram(t)
	contains(t, "first call", call(""), "200\n")
	ended := l.endToken(t)
	contains(t, "call after the token's end", call(""), "200\n")
	contains(t, "call with the ended token", call(ended+" "+l.url), "401\n", "creto run")

	contains(t, "budget", string(output(t, l.creto(t, "budget", "get"))), "5.00", "ada")
	var login struct {
		AgentName string `json:"agent_name"`
	}
	check(t, json.Unmarshal(output(t, l.creto(t, "auth", "status", "-o", "json")), &login))
	for _, command := range []string{
		"budget get NAME", "budget get engineering/NAME", "usage cost", "usage cost --agent NAME", "inference calls --all --agent NAME",
	} {
		table := output(t, l.creto(t, strings.Fields(strings.ReplaceAll(command, "NAME", login.AgentName))...))
		if contains(t, command, string(table), login.AgentName); regexp.MustCompile(`\b[a-z2-7]{26}\b`).Match(table) {
			t.Errorf("%s: got an ID in\n%s", command, table)
		}
	}
	contains(t, "the team's budget", string(output(t, l.creto(t, "budget", "get", "engineering"))), "100.00")
	s.checkBill(t, l.gateway)
	if calls := output(t, l.creto(t, "inference", "calls", "--all", "-q")); len(bytes.Fields(calls)) != 2 {
		t.Errorf("got calls %q, want one for each token", calls)
	}

	call = l.startProgram(t) // the first one would not replace another token for a few seconds
	contains(t, "second program", call(""), "200\n")
	l.provider.Disable("ada")
	l.endToken(t)
	contains(t, "call after the removal", call(""), "401\n", "Cannot get a Creto token", "run `creto login`")

	l.provider.SetUser("ada", "engineering")
	output(t, l.creto(t, "login"))
	contains(t, "call after a new login", call(""), "200\n")
	output(t, l.creto(t, "logout"))
	contains(t, "call after the logout", call(""), "401\n", "not signed in")
}

// startProgram runs a program that makes a call for each line, with the key and URL on that line or
// else its own. A reply ends with its status.
func (l *laptop) startProgram(t *testing.T) (call func(line string) string) {
	program := l.creto(t, "run", "--", "sh", "-c", `while read -r key url; do
		curl -s -w '%{http_code}' -H "X-Api-Key: ${key:-$ANTHROPIC_API_KEY}" -d "$0" "${url:-$ANTHROPIC_BASE_URL/v1}/messages" | tr -d '\n'; echo; done`,
		`{"model": "`+provider.Claude+`", "max_tokens": 100, "messages": [{"role": "user", "content": "Hello"}]}`)
	stdin, err := program.StdinPipe()
	check(t, err)
	stdout, err := program.StdoutPipe()
	check(t, err)
	program.Stderr = os.Stderr
	check(t, program.Start())
	replies := bufio.NewReader(stdout)
	t.Cleanup(func() {
		_ = stdin.Close()
		_ = program.Wait() // the end of the test's context can kill it
	})
	return func(line string) string {
		fmt.Fprintln(stdin, line)
		reply, err := replies.ReadString('\n')
		check(t, err)
		return reply
	}
}

func (l *laptop) signInWithDevice(t *testing.T) {
	t.Helper()
	login := l.creto(t, "login", l.console, "--device")
	stderr, err := login.StderrPipe()
	check(t, err)
	check(t, login.Start())
	var said bytes.Buffer
	for lines := bufio.NewScanner(io.TeeReader(stderr, &said)); lines.Scan(); {
		if page, ok := strings.CutPrefix(lines.Text(), "  http"); ok {
			_, err := l.provider.Browse("ada", "http"+page, "")
			check(t, err)
		}
	}
	if err := login.Wait(); err != nil {
		t.Fatalf("login --device: %v\n%s", err, &said)
	}
}

// TestCodingAgentsOutliveToken ends a signed-in engineer's token during each client's second tool
// call. It also checks that each client shows why a refresh is refused.
func TestCodingAgentsOutliveToken(t *testing.T) {
	lane.Long(t)
	idp.Script(t)
	if !isolated(t) {
		return
	}
	for _, a := range codingAgents {
		t.Run(a.name, func(t *testing.T) {
			s := startSession(t, scenario{}, a.tool)
			l := newLaptop(t, s)
			l.signInWithDevice(t)
			release := s.holdSecondFile(t)
			a.env = slices.Concat(a.env, l.env)
			wait := a.start(t, s, l.bin, "run", "--")
			release(func() { l.endToken(t) })
			out, err := wait()
			s.checkFinished(t, out, err)
			s.checkBill(t, l.gateway)

			l.provider.Disable("ada")
			l.endToken(t)
			if out, err := a.start(t, s, l.bin, "run", "--")(); err == nil || !bytes.Contains(out, []byte("run `creto login`")) {
				t.Errorf("after the removal: got exit %v, want a failure that says to sign in:\n%s", err, out)
			}
		})
	}
}

// holdSecondFile makes the session's second file a pipe. The result waits until the client reads
// it, calls meanwhile, and then lets the client go on.
func (s *session) holdSecondFile(t *testing.T) (release func(meanwhile func())) {
	pipe := filepath.Join(s.dir, stepFile(1))
	check(t, os.Remove(pipe))
	check(t, syscall.Mkfifo(pipe, 0o600))
	return func(meanwhile func()) {
		var w *os.File
		eventually(t, "the second tool call", func(context.Context) (err error) {
			w, err = os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
			return err
		})
		meanwhile()
		_, err := fmt.Fprintln(w, s.contents[1])
		check(t, errors.Join(err, w.Close()))
	}
}
