package notify

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/publicaddr"
	"github.com/creto-systems/creto/internal/redact"
)

// maxResponse bounds what is read from a provider, whose address a tenant has chosen.
const maxResponse = 1 << 20

// connectTimeout is per address, and leaves time to try another.
const connectTimeout = 4 * time.Second

var errForbiddenAddress = errors.New("is not a public address; an operator can allow it with channels.allow_networks in node.yaml")

var errUnknownAuthority = errors.New("its certificate is signed by an unknown authority; an operator can add the CA to each node's trust store, or set SSL_CERT_FILE")

// Loopback returns the loopback networks.
func Loopback() []netip.Prefix { return prefixes("127.0.0.0/8", "::1/128") }

func prefixes(texts ...string) (out []netip.Prefix) {
	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

// Dialer connects to addresses that tenants have chosen. It resolves a name once and dials the
// address that it checked, so a second DNS answer cannot redirect it.
type Dialer struct {
	Allow   []netip.Prefix // besides public addresses
	Relay   string         // host:port of a mail server that may be private
	Proxy   *Proxy         // nil connects directly
	Resolve func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)

	// FormerRelays has the earlier values of Relay, each with the time of its replacement in Unix
	// nanoseconds. Only a channel that was set before that time may use one.
	FormerRelays map[string]int64
}

// NewDialer returns a Dialer that uses the system's resolver and network.
func NewDialer(allow []netip.Prefix) *Dialer {
	return &Dialer{Allow: allow, Resolve: net.DefaultResolver.LookupNetIP, Dial: (&net.Dialer{Timeout: connectTimeout}).DialContext}
}

// dialMail connects to an SMTP server. The operator's relay may be on a private network or loopback.
// setAt is when the channel was set, or 0 if that is unknown.
func (d *Dialer) dialMail(ctx context.Context, address string, setAt int64) (net.Conn, error) {
	wider := *d
	if address == d.Relay || 0 < setAt && setAt < d.FormerRelays[address] {
		wider.Allow = slices.Concat(d.Allow, Loopback(), prefixes("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"))
	}
	return wider.DialContext(ctx, "tcp", address)
}

func (d *Dialer) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	if host == "localhost" { // it is exempt from TLS, so DNS must not be able to move it
		return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}, nil
	}
	ips, err := d.Resolve(ctx, "ip", host)
	if err != nil { // its text names the operator's DNS server
		return nil, fmt.Errorf("cannot resolve %s", host)
	}
	return ips, nil
}

// DialContext connects to the first allowed address of a host that answers.
func (d *Dialer) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if d.Proxy != nil {
		return d.dialWithProxy(ctx, host, port)
	}
	ips, err := d.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	return d.dialFirst(ctx, host, ips, port)
}

func (d *Dialer) dialFirst(ctx context.Context, host string, ips []netip.Addr, port string) (net.Conn, error) {
	err := fmt.Errorf("%s %w", host, errForbiddenAddress)
	for _, ip := range ips {
		if ip = ip.Unmap().WithZone(""); !publicaddr.Allowed(ip, d.Allow) {
			continue
		}
		var conn net.Conn
		if conn, err = d.Dial(ctx, "tcp", net.JoinHostPort(ip.String(), port)); err == nil {
			return conn, nil
		}
	}
	return nil, err
}

// httpClient follows no redirects and ignores HTTPS_PROXY, since either would bypass the address check.
func (d *Dialer) httpClient() *http.Client {
	return &http.Client{
		Transport: limitedTransport{outproxy.New(&http.Transport{
			DialContext: d.DialContext, MaxIdleConns: 64, IdleConnTimeout: 30 * time.Second, MaxResponseHeaderBytes: 64 << 10,
			TLSHandshakeTimeout: 10 * time.Second,
		})},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

type limitedTransport struct{ outproxy.Transport }

func (t limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponse)
	}
	return resp, err
}

type limitedConn struct {
	net.Conn
	reader io.Reader
}

func (c limitedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

// withoutURL removes the URL, which can hold a token, from an HTTP client's error. It adds the fix
// for an untrusted certificate.
func withoutURL(err error) error {
	err = redact.WithoutURL(err)
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("cannot connect to the provider: %w", errUnknownAuthority)
	}
	return err
}
