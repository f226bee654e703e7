package tenant

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/oauth2-proxy/mockoidc"
	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/access/oauth"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/gateway/embedded"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/fakes/provider"
)

// tenantRig is one node of a test ledger with its own gateway, an identity provider and a model provider.
type tenantRig struct {
	*testing.T
	dir, url string
	clock    *timekeeper.TestClock
	idp      *mockoidc.MockOIDC
	cfg      Config
	planned  []string
	printed  string

	server      *server.Server
	beforeApply func(*Plan) // can be nil
}

func newTenantRig(t *testing.T) *tenantRig {
	r := &tenantRig{T: t, dir: t.TempDir(), clock: new(timekeeper.TestClock), idp: orPanic(mockoidc.Run())}
	t.Cleanup(func() { r.idp.Shutdown() })
	models := orPanic(provider.Start(provider.Options{}))
	t.Cleanup(models.Close)
	listen := func() net.Listener { return orPanic(net.Listen("tcp", "127.0.0.1:0")) }
	l := server.Listeners{Peer: listen(), GRPC: listen(), Read: listen(), API: listen(), Metrics: listen()}
	r.url = strings.Replace(l.API.Addr().String(), "127.0.0.1", "http://localhost", 1)
	cluster := filepath.Join(r.dir, "cluster")
	orPanic(datadir.Init(datadir.InitConfig{
		Dir: cluster, Cluster: "acme", TrustDomain: "acme.internal", Test: true, Plain: true, CAOnNodes: true, Now: time.Now(),
		Nodes: []datadir.InitNode{{Peer: l.Peer.Addr().String(), GRPC: l.GRPC.Addr().String(), Read: l.Read.Addr().String(), Metrics: l.Metrics.Addr().String()}},
	}))
	keys := orPanic(recovery.NewData(rand.Reader))
	admin, _, err := keyfile.Read(filepath.Join(cluster, "admin", "admin.key"), nil)
	keys.Admins = []keyfile.Key{orPanic(admin, err)}

	c := orPanic(datadir.LoadConfig(filepath.Join(cluster, "node1", datadir.ConfigFile)))
	c.Listen.API = l.API.Addr().String()
	c.PlainAPI, c.Listen.Admin, c.Console.URL, c.RaftLog.FileBytes = true, "off", r.url, 8<<20
	c.Console.OIDC = []datadir.OIDCConfig{{
		Tenant: keys.Tenant, Issuer: r.idp.Issuer(), ClientID: r.idp.ClientID, Scopes: []string{"profile", "email", "groups"},
		ClientSecretFile: writeTestFile(r.dir, "oidc.secret", r.idp.ClientSecret), OutageGrace: 8 * time.Hour,
	}}
	c.MCP = datadir.MCPConfig{Tenant: keys.Tenant} // without a file, it has no servers
	c.Inference = datadir.InferenceConfig{
		Tenant: keys.Tenant, KeyFile: filepath.Join(r.dir, "gateway.key"),
		Config: writeTestFile(r.dir, "gateway.yaml", fmt.Sprintf("deployments: [{name: fake, url: %q}]", models.URL)),
	}
	orPanic(0, keyfile.WritePlain(c.Inference.KeyFile, keys.Gateway))
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	gateway := embedded.New(c.Inference.Config, gateway.Node{Tenant: keys.Tenant, KeyFile: c.Inference.KeyFile, DataDir: filepath.Join(r.dir, "gateway")}, log)
	server := orPanic(server.New(*c, server.Options{Clock: r.clock, Logger: log, Listeners: l, Inference: gateway}))
	r.server = server
	stopped := make(chan struct{})
	go gateway.Run(t.Context())
	go func() {
		defer close(stopped)
		if err := server.Run(t.Context()); err != nil {
			t.Errorf("run the node: %v", err)
		}
	}()
	t.Cleanup(func() { <-stopped; <-gateway.Done(); server.Close() })
	select {
	case <-server.Ready():
	case <-stopped:
		t.FailNow()
	}
	files := datadir.SVIDFiles(filepath.Join(cluster, "admin"))
	r.cfg = Config{
		Recovery: keys, Prices: provider.PriceList(),
		Cluster: creto.Options{Addrs: []string{server.GRPCAddr()}, CA: files.Bundle, Cert: files.Cert, Key: files.Key},
		Warn:    func(line string) { r.printed += "warning: " + line + "\n" },
		Print:   func(line string) { r.printed += line + "\n" },

		Differences: Differences{
			Kept:       func(line string) { r.printed += "kept: " + line + "\n" },
			Blocked:    func(line string) { r.printed += "blocked: " + line + "\n" },
			Incomplete: func(line string) { r.printed += "incomplete: " + line + "\n" },
		},
		Ask: func(string) bool { return false }, // as with --yes
	}
	return r
}

