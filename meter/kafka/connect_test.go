package kafka

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/creto-systems/creto/internal/cursor"
	"github.com/creto-systems/creto/test/lane"
)

func startBroker(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	broker, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.SeedTopics(1, "usage"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	return broker
}

func openSink(t *testing.T, broker *kfake.Cluster, c Config) (*Sink, error) {
	c.Brokers, c.Log, c.Cursor = broker.ListenAddrs(), "log", filepath.Join(t.TempDir(), "cursor")
	if c.Topic == "" {
		c.Topic = "usage"
	}
	s, err := Open(c)
	if err == nil {
		t.Cleanup(s.Close)
	}
	return s, err
}

// deliver connects and sends one record.
func deliver(t *testing.T, broker *kfake.Cluster, c Config) error {
	s, err := openSink(t, broker, c)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := s.Ping(ctx); err != nil {
		return err
	}
	return errors.Join(s.Put(ctx, cursor.Mark{}, nil, []byte("record")), s.Flush(ctx))
}

// selfSigned writes a certificate for both ends of a loopback connection, and returns the
// configuration of a server that demands it.
func selfSigned(t *testing.T) (certFile, keyFile string, server *tls.Config) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	certFile, keyFile = filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	if err := errors.Join(certErr, keyErr, os.WriteFile(certFile, certPEM, 0o600), os.WriteFile(keyFile, keyPEM, 0o600)); err != nil {
		t.Fatal(err)
	}
	server = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(),
	}
	server.ClientCAs.AppendCertsFromPEM(certPEM)
	return certFile, keyFile, server
}

func TestConnect(t *testing.T) {
	lane.Integration(t)
	cert, key, serverTLS := selfSigned(t)
	open, mutual := startBroker(t), startBroker(t, kfake.TLS(serverTLS))
	plainTLS := startBroker(t, kfake.TLS(serverTLS), kfake.EnableSASL(), kfake.Superuser(Plain, "plain", "pw"))
	creating := startBroker(t, kfake.AllowAutoTopicCreation())
	withSASL := startBroker(t, kfake.EnableSASL(), kfake.Superuser(Plain, "plain", "pw"),
		kfake.Superuser(ScramSHA256, "scram256", "pw"), kfake.Superuser(ScramSHA512, "scram512", "pw"))
	for _, tt := range []struct {
		name    string
		broker  *kfake.Cluster
		config  Config
		wantErr string
	}{
		{"PLAIN", plainTLS, Config{Mechanism: "plain", User: "plain", Secret: "pw", CAFile: cert, CertFile: cert, KeyFile: key}, ""},
		{"SCRAM-SHA-256", withSASL, Config{Mechanism: ScramSHA256, User: "scram256", Secret: "pw"}, ""},
		{"default mechanism", withSASL, Config{User: "scram512", Secret: "pw"}, ""},
		{"client certificate", mutual, Config{CAFile: cert, CertFile: cert, KeyFile: key}, ""},
		{"new topic", creating, Config{Topic: "new"}, ""},

		{"missing topic", open, Config{Topic: "new"}, `topic "new" does not exist`},
		{"wrong password", withSASL, Config{User: "scram512", Secret: "wrong"}, "(no TLS, SCRAM-SHA-512)"},
		{"wrong mechanism", withSASL, Config{User: "plain", Secret: "pw"}, "(no TLS, SCRAM-SHA-512)"},
		{"no credentials", withSASL, Config{}, "(no TLS, no SASL)"},
		{"no TLS", mutual, Config{}, "(no TLS, no SASL)"},
		{"unknown CA", mutual, Config{TLS: true}, "unknown authority"},
		{"no client certificate", mutual, Config{CAFile: cert}, "(TLS, no SASL)"},

		{"PLAIN without TLS", withSASL, Config{Mechanism: "plain", User: "plain", Secret: "pw"}, "unencrypted"},
		{"token without TLS", open, Config{Mechanism: OAuthBearer, Token: func() (string, error) { return "t", nil }}, "unencrypted"},
		{"unknown mechanism", open, Config{Mechanism: "GSSAPI"}, `unknown kafka mechanism "GSSAPI"`},
		{"no password", open, Config{User: "plain"}, "needs a user name and a password"},
		{"no token", open, Config{Mechanism: OAuthBearer}, "needs a token"},
		{"no key", open, Config{CertFile: cert}, "needs both"},
		{"key as CA", open, Config{CAFile: key}, "has no PEM certificate"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			err := deliver(t, tt.broker, tt.config)
			if (err == nil) != (tt.wantErr == "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) {
				t.Errorf("got %v, want error %q", err, tt.wantErr)
			}
		})
	}
}

