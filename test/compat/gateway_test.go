package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
)

// gateway is a running "creto inference serve".
type gateway struct {
	URL        string `json:"inference_url"`
	MetricsURL string `json:"metrics_url"`
	stop       func()
}

// startGateway runs the current gateway on the release's configuration, credentials and spool. Its
// mock provider reports 20 input and 10 output tokens for every call.
func (u *user) startGateway() *gateway {
	t := u.t
	t.Helper()
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"model": "small", "choices": [], "usage": {"prompt_tokens": 20, "completion_tokens": 10}}`)
	}))
	t.Cleanup(provider.Close)
	config := filepath.Join(u.files, "gateway/gateway.yaml")
	edit{old: u.vars["GATEWAY_PROVIDER"], new: provider.URL}.applyToFile(t, config)
	return u.serveGateway(config, u.vars["GATEWAY_CLUSTER"])
}

// serveGateway runs the current gateway on a configuration that still has the release's node address.
func (u *user) serveGateway(config, oldAddress string) *gateway {
	t := u.t
	t.Helper()
	edit{old: oldAddress, new: u.Servers()[0].GRPCAddr()}.applyToFile(t, config)
	writeText(t, filepath.Join(u.files, "gateway/ca.pem"), readText(t, u.AdminSVID.Bundle))

	ready := filepath.Join(t.TempDir(), "ready.json")
	cmd := u.command(t, "inference serve --log-level warn")
	cmd.Args = append(cmd.Args, "--config", config, "--ready", ready)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	g := &gateway{stop: func() {
		check(t, cmd.Process.Signal(os.Interrupt))
		check(t, cmd.Wait())
	}}
	check(t, cluster.Eventually(t.Context(), 2*time.Minute, "the gateway's ready file", func(context.Context) error {
		text, err := os.ReadFile(ready)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, g)
	}))
	return g
}

func (u *user) agentToken(name string) string {
	return strings.TrimSpace(readText(u.t, u.files, "keys", u.Tenant.String(), name+".token"))
}

const modelRequest = `{"model": "small", "max_tokens": 100, "messages": [{"role": "user", "content": "hello"}]}`

func callModel(t *testing.T, url, token string) error {
	t.Helper()
	if code, text := request(t, "POST", url+"/chat/completions", token, modelRequest); code != http.StatusOK {
		return fmt.Errorf("model call: got %d %s, want 200", code, text)
	}
	return nil
}

// continueCalls drains the spool, makes a new call and resolves the unresolved one.
func (u *user) continueCalls() {
	t := u.t
	spool := func() []string {
		segments, err := filepath.Glob(filepath.Join(u.files, "gateway/data/*.spool"))
		check(t, err)
		return segments
	}
	if len(spool()) == 0 {
		t.Fatal("the release left no spool")
	}
	func() {
		g := u.startGateway()
		defer g.stop() // waits for the settlements
		check(t, callModel(t, g.URL, u.agentToken("bot")))
		check(t, cluster.Eventually(t.Context(), 2*time.Minute, "the settlements", func(context.Context) error {
			return u.prints("inference calls -q", u.vars["UNRESOLVED_CALL"])
		}))
	}()
	if left := spool(); len(left) > 0 {
		t.Errorf("got spool files %v after the gateway has stopped, want none", left)
	}
	u.expect("inference resolve $UNRESOLVED_CALL llm_tokens_input=30 llm_tokens_output=20", "cost", "0.07")
	check(t, u.prints("inference calls -q", ""))
	for call, cost := range map[string]string{"SETTLED_CALL": "0.04", "SPOOLED_CALL": "0.04", "UNRESOLVED_CALL": "0.07"} {
		u.run("inference proof $" + call + " --out " + call)
		u.expect("verify --trust current-trust.txt "+call, "cost", cost)
	}
}
