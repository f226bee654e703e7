//go:build linux

package company

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/internal/expect"
)

// startNetwork gives each of three hosts its own loopback address, and puts a TCP load balancer at
// the company's URL. Consecutive connections go to different hosts, as they would in production.
func (c *company) startNetwork(t testing.TB, port int) {
	c.url, c.port = fmt.Sprint("https://localhost:", port), port
	c.setHosts(c.nextHost(), c.nextHost(), c.nextHost())
	trusted := &tls.Config{RootCAs: c.writeCertificate(t), ServerName: "localhost"}
	c.transport = &http.Transport{TLSClientConfig: trusted, DisableKeepAlives: true, ResponseHeaderTimeout: patience}

	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	expect.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	var turn atomic.Int64
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go c.forward(client, int(turn.Add(1)))
		}
	}()
}

// nextHost returns an empty machine with an unused address.
func (c *company) nextHost() *host {
	c.hostsMade++
	ip := fmt.Sprint("127.0.0.", 10+c.hostsMade)
	return c.newHost(fmt.Sprint("host", c.hostsMade), fmt.Sprint(ip, ":", c.port+1), fmt.Sprint(ip, ":", c.port))
}

// setHosts puts hosts behind the load balancer.
func (c *company) setHosts(hosts ...*host) {
	c.hosts = hosts
	c.backends.Store(&hosts)
}

// forward connects a client to the first host in turn that accepts.
func (c *company) forward(client net.Conn, turn int) {
	defer client.Close()
	hosts := *c.backends.Load()
	for i := range hosts {
		server, err := net.Dial("tcp", hosts[(turn+i)%len(hosts)].api)
		if err != nil {
			continue
		}
		// Either side's end closes both connections, so the errors say nothing new.
		go func() {
			defer server.Close()
			_, _ = io.Copy(server, client)
		}()
		_, _ = io.Copy(client, server)
		return
	}
}

// writeCertificate writes tls.crt and tls.key for the company's URL.
func (c *company) writeCertificate(t testing.TB, ips ...net.IP) *x509.CertPool {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	expect.NoError(t, err)
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: "localhost"}, // curl refuses an issuer without a name
		DNSNames: []string{"localhost"}, IPAddresses: ips, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	expect.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	expect.NoError(t, err)
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})
	expect.NoError(t, os.WriteFile(c.path("tls.crt"), cert, 0o600))
	expect.NoError(t, os.WriteFile(c.path("tls.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(cert)
	return pool
}
