// Package egress is the only way out of a sandbox. It decides each DNS name, connection and HTTP
// request with the tenant's policies, injects secrets, and counts decisions and bytes.
//
// It trusts nothing that the guest says: it resolves and dials names itself, and checks that the
// TLS server name and the Host header are the name that it authorized.
package egress

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/pemfile"
	"github.com/creto-systems/creto/internal/publicaddr"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/egress/target"
)

// InferenceHost is the name of the inference gateway inside a sandbox. It serves HTTP on port 80.
const InferenceHost = "inference.creto.internal"

// dialTimeout is per address, and leaves time to try another.
const dialTimeout = 5 * time.Second

// Settings is the egress section of a node's configuration file.
type Settings struct {
	// AllowNetworks are the CIDR ranges that a permitted name may resolve to, besides public addresses.
	AllowNetworks []string `yaml:"allow_networks"`
	// Hosts maps NAME or NAME:PORT to IP or IP:PORT. A mapping replaces DNS and the address check,
	// but not the policy.
	Hosts map[string]string `yaml:"hosts"`
	// CAFiles are PEM files of authorities that the gateway and sandboxes trust besides the host's.
	CAFiles []string `yaml:"ca_files"`
	// InferenceURL is the inference gateway's URL, with or without /v1.
	InferenceURL string `yaml:"inference_url"`
	// Proxy is the URL of an outbound HTTP proxy for egress and image pulls.
	Proxy string `yaml:"proxy"`
	// NoProxy lists the hosts that are reached directly, in the syntax of NO_PROXY.
	NoProxy []string `yaml:"no_proxy"`

	// Dir is the directory of relative file names.
	Dir string `yaml:"-"`
}

// Config configures a Gateway.
type Config struct {
	Settings
	Secrets *secrets.Store

	// Resolve and Dial default to the system's resolver and network.
	Resolve func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// A Gateway serves the sandboxes of a node.
type Gateway struct {
	cfg       Config
	networks  []netip.Prefix
	hosts     map[endpoint]netip.AddrPort // port 0 means every port in a key, and the same port in a value
	inference *url.URL
	outbound  *outproxy.Proxy
	unchecked sync.Once // warns of the first name that is left to the proxy
	roots     []byte    // PEM
	pool      func() *x509.CertPool
}

// An endpoint is a host in its normal form, and a port.
type endpoint struct {
	host string
	port uint16
}

func (e endpoint) String() string { return e.host + ":" + strconv.Itoa(int(e.port)) }

// New validates the configuration and reads the CA files.
func New(cfg Config) (*Gateway, error) {
	if cfg.Resolve == nil {
		cfg.Resolve = func(ctx context.Context, network, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, network, host+".") // the dot disables search domains
		}
	}
	if cfg.Dial == nil {
		cfg.Dial = (&net.Dialer{Timeout: dialTimeout}).DialContext
	}
	outbound, err := outproxy.Parse("egress", cfg.Proxy, cfg.NoProxy)
	if err != nil {
		return nil, err
	}
	g := &Gateway{cfg: cfg, outbound: outbound, hosts: map[endpoint]netip.AddrPort{}, roots: hostRoots()}
	for _, text := range cfg.AllowNetworks {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("egress.allow_networks: %q is not a CIDR range such as 10.0.8.0/24", text)
		}
		g.networks = append(g.networks, network)
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Hosts)) {
		if err := g.addHost(name, cfg.Hosts[name]); err != nil {
			return nil, fmt.Errorf("egress.hosts: %w", err)
		}
	}
	for _, name := range cfg.CAFiles {
		if err := g.addRoots(name); err != nil {
			return nil, fmt.Errorf("egress.ca_files: %w", err)
		}
	}
	if cfg.InferenceURL != "" {
		u, err := url.Parse(strings.TrimSuffix(strings.TrimSuffix(cfg.InferenceURL, "/"), "/v1"))
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
			return nil, errors.New("egress.inference_url must be a URL such as https://gateway.example.com/v1")
		}
		g.inference = u
	}
	g.pool = sync.OnceValue(func() *x509.CertPool {
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(g.roots)
		return pool
	})
	return g, nil
}

