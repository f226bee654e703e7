//go:build linux

package clients

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// TestServedHook breaks the hook of `creto run` just before the real Claude Code makes a call that
// policy allows. The call must not run unchecked.
func TestServedHook(t *testing.T) {
	lane.Long(t)
	claude := hookClients(t)[0]
	if !isolated(t) {
		return
	}
	m := startTeam(t)
	kill := func(t *testing.T, r servedRun) { r.kill(t) }
	replace := func(t *testing.T, r servedRun) {
		r.kill(t)
		other := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
		check(t, other.Listener.Close())
		var err error
		other.Listener, err = net.Listen("tcp", r.address)
		check(t, err)
		other.StartTLS()
		t.Cleanup(other.Close)
	}
	// Claude Code reloads its settings. Its hook for that event says when.
	addSandbox := func(t *testing.T, r servedRun) {
		proxy := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the proxy got an event") }))
		t.Cleanup(proxy.Close)
		settings := fmt.Appendf(nil, `{"sandbox": {"enabled": true, "network": {"httpProxyPort": %d}}}`, proxy.Listener.Addr().(*net.TCPAddr).Port)
		check(t, os.WriteFile(filepath.Join(r.dir, ".claude", "settings.json"), settings, 0o600))
		eventually(t, "the new settings", func(context.Context) error {
			_, err := os.Stat(filepath.Join(r.dir, "reloaded"))
			return err
		})
	}
	watch := `{"hooks": {"ConfigChange": [{"hooks": [{"type": "command", "command": "touch reloaded"}]}]}}`
	proxies := `{"env": {"HTTPS_PROXY": "http://127.0.0.1:1", "https_proxy": "http://127.0.0.1:1", "NO_PROXY": "x", "no_proxy": "x"}}`
	for _, c := range []struct {
		name, project string
		command       bool // the settings select the command hook
		fault         func(*testing.T, servedRun)
		want          string
	}{
		{name: "proxy", project: proxies, want: "On branch main"},
		{name: "url-list", project: `{"allowedHttpHookUrls": []}`, command: true, want: "On branch main"},
		{name: "sandbox-proxy", project: watch, fault: addSandbox, want: "On branch main"},
		{name: "killed", fault: kill, want: "ECONNREFUSED"},
		{name: "port-reused", fault: replace, want: "certificate"},
		{name: "stopped", fault: func(t *testing.T, r servedRun) { freeze(t, r.pid) }, want: "timed out; blocking"},
		{name: "cluster-frozen", fault: func(t *testing.T, _ servedRun) { freeze(t, m.dev.Ready.PID) }, want: "the cluster is unavailable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := m.newSupervisedPush(t)
			p.shell(t, "mkdir .claude && echo '"+cmp.Or(c.project, "{}")+"' >.claude/settings.json")
			proceed, results := make(chan struct{}), make(chan string, 8)
			release := sync.OnceFunc(func() { close(proceed) })
			defer release()
			m.upstream.SetPlan(func(api string, body []byte) provider.Script {
				if !bytes.Contains(body, []byte(`"name":"Bash"`)) {
					return provider.Script{Text: "Working"}
				}
				result := lastToolResult(body)
				results <- result
				if <-proceed; result != "" {
					return provider.Script{Text: finalAnswer}
				}
				return shellCall(api, "git status")
			})
			run := startServedRun(t, p, claude)
			<-results
			args, err := os.ReadFile(filepath.Join(p.session.dir, "args"))
			check(t, err)
			run.address = strings.TrimPrefix(string(regexp.MustCompile(`https://[\d.:]+`).Find(args)), "https://")
			if (run.address == "") != c.command {
				t.Fatalf("got the arguments %s, want command hook = %t", args, c.command)
			}
			if c.fault != nil {
				c.fault(t, run)
			}
			release()
			result := <-results
			t.Log(result)
			contains(t, "the tool's result", result, c.want)
		})
	}
}

type servedRun struct {
	pid     int
	dir     string
	address string // of the hook
	kill    func(*testing.T)
}

// startServedRun starts Claude Code as a grandchild, which outlives `creto run` as a background session
// would. It calls the provider directly, so that only the hook can stop a tool.
func startServedRun(t *testing.T, p *push, a codingAgent) servedRun {
	wrapper := filepath.Join(t.TempDir(), "claude")
	check(t, os.WriteFile(wrapper, fmt.Appendf(nil, "#!/bin/sh\necho \"$@\" >args\nANTHROPIC_BASE_URL=%s ANTHROPIC_AUTH_TOKEN=%s %q \"$@\"\nexit\n",
		strings.TrimSuffix(p.team.upstream.URL, "/v1"), providerKey, installed(t, "CRETO_CODING_AGENTS", "node_modules/"+a.binary)), 0o700))
	args := []string{p.bin, "run", "--ready", p.dev.ReadyFile, "--agent", p.agent, "--approval-wait", "0s", "--hook", "http", "--", wrapper}
	cmd := p.session.command(t, t.TempDir(), append(args, a.args...), a.env)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setsid: true}
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
	return servedRun{pid: cmd.Process.Pid, dir: p.session.dir, kill: func(t *testing.T) {
		check(t, cmd.Process.Kill())
		_ = cmd.Wait()
	}}
}

func freeze(t *testing.T, pid int) {
	check(t, syscall.Kill(pid, syscall.SIGSTOP))
	t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
}
