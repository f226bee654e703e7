package notify

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/publicaddr"
)

const (
	// proxyLookupTimeout is short because DNS in a closed network may drop queries for outside names.
	proxyLookupTimeout = 2 * time.Second
	tunnelTimeout      = 15 * time.Second
	maxProxyResponse   = 64 << 10
)

// Proxy is the operator's HTTP proxy. Errors enter a tenant's log, so they never name it.
type Proxy struct {
	URL *url.URL
	// Credentials returns "USER:PASSWORD" for Basic authentication. It is nil if none is needed.
	Credentials func() (string, error)
	TLS         *tls.Config // for an https:// URL; nil trusts the system's roots
}

// qualifiedName excludes what a proxy could read as an internal address although this process does
// not, such as "2130706433", "0x7f.1" or a single label.
var qualifiedName = regexp.MustCompile(`^([a-z0-9_-]+\.)+[a-z][a-z0-9-]*$`)

// dialWithProxy connects directly to the networks in Allow, and through the proxy to everything else.
// The proxy gets the name, because its rules use names and this node may have no outside DNS.
func (d *Dialer) dialWithProxy(ctx context.Context, host, port string) (net.Conn, error) {
	lookup, cancel := context.WithTimeout(ctx, proxyLookupTimeout)
	ips, _ := d.resolve(lookup, host) // the proxy may know a name that this node does not
	cancel()
	listed := slices.DeleteFunc(slices.Clone(ips), func(ip netip.Addr) bool {
		return !slices.ContainsFunc(d.Allow, func(p netip.Prefix) bool { return p.Contains(ip.Unmap().WithZone("")) })
	})
	if len(listed) > 0 {
		return d.dialFirst(ctx, host, listed, port)
	}
	_, notAddress := netip.ParseAddr(host)
	name := strings.TrimSuffix(strings.ToLower(host), ".")
	if notAddress != nil && (!qualifiedName.MatchString(name) || strings.HasSuffix(name, ".localhost")) ||
		slices.ContainsFunc(ips, func(ip netip.Addr) bool { return !publicaddr.Allowed(ip, nil) }) {
		return nil, fmt.Errorf("%s %w", host, errForbiddenAddress)
	}
	return d.tunnel(ctx, net.JoinHostPort(host, port))
}

// tunnel opens a CONNECT tunnel to address.
func (d *Dialer) tunnel(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, tunnelTimeout)
	defer cancel()
	u := d.Proxy.URL
	defaultPort := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	conn, err := d.Dial(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort)))
	if err != nil {
		return nil, errors.New("cannot connect to the HTTP proxy; an operator can check channels.proxy in node.yaml")
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	tunnel, err := d.Proxy.connect(ctx, conn, address)
	if !stop() {
		err = fmt.Errorf("the HTTP proxy did not connect to %s in time", address)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return tunnel, nil
}

func (p *Proxy) connect(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	if p.URL.Scheme == "https" {
		config := cmp.Or(p.TLS, new(tls.Config)).Clone()
		config.ServerName = p.URL.Hostname()
		secure := tls.Client(conn, config)
		if secure.HandshakeContext(ctx) != nil {
			return nil, errors.New("the TLS handshake with the HTTP proxy failed; an operator can check that the nodes trust its certificate")
		}
		conn = secure
	}
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{"User-Agent": {"Creto"}}}
	if p.Credentials != nil {
		credentials, err := p.Credentials()
		if err != nil {
			return nil, errors.New("cannot read the HTTP proxy's credentials; an operator can check channels.proxy_credentials_file in node.yaml")
		}
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(credentials)))
	}
	reader := bufio.NewReader(io.LimitReader(conn, maxProxyResponse))
	var resp *http.Response
	err := req.Write(conn)
	if err == nil {
		resp, err = http.ReadResponse(reader, req) // its body is the tunnel, and stays open
	}
	switch {
	case err != nil:
		return nil, errors.New("the HTTP proxy sent no valid response; an operator can check channels.proxy in node.yaml")
	case resp.StatusCode == http.StatusProxyAuthRequired, resp.StatusCode == http.StatusUnauthorized: // Tinyproxy sends 401
		return nil, fmt.Errorf("the HTTP proxy answered %d; an operator can set its user and password with channels.proxy_credentials_file in node.yaml", resp.StatusCode)
	case resp.StatusCode == http.StatusForbidden:
		return nil, fmt.Errorf("the HTTP proxy answered 403; it must allow CONNECT to %s", address)
	case resp.StatusCode/100 != 2:
		return nil, fmt.Errorf("the HTTP proxy answered %d %s for %s; check the host name and port", resp.StatusCode, http.StatusText(resp.StatusCode), address)
	}
	// An SMTP server's greeting can arrive with the proxy's response.
	return tunnelConn{conn, io.MultiReader(io.LimitReader(reader, int64(reader.Buffered())), conn)}, nil
}

type tunnelConn struct {
	net.Conn
	reader io.Reader
}

func (c tunnelConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