// describe writes the description, with the given admins and teams, and without the rule of two admins.
func (r *tenantRig) describe(admins, teams string) {
	writeTestFile(r.dir, "prices.json", "{}")
	r.cfg.File = orPanic(spec.Load(writeTestFile(r.dir, "creto.yaml", fmt.Sprintf(
		"url: %s\nhosts: [127.0.0.1]\nsign_in: {issuer: %q, client_id: x}\nprices: prices.json\nproviders: [{name: fake, url: 'http://127.0.0.1:1'}]\nadmins: [%s]\nteams: [%s]\ntwo_admins: false\n",
		r.url, r.idp.Issuer(), admins, teams))))
}

func (r *tenantRig) run(ctx context.Context) error {
	r.planned, r.printed = nil, ""
	r.cfg.Turn = &Turn{File: r.cfg.File, Recovery: r.cfg.Recovery}
	plan, err := NewPlan(ctx, r.cfg)
	if err != nil {
		return err
	}
	defer plan.Close(ctx)
	for _, change := range plan.Changes {
		r.planned = append(r.planned, change.Text)
	}
	if r.beforeApply != nil {
		r.beforeApply(plan)
	}
	return plan.Apply(ctx)
}

// apply runs setup, and checks how each planned change starts.
func (r *tenantRig) apply(want ...string) {
	r.Helper()
	if err := r.run(r.Context()); err != nil {
		r.Fatal(err)
	}
	if !slices.EqualFunc(r.planned, want, strings.HasPrefix) {
		r.Fatalf("got the plan %q, want %q", r.planned, want)
	}
}

func (r *tenantRig) wantRefusal(text string) {
	r.Helper()
	if err := r.run(r.Context()); err == nil || !strings.Contains(err.Error(), text) || r.planned != nil {
		r.Fatalf("got %v and the plan %q, want an error with %q", err, r.planned, text)
	}
}

func (r *tenantRig) await(what string, done func() bool) {
	r.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.Fatalf("timed out waiting for %s", what)
		}
	}
}

// advance moves the clock, and waits until the ledger's time has followed.
func (r *tenantRig) advance(d time.Duration) {
	now, conn := r.clock.Advance(d), orPanic(creto.Dial(r.Context(), r.cfg.Cluster))
	defer conn.Close()
	r.await("the ledger's time", func() bool {
		info, _ := newSession(&r.cfg).getTenant(r.Context(), conn)
		return info.GetRead().GetTimeNs() >= now.UnixNano()
	})
}

// post sends JSON with a token.
func (r *tenantRig) post(path, token, body string) (int, string) {
	return r.send(http.MethodPost, path, token, body)
}

func (r *tenantRig) send(method, path, token, body string) (int, string) {
	req := orPanic(http.NewRequestWithContext(r.Context(), method, r.url+path, strings.NewReader(body)))
	req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	resp := orPanic(http.DefaultClient.Do(req))
	defer resp.Body.Close()
	return resp.StatusCode, string(orPanic(io.ReadAll(resp.Body)))
}

// person is a browser with a passkey, and an account at the identity provider.
type person struct {
	r       *tenantRig
	user    *mockoidc.MockUser
	client  *http.Client
	passkey *webauthntest.Passkey
}

func (r *tenantRig) person(name, group string) *person {
	stopAtCLI := func(req *http.Request, _ []*http.Request) error {
		if req.URL.Path == "/cli" {
			return http.ErrUseLastResponse
		}
		return nil
	}
	return &person{
		r, &mockoidc.MockUser{Subject: "user-" + name, PreferredUsername: name, Groups: []string{group}},
		&http.Client{Jar: orPanic(cookiejar.New(nil)), CheckRedirect: stopAtCLI}, webauthntest.New(name, r.url),
	}
}

// visit opens a page or posts a form, and follows the redirects. A leading ~ is the tenant's console.
func (p *person) visit(status int, path string, form url.Values) (body string, _ http.Header) {
	p.r.Helper()
	address := p.r.url + strings.Replace(path, "~", "/console/t/"+p.r.cfg.Recovery.Tenant.String(), 1)
	var resp *http.Response
	if form == nil {
		resp = orPanic(p.client.Get(address))
	} else {
		resp = orPanic(p.client.PostForm(address, form))
	}
	defer resp.Body.Close()
	if body = string(orPanic(io.ReadAll(resp.Body))); resp.StatusCode != status {
		p.r.Fatalf("%s: got status %d, want %d\n%s", path, resp.StatusCode, status, body)
	}
	return body, resp.Header
}

