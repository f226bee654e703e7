package egress

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/publicaddr"
)

// proxyLookupTimeout is short, because a host behind a proxy may get no answer for outside names.
const proxyLookupTimeout = time.Second

// localName matches names that are never public, and that a proxy would look up in its own network.
var localName = regexp.MustCompile(`^[^.]+$|\.(localhost|localdomain|local|internal|arpa)$`)

// proxied reports whether connections to an endpoint go through the outbound proxy.
func (g *Gateway) proxied(to endpoint) bool {
	_, mapped := g.mapping(to)
	return !mapped && to.host != InferenceHost && g.outbound.Serves(to.String())
}

// ImageTransport returns the transport for image pulls through the outbound proxy, or nil without one.
// It trusts CAFiles, because the proxy may inspect TLS.
func (s Settings) ImageTransport() (http.RoundTripper, error) {
	g, err := New(Config{Settings: s})
	if err != nil || g.outbound == nil {
		return nil, err
	}
	return g.outbound.Apply(outproxy.New(&http.Transport{
		DialContext: g.cfg.Dial, TLSClientConfig: &tls.Config{RootCAs: g.pool()}, TLSHandshakeTimeout: greetingTimeout, IdleConnTimeout: idleTimeout,
	})), nil
}

// dialProxy connects to the outbound proxy, and with tunnel through it. The proxy picks the address,
// so all that the node finds must be allowed. A name that only the proxy can resolve is left to it.
func (g *Gateway) dialProxy(ctx context.Context, to endpoint, tunnel bool) (net.Conn, *refusal) {
	lookup, cancel := context.WithTimeout(ctx, proxyLookupTimeout)
	defer cancel()
	ips, _ := g.cfg.Resolve(lookup, "ip", to.host)
	private := func(ip netip.Addr) bool { return !publicaddr.Allowed(ip, g.networks) }
	if slices.ContainsFunc(ips, private) || len(ips) == 0 && localName.MatchString(to.host) {
		return nil, deny(rulePrivateAddress, "%s is not a public host; an operator can allow it with egress.allow_networks or egress.hosts", to.host)
	}
	if len(ips) == 0 {
		g.unchecked.Do(func() {
			slog.Warn("the node cannot resolve a host, so egress.proxy must refuse private addresses itself", "host", to.host)
		})
	}
	conn, err := g.cfg.Dial(ctx, "tcp", g.outbound.Address())
	if err == nil && tunnel {
		conn, err = g.outbound.Tunnel(ctx, conn, to.String(), g.pool())
	}
	if err != nil {
		return nil, failure(http.StatusBadGateway, "%s: %v", to, g.outbound.Explain(err))
	}
	return conn, nil
}
