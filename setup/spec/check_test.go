package spec

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
)

func writeTestCertificate(dir, name, host string, validFor time.Duration) {
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{host}, NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(validFor)}
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	writeTestFile(dir, name+".crt", encode("CERTIFICATE", orPanic(x509.CreateCertificate(rand.Reader, template, template, public, key))))
	writeTestFile(dir, name+".key", encode("PRIVATE KEY", orPanic(x509.MarshalPKCS8PrivateKey(key))))
}

// checkServer is an identity provider and model providers. Each client ID and path has one behavior.
func checkServer(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error": %q, "error_description": "got %s"}`, code, r.FormValue("client_secret")+r.Header.Get("X-Api-Key"))
	}
	client, secret, _ := r.BasicAuth()
	if strings.HasPrefix(r.URL.Path, "/late/") {
		w.Header().Set("Date", time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat))
	}
	switch path := r.URL.Path; {
	case path == "/.well-known/openid-configuration", path == "/alias/.well-known/openid-configuration":
		fmt.Fprintf(w, `{"issuer": "http://%[1]s", "token_endpoint": "http://%[1]s/token", "device_authorization_endpoint": "http://%[1]s/device",
			"scopes_supported": ["openid", "profile", "email"]}`, r.Host)
	case (path == "/token" || path == "/device") && secret != "SECRET-good":
		refuse(401, "invalid_client")
	case path == "/token":
		refuse(400, "invalid_grant")
	case path == "/device" && client != "creto":
		refuse(400, client)
	case path == "/device":
		fmt.Fprint(w, `{"device_code": "a", "user_code": "b", "verification_uri": "https://idp.test", "expires_in": 60}`)
	case !strings.HasSuffix(path, "/v1/models"):
		http.NotFound(w, r)
	case r.Header.Get("X-Api-Key") != "SECRET-good" || r.Header.Get("Anthropic-Version") == "":
		refuse(401, "authentication_error")
	}
}

func TestCheck(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(checkServer))
	defer server.Close()
	dir := t.TempDir()
	writeTestFile(dir, "good", "SECRET-good\n")
	writeTestFile(dir, "bad", "SECRET-bad\n")
	writeTestCertificate(dir, "tls", "*.example.org", 90*24*time.Hour)
	writeTestCertificate(dir, "other", "other.test", 90*24*time.Hour)
	writeTestCertificate(dir, "old", "creto.example.org", -time.Hour)
	writeTestCertificate(dir, "soon", "creto.example.org", time.Hour)
	const signIn = "sign_in: {issuer: 'URL', client_id: creto, client_secret_file: good}"
	const valid = `url: https://creto.example.org
hosts: [10.0.0.1]
tls: {cert_file: tls.crt, key_file: tls.key}
` + signIn + `
admins: [ada]
prices: good
providers: [{name: p, url: 'URL/v1', key_file: good}]
teams: [{name: eng, group: eng, budget: 5USD/day, supervision: enforce}]
`
	for _, c := range []struct {
		edit          []string
		later         bool
		problem, note string
	}{
		{},
		{edit: []string{"tls.crt", "other.crt", "tls.key", "other.key"}, problem: `line 3: tls.cert_file is "other.crt": the certificate is for ["other.test"]`},
		{edit: []string{"tls.crt", "old.crt", "tls.key", "old.key"}, problem: "valid only from"},
		{edit: []string{"tls.crt", "soon.crt", "tls.key", "soon.key"}, note: "expires on"},
		{edit: []string{"tls.key", "other.key"}, problem: "line 3: tls: tls: private key does not match"},
		{edit: []string{"'URL',", "'URL/alias',"}, problem: "the provider calls itself"},
		{edit: []string{"'URL',", "'http://127.0.0.1:1',"}, problem: "cannot reach the provider"},
		{edit: []string{"'URL',", "'http://127.0.0.1:1',"}, later: true, note: "does not answer"},
		{edit: []string{"'URL',", "'URL/none',"}, problem: "not a discovery document"},
		{edit: []string{"secret_file: good", "secret_file: bad"}, problem: "line 4: sign_in: "},
		{edit: []string{"id: creto", "id: invalid_scope"}, problem: "allow these scopes"},
		{edit: []string{"id: creto", "id: unauthorized_client"}, note: "without the device authorization grant"},
		{edit: []string{"admins:", "node: {console: {oidc: [{scopes: [groups]}]}}\nadmins:"}, note: `does not list the scope "groups"`},
		{edit: []string{"key_file: good", "key_file: bad"}, problem: "line 7: providers[0].key_file"},
		{edit: []string{"URL/v1", "URL/proxy"}, note: "answered HTTP 404"},
		{edit: []string{"url: 'URL/v1'", "platform: bedrock, region: us-east-1, url: 'URL'"}, note: "no list of models"},
		{edit: []string{"URL/v1", "URL/late/v1"}, note: "clock differs"},
		{edit: []string{"URL/v1", "URL/late/v1", signIn, ""}, problem: "clock differs from that server's by 1h0m"},
		{edit: []string{"5USD", "5EUR"}, problem: "write the budget in USD"},
		{edit: []string{"[ada]", "[' ada']"}, problem: "line 5: admins[0]"},
	} {
		text := strings.ReplaceAll(strings.NewReplacer(c.edit...).Replace(valid), "URL", server.URL)
		notes, err := Check(t.Context(), orPanic(Load(writeTestFile(dir, "creto.yaml", text))), provider.PriceList(), c.later)
		note, problem := strings.Join(notes, "\n"), ""
		if err != nil {
			problem = err.Error()
		}
		if (problem == "") != (c.problem == "") || (note == "") != (c.note == "") || !strings.Contains(problem, c.problem) || !strings.Contains(note, c.note) ||
			strings.Contains(note+problem, "SECRET") {
			t.Errorf("%q: got the problem %q and the note %q, want %q and %q, without a secret", c.edit, problem, note, c.problem, c.note)
		}
	}
}
