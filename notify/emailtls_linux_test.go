package notify

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/mailpit"
	"github.com/creto-systems/creto/test/lane"
)

// writeRelayCertificate writes NAME.crt and NAME.key, a self-signed certificate for relay.example.
func writeRelayCertificate(t *testing.T, name string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: []string{"relay.example"}, NotAfter: time.Now().Add(time.Hour)}
	template.Subject.CommonName = filepath.Base(name)
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr,
		os.WriteFile(name+".crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600),
		os.WriteFile(name+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// relayService sends every connection to a server on loopback, whatever its host and port.
func relayService(address string) *Service {
	return New(Config{Dialer: &Dialer{
		Allow: Loopback(),
		Resolve: func(context.Context, string, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		},
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	}})
}

func TestSMTPWithTLSAndPassword(t *testing.T) {
	lane.System(t)
	// Go reads SSL_CERT_FILE once, so the test runs again in a process that starts with it.
	const dirVariable = "CRETO_TEST_RELAY_DIR"
	dir := os.Getenv(dirVariable)
	if dir == "" {
		mailpit.Program(t)
		dir = t.TempDir()
		writeRelayCertificate(t, dir+"/trusted")
		writeRelayCertificate(t, dir+"/unknown")
		if err := os.WriteFile(dir+"/users", []byte("creto:hunter2\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), dirVariable+"="+dir, "SSL_CERT_FILE="+dir+"/trusted.crt")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		return
	}
	start := func(certificate, mode string) *mailpit.Server {
		name := filepath.Join(dir, certificate)
		return mailpit.Start(t, "--smtp-tls-cert", name+".crt", "--smtp-tls-key", name+".key", "--smtp-auth-file", dir+"/users", mode)
	}
	const starttls, implicit = "--smtp-require-starttls", "--smtp-require-tls"
	upgraded, wrapped := start("trusted", starttls), start("trusted", implicit)
	for _, c := range []struct {
		name                    string
		server                  *mailpit.Server
		address, password, want string
	}{
		{"STARTTLS", upgraded, "relay.example:587", "hunter2", ""},
		{"port 465", wrapped, "relay.example:465", "hunter2", ""},
		{"port 2465", wrapped, "relay.example:2465", "hunter2", ""},
		{"wrong password with STARTTLS", upgraded, "relay.example:587", "hunter3", "rejected the username and password (535"},
		{"wrong password with TLS", wrapped, "relay.example:465", "hunter3", "rejected the username and password (535"},
		{"no password", upgraded, "relay.example:587", "", "check the channel's credentials: 530"},
		{"wrong name with STARTTLS", upgraded, "other.example:587", "hunter2", "valid for relay.example, not other.example"},
		{"wrong name with TLS", wrapped, "other.example:465", "hunter2", "valid for relay.example, not other.example"},
		{"unknown CA with STARTTLS", start("unknown", starttls), "relay.example:587", "hunter2", "set SSL_CERT_FILE"},
		{"unknown CA with TLS", start("unknown", implicit), "relay.example:465", "hunter2", "set SSL_CERT_FILE"},
		{"no TLS", mailpit.Start(t), "relay.example:587", "hunter2", "does not offer STARTTLS"},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := emailEndpoint("a@example.com", "b@example.com")
			if e.Settings.SMTP = c.address; c.password != "" {
				e.Settings.Username, e.Secrets.Password = "creto", c.password
			}
			want := len(c.server.Messages(t))
			failure := attemptEmail(t, relayService(c.server.SMTP), e, emailNotice())
			if expectEmailFailure(t, failure, c.want); failure == nil {
				want += 2
				c.server.Await(t, "b@example.com", "It works.")
			} else if failure.Permanent || failure.RateLimited {
				t.Errorf("got %+v, want an ordinary failure", *failure)
			}
			if got := len(c.server.Messages(t)); got != want {
				t.Errorf("got %d mails, want %d", got, want)
			}
		})
	}
}
