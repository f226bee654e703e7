package egress

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/egress/target"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	maxHeaderBytes = 64 << 10
	idleTimeout    = 2 * time.Minute
)

// net/http's messages can quote headers, which can hold secrets.
var discardLog = log.New(io.Discard, "", 0)

// methodOverrides are headers with which some servers run another method than the one that was decided.
var methodOverrides = []string{"X-Http-Method", "X-Http-Method-Override", "X-Method-Override"}

// A proxy serves the HTTP requests of one connection.
type proxy struct {
	*connection
	scheme  string
	secrets []*lease // that this endpoint can receive
	// Without TLS, a host gets the HTTP version that the guest has used.
	transport, h2c http.RoundTripper
	// proxyCredentials is set if each request carries them. A proxy's error page can quote a request.
	proxyCredentials string
}

// proxy serves HTTP/1 and HTTP/2 until the connection ends.
func (c *connection) proxy(secure bool) {
	p := &proxy{connection: c, scheme: "http"}
	for _, l := range c.session.secrets {
		if l.covers(c.endpoint) {
			p.secrets = append(p.secrets, l)
		}
	}
	if g := c.session.gateway; !secure && g.proxied(c.endpoint) { // most proxies refuse a tunnel to port 80
		p.proxyCredentials = g.outbound.Credentials()
		p.transport = g.outbound.Relay(p.newTransport(true))
	} else {
		p.transport = p.newTransport(false)
	}
	h2c := p.newTransport(false)
	h2c.Protocols = new(http.Protocols)
	h2c.Protocols.SetUnencryptedHTTP2(true)
	p.h2c = h2c

	conns := make(chan net.Conn, 1)
	if secure {
		p.scheme = "https"
		conns <- tls.Server(c, &tls.Config{NextProtos: []string{"h2", "http/1.1"}, GetCertificate: p.certificate})
	} else {
		conns <- c
	}
	server := &http.Server{
		Handler: p, Protocols: new(http.Protocols), BaseContext: func(net.Listener) context.Context { return c.ctx }, ErrorLog: discardLog,
		ReadHeaderTimeout: greetingTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes, DisableGeneralOptionsHandler: true,
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	_ = server.Serve(&listener{c, conns})
}

func (p *proxy) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	ca, err := p.session.ca()
	if err != nil {
		return nil, err
	}
	return ca.issue(p.host)
}

func (p *proxy) scrubs() bool { return len(p.secrets) > 0 || p.proxyCredentials != "" }

// newTransport returns a transport whose connections end with the guest's. It follows no redirect.
// With toProxy, it connects to the outbound proxy instead of the host.
func (p *proxy) newTransport(toProxy bool) *http.Transport {
	g := p.session.gateway
	t := &http.Transport{
		ForceAttemptHTTP2: true, TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: idleTimeout, ExpectContinueTimeout: time.Second,
		MaxResponseHeaderBytes: 1 << 20, TLSClientConfig: &tls.Config{RootCAs: g.pool()},
		DisableCompression: !p.scrubs(), // otherwise the transport decompresses, for the scrubber
	}
	t.DialContext = func(_ context.Context, network, address string) (conn net.Conn, err error) {
		var no *refusal
		switch {
		case p.host == InferenceHost:
			conn, err = g.cfg.Dial(p.ctx, network, address)
		case toProxy:
			conn, no = g.dialProxy(p.ctx, p.endpoint, false)
		default:
			conn, no = g.dial(p.ctx, p.endpoint)
		}
		if no != nil {
			err = no
		}
		if err != nil {
			return nil, err
		}
		return &hostConn{conn, context.AfterFunc(p.ctx, func() { conn.Close() })}, nil
	}
	return t
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if p.session.isToolHook(p.endpoint) {
		p.session.hooks.ToolHook.ServeHTTP(w, hook.WithGatewayServers(req, p.session.gatewayServers()))
	} else if p.refusal != nil {
		w.Header().Set("Connection", "close") // so that a retry gets a new decision
		p.refusal.write(w)
	} else if no := p.serve(w, req); no != nil {
		no.write(w)
	}
}

func (p *proxy) serve(w http.ResponseWriter, req *http.Request) *refusal {
	s := p.session
	q, no := p.parse(req)
	defer s.requests.Add(-1)
	if s.requests.Add(1) > MaxRequests && no == nil {
		no = deny(ruleLimit, "the sandbox has %d requests in progress; retry when one has ended", MaxRequests)
		no.status = http.StatusTooManyRequests
	}
	if no != nil {
		s.refuse(s.rules.Load(), q, no)
		return no
	}
	if gitwire.MayPush(req, q.path) {
		return p.servePush(w, req, q)
	}
	if s.isRun() {
		if upload := gitwire.ReadLFSUpload(req, q.path); upload != nil {
			return p.serveUpload(w, req, q, upload)
		}
	}
	return p.forward(w, req, q)
}

