package egress

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestSandbox10RequestPolicy(t *testing.T) {
	for _, c := range []struct {
		base  string
		proto int
	}{{"http://api.test", 1}, {"https://api.test", 1}, {"https://api.test", 2}} {
		f := newFixture(t)
		echo := func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, r.RequestURI+" "+r.Header.Get("X-Http-Method-Override")+r.Header.Get("Upgrade")+"end")
		}
		f.serveHTTP("api.test:80", echo)
		f.serveHTTP("api.test:443", echo)
		f.open(permitAPI+` when { context.method == "GET" && context.path like "/v1/*" }`, `forbid (principal, action in Action::"egress", resource) when { context.path like "/v1/admin*" }`)
		client := f.client(c.proto == 2)

		if r := f.do(client, "GET "+c.base+"/v1/a?b=1;c", 200, "/v1/a?b=1;c end", "X-HTTP-Method-Override", "DELETE"); r.ProtoMajor != c.proto {
			t.Errorf("got %s, want HTTP/%d", r.Proto, c.proto)
		}
		f.do(client, "GET "+c.base+"/v2/..//v1/%61/@scope%2fname", 200, "/v1/a/@scope%2Fname end")
		if r := f.do(client, "POST "+c.base+"/v1/a body", 403, "no policy permits egress.request POST api.test:"); r.Header.Get("Creto-Egress") != "denied" {
			t.Errorf("got headers %v, want Creto-Egress: denied", r.Header)
		}
		f.do(client, "GET "+c.base+"/v1/%2e%2e/v2", 403, "no policy permits")
		f.do(client, "GET "+c.base+"/v1//%61dmin", 403, "forbidden by policy p1")
		f.do(client, "GET "+c.base+"/v1/..%2fv2", 403, "encoded dot segment")
		f.do(client, "get "+c.base+"/v1/a", 403, "upper-case")
		f.do(client, "GET "+c.base+"/v1/a", 403, "Host header", "Host", "other.test")
		f.do(client, "GET "+c.base+"/v1/a", 403, "Host header", "Host", "api.test:81")
		f.do(client, "CONNECT "+c.base, 403, "CONNECT is not allowed")
		if _, _, received := f.seen(); len(received) != 2 {
			t.Errorf("%d requests arrived, want 2", len(received))
		}
		f.wantCount("egress.connect api.test allowed", 1)
		f.wantCount("egress.request api.test allowed p0", 2)
		f.wantCount("egress.request api.test denied", 8)
		if c.proto == 1 {
			f.do(client, "GET "+c.base+"/v1/a", 200, "/v1/a end", "Connection", "Upgrade", "Upgrade", "h2c")
		}
	}
}

func TestSandbox10WebSocket(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", func(w http.ResponseWriter, r *http.Request) { echoWebSocket(w, "") })
	f.open(permitAPI + ` when { !context.websocket || context.path == "/live" }`)
	socket := f.upgrade("https://api.test/live", "")
	io.WriteString(socket, "ping")
	wantRead(t, socket, "ping")
	f.do(f.client(false), "GET https://api.test/other", 403, "no policy permits", "Connection", "Upgrade", "Upgrade", "WebSocket")
}

// A gRPC call needs HTTP/2 on both sides, both directions at once, and trailers.
func TestStreamsAndTrailers(t *testing.T) {
	for _, url := range []string{"https://api.test/", "http://api.test/"} {
		f := newFixture(t)
		echo := func(w http.ResponseWriter, r *http.Request) {
			for lines := bufio.NewScanner(r.Body); lines.Scan(); w.(http.Flusher).Flush() {
				io.WriteString(w, r.Proto+" "+lines.Text())
			}
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		}
		f.serveHTTP("api.test:80", echo)
		f.serveHTTP("api.test:443", echo)
		client := f.open(permitAPI, forbidDelete).client(true)
		protocols := new(http.Protocols)
		protocols.SetHTTP2(true)
		protocols.SetUnencryptedHTTP2(true)
		client.Transport.(*http.Transport).Protocols = protocols

		body, send := io.Pipe()
		go io.WriteString(send, "one\n")
		resp := must(client.Post(url, "application/grpc", body))
		wantRead(t, resp.Body, "HTTP/2.0 one")
		io.WriteString(send, "two\n")
		wantRead(t, resp.Body, "HTTP/2.0 two")
		send.Close()
		if wantClosed(t, resp.Body); resp.Trailer.Get("Grpc-Status") != "0" {
			t.Errorf("%s: got trailers %v, want Grpc-Status", url, resp.Trailer)
		}
	}
}

func TestUnverifiedServerGetsNoRequest(t *testing.T) {
	f := newFixture(t)
	f.mapTo("api.test:443", f.serveHTTP("other.test:443", nil).Listener)
	f.open(permitAPI, forbidDelete).do(f.client(true), "GET https://api.test/", 502, "cannot verify the certificate of api.test")
	if _, _, received := f.seen(); len(received) != 0 {
		t.Errorf("the server got %d requests, want none", len(received))
	}
}

