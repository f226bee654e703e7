package cloudauth

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/test/lane"
)

// tokenService imitates the three clouds' token services. A token names the service that issued
// it and the identity that asked for it, as in "sts(pod-1)".
type tokenService struct{ status atomic.Int64 }

func (s *tokenService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if status := int(s.status.Load()); status != 0 && !strings.HasSuffix(r.URL.Path, "openid-configuration") {
		http.Error(w, "{}", status)
		return
	}
	// Microsoft's library has a process-wide cache of managed identity tokens that last longer.
	expires := time.Now().Add(4 * time.Minute).UTC()
	iso := expires.Format(time.RFC3339)
	oauth := func(token string) {
		fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":240}`, token)
	}
	w.Header().Set("Content-Type", "application/json")
	switch path, action := r.URL.Path, r.FormValue("Action"); {
	case action != "":
		who := r.FormValue("WebIdentityToken")
		if action == "AssumeRole" {
			who = r.Header.Get("X-Amz-Security-Token") + "+" + r.FormValue("ExternalId")
		}
		fmt.Fprintf(w, `<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>ASIA</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>`+
			`<SessionToken>sts(%s)</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`, action, who, iso)
	case path == "/container":
		fmt.Fprintf(w, `{"AccessKeyId":"ASIA","SecretAccessKey":"secret","Token":"agent(%s)","Expiration":%q}`, r.Header.Get("Authorization"), iso)
	case path == "/v1/token":
		oauth("federated(" + r.FormValue("subject_token") + ")")
	case strings.HasSuffix(path, ":generateAccessToken"):
		fmt.Fprintf(w, `{"accessToken":"iam(%s)","expireTime":%q}`, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), iso)
	case strings.HasSuffix(path, "/service-accounts/default/token"):
		oauth("metadata")
	case strings.HasSuffix(path, "openid-configuration"):
		fmt.Fprintf(w, `{"token_endpoint":"%[1]s/oauth2/v2.0/token","authorization_endpoint":"%[1]s/oauth2/v2.0/authorize","issuer":"%[1]s/v2.0"}`, "https://"+r.Host+"/tenant")
	case path == "/tenant/oauth2/v2.0/token":
		oauth("entra(" + r.FormValue("client_id") + "+" + r.FormValue("client_assertion") + ")")
	case path == "/msi":
		fmt.Fprintf(w, `{"access_token":"msi(%s+%s)","expires_on":"%d"}`, r.FormValue("client_id"), r.FormValue("resource"), expires.Unix())
	default:
		http.NotFound(w, r)
	}
}

