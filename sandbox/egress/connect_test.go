package egress

import (
	"bufio"
	"bytes"
	"crypto/ecdh"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/sandbox/kind"
)

func TestSandbox06AddressRules(t *testing.T) {
	internal := []string{"127.0.0.1", "::1", "0.0.0.0", "10.1.2.3", "192.168.1.1", "169.254.169.254", "100.100.100.200", "fd00:ec2::254", "fe80::1%eth0", "::ffff:10.0.0.1", "64:ff9b::a00:1"}
	f := newFixture(t)
	f.answers = [][]string{internal}
	f.open(permitAll)
	for _, url := range []string{"http://api.test/", "https://api.test/"} {
		f.do(f.client(true), "GET "+url, 403, "egress.allow_networks")
	}
	if _, dialed, _ := f.seen(); len(dialed) != 0 {
		t.Errorf("dialed %v, want nothing", dialed)
	}
	f.wantCount("egress.connect api.test denied "+rulePrivateAddress, 1)
	f.wantCount("egress.request api.test denied "+rulePrivateAddress, 1)

	f = newFixture(t)
	f.answers, f.cfg.AllowNetworks = [][]string{append(internal, "10.0.8.25", "203.0.113.7")}, []string{"10.0.8.0/24"}
	f.open(permitAll).do(f.client(true), "GET https://api.test/", 502, "cannot connect to api.test:443")
	if _, dialed, _ := f.seen(); !slices.Equal(dialed, []string{"10.0.8.25:443", "203.0.113.7:443"}) {
		t.Errorf("dialed %v, want the allowed and the public address", dialed)
	}
}

func TestSandbox07DefaultDeny(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", nil)
	f.open()
	if _, ok := f.Resolve(t.Context(), "api.test"); ok {
		t.Error("the name resolves without a permit")
	}
	f.do(f.client(true), "GET https://api.test/", 403, "no policy permits egress.connect to api.test:443")
	f.Update(nil, f.facts)
	f.do(f.client(true), "GET http://api.test/", 403, "no policy")
	f.wantCount("egress.resolve api.test denied", 1)
	f.wantCount("egress.connect api.test denied", 2)
	if resolved, dialed, _ := f.seen(); len(resolved)+len(dialed) != 0 || f.total("").Sent != 0 {
		t.Errorf("resolved %v, dialed %v and counted %d bytes, want nothing", resolved, dialed, f.total("").Sent)
	}
}

func TestNetworkModes(t *testing.T) {
	for _, network := range []kind.Network{kind.NetworkNone, kind.NetworkInference, kind.NetworkPolicy} {
		f := newFixture(t)
		f.serveHTTP("api.test:80", nil)
		f.cfg.InferenceURL = f.serveHTTP("unused.test:80", func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "model "+r.RequestURI) }).URL + "/base/v1/"
		f.assignment.Network = network
		c := f.open(permitAPI).client(false)
		if network == kind.NetworkPolicy {
			f.do(c, "GET http://api.test/", 200, "ok")
		} else {
			f.do(c, "GET http://api.test/", 403, "network is "+string(network))
		}
		if _, ok := f.Resolve(t.Context(), InferenceHost); ok != (network != kind.NetworkNone) {
			t.Errorf("%s: the inference gateway resolves: %v", network, ok)
		}
		if network == kind.NetworkNone {
			f.do(c, "GET http://"+InferenceHost+"/v1/models", 403, "network is none")
			continue
		}
		f.do(c, "POST "+f.env("OPENAI_BASE_URL")+"/chat/completions {}", 200, "model /base/v1/chat/completions")
		f.do(c, "POST "+f.env("ANTHROPIC_BASE_URL")+"/v1/messages?beta=true {}", 200, "model /base/v1/messages?beta=true")
		f.do(c, "GET "+f.env("OPENAI_BASE_URL")+"/../metrics", 403, "start with /v1/")
	}
	f := newFixture(t)
	f.assignment.Network = kind.NetworkInference
	if err := f.tryOpen(); err == nil || !strings.Contains(err.Error(), "inference_url") {
		t.Errorf("got %v, want an error about inference_url", err)
	}
}

// echConfig returns an ECHConfigList for X25519, HKDF-SHA256 and AES-128-GCM.
func echConfig(publicName string) []byte {
	key := must(ecdh.X25519().GenerateKey(rand.Reader)).PublicKey().Bytes()
	c := slices.Concat([]byte{1, 0, 0x20, 0, 32}, key, []byte{0, 4, 0, 1, 0, 1, 0, byte(len(publicName))}, []byte(publicName), []byte{0, 0})
	return append([]byte{0, byte(len(c) + 4), 0xfe, 0x0d, 0, byte(len(c))}, c...)
}

