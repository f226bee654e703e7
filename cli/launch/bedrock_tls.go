package launch

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/pemfile"
)

// systemBundles are the files in which Linux, macOS and the BSDs keep their root certificates.
var systemBundles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
	"/etc/ssl/cert.pem", "/usr/local/etc/ssl/cert.pem",
}

// A bedrockRelay serves an http:// gateway with TLS on loopback, because boto3 sends a bearer token
// only over HTTPS. It adds no credential.
type bedrockRelay struct {
	target *url.URL
	roots  []byte // PEM certificates that the program needs for its other AWS calls
}

// newBedrockRelay returns nil if the gateway has TLS. It also does if there are no roots, because a
// bundle without them would break the program's other AWS calls.
func newBedrockRelay(g Gateway, env map[string]string) (*bedrockRelay, error) {
	target, err := parseGatewayURL(strings.TrimSuffix(g.URL, "/v1"))
	if err != nil || target.Scheme != "http" {
		return nil, err
	}
	roots, err := awsRoots(env)
	if err != nil || len(roots) == 0 {
		return nil, err
	}
	return &bedrockRelay{target: target, roots: roots}, nil
}

// awsRoots returns the bundle that the user selected for boto3, or else the system's.
func awsRoots(env map[string]string) ([]byte, error) {
	for _, name := range []string{"AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE"} {
		if env[name] == "" {
			continue
		}
		roots, err := pemfile.Read(env[name])
		if err != nil {
			return nil, fmt.Errorf("read %s: %w; set it to a file of PEM certificates, or unset it", name, err)
		}
		return roots, nil
	}
	for _, file := range append([]string{env["SSL_CERT_FILE"]}, systemBundles...) {
		if roots, err := pemfile.Read(file); err == nil {
			return roots, nil
		}
	}
	return nil, nil
}

// startBedrockRelay starts the command's relay, if it has one, and points the AWS SDKs at it.
// Anthropic's clients keep the http:// address. stop ends the relay and removes its bundle.
func (c *Command) startBedrockRelay() (stop func(), err error) {
	if c.relay == nil {
		return func() {}, nil
	}
	listener, err := session.ListenLoopback(context.Background())
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = listener.Close()
		}
	}()
	address, err := netip.ParseAddrPort(listener.Addr().String())
	if err != nil {
		return nil, err
	}
	cert, err := selfSigned(address.Addr().AsSlice())
	if err != nil {
		return nil, fmt.Errorf("create a certificate for the Bedrock proxy: %w", err)
	}
	bundle, err := os.CreateTemp("", "creto-aws-ca-*.pem")
	if err != nil {
		return nil, fmt.Errorf("write AWS_CA_BUNDLE: %w", err)
	}
	_, err = bundle.Write(append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}), c.relay.roots...))
	if err = errors.Join(err, bundle.Close()); err != nil {
		_ = os.Remove(bundle.Name())
		return nil, fmt.Errorf("write AWS_CA_BUNDLE: %w", err)
	}

	transport := outproxy.New(&http.Transport{Proxy: http.ProxyFromEnvironment, DisableCompression: true, MaxIdleConnsPerHost: 32, IdleConnTimeout: 30 * time.Second})
	silent := log.New(io.Discard, "", 0) // the terminal belongs to the program
	server := &http.Server{
		ReadHeaderTimeout: 30 * time.Second, ErrorLog: silent,
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12},
		Handler: &httputil.ReverseProxy{
			Rewrite:   func(r *httputil.ProxyRequest) { rewrite(r, c.relay.target) },
			Transport: transport, FlushInterval: -1, ErrorHandler: writeFailure, ErrorLog: silent,
		},
	}
	go server.ServeTLS(listener, "", "") //nolint:errcheck // it ends with Close

	origin := "https://" + address.String()
	c.Env["AWS_ENDPOINT_URL_BEDROCK_RUNTIME"], c.Env["AWS_ENDPOINT_URL_BEDROCK"] = origin, origin
	c.Env["AWS_CA_BUNDLE"] = bundle.Name()
	c.bypassProxy(address.Addr().String())
	return func() {
		_ = server.Close()
		transport.CloseIdleConnections()
		_ = os.Remove(bundle.Name())
	}, nil
}

// selfSigned returns a certificate for one address that cannot sign others. Its key is never stored
// and so ends with this process. The expiry is distant so that it does not end a long run.
func selfSigned(ip net.IP) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	now := time.Now()
	template := &x509.Certificate{
		// OpenSSL finds a root by its subject, and a nested run's bundle has two of these.
		Subject:   pkix.Name{CommonName: "creto run " + rand.Text()},
		NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(2, 0, 0),
		IPAddresses: []net.IP{ip}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
