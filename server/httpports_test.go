package server

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

func askTrust(addr string) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", addr, 2*time.Second)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := conn.Write([]byte("GET /trust.txt HTTP/1.1\r\nHost: x\r\n\r\n")); err != nil {
		return conn, err
	}
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err == nil {
		_ = r.Body.Close()
	}
	return conn, err
}

// A stranger that holds as many idle connections as the read listener has keeps no auditor out.
func TestIdleConnectionsHoldNoReadPort(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1, configure: func(_ int, cfg *datadir.Config) { cfg.Limits.Connections = 8 }})
	addr := c.Servers()[0].addresses.Read
	for i := range 8 {
		conn, err := askTrust(addr)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		defer conn.Close()
	}
	conn, err := askTrust(addr)
	if err != nil {
		t.Errorf("an auditor beside eight idle connections: %v", err)
	}
	if conn != nil {
		_ = conn.Close()
	}
}

// An SVID whose node or admin the log does not know (any more) opens no log of the node.
func TestUnknownAdminReadsNoLog(t *testing.T) {
	lane.Integration(t)
	s, made := startTLS(t)
	p := spiffe.SystemPrincipal(s.identity.Genesis.TrustDomain, spiffe.RoleAdmin, nhi.ID{7, 7, 7})
	cert := forge(t, made.CADir, p, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	tr := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*cert}}}
	defer tr.CloseIdleConnections()
	r, err := (&http.Client{Transport: tr}).Get("https://" + s.MetricsAddr() + "/debug/log")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusForbidden {
		t.Errorf("an admin's SVID that no registered admin has reads /debug/log: got status %d, want 403", r.StatusCode)
	}
}
