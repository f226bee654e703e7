package notify

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// pipeProxy returns a dialer without sockets whose proxy gives a fixed response. No answers means
// that DNS fails.
func pipeProxy(response string, answers ...string) (d *Dialer, dialed *[]string, requests chan *http.Request) {
	dialed, requests = new([]string), make(chan *http.Request, 1)
	d = fakeDialer(dialed, answers...)
	if len(answers) == 0 {
		d.Resolve = func(context.Context, string, string) ([]netip.Addr, error) { return nil, errors.New("no such host") }
	}
	direct := d.Dial
	d.Proxy = &Proxy{URL: &url.URL{Scheme: "http", Host: "proxy.internal:3128"}}
	d.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != d.Proxy.URL.Host {
			return direct(ctx, network, address)
		}
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			req, _ := http.ReadRequest(bufio.NewReader(server))
			requests <- req
			_, _ = io.WriteString(server, response)
			_, _ = io.Copy(io.Discard, server)
		}()
		return client, nil
	}
	return d, dialed, requests
}

func TestProxyTunnelsByName(t *testing.T) {
	for _, answers := range [][]string{nil, {"203.0.113.7"}} {
		d, dialed, requests := pipeProxy("HTTP/1.0 200 Connection established\r\n\r\n220 ready\r\n", answers...)
		d.Proxy.Credentials = func() (string, error) { return "creto:pass word", nil }
		conn, err := d.DialContext(t.Context(), "tcp", "smtp.example.com:587")
		if err != nil {
			t.Fatal(err)
		}
		if greeting, _ := bufio.NewReader(conn).ReadString('\n'); greeting != "220 ready\r\n" {
			t.Errorf("got %q, want the greeting that came with the response", greeting)
		}
		conn.Close()
		req := <-requests
		if got := req.Method + " " + req.RequestURI + " " + req.Header.Get("Proxy-Authorization"); got != "CONNECT smtp.example.com:587 Basic Y3JldG86cGFzcyB3b3Jk" || len(*dialed) > 0 {
			t.Errorf("got %q and dialed %v", got, *dialed)
		}
	}
}

func TestProxyKeepsTheAddressCheck(t *testing.T) {
	for host, answers := range map[string][]string{
		"10.1.2.3": nil, "::1": nil, "localhost": nil, "LOCALHOST.": nil, "a.localhost": nil, "intranet": nil, "2130706433": nil, "0x7f.1": nil,
		"10.1": nil, "a.example\r\nX: y": nil, "private.example": {"10.1.2.3"}, "mixed.example": {"203.0.113.7", "10.1.2.3"},
	} {
		d, dialed, requests := pipeProxy("HTTP/1.1 200 OK\r\n\r\n", answers...)
		if _, err := d.DialContext(t.Context(), "tcp", net.JoinHostPort(host, "443")); !errors.Is(err, errForbiddenAddress) || len(*dialed)+len(requests) > 0 {
			t.Errorf("%q: got %v, want a refusal without a connection", host, err)
		}
	}
}

func TestProxyIsBypassedForAllowedNetworks(t *testing.T) {
	d, dialed, requests := pipeProxy("", "10.0.0.1", "10.0.8.25")
	d.Allow = prefixes("10.0.8.0/24")
	if _, err := d.DialContext(t.Context(), "tcp", "relay.example:25"); err != errNoSocket || !slices.Equal(*dialed, []string{"10.0.8.25:25"}) || len(requests) > 0 {
		t.Errorf("got %v and dialed %v, want only the allowed address", err, *dialed)
	}
}

func TestProxyErrors(t *testing.T) {
	for response, want := range map[string]string{
		"HTTP/1.1 407 proxy.internal\r\n\r\n": "channels.proxy_credentials_file",
		"HTTP/1.1 401 proxy.internal\r\n\r\n": "channels.proxy_credentials_file",
		"HTTP/1.1 403 proxy.internal\r\n\r\n": "must allow CONNECT to hook.example:443",
		"HTTP/1.1 502 proxy.internal\r\n\r\n": "502 Bad Gateway for hook.example:443",
		"SSH-2.0-proxy.internal\r\n":          "no valid response",
		"HTTP/1.1 200":                        "did not connect to hook.example:443 in time",
	} {
		synctest.Test(t, func(t *testing.T) {
			d, _, _ := pipeProxy(response)
			_, err := d.DialContext(t.Context(), "tcp", "hook.example:443")
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "proxy.internal") {
				t.Errorf("%q: got %v, want %q without the proxy's name", response, err, want)
			}
		})
	}
}

func TestProxyOverTLS(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer server.Close()
	d, _, _ := pipeProxy("")
	d.Dial, d.Proxy.URL = new(net.Dialer).DialContext, &url.URL{Scheme: "https", Host: server.Listener.Addr().String()}
	for _, want := range []string{"TLS handshake", "answered 403"} {
		if _, err := d.DialContext(t.Context(), "tcp", "hook.example:443"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		d.Proxy.TLS = server.Client().Transport.(*http.Transport).TLSClientConfig
	}
}