func TestSandbox08NameAllowList(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", nil)
	f.serveHTTP("api.test:8443", nil)
	f.serveHTTP("api.test:80", nil)
	f.serveHTTP("api.test:8080", nil)
	f.open(permitAPI + ` when { [80, 443, 8080, 8443].contains(context.port) }`)

	for _, name := range []string{"api.test", "API.Test."} {
		if ports, ok := f.Resolve(t.Context(), name); !ok || !slices.Equal(ports, []uint16{80, 443, 8080, 8443}) {
			t.Errorf("%s: got %v, %v, want the four ports", name, ports, ok)
		}
	}
	for _, name := range []string{"other.test", "api.test.other.test", "api.test..", "api.test\x00.other.test", "api%2etest", "\u0430pi.test", "xn--pi-6kc.test", "203.0.113.7", ""} {
		if _, ok := f.Resolve(t.Context(), name); ok {
			t.Errorf("%q resolves", name)
		}
	}
	wantClosed(t, f.connect("203.0.113.7", 443))
	f.wantCount("egress.connect  denied "+ruleHostName, 1)

	ech := f.trust("other.test")
	ech.EncryptedClientHelloConfigList = echConfig("api.test")
	for _, port := range []uint16{443, 8443} {
		for _, cfg := range []*tls.Config{f.trust("other.test"), {InsecureSkipVerify: true}, ech} {
			conn := tls.Client(f.connect("api.test", port), cfg)
			io.WriteString(conn, "GET / HTTP/1.1\r\nHost: api.test\r\n\r\n")
			if got := wantClosed(t, conn); got != "" && !strings.Contains(got, "server name (SNI) must be api.test") {
				t.Errorf("server name %q: got %q, want a refusal", cfg.ServerName, got)
			}
		}
	}
	f.wantCount("egress.connect api.test denied "+ruleServerName, 4)
	f.wantCount("egress.connect api.test denied "+ruleECH, 2)
	for _, url := range []string{"http://api.test/", "http://api.test:8080/"} {
		f.do(f.client(false), "GET "+url, 403, "Host header must be api.test", "Host", "other.test")
	}
	conn := f.connect("api.test", 443)
	io.WriteString(conn, "SSH-2.0-client\r\n")
	wantClosed(t, conn)
	f.wantCount("egress.connect api.test denied "+ruleNotHTTP, 1)
	if _, _, received := f.seen(); len(received) != 0 {
		t.Fatalf("%d requests arrived, want none", len(received))
	}

	f.do(f.client(false), "GET http://api.test:8080/", 200, "ok")
	for _, url := range []string{"https://api.test/", "https://API.test:8443/"} {
		if r := f.do(f.client(true), "GET "+url, 200, "ok"); r.TLS.PeerCertificates[0].CheckSignatureFrom(f.ca.cert) != nil {
			t.Errorf("%s: TLS was terminated, want the server's own certificate", url)
		}
	}
}

func TestSandbox08Rebinding(t *testing.T) {
	f := newFixture(t)
	f.answers = [][]string{{"203.0.113.7"}, {"10.0.0.1"}}
	f.open(permitAPI)
	f.do(f.client(true), "GET https://api.test/", 502, "cannot connect")
	f.do(f.client(true), "GET https://api.test/", 403, "no public address")
	if resolved, dialed, _ := f.seen(); len(resolved) != 2 || !slices.Equal(dialed, []string{"203.0.113.7:443"}) {
		t.Errorf("resolved %v and dialed %v, want one lookup per connection and only the public address", resolved, dialed)
	}
}

func TestSandbox09DNSExfiltration(t *testing.T) {
	f := newFixture(t).open(permitAPI)
	for i := range 1000 {
		if _, ok := f.Resolve(t.Context(), fmt.Sprintf("data%d.other.test", i)); ok {
			t.Fatal("a denied name resolves")
		}
	}
	if _, ok := f.Resolve(t.Context(), "api.test"); !ok {
		t.Error("denials keep an allowed name from resolving")
	}
	omitted, _ := f.take()
	if got := (&kind.SampleBody{Flows: f.flows, Omitted: omitted}).Denials(); got != 1000 {
		t.Errorf("got %d denials, want 1000", got)
	}
	if resolved, _, _ := f.seen(); len(resolved) != 0 {
		t.Errorf("the resolver was asked about %v", resolved)
	}
}

func TestOtherProtocols(t *testing.T) {
	f := newFixture(t)
	f.serveTCP("db.test:5432", greetAndEcho)
	conn := f.open(permitDB).connect("db.test", 5432)
	wantRead(t, conn, "ready\n")
	io.WriteString(conn, "\x00\x00\x00\x08query")
	conn.(*net.TCPConn).CloseWrite()
	if got := wantClosed(t, conn); got != "\x00\x00\x00\x08query" {
		t.Errorf("got %q after a half-close, want the echo", got)
	}

	f.Update(f.policy(permitDB, forbidDelete), f.facts)
	conn = f.connect("db.test", 5432)
	io.WriteString(conn, "delete / HTTP/1.0\r\n\r\n")
	wantClosed(t, conn)
	f.wantCount("egress.connect db.test denied "+ruleNotHTTP, 1)
	if _, dialed, _ := f.seen(); len(dialed) != 1 {
		t.Errorf("dialed %v, want no connection around the request rule", dialed)
	}
}