func TestEachSandboxHasItsOwnAuthority(t *testing.T) {
	one, other := newFixture(t).open(), newFixture(t).open()
	if err := tls.Client(one.connect("api.test", 443), other.trust("api.test")).Handshake(); err == nil {
		t.Error("one sandbox trusts another's authority")
	}
}

// approver answers Hooks.Approve from a channel, and reports each call.
type approver struct {
	asked   chan *cretov1.ApproveEgressRequest
	answers chan string
}

func newApprover(f *fixture, soft string) *approver {
	a := &approver{make(chan *cretov1.ApproveEgressRequest, 16), make(chan string, 16)}
	f.soft = []string{soft}
	f.hooks.Approve = func(ctx context.Context, req *cretov1.ApproveEgressRequest) (*cretov1.ApproveEgressResponse, error) {
		a.asked <- req
		select {
		case state := <-a.answers:
			return &cretov1.ApproveEgressResponse{Approved: state == "executed", State: state, RequestId: 42}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return a
}

func TestApprovalOfARequestCoversOneRequest(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", nil)
	a := newApprover(f, forbidDelete)
	client := f.open(permitAPI).client(true)
	f.do(client, "GET https://api.test/a", 200, "ok")

	a.answers <- "pending"
	if r := f.do(client, "DELETE https://api.test/a?token=1", 403, "approval request 42"); r.Header.Get("Creto-Approval-Request") != "42" {
		t.Errorf("got headers %v, want the request's number", r.Header)
	}
	want := `{"effect":"write","host":"api.test","isolation":"userspace-kernel","method":"DELETE","path":"/a","port":443,"sandbox":7,"scheme":"https","template":"python","websocket":false}`
	if got := <-a.asked; got.GetAction() != "egress.request" || got.GetResource() != "api.test" || got.GetParameters() != want {
		t.Errorf("got %v, want the parameters %s", got, want)
	}
	a.answers <- "executed"
	f.do(client, "DELETE https://api.test/a", 200, "ok")
	a.answers <- "denied"
	f.do(client, "DELETE https://api.test/a", 403, "request 42 is denied")
	f.wantCount("egress.request api.test needs_approval s0", 1)
	f.wantCount("egress.request api.test denied s0", 1)
	f.wantCount("egress.request api.test allowed", 2)
}

func TestApprovalOfAConnectionCoversTheEndpoint(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", nil)
	f.serveTCP("db.test:5432", greetAndEcho)
	a := newApprover(f, `forbid (principal, action in Action::"egress", resource)`)
	f.open(permitAPI, permitDB)
	if _, ok := f.Resolve(t.Context(), "api.test"); !ok {
		t.Fatal("the name does not resolve")
	}
	client := f.client(true)
	a.answers <- "pending"
	f.do(client, "GET https://api.test/", 403, "approval request 42")
	a.answers <- "executed"
	f.do(client, "GET https://api.test/", 200, "ok")
	f.do(f.client(true), "POST https://api.test/other", 200, "ok")
	<-a.asked
	<-a.asked

	held := []net.Conn{f.connect("db.test", 5432), f.connect("db.test", 5432)}
	if got := <-a.asked; !strings.Contains(got.GetParameters(), `"port":5432`) {
		t.Errorf("got %v, want a request for the database", got)
	}
	a.answers <- "executed"
	for _, conn := range held {
		wantRead(t, conn, "ready\n")
	}
	// The approval survives a change of the hard policies, but not of the soft ones.
	f.Update(f.policy(permitDB), f.facts)
	io.WriteString(held[0], "ping")
	wantRead(t, held[0], "ping")
	f.soft = append(f.soft, `forbid (principal, action == Action::"pay", resource)`)
	f.Update(f.policy(permitDB), f.facts)
	wantClosed(t, held[0])
	if len(a.asked) != 0 {
		t.Errorf("asked %d more times, want none", len(a.asked))
	}
}

func TestApprovalDoesNotBeatALaterForbid(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", nil)
	a := newApprover(f, forbidDelete)
	f.open(permitAPI)
	next := f.policy(permitAPI, forbidDelete)
	go func() {
		<-a.asked
		f.Update(next, f.facts)
		a.answers <- "executed"
	}()
	f.do(f.client(true), "DELETE https://api.test/a", 403, "forbidden by policy p1")
}

// The egress guide recommends this forbid against domain fronting.
func TestForbidForcesInspection(t *testing.T) {
	const scope = `(principal, action in Action::"egress", resource == Resource::"api.test")`
	for rule, status := range map[string]int{
		"permit " + scope + ` when { context.scheme == "https" }`:   http.StatusOK,
		"forbid " + scope + ` unless { context.scheme == "https" }`: http.StatusForbidden,
	} {
		f := newFixture(t)
		f.serveHTTP("api.test:443", nil)
		f.open("permit "+scope, rule)
		f.do(f.client(false), "GET https://api.test/", http.StatusOK, "ok")
		f.do(f.client(false), "GET https://api.test/", status, "", "Host", "other.test")
	}
}