// accept redeems the invitation that the last run printed.
func (p *person) accept() {
	p.r.Helper()
	_, line, _ := strings.Cut(p.r.printed, "Send "+p.user.PreferredUsername+" ")
	_, link, _ := strings.Cut(line, "#")
	secret, _, _ := strings.Cut(link, "\n")
	form := url.Values{"invitation": {secret}}
	var options struct{ Challenge string }
	text, _ := p.visit(200, "/console/invitation/options", form)
	orPanic(0, json.Unmarshal([]byte(text), &options))
	const attested = 0x40
	key, party, encode := p.passkey.Credential, sha256.Sum256([]byte("localhost")), base64.RawURLEncoding.EncodeToString
	auth := slices.Concat(party[:], []byte{p.passkey.Flags | attested}, make([]byte, 4+16+1), []byte{byte(len(key.ID))}, key.ID,
		orPanic(cbor.Marshal(map[int]any{1: 1, 3: webauthn.EdDSA, -1: 6, -2: key.PublicKey})))
	form.Set("credential", fmt.Sprintf(`{"id":%[1]q,"rawId":%[1]q,"type":"public-key","response":{"clientDataJSON":%[2]q,"attestationObject":%[3]q}}`, encode(key.ID),
		encode(fmt.Appendf(nil, `{"type":"webauthn.create","challenge":%q,"origin":%q,"crossOrigin":false}`, options.Challenge, p.r.url)),
		encode(orPanic(cbor.Marshal(map[string]any{"fmt": "none", "attStmt": map[string]any{}, "authData": auth})))))
	p.r.idp.QueueUser(p.user)
	p.visit(200, "/console/invitation", form)
}

func (p *person) signIn() {
	p.r.Helper()
	p.r.idp.QueueUser(p.user)
	p.visit(200, "/console/oidc/"+p.r.cfg.Recovery.Tenant.String()+"/signin", nil)
}

// prepare makes a form's first post, and returns the second.
func (p *person) prepare(path string, form url.Values) url.Values {
	p.r.Helper()
	var prompt struct {
		Challenge []byte
		State     json.RawMessage
	}
	form.Set("passkey", "prepare")
	text, _ := p.visit(200, path, form)
	orPanic(0, json.Unmarshal([]byte(text), &prompt))
	form.Set("passkey", string(orPanic(json.Marshal(map[string]any{"state": prompt.State, "assertion": p.passkey.Sign(prompt.Challenge)}))))
	return form
}

// confirm posts a form with the passkey.
func (p *person) confirm(path string, form url.Values) {
	p.r.Helper()
	p.visit(200, path, p.prepare(path, form))
}

func (p *person) setBudget(team, amount string) {
	p.r.Helper()
	p.confirm("~/budgets/"+spec.TeamAccount(p.r.cfg.Recovery.Tenant, team).String()+"/edit", url.Values{"do": {"set"}, "currency": {"USD"}, "period": {"month"}, "amount": {amount}})
}

type loginAnswer struct {
	Token   string `json:"access_token"`
	Refresh string `json:"refresh_token"`
	Problem string `json:"error_description"`
	Creto   struct {
		Person       string
		InferenceURL string `json:"inference_url"`
	}
}

// login does what `creto login` does.
func (p *person) login(status int) loginAnswer {
	p.r.Helper()
	return p.loginWith(status, url.Values{})
}

// loginWith is login with further fields in the token request.
func (p *person) loginWith(status int, form url.Values) (answer loginAnswer) {
	p.r.Helper()
	base, verifier := "/oauth/tenants/"+p.r.cfg.Recovery.Tenant.String(), oauth2.GenerateVerifier()
	config := oauth2.Config{ClientID: oauth.ClientID, RedirectURL: "http://127.0.0.1:1/cli", Endpoint: oauth2.Endpoint{AuthURL: base + "/authorize"}}
	p.r.idp.QueueUser(p.user)
	_, header := p.visit(http.StatusFound, config.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier)), nil)
	maps.Copy(form, url.Values{
		"grant_type": {"authorization_code"}, "client_id": {oauth.ClientID}, "redirect_uri": {config.RedirectURL},
		"code": {orPanic(url.Parse(header.Get("Location"))).Query().Get("code")}, "code_verifier": {verifier},
	})
	text, _ := p.visit(status, base+"/token", form)
	orPanic(0, json.Unmarshal([]byte(text), &answer))
	return answer
}