func TestSandbox11PolicyChange(t *testing.T) {
	f := newFixture(t)
	f.serveTCP("db.test:5432", greetAndEcho)
	f.serveHTTP("api.test:443", func(w http.ResponseWriter, r *http.Request) { echoWebSocket(w, "ready\n") })
	f.open(permitDB, permitAPI)
	echo := func(conn io.ReadWriter) {
		t.Helper()
		io.WriteString(conn, "ping")
		wantRead(t, conn, "ping")
	}
	db, passed := f.connect("db.test", 5432), f.upgrade("https://api.test/live", "")
	wantRead(t, db, "ready\n")
	wantRead(t, passed, "ready\n")

	// A new request rule cuts a connection whose requests the gateway cannot see.
	f.Update(f.policy(permitDB, permitAPI+` when { context.path == "/live" }`), f.facts)
	wantClosed(t, passed)
	inspected := f.upgrade("https://api.test/live", "")
	wantRead(t, inspected, "ready\n")
	echo(inspected)

	f.Update(f.policy(permitDB, permitAPI+` when { context.path == "/other" }`), f.facts)
	wantClosed(t, inspected)
	echo(db)

	f.facts.Guards = []string{`@id("no-db") forbid (principal, action, resource == Resource::"db.test");`}
	f.Update(f.policy(permitDB), f.facts)
	io.WriteString(db, "late")
	if got := wantClosed(t, db); got != "" {
		t.Errorf("got %q after the cut", got)
	}
	f.wantCount("egress.connect api.test cut "+ruleNotHTTP, 1)
	f.wantCount("egress.request api.test cut", 1)
	f.wantCount("egress.connect db.test cut guard:", 1)
}

func TestSandbox11ConnectionsDuringTheChange(t *testing.T) {
	f := newFixture(t)
	f.serveTCP("db.test:5432", greetAndEcho)
	f.open(permitDB)
	next := f.policy()
	var wg sync.WaitGroup
	for i := range 40 {
		if i == 20 {
			wg.Go(func() { f.Update(next, f.facts) })
		}
		conn := f.connect("db.test", 5432)
		io.WriteString(conn, "ping")
		wg.Go(func() { wantClosed(t, conn) })
	}
	wg.Wait()
	allowed := f.total("egress.connect db.test allowed").Count
	f.wantCount("egress.connect db.test cut", allowed)
	f.wantCount("egress.connect db.test denied", 40-allowed)
	for _, flow := range f.flows {
		if (flow.Outcome == kind.FlowAllowed) != (flow.Epoch == 1) {
			t.Errorf("got %+v, want allowed by epoch 1 or refused by epoch 2", flow)
		}
	}
}

func TestConnectionLimit(t *testing.T) {
	f := newFixture(t)
	f.serveTCP("db.test:5432", greetAndEcho)
	f.open(permitDB).connections.Add(MaxConnections - 1)
	wantRead(t, f.connect("db.test", 5432), "ready\n")
	wantClosed(t, f.connect("db.test", 5432))
	f.wantCount("egress.connect db.test denied "+ruleLimit, 1)
}

func TestSettingsErrors(t *testing.T) {
	for want, s := range map[string]Settings{
		"allow_networks":     {AllowNetworks: []string{"10.0.0.1"}},
		"not a DNS name":     {Hosts: map[string]string{"10.0.0.1": "10.0.0.1"}},
		"not an address":     {Hosts: map[string]string{"api.test": "other.test:80"}},
		"from 1 to 65535":    {Hosts: map[string]string{"api.test:0": "10.0.0.1"}},
		"listed twice":       {Hosts: map[string]string{"api.test": "10.0.0.1", "API.test.": "10.0.0.2"}},
		"no PEM certificate": {CAFiles: []string{"gateway.go"}},
		"inference_url":      {InferenceURL: "gateway:4000"},
	} {
		if _, err := New(Config{Settings: s}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// FuzzSniff checks that sniffing ends, and leaves every byte for the relay.
func FuzzSniff(f *testing.F) {
	var hello bytes.Buffer
	client, server := net.Pipe()
	go tls.Client(client, &tls.Config{ServerName: "api.test"}).Handshake()
	checkHello(bufio.NewReader(io.TeeReader(server, &hello)), "api.test")
	server.Close()
	for _, seed := range []string{hello.String(), "\x16\x03\x01\x00\x01", "GET / HTTP/1.1\r\n", "PRI * HTTP/2.0", "GET http", "GET hello\r\n", "\x00"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := bufio.NewReaderSize(bytes.NewReader(data), bufferSize)
		p, err := sniff(r)
		if err != nil && len(data) >= 32 {
			t.Errorf("undecided after %d bytes", len(data))
		}
		if p == protocolTLS && checkHello(r, "api.test") == nil && checkHello(r, "other.test") == nil {
			t.Error("one hello passes for two names")
		}
		if rest, _ := io.ReadAll(r); !bytes.Equal(rest, data) {
			t.Errorf("%d of %d bytes are left", len(rest), len(data))
		}
	})
}
