package egress

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/sandbox/egress/effect"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/kind"
)

// A repository is the one that a run has cloned.
type repository struct {
	endpoint
	url *url.URL
}

// parseRepository returns nil for an invalid URL.
func parseRepository(text string) *repository {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" {
		return nil
	}
	at, err := parseAuthority(u.Host)
	if err != nil {
		return nil
	}
	if at.port == 0 {
		at.port = 443
	}
	return &repository{at, u}
}

// is returns false for a nil repository.
func (r *repository) is(at endpoint, path string) bool {
	return r != nil && r.endpoint == at && gitwire.Normalize(r.url.EscapedPath()) == gitwire.Normalize(path)
}

// SetRepository notes the run's repository, and reports whether it did. Only the first valid URL counts.
func (s *Session) SetRepository(text string) bool {
	r := parseRepository(text)
	return r != nil && s.repository.CompareAndSwap(nil, r)
}

func (s *Session) isRunRepository(at endpoint, path string) bool {
	return s.repository.Load().is(at, path)
}

// classify sets the effect of a request, and the repository of a git or LFS request.
func (s *Session) classify(req *http.Request, q *question) {
	q.effect = effect.Of(req, q.host, q.path)
	if gitwire.InAPI(q.host, q.path) {
		return
	}
	if path, service := gitwire.Classify(req, q.path); service != "" {
		q.repository = gitwire.Normalize(path)
		return
	}
	path, upload := gitwire.ClassifyLFS(req, q.path)
	if path == "" || q.effect == effect.MoveRef || q.websocket {
		return
	}
	q.repository = gitwire.Normalize(path)
	if !upload { // serveUpload knows whether an upload belongs to an allowed push
		q.effect = effect.Read
	}
}

// Forge returns a client for the API of the run's repository. Its requests are the node's own, so
// the egress policy does not have to permit the API. The run must still be allowed to fetch the
// repository, and to use its secret.
func (s *Session) Forge() (*forge.Client, error) { return s.forgeOf(s.repository.Load()) }

func (s *Session) forgeOf(r *repository) (*forge.Client, error) {
	fetch := question{
		action: kind.ActionRequest, endpoint: r.endpoint, scheme: "https", method: http.MethodGet, effect: effect.Read,
		path: r.url.JoinPath(gitwire.InfoRefs).EscapedPath(), repository: gitwire.Normalize(r.url.EscapedPath()),
	}
	i := slices.IndexFunc(s.secrets, func(l *lease) bool { return l.Git && l.Matches(r.host, r.port, fetch.method, fetch.path) })
	if i < 0 {
		return nil, fmt.Errorf("the run has no git secret for %s; pass one with --secret", r.url)
	}
	l := s.secrets[i]
	if l.API == "" {
		return nil, fmt.Errorf("secret %s is not for the API of %s; an operator can add api: github, gitlab or gitea to it", l.Name, r.host)
	}
	return forge.New(l.API, r.url, s.hostTransport(), l.Name, func(ctx context.Context) ([]byte, error) { return s.forgeToken(ctx, l, fetch) })
}

// hostTransport returns a transport for the node's own requests to a git host.
func (s *Session) hostTransport() http.RoundTripper {
	transport := outproxy.New(&http.Transport{TLSClientConfig: &tls.Config{RootCAs: s.gateway.pool()}, DialContext: s.dialForge, IdleConnTimeout: idleTimeout})
	context.AfterFunc(s.ctx, transport.CloseIdleConnections)
	return transport
}

// forgeToken decides and counts one use of a secret for the API.
func (s *Session) forgeToken(ctx context.Context, l *lease, fetch question) ([]byte, error) {
	r := s.rules.Load()
	if _, no := r.decide(fetch, nil); no != nil {
		return nil, no
	}
	policies, no := l.check(r)
	if no != nil {
		return nil, no
	}
	use := l.question()
	use.endpoint = fetch.endpoint
	if s.ctx.Err() != nil || s.meter.allow(ctx, r.flow(use, kind.FlowAllowed, policies)) != nil {
		return nil, errEnded
	}
	value, err := l.Value(ctx)
	if err != nil { // its text is about the node's files and servers
		return nil, fmt.Errorf("the node cannot read secret %s", l.Name)
	}
	return value, nil
}

func (s *Session) dialForge(ctx context.Context, _, address string) (net.Conn, error) {
	to, err := parseAuthority(address)
	if err != nil {
		return nil, err
	}
	conn, no := s.gateway.dial(ctx, to)
	if no != nil {
		return nil, no
	}
	return conn, nil
}
