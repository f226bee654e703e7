//go:build unix

package cli

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/session/sessiontest"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/lane"
)

// TestClusterURL gives an agent and an approver a URL and a token, and never a gRPC address.
func TestClusterURL(t *testing.T) {
	lane.Integration(t)
	t.Chdir(t.TempDir())
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d, err := server.StartDev(t.Context(), server.DevConfig{Dir: t.TempDir(), Version: "test"})
	check(err)
	defer d.Close()
	ready, err := d.Ready()
	check(err)

	// The proxy has its own CA, and takes the nodes in turn.
	var turn atomic.Uint32
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			target, _ := url.Parse(strings.TrimSuffix(ready.APIURLs[turn.Add(1)%3], "/v1"))
			r.SetURL(target)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	defer proxy.Close()
	check(errors.Join(server.WriteReady("ready.json", ready),
		os.WriteFile("proxy.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}), 0o600),
		os.WriteFile("soft.cedar", []byte(`@id("p") @oversight("c") forbid (principal, action == Action::"tool.WebFetch", resource);`), 0o600),
		os.WriteFile("chains.yaml", []byte("- {name: c, steps: [{eligible: [ada], approve: 1, timeout: 1h}]}"), 0o600)))
	run := func(s shell, want, line string) string {
		t.Helper()
		return strings.TrimSpace(s.expect(t, 0, want, strings.Fields(line)...))
	}
	admin := shell{"CRETO_READY": "ready.json", "CRETO_KEY_DIR": "keys", "CRETO_HEADS": "off"}
	run(admin, "", "identity create --type human --name owner --out owner.key --plain")
	run(admin, "", "identity create --type human --name ada --out ada.key --plain")
	run(admin, "", "agent create bot --supervised --scope inference.* --as owner.key")
	run(admin, "", "policy publish --soft soft.cedar --chains chains.yaml")
	token := run(admin, "", "agent env bot --api -q")
	agent := newShell(t).with("CRETO_HEADS", filepath.Join(t.TempDir(), "heads")).with("CRETO_TOKEN", token)

	hook := func(s shell, id, tool string) error {
		event := fmt.Sprintf(`{"hook_event_name": "PreToolUse", "session_id": "s", "tool_use_id": %q, "tool_name": %q, "tool_input": {"command": "ls"}}`, id, tool)
		var out bytes.Buffer
		if code := Run(t.Context(), &cmdenv.Env{
			Args: []string{"hook", "claude", "--state-dir", "state"}, In: strings.NewReader(event), Out: &out, Err: &out,
			Getenv: func(name string) string { return s[name] },
		}); code != 0 {
			return fmt.Errorf("hook for %s: got exit code %d and %q, want 0", tool, code, &out)
		}
		return nil
	}
	for _, api := range ready.APIURLs { // two are followers
		check(hook(agent.with("CRETO_ADDR", api), api, "Bash"))
	}

	check(d.StopNode(2))
	agent = agent.with("CRETO_ADDR", proxy.URL).with("CRETO_CA", "proxy.pem")
	for name, want := range map[string]string{"api_url": "CRETO_ADDR", "inference_url": "CRETO_ADDR", "tenant": "the token"} {
		if got := agent.sources(t)[name]; got != want {
			t.Errorf("%s: got source %q, want %q", name, got, want)
		}
	}
	done := make(chan error, 1)
	go func() { done <- hook(agent, "fetch", "WebFetch") }()
	approver := agent.with("CRETO_TOKEN", ready.ReadToken).with("CRETO_TENANT", ready.Tenant)
	var request string
	for request == "" {
		select {
		case err := <-done:
			t.Fatalf("got %v, want the hook to wait", err)
		case <-time.After(50 * time.Millisecond):
			request = run(approver, "", "approval list --state pending -q")
		}
	}
	run(approver, "", "approval approve --yes --as ada.key "+request)
	check(<-done)

	client, err := creto.Dial(t.Context(), creto.Options{Addrs: []string{proxy.URL}, CA: "proxy.pem", Token: ready.ReadToken})
	check(err)
	defer client.Close()
	tails, endTails := context.WithCancel(t.Context())
	defer endTails() // the proxy closes only after its requests
	for range 3 {    // one of these starts at the stopped node
		stream, err := cretov1.NewEventServiceClient(client).TailEvents(tails, &cretov1.TailEventsRequest{Tenant: d.Tenant[:], Filter: &cretov1.EventFilter{FromIndex: 1}})
		check(err)
		_, err = stream.Recv()
		check(err)
	}
	for method, want := range map[string]codes.Code{
		cretov1.LedgerService_GetTrust_FullMethodName: codes.OK,
		cretov1.ClusterService_Join_FullMethodName:    codes.PermissionDenied,
		cretov1.NodeService_Forward_FullMethodName:    codes.PermissionDenied,
		"/grpc.health.v1.Health/Check":                codes.PermissionDenied,
		"/creto.v1.EventService/Future":               codes.Unimplemented,
	} {
		turn.Store(2) // Join is not retried, so start at a running node
		if err := client.Invoke(t.Context(), method, new(emptypb.Empty), new(emptypb.Empty)); status.Code(err) != want {
			t.Errorf("%s: got %v, want %v", method, err, want)
		}
	}
	other := nhi.ID{9}
	if _, err := cretov1.NewIdentityServiceClient(client).GetTenant(t.Context(), &cretov1.GetTenantRequest{Tenant: other[:]}); status.Code(err) != codes.NotFound {
		t.Errorf("another tenant: got %v, want NotFound", err)
	}
	agent.with("CRETO_CA", "").with("CRETO_HEADS", "off").with("CRETO_TIMEOUT", "5s").expect(t, exit.Unavailable, "unknown authority", "agent", "list")
	agent.with("CRETO_ADDR", "http://creto.invalid").expect(t, exit.Local, "use https", "agent", "list")
	agent.with("CRETO_TOKEN", "").with("CRETO_TENANT", ready.Tenant).with("CRETO_CERT", ready.AdminCert).
		expect(t, exit.Local, "a URL accepts only tokens", "agent", "list")
}

func TestLoginWithURL(t *testing.T) {
	lane.Integration(t)
	t.Parallel()
	fake, sh := sessiontest.Start(t), newShell(t)
	fake.Do(func(st *sessiontest.State) { st.Details.URL = fake.URL })
	check := func(s shell, addr string, ca bool) {
		t.Helper()
		s.expect(t, 0, "", "run", "sh", "-c", fmt.Sprintf(`test "$CRETO_ADDR ${CRETO_CA:+ca}" = "%s %s"`, addr, map[bool]string{true: "ca"}[ca]))
	}
	jwt := filepath.Join(t.TempDir(), "jwt")
	if err := os.WriteFile(jwt, []byte(sessiontest.JWT), 0o600); err != nil {
		t.Fatal(err)
	}
	check(sh.with("CRETO_IDENTITY_TOKEN_FILE", jwt).with("CRETO_API_URL", fake.URL).with("CRETO_TENANT", fake.Tenant.String()), fake.URL, false)
	sh.expect(t, 0, "Signed in", "login", fake.URL)
	check(sh, fake.URL, false)
	check(sh.with("CRETO_ADDR", fake.URL), fake.URL, false)
	check(sh.with("CRETO_ADDR", "127.0.0.1:1"), "127.0.0.1:1", true)
	sh.with("CRETO_ADDR", "http://127.0.0.1:2").expect(t, exit.Local, "CRETO_ADDR sets another addr", "run", "true")
}