func (g *Gateway) addHost(name, address string) error {
	from, err := parseAuthority(name)
	if err != nil {
		return err
	}
	to, err := netip.ParseAddrPort(address)
	if ip, ipErr := netip.ParseAddr(address); ipErr == nil {
		to = netip.AddrPortFrom(ip, 0)
	} else if err != nil || to.Port() == 0 {
		return fmt.Errorf("%s: %q is not an address such as 10.0.8.1 or 127.0.0.1:8443", name, address)
	}
	if _, twice := g.hosts[from]; twice {
		return fmt.Errorf("%s is listed twice", name)
	}
	g.hosts[from] = to
	return nil
}

// parseAuthority parses NAME or NAME:PORT. The port is 0 if there is none.
func parseAuthority(text string) (endpoint, error) {
	name, digits, hasPort := strings.Cut(text, ":")
	port, err := strconv.ParseUint(digits, 10, 16)
	if hasPort && (err != nil || port == 0) {
		return endpoint{}, fmt.Errorf("the port of %+.64q must be from 1 to 65535", text)
	}
	host, err := target.Host(name)
	return endpoint{host, uint16(port)}, err
}

// addRoots copies only certificates, because sandboxes can read the result.
func (g *Gateway) addRoots(name string) error {
	if !filepath.IsAbs(name) {
		name = filepath.Join(g.cfg.Dir, name)
	}
	text, err := pemfile.Read(name)
	if err != nil {
		return err
	}
	if !x509.NewCertPool().AppendCertsFromPEM(text) {
		return fmt.Errorf("%s has no PEM certificate", name)
	}
	g.roots = append(g.roots, certificates(text)...)
	return nil
}

func certificates(text []byte) (out []byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			out = append(out, pem.EncodeToMemory(block)...)
		}
	}
	return out
}

// hostRoots returns the host's CA bundle, or nothing if it has none.
func hostRoots() []byte {
	for _, name := range []string{
		os.Getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem",
	} {
		if text, err := pemfile.Read(name); err == nil {
			return certificates(text)
		}
	}
	return nil
}

// mapping returns the address that the operator has set for an endpoint.
func (g *Gateway) mapping(to endpoint) (netip.AddrPort, bool) {
	address, ok := g.hosts[to]
	if !ok {
		address, ok = g.hosts[endpoint{host: to.host}]
	}
	if address.Port() == 0 {
		address = netip.AddrPortFrom(address.Addr(), to.port)
	}
	return address, ok
}

// dial resolves a name once and connects to an address that it has checked, so that a second DNS
// answer cannot redirect it. Its messages reveal nothing about the node's network but its proxy.
func (g *Gateway) dial(ctx context.Context, to endpoint) (net.Conn, *refusal) {
	if g.proxied(to) {
		return g.dialProxy(ctx, to, true)
	}
	var addresses []netip.AddrPort
	if address, ok := g.mapping(to); ok {
		addresses = append(addresses, address)
	} else {
		ips, err := g.cfg.Resolve(ctx, "ip", to.host)
		if err != nil || len(ips) == 0 {
			return nil, failure(http.StatusBadGateway, "cannot resolve %s", to.host)
		}
		for _, ip := range ips {
			if publicaddr.Allowed(ip, g.networks) {
				addresses = append(addresses, netip.AddrPortFrom(ip.Unmap().WithZone(""), to.port))
			}
		}
	}
	if len(addresses) == 0 {
		return nil, deny(rulePrivateAddress, "%s has no public address; an operator can allow its network with egress.allow_networks", to.host)
	}
	for _, address := range addresses {
		if conn, err := g.cfg.Dial(ctx, "tcp", address.String()); err == nil {
			return conn, nil
		}
	}
	return nil, failure(http.StatusBadGateway, "cannot connect to %s", to)
}
