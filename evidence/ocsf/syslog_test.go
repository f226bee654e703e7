package ocsf

import (
	"bufio"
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
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/cursor"
	"github.com/creto-systems/creto/test/lane"
)

// selfSigned writes NAME.pem and NAME.key, a certificate that is its own CA, and returns the paths.
func selfSigned(t *testing.T, name string) (certFile, keyFile string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	dir := t.TempDir()
	certFile, keyFile = filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key")
	must(t, os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600))
	must(t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	return certFile, keyFile
}

// receiver is a syslog server that requires a client certificate.
type receiver struct {
	cfg SyslogConfig // for a sender

	mu      sync.Mutex
	indexes []uint64
	fault   func(*tls.Conn) // replaces the handling of the next connection
}

var messagePattern = regexp.MustCompile(`^<110>1 2027-01-15T08:00:00\.123456Z [!-~]+ creto - ocsf - (\{.*\})$`)

func startReceiver(t *testing.T) *receiver {
	certFile, keyFile := selfSigned(t, "receiver")
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	must(t, err)
	r := &receiver{cfg: SyslogConfig{Cursor: filepath.Join(t.TempDir(), "cursor"), Tenant: tenant, CAFile: certFile, Logf: t.Logf}}
	r.cfg.CertFile, r.cfg.KeyFile = selfSigned(t, "sender")
	senders := x509.NewCertPool()
	senders.AppendCertsFromPEM(readFile(t, r.cfg.CertFile))
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}, ClientCAs: senders, ClientAuth: tls.RequireAndVerifyClientCert})
	must(t, err)
	r.cfg.Addr = l.Addr().String()
	var wg sync.WaitGroup
	t.Cleanup(func() { l.Close(); wg.Wait() })
	wg.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			r.serve(t, conn.(*tls.Conn))
		}
	})
	return r
}

func (r *receiver) serve(t *testing.T, conn *tls.Conn) {
	defer conn.Close()
	r.mu.Lock()
	defer r.mu.Unlock()
	if fault := r.fault; conn.Handshake() == nil && fault != nil {
		r.fault = nil
		fault(conn)
		return
	}
	for in := bufio.NewReader(conn); ; {
		var size int
		if _, err := fmt.Fscanf(in, "%d ", &size); err != nil {
			return
		}
		message := make([]byte, size)
		if _, err := io.ReadFull(in, message); err != nil {
			return
		}
		m := messagePattern.FindSubmatch(message)
		if m == nil {
			t.Errorf("malformed message %q", message)
			return
		}
		index, _ := indexOf(append(m[1], '\n'), tenant.String())
		r.indexes = append(r.indexes, index)
	}
}

// take returns the indexes that were received since the last call, and sets the next fault.
func (r *receiver) take(fault func(*tls.Conn)) (indexes []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	indexes, r.indexes, r.fault = r.indexes, nil, fault
	return indexes
}

// In each case the sender's writes succeed, but the receiver loses the events.
func TestSyslogResendsUnconfirmedEvents(t *testing.T) {
	lane.Integration(t)
	for name, fault := range map[string]func(conn *tls.Conn, written <-chan struct{}){
		"no fault":               nil,
		"orderly early close":    func(*tls.Conn, <-chan struct{}) {},
		"crash with unread data": func(conn *tls.Conn, written <-chan struct{}) { <-written; conn.NetConn().Close() },
		"reset in place of the answer": func(conn *tls.Conn, _ <-chan struct{}) {
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.NetConn().(*net.TCPConn).SetLinger(0)
			conn.NetConn().Close()
		},
		"stall, then shutdown with unread data": func(_ *tls.Conn, written <-chan struct{}) {
			<-written
			time.Sleep(3 * minQuiet) // normally past the sender's close_notify; either order must fail
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, written := startReceiver(t), make(chan struct{})
			s, err := OpenSyslog(t.Context(), r.cfg)
			must(t, err)
			defer s.Close()
			accepted := make(chan struct{})
			if fault != nil {
				r.take(func(conn *tls.Conn) { close(accepted); fault(conn, written) })
			}
			for i := range uint64(3) {
				_, err := s.add(t.Context(), usage(t, i))
				must(t, err)
			}
			close(written)
			if fault != nil {
				<-accepted // otherwise its handshake could read ahead through the close_notify
			}
			must(t, s.commit(t.Context()))
			if got := r.take(nil); !slices.Equal(got, []uint64{0, 1, 2}) || s.Next() != 3 {
				t.Errorf("got events %v and cursor %d, want 0 to 2 and 3", got, s.Next())
			}
		})
	}
}

func TestSyslogResumesAfterACrash(t *testing.T) {
	lane.Integration(t)
	r := startReceiver(t)
	s, err := OpenSyslog(t.Context(), r.cfg)
	must(t, err)
	must(t, deliver(t, s, 2))
	_, err = s.add(t.Context(), usage(t, 2))
	must(t, err)
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.commit(stopped); err == nil {
		t.Error("an interrupted batch was confirmed")
	}
	must(t, s.Close())

	s, err = OpenSyslog(t.Context(), r.cfg)
	must(t, err)
	if last, ok := s.Last(); s.Next() != 2 || !ok || last != (cursor.Mark{Index: 1, UID: usage(t, 1).Metadata.UID}) {
		t.Errorf("got cursor %d after %v, want 2 after event 1", s.Next(), last)
	}
	must(t, errors.Join(deliver(t, s, 4), s.Close()))
	if got := slices.Compact(r.take(nil)); !slices.Equal(got, []uint64{0, 1, 2, 3}) {
		t.Errorf("got events %v", got)
	}
}

func TestSyslogChecksCertificatesAtStartup(t *testing.T) {
	lane.Integration(t)
	r := startReceiver(t)
	otherCert, otherKey := selfSigned(t, "other")
	for name, edit := range map[string]func(*SyslogConfig){
		"unknown receiver":      func(c *SyslogConfig) { c.CAFile = otherCert },
		"unknown sender":        func(c *SyslogConfig) { c.CertFile, c.KeyFile = otherCert, otherKey },
		"no client certificate": func(c *SyslogConfig) { c.CertFile, c.KeyFile = "", "" },
	} {
		cfg := r.cfg
		edit(&cfg)
		if _, err := OpenSyslog(t.Context(), cfg); !errors.Is(err, ErrConnect) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