// forward decides a valid request, and sends it to its host.
func (p *proxy) forward(w http.ResponseWriter, req *http.Request, q question) *refusal {
	s := p.session
	g, no := s.authorize(req.Context(), q)
	if no != nil {
		return no
	}
	out := p.outgoing(req, q)
	used, values, no := p.inject(out, g.rules, q)
	if no != nil {
		return no
	}
	defer s.watch(g.rules, &watch{q, func(r *rules) *refusal {
		for _, l := range used {
			if _, no := l.check(r); no != nil {
				return no
			}
		}
		return g.check(r)
	}, p.cancel})()
	if q.push != nil && s.isRun() {
		execution, no := s.authorizePush(req.Context(), q)
		if no == nil {
			no = s.sendObjects(req.Context(), q, execution)
		}
		if no != nil {
			s.refuse(g.rules, q, no)
			return no
		}
		var connected atomic.Bool
		trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
		w, out = &q.push.Reply, out.WithContext(httptrace.WithClientTrace(out.Context(), trace))
		out.Header.Del("Accept-Encoding") // the report must be readable
		defer func() { s.reportPush(q, execution, !connected.Load()) }()
	}
	record, no := s.recordWrite(req, q, g)
	if no != nil {
		s.refuse(g.rules, q, no)
		return no
	}
	defer record.report()
	if s.meter.allow(req.Context(), g.rules.flow(q, kind.FlowAllowed, g.policies)) != nil {
		return errEnded
	}

	rp := &httputil.ReverseProxy{
		Transport: p.transport, FlushInterval: -1, ErrorLog: discardLog,
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.RawQuery = req.URL.RawQuery },
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) {
			no = p.explain(err)
			s.refuse(g.rules, q, no)
		},
	}
	if req.ProtoMajor == 2 && out.URL.Scheme == "http" && p.host != InferenceHost {
		rp.Transport = p.h2c
	}
	rp.Transport = record.observe(rp.Transport)
	if p.scrubs() {
		w = &scrubbingWriter{w, values}
		rp.ModifyResponse = func(resp *http.Response) error {
			if no := refusedSecret(q, used, resp.StatusCode); no != nil {
				return no
			}
			if len(used) > 0 {
				s.noteSource(q, resp.StatusCode)
			}
			if len(used) > 0 && gitwire.IsLFSBatch(q.path) {
				if no := removeLFSCredentials(resp, q.host); no != nil {
					return no
				}
			}
			return values.scrubResponse(resp)
		}
	}
	w.Header()["Content-Type"] = nil // or the server would guess one that the host did not send
	rp.ServeHTTP(w, out)
	return no
}

var errEnded = failure(http.StatusBadGateway, "the connection has ended")

// parse returns the question about a request, as far as the request is valid.
func (p *proxy) parse(req *http.Request) (question, *refusal) {
	q := question{action: kind.ActionRequest, endpoint: p.endpoint, scheme: p.scheme}
	if !methodSyntax.MatchString(req.Method) {
		return q, deny(ruleMethod, "the method must have at most 16 upper-case letters")
	}
	if q.method = req.Method; q.method == http.MethodConnect {
		return q, deny(ruleMethod, "CONNECT is not allowed; connect to the host by its name")
	}
	if named, err := parseAuthority(req.Host); err != nil || named.host != p.host || named.port != 0 && named.port != p.port {
		return q, deny(ruleHostHeader, "the Host header must be %s on this connection", p.host)
	}
	var err error
	if q.path, err = target.Path(req.URL.EscapedPath()); err != nil {
		return q, deny(rulePath, "%v", err)
	}
	if p.host == InferenceHost && !strings.HasPrefix(q.path, "/v1/") && !p.session.isMCP(q) {
		return q, deny(ruleInference, "the inference gateway's paths start with /v1/")
	}
	q.websocket = strings.EqualFold(req.Header.Get("Upgrade"), "websocket")
	p.session.classify(req, &q)
	if p.host == InferenceHost && p.session.isRun() {
		return q, p.session.checkRunKey(req.Header)
	}
	return q, nil
}

// outgoing returns the request that was decided.
func (p *proxy) outgoing(req *http.Request, q question) *http.Request {
	out := req.Clone(req.Context())
	out.Trailer = req.Trailer // the server fills it in at the end of the body
	out.URL = &url.URL{Scheme: p.scheme, Host: p.endpoint.String(), RawPath: q.path}
	out.Host = p.host
	if strings.Contains(req.Host, ":") {
		out.Host = out.URL.Host
	}
	if base := p.session.gateway.inference; p.host == InferenceHost {
		if p.session.isMCP(q) {
			base = p.session.gateway.clusterURL()
		}
		p.session.nameGatewayTools(out.Header)
		out.URL, out.Host = &url.URL{Scheme: base.Scheme, Host: base.Host, RawPath: base.EscapedPath() + q.path}, base.Host
	}
	out.URL.RawQuery = req.URL.RawQuery
	out.URL.Path, _ = url.PathUnescape(out.URL.RawPath) // the normal form is valid
	for _, name := range methodOverrides {
		out.Header.Del(name)
	}
	if !q.websocket { // after any other upgrade, such as h2c, requests would pass undecided
		out.Header.Del("Upgrade")
	}
	return out
}

// explain describes a failed round trip without the error's text, which can quote the response.
func (p *proxy) explain(err error) *refusal {
	if no, ok := errors.AsType[*refusal](err); ok {
		return no
	}
	if e, ok := errors.AsType[*outproxy.Error](err); ok {
		return failure(http.StatusBadGateway, "%s: %v", p.endpoint, e)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return failure(http.StatusBadGateway, "cannot verify the certificate of %s; an operator can add its authority to egress.ca_files", p.host)
	}
	return failure(http.StatusBadGateway, "no valid response from %s", p.endpoint)
}

// hostConn is a connection that ends with the guest's.
type hostConn struct {
	net.Conn
	release func() bool
}

func (c *hostConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (c *hostConn) CloseWrite() error { return closeWrite(c.Conn) }

// listener hands one connection to an http.Server, and fails when that connection has ended.
type listener struct {
	guest *connection
	conns chan net.Conn
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.guest.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error   { return nil }
func (l *listener) Addr() net.Addr { return l.guest.LocalAddr() }