// expire makes a source's credential too old to use, and ends its pause.
func expire(r *Refresher) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.nextAttempt = (time.Time{}); r.current != nil {
		r.current.usedTo = time.Time{}
	}
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestVendors(t *testing.T) {
	lane.System(t)
	if !lane.Offline(t) {
		return
	}
	var service tokenService
	plain, secure := httptest.NewServer(&service), httptest.NewTLSServer(&service)
	defer plain.Close()
	defer secure.Close()
	roots := x509.NewCertPool()
	roots.AddCert(secure.Certificate())
	tokenTransport.TLSClientConfig = &tls.Config{RootCAs: roots}

	dir := t.TempDir()
	identity := filepath.Join(dir, "identity")
	federation := func(name, more string) string {
		return writeFile(t, filepath.Join(dir, name), fmt.Sprintf(`{"type":"external_account","audience":"//iam.googleapis.com/pool",
			"subject_token_type":"urn:ietf:params:oauth:token-type:jwt","token_url":"%s/v1/token","credential_source":{"file":%q}%s}`, plain.URL, identity, more))
	}
	const role = "arn:aws:iam::123456789012:role/models"
	webIdentity := map[string]string{"AWS_ENDPOINT_URL_STS": plain.URL, "AWS_WEB_IDENTITY_TOKEN_FILE": identity, "AWS_ROLE_ARN": role}
	region := AWSConfig{Region: "us-east-1"}
	for _, c := range []struct {
		name, vendor string
		source       *Refresher
		env          map[string]string
		want         string // POD stands for the identity token
	}{
		{"web identity", "AWS", NewAWS(region), webIdentity, "sts(POD)"},
		{"assumed role", "AWS", NewAWS(AWSConfig{Region: "us-east-1", RoleARN: role, ExternalID: "ext"}), webIdentity, "sts(sts(POD)+ext)"},
		{"pod identity", "AWS", NewAWS(region), map[string]string{
			"AWS_CONTAINER_CREDENTIALS_FULL_URI": plain.URL + "/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": identity,
		}, "agent(POD)"},
		{"federation", "Google", NewGoogle(GoogleConfig{}), map[string]string{"GOOGLE_APPLICATION_CREDENTIALS": federation("a.json", "")}, "federated(POD)"},
		{"impersonation in the file", "Google", NewGoogle(GoogleConfig{
			CredentialsFile: federation("b.json", `,"service_account_impersonation_url":"`+plain.URL+`/v1/sa:generateAccessToken"`),
		}), nil, "iam(federated(POD))"},
		{"service_account", "Google", newGoogle(GoogleConfig{CredentialsFile: federation("c.json", ""), ServiceAccount: "a@b"}, plain.URL), nil, "iam(federated(POD))"},
		{"metadata server", "", NewGoogle(GoogleConfig{}), map[string]string{"GCE_METADATA_HOST": plain.Listener.Addr().String()}, "metadata"},
		{"workload identity", "Entra", NewAzure(AzureConfig{ClientID: "app"}, ""), map[string]string{
			"AZURE_AUTHORITY_HOST": secure.URL, "AZURE_TENANT_ID": "tenant", "AZURE_CLIENT_ID": "other", "AZURE_FEDERATED_TOKEN_FILE": identity,
		}, "entra(app+POD)"},
		{"managed identity", "Entra", NewAzure(AzureConfig{ClientID: "app"}, "x.openai.azure.com"), map[string]string{
			"IDENTITY_ENDPOINT": plain.URL + "/msi",
		}, "msi(app+https://cognitiveservices.azure.com)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for name, value := range c.env {
				t.Setenv(name, value)
			}
			next := func(status int64, want string) {
				t.Helper()
				service.status.Store(status)
				expire(c.source)
				expect(t, c.source, want)
			}
			writeFile(t, identity, "pod-1")
			next(0, strings.ReplaceAll(c.want, "POD", "pod-1"))
			if l := c.source.current; l == nil || time.Until(l.expires).Round(2*time.Minute) != 4*time.Minute {
				t.Fatalf("got %+v, want the service's expiry", l)
			}
			if c.vendor == "" { // this library retries an outage by itself, and hides the status
				next(403, "the Google metadata server gave no access token")
			} else {
				next(503, "the "+c.vendor+" token service is unavailable (status 503)")
				next(403, "the "+c.vendor+" token service refused the gateway's identity (status 403)")
			}
			if strings.Contains(c.want, "POD") {
				if err := os.Remove(identity); err != nil {
					t.Fatal(err)
				}
				next(0, "a file with the gateway's "+c.vendor+" identity cannot be read")
			}
			writeFile(t, identity, "pod-2")
			next(0, strings.ReplaceAll(c.want, "POD", "pod-2"))
		})
	}

	t.Run("nothing configured", func(t *testing.T) {
		expect(t, NewAWS(region), "no usable AWS credentials were found")
		expect(t, NewGoogle(GoogleConfig{CredentialsFile: writeFile(t, filepath.Join(dir, "empty.json"), "{}")}), "no usable Google credentials were found")
	})
	t.Run("unreachable", func(t *testing.T) {
		plain.Close()
		for name, value := range webIdentity {
			t.Setenv(name, value)
		}
		t.Setenv("IDENTITY_ENDPOINT", plain.URL)
		expect(t, NewAWS(region), "the AWS token service cannot be reached")
		expect(t, NewGoogle(GoogleConfig{CredentialsFile: federation("d.json", "")}), "the Google token service cannot be reached")
		expect(t, NewAzure(AzureConfig{}, ""), "the Entra token service cannot be reached")
	})
	t.Run("signature", func(t *testing.T) {
		t.Setenv("AWS_ACCESS_KEY_ID", "AKID")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
		t.Setenv("AWS_SESSION_TOKEN", "session")
		c := expect(t, NewAWS(region), "session")
		req := httptest.NewRequest(http.MethodPost, plain.URL+"/model/m/converse", strings.NewReader("{}"))
		err := c.Authorize(req, []byte("{}"), "X-Api-Key")
		const want = "/us-east-1/bedrock/aws4_request, SignedHeaders=content-length;host;x-amz-date;x-amz-security-token, Signature="
		if got := req.Header.Get("Authorization"); err != nil || !strings.Contains(got, want) {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
		if got := string(redact.Secrets(c.Secrets()).Bytes([]byte("AKID secret session"))); got != "[redacted] [redacted] [redacted]" {
			t.Errorf("got %q", got)
		}
	})
}

func TestFailureNamesProxy(t *testing.T) {
	lane.System(t)
	if !lane.Offline(t) {
		return
	}
	proxy := httptest.NewServer(http.NotFoundHandler())
	defer proxy.Close()
	const service = "https://tokens.test"
	address, identity := proxy.Listener.Addr().String(), writeFile(t, filepath.Join(t.TempDir(), "identity"), "pod")
	for name, value := range map[string]string{
		"HTTPS_PROXY":          "http://user:proxy-password@" + address,
		"AWS_ENDPOINT_URL_STS": service, "AWS_WEB_IDENTITY_TOKEN_FILE": identity, "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/models",
		"AZURE_AUTHORITY_HOST": service, "AZURE_TENANT_ID": "tenant", "AZURE_CLIENT_ID": "app", "AZURE_FEDERATED_TOKEN_FILE": identity,
		"GOOGLE_APPLICATION_CREDENTIALS": writeFile(t, identity+".json", fmt.Sprintf(`{"type":"external_account","audience":"pool",
			"subject_token_type":"urn:ietf:params:oauth:token-type:jwt","token_url":%q,"credential_source":{"file":%q}}`, service, identity)),
	} {
		t.Setenv(name, value)
	}
	for _, source := range []Source{NewAWS(AWSConfig{Region: "us-east-1"}), NewGoogle(GoogleConfig{}), NewAzure(AzureConfig{}, "")} {
		_, err := source.Get(t.Context())
		if !strings.Contains(Cause(err), "cannot be reached through the proxy "+address) || strings.Contains(err.Error(), "proxy-password") {
			t.Errorf("got %v, want the proxy without its password", err)
		}
	}
}
