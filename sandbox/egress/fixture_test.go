package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	permitAPI    = `permit (principal, action in Action::"egress", resource == Resource::"api.test")`
	permitAll    = `permit (principal, action in Action::"egress", resource)`
	permitSecret = `permit (principal, action == Action::"secret.use", resource)`
	permitDB     = `permit (principal, action == Action::"egress.connect", resource == Resource::"db.test") when { context.port == 5432 }`
	forbidDelete = `forbid (principal, action in Action::"egress", resource) when { context.method == "DELETE" }`
	secretValue  = "sk-marker/0123456789+abcdef"
)

// A fixture is a gateway with one sandbox. Its resolver answers from memory, and its dialer opens
// sockets only to the servers that the test has started.
type fixture struct {
	*Session
	t          *testing.T
	cfg        Config
	assignment kind.Assignment
	facts      *cretov1.SandboxAssignment
	hooks      Hooks
	soft       []string
	epoch      uint64
	ca         *authority // of the test's servers

	mu               sync.Mutex
	answers          [][]string // of successive lookups; the last repeats
	servers          []string
	resolved, dialed []string
	received         []*http.Request
	flows            []kind.Flow
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{
		t: t, ca: must(newAuthority()), answers: [][]string{{"203.0.113.7"}},
		assignment: kind.Assignment{Claim: 7, Agent: nhi.ID{1}, Template: "python", Class: kind.UserspaceKernel, Network: kind.NetworkPolicy},
		facts:      &cretov1.SandboxAssignment{PrincipalType: "Agent", EgressWindow: 1 << 30},
	}
	f.cfg = Config{Settings: Settings{Hosts: map[string]string{}, CAFiles: []string{f.file("ca.pem", string(f.ca.pem))}}, Resolve: f.lookUp, Dial: f.dialOwn}
	return f
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (f *fixture) file(name, text string) string {
	name = filepath.Join(f.t.TempDir(), name)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
	return name
}

func (f *fixture) lookUp(_ context.Context, _, host string) (ips []netip.Addr, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, text := range f.answers[min(len(f.resolved), len(f.answers)-1)] {
		ips = append(ips, netip.MustParseAddr(text))
	}
	f.resolved = append(f.resolved, host)
	return ips, nil
}

func (f *fixture) dialOwn(ctx context.Context, network, address string) (net.Conn, error) {
	f.mu.Lock()
	f.dialed = append(f.dialed, address)
	own := slices.Contains(f.servers, address)
	f.mu.Unlock()
	if !own {
		return nil, errors.New("this dialer opens no socket")
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// seen returns the names that were resolved, the addresses that were dialed and the requests that arrived.
func (f *fixture) seen() (resolved, dialed []string, received []*http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.resolved), slices.Clone(f.dialed), slices.Clone(f.received)
}

func (f *fixture) mapTo(name string, l net.Listener) {
	f.cfg.Hosts[name], f.servers = l.Addr().String(), append(f.servers, l.Addr().String())
}

// serveHTTP starts a server for NAME:PORT, with TLS if the port ends in 443. A nil handler answers "ok".
func (f *fixture) serveHTTP(name string, handler http.HandlerFunc) *httptest.Server {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		f.received = append(f.received, r.Clone(r.Context()))
		f.mu.Unlock()
		if handler == nil {
			io.Copy(io.Discard, r.Body)
			io.WriteString(w, "ok")
		} else {
			handler(w, r)
		}
	}))
	s.Config.ErrorLog, s.Config.Protocols = discardLog, new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetHTTP2(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	if host, _, _ := strings.Cut(name, ":"); strings.HasSuffix(name, "443") {
		s.TLS = &tls.Config{Certificates: []tls.Certificate{*must(f.ca.issue(host))}, NextProtos: []string{"h2", "http/1.1"}}
		s.StartTLS()
	} else {
		s.Start()
	}
	f.t.Cleanup(s.Close)
	f.mapTo(name, s.Listener)
	return s
}

func (f *fixture) serveTCP(name string, serve func(net.Conn)) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	f.t.Cleanup(func() { l.Close() })
	f.mapTo(name, l)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
}

// addSecret gives the node and the sandbox a secret named key.
func (f *fixture) addSecret(item secrets.Item) {
	item.File = f.file("key", secretValue)
	f.cfg.Secrets = must(secrets.Open(secrets.Config{Items: map[string]secrets.Item{"key": item}}))
	f.assignment.Secrets = []string{"key"}
}

// policy compiles the next epoch: the default permit, hard as p0, p1 and so on, and f.soft as s0 and so on.
func (f *fixture) policy(hard ...string) *Policy {
	text, soft := []byte(`@id("default") permit (principal, action, resource);`), []byte(nil)
	for i, p := range hard {
		text = fmt.Appendf(text, "@id(\"p%d\") %s;\n", i, p)
	}
	for i, p := range f.soft {
		soft = fmt.Appendf(soft, "@id(\"s%d\") @oversight(\"ops\") %s;\n", i, p)
	}
	f.epoch++
	return must(CompilePolicy(f.epoch, text, soft))
}

