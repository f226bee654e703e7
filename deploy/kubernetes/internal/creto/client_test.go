package creto

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func TestNewRefusesBadURLs(t *testing.T) {
	for _, urls := range []string{"", "node:7404", "http://node.example:7404", "https://node.example,"} {
		if _, err := New(urls, "tenant", ""); err == nil {
			t.Errorf("%q: got no error", urls)
		}
	}
}

func TestFailoverWithTLS(t *testing.T) {
	serve := func(status int, body string) *httptest.Server {
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			io.WriteString(w, body)
		}))
		t.Cleanup(s.Close)
		return s
	}
	down, up := serve(503, `{"kind":"unavailable"}`), serve(200, `{"sandbox":{"claim":"7"}}`)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: up.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := New(down.URL+", "+up.URL, "tenant", ca)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Get(t.Context(), "token", 7); Kind(err) != "unavailable" {
		t.Fatalf("got %v from the first server, want unavailable", err)
	}
	if s, err := c.Get(t.Context(), "token", 7); err != nil || s.ID != 7 {
		t.Errorf("got %v, %v from the second server, want sandbox 7", s, err)
	}
}