func TestOnlyLoopbackNeedsNoTLS(t *testing.T) {
	for brokers, want := range map[string]bool{
		"127.0.0.1:9092 [::1]:9092 localhost": false, "broker:9092": true, "10.0.0.1": true, "localhost:9092 broker:9092": true,
	} {
		if got := NeedsTLS(strings.Fields(brokers)); got != want {
			t.Errorf("%s: got %t, want %t", brokers, got, want)
		}
	}
}

// LOCALHOST stands for another host: it is not one of the names that count as loopback, yet a wrong
// connection would reach only the test's own broker.
func TestAdvertisedBrokerGetsNoPlaintextUnasked(t *testing.T) {
	lane.Integration(t)
	broker := startBroker(t)
	port := netip.MustParseAddrPort(broker.ListenAddrs()[0]).Port()
	broker.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "LOCALHOST", Port: int32(port)}}
		return resp, nil, true
	})
	for _, plaintext := range []bool{false, true} {
		s, err := openSink(t, broker, Config{Plaintext: plaintext})
		if err != nil {
			t.Fatal(err)
		}
		atStart := s.Ping(t.Context())
		_, later := s.client.Broker(0).Request(t.Context(), kmsg.NewPtrApiVersionsRequest())
		for _, err := range []error{atStart, later} {
			if (err == nil) != plaintext || err != nil && !strings.Contains(err.Error(), "would get the events unencrypted") {
				t.Errorf("with Plaintext %t: got %v", plaintext, err)
			}
		}
	}
}

func TestPingWithTLSOnPlainPort(t *testing.T) {
	lane.Integration(t)
	s, err := openSink(t, startBroker(t), Config{TLS: true})
	if err != nil {
		t.Fatal(err)
	}
	s.pingTimeout = 200 * time.Millisecond
	if err := s.Ping(t.Context()); err == nil || !strings.Contains(err.Error(), "(TLS, no SASL)") {
		t.Errorf("got %v, want an error that names the settings", err)
	}
}

// The fake broker has no OAUTHBEARER, so the test answers the two SASL requests itself.
func TestOAuthBearer(t *testing.T) {
	lane.Integration(t)
	cert, key, serverTLS := selfSigned(t)
	broker := startBroker(t, kfake.TLS(serverTLS))
	broker.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		switch req := req.(type) {
		case *kmsg.SASLHandshakeRequest:
			return req.ResponseKind(), nil, req.Mechanism == OAuthBearer
		case *kmsg.SASLAuthenticateRequest:
			resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
			if !strings.Contains(string(req.SASLAuthBytes), "\x01auth=Bearer valid\x01") {
				resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("refused "+string(req.SASLAuthBytes))
			}
			return resp, nil, true
		}
		return nil, nil, false
	})
	for token, want := range map[string]error{"valid": nil, "expired": kerr.SaslAuthenticationFailed} {
		c := Config{Mechanism: OAuthBearer, Token: func() (string, error) { return token, nil }, CAFile: cert, CertFile: cert, KeyFile: key}
		if err := deliver(t, broker, c); !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), "Bearer [redacted]") {
			t.Errorf("token %q: got %v, want %v without the token", token, err, want)
		}
	}
}

func TestStallIsReported(t *testing.T) {
	lane.Integration(t)
	broker := startBroker(t)
	var healthy atomic.Bool
	broker.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		return nil, errors.New("close the connection"), !healthy.Load()
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	messages := make(chan string)
	s, err := openSink(t, broker, Config{Logf: func(format string, args ...any) {
		select {
		case messages <- fmt.Sprintf(format, args...):
		case <-ctx.Done():
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	s.stallInterval = 20 * time.Millisecond
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	await := func(want string) {
		t.Helper()
		for got := ""; !strings.Contains(got, want); {
			select {
			case got = <-messages:
			case <-ctx.Done():
				t.Fatalf("no message with %q", want)
			}
		}
	}
	if err := s.Put(ctx, cursor.Mark{Index: 7}, nil, []byte("record")); err != nil {
		t.Fatal(err)
	}
	await("records waiting: 1")
	if _, err := os.Stat(s.config.Cursor); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, want no cursor before any acknowledgment", err)
	}
	healthy.Store(true)
	await("acknowledging records again")
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