func (f *fixture) tryOpen(hard ...string) (err error) {
	f.Session, err = must(New(f.cfg)).Open(f.t.Context(), &f.assignment, f.policy(hard...), f.facts, f.hooks)
	return err
}

func (f *fixture) open(hard ...string) *fixture {
	f.t.Helper()
	if err := f.tryOpen(hard...); err != nil {
		f.t.Fatal(err)
	}
	return f
}

func (f *fixture) env(name string) string {
	for _, variable := range f.Env() {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

// connect opens a connection as the guest does, but without asking Resolve first.
func (f *fixture) connect(name string, port uint16) net.Conn {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	conn := must(net.Dial("tcp", l.Addr().String()))
	go f.Connect(f.t.Context(), name, port, must(l.Accept()))
	f.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Minute))
	return conn
}

// trust returns a TLS configuration with the first and last certificates of the sandbox's bundle,
// which are its own CA and that of the test's servers.
func (f *fixture) trust(name string) *tls.Config {
	certs := strings.SplitAfter(string(must(f.Files(f.t.Context()))[0].Data), "-----END CERTIFICATE-----\n")
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(certs[0] + certs[len(certs)-2]))
	return &tls.Config{RootCAs: pool, ServerName: name}
}

func (f *fixture) client(http2 bool) *http.Client {
	t := &http.Transport{ForceAttemptHTTP2: http2, DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
		to := must(parseAuthority(address))
		return f.connect(to.host, to.port), nil
	}}
	if f.assignment.Network == kind.NetworkPolicy {
		t.TLSClientConfig = f.trust("")
	}
	return &http.Client{Transport: t}
}

type response struct {
	*http.Response
	text string
}

// do sends "METHOD URL [BODY]" with headers as names and values, and checks the status and a part of the body.
func (f *fixture) do(c *http.Client, line string, status int, part string, header ...string) response {
	f.t.Helper()
	fields := append(strings.SplitN(line, " ", 3), "")
	req := must(http.NewRequest(fields[0], fields[1], strings.NewReader(fields[2])))
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := c.Do(req)
	if err != nil {
		f.t.Fatalf("%.200s: %v", line, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !strings.Contains(string(body), part) {
		f.t.Errorf("%.200s: got %d %q and error %v, want %d with %q", line, resp.StatusCode, body, err, status, part)
	}
	return response{resp, string(body)}
}

// take takes a sample, checks that the ledger would accept it, and adds its flows to f.flows.
func (f *fixture) take() (omitted, sent uint64) {
	flows, omitted, sent := f.Take()
	if err := (&kind.SampleBody{Sequence: 1, Flows: flows}).Check(); err != nil {
		f.t.Error(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.flows = append(f.flows, flows...)
	return omitted, sent
}

// total sums the flows so far that start with "ACTION HOST OUTCOME POLICIES".
func (f *fixture) total(prefix string) (sum kind.Flow) {
	f.take()
	for _, flow := range f.flows {
		if strings.HasPrefix(fmt.Sprintf("%s %s %s %s", flow.Action, flow.Host, flow.Outcome, strings.Join(flow.Policies, ",")), prefix) {
			sum.Count, sum.Sent, sum.Received = sum.Count+flow.Count, sum.Sent+flow.Sent, sum.Received+flow.Received
		}
	}
	return sum
}

func (f *fixture) wantCount(prefix string, want uint64) {
	f.t.Helper()
	if got := f.total(prefix).Count; got != want {
		f.t.Errorf("%s: got %d, want %d in %+v", prefix, got, want, f.flows)
	}
}

// wantClosed reads until the gateway closes a connection, and returns what came before.
func wantClosed(t *testing.T, conn io.Reader) string {
	t.Helper()
	rest, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection is still open")
	}
	return string(rest)
}

func wantRead(t *testing.T, conn io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
		t.Fatalf("got %q and error %v, want %q", got, err, want)
	}
}

func greetAndEcho(conn net.Conn) {
	io.WriteString(conn, "ready\n")
	io.Copy(conn, conn)
}

// echoWebSocket accepts an upgrade, sends first, and then echoes bytes.
func echoWebSocket(w http.ResponseWriter, first string) {
	conn, rw, _ := http.NewResponseController(w).Hijack()
	defer conn.Close()
	io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"+first)
	io.Copy(conn, rw)
}

func (f *fixture) upgrade(url, token string) io.ReadWriteCloser {
	f.t.Helper()
	req := must(http.NewRequest("GET", url, nil))
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "X-Key": {token}}
	resp := must(f.client(false).Do(req))
	if resp.StatusCode != http.StatusSwitchingProtocols {
		f.t.Fatalf("got %s, want 101", resp.Status)
	}
	return resp.Body.(io.ReadWriteCloser)
}
