package outproxy

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpproxy"
)

const tunnelTimeout = 30 * time.Second

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// A Proxy is named by a configuration file instead of the environment. A nil Proxy serves no host.
type Proxy struct {
	url    *url.URL
	route  string
	choose func(*url.URL) (*url.URL, error)
}

// Parse checks the settings proxy and no_proxy of a section. It returns nil if proxy is empty.
func Parse(section, proxy string, noProxy []string) (*Proxy, error) {
	if proxy == "" {
		return nil, nil
	}
	u, err := url.Parse(proxy)
	if err != nil || defaultPorts[u.Scheme] == "" || u.Hostname() == "" || strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "" {
		return nil, fmt.Errorf("%s.proxy must be a URL such as http://proxy.example.com:3128, with any password percent-encoded", section)
	}
	config := httpproxy.Config{HTTPProxy: proxy, HTTPSProxy: proxy, NoProxy: strings.Join(noProxy, ",")}
	route := fmt.Sprintf("through the proxy %s (%s.proxy); check the proxy and the server, or add the host to %[2]s.no_proxy", u.Host, section)
	return &Proxy{u, route, config.ProxyFunc()}, nil
}

// Serves reports whether connections to HOST:PORT use the proxy.
func (p *Proxy) Serves(address string) bool {
	if p == nil {
		return false
	}
	u, _ := p.choose(&url.URL{Scheme: "https", Host: address}) // it fails only in CGI programs
	return u != nil
}

// Address returns the proxy's HOST:PORT.
func (p *Proxy) Address() string {
	return net.JoinHostPort(p.url.Hostname(), cmp.Or(p.url.Port(), defaultPorts[p.url.Scheme]))
}

// Credentials returns the proxy's user and password as Basic authentication encodes them, or "".
func (p *Proxy) Credentials() string {
	if p.url.User == nil {
		return ""
	}
	password, _ := p.url.User.Password()
	return base64.StdEncoding.EncodeToString([]byte(p.url.User.Username() + ":" + password))
}

// Explain names the proxy in an error.
func (p *Proxy) Explain(err error) error {
	return &Error{p.route, withoutSecrets(err, secretsOf(p.url))}
}

// Tunnel asks the proxy at the other end of conn to connect to HOST:PORT. It closes conn if it fails.
func (p *Proxy) Tunnel(ctx context.Context, conn net.Conn, address string, roots *x509.CertPool) (net.Conn, error) {
	if p.url.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{ServerName: p.url.Hostname(), RootCAs: roots})
	}
	ctx, cancel := context.WithTimeout(ctx, tunnelTimeout)
	defer cancel()
	keepOpen := context.AfterFunc(ctx, func() { conn.Close() })
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if credentials := p.Credentials(); credentials != "" {
		req.Header.Set("Proxy-Authorization", "Basic "+credentials)
	}
	if err := req.Write(conn); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(byteReader{io.LimitReader(conn, 64<<10)}), req)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	if resp.StatusCode/100 != 2 {
		return nil, fmt.Errorf("%d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	keepOpen()
	return conn, nil
}

// byteReader keeps a buffer from reading past the proxy's response, into the server's greeting.
type byteReader struct{ io.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 1)]) }

// Apply makes t use the proxy, and returns a transport whose errors name it.
func (p *Proxy) Apply(t Transport) http.RoundTripper {
	t.Proxy = p.chooseFor
	return settingTransport{t.RoundTrip, p}
}

// Relay is Apply for a proxy that passes responses on. It leaves secrets in them to its caller.
func (p *Proxy) Relay(t *http.Transport) http.RoundTripper {
	t.Proxy = p.chooseFor
	return settingTransport{func(req *http.Request) (*http.Response, error) { return send(t, proxyFor(t, req), req) }, p}
}

func (p *Proxy) chooseFor(req *http.Request) (*url.URL, error) { return p.choose(req.URL) }

type settingTransport struct {
	send  func(*http.Request) (*http.Response, error)
	proxy *Proxy
}

func (t settingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.send(req)
	if e, ok := errors.AsType[*Error](err); ok {
		return nil, t.proxy.Explain(e.Err)
	}
	return resp, err
}
