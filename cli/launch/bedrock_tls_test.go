package launch

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBedrockRelay(t *testing.T) {
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.URL.EscapedPath(), " ", r.Header.Get("Authorization"))
	}))
	defer gateway.Close()
	const userRoots = "# the user's roots\n"
	userBundle := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(userBundle, []byte(userRoots), 0o600); err != nil {
		t.Fatal(err)
	}
	g := Gateway{URL: gateway.URL + "/llm/v1", Token: "token", Platform: bedrock}
	c, err := Prepare(g, "", []string{"python3"}, []string{"AWS_CA_BUNDLE=" + userBundle, "AWS_ACCESS_KEY_ID=mine"})
	if err != nil {
		t.Fatal(err)
	}
	stop, err := c.startBedrockRelay()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	if c.Env["ANTHROPIC_BEDROCK_BASE_URL"] != gateway.URL+"/llm" || c.Env["AWS_ACCESS_KEY_ID"] != "mine" {
		t.Errorf("the relay changed other settings: %v", c.Env)
	}
	bundle, err := os.ReadFile(c.Env["AWS_CA_BUNDLE"])
	if err != nil || !strings.HasSuffix(string(bundle), userRoots) || strings.Contains(string(bundle), "PRIVATE") {
		t.Fatalf("got the bundle %q, %v", bundle, err)
	}

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
	defer transport.CloseIdleConnections()
	const route = "/model/arn%3Aa%2Fb/converse"
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.Env["AWS_ENDPOINT_URL_BEDROCK_RUNTIME"]+route, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer the caller's")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); string(body) != "/llm"+route+" Bearer the caller's" {
		t.Errorf("the gateway got %q", body)
	}
	if resp.TLS == nil {
		t.Fatal("the relay has no TLS")
	}
	if cert := resp.TLS.PeerCertificates[0]; cert.IsCA || len(cert.DNSNames) > 0 || len(cert.IPAddresses) != 1 || !cert.IPAddresses[0].IsLoopback() {
		t.Errorf("the certificate is valid for more than loopback: CA %t, %v, %v", cert.IsCA, cert.DNSNames, cert.IPAddresses)
	}
	stop()
	if _, err := os.Stat(c.Env["AWS_CA_BUNDLE"]); err == nil {
		t.Error("the bundle was not removed")
	}
}

func TestBedrockRelayOnlyWhereNeeded(t *testing.T) {
	environ := []string{"AWS_CA_BUNDLE=" + filepath.Join(t.TempDir(), "missing.pem")}
	for _, tt := range []struct {
		url, platform, program string
		needed                 bool
	}{
		{"http://127.0.0.1:1/v1", bedrock, "python3", true},
		{"https://127.0.0.1:1/v1", bedrock, "python3", false},
		{"http://127.0.0.1:1/v1", bedrock, "claude", false},
		{"http://127.0.0.1:1/v1", "", "python3", false},
	} {
		c, err := Prepare(Gateway{URL: tt.url, Token: "token", Platform: tt.platform}, "", []string{tt.program}, environ)
		if tt.needed && (err == nil || !strings.Contains(err.Error(), "AWS_CA_BUNDLE")) {
			t.Errorf("%v: got %v, want an error about the missing bundle", tt, err)
		}
		if !tt.needed && (err != nil || c.relay != nil) {
			t.Errorf("%v: got a relay or the error %v", tt, err)
		}
	}
}
