package notify

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/notify/channel"
)

const testClientSecret = "s3cr3t~value"

// tokenEndpoint answers an HTTP client's requests in memory.
type tokenEndpoint http.HandlerFunc

func (h tokenEndpoint) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	h(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func oauthEndpoint() *endpoint {
	e := emailEndpoint("a@example.com")
	e.Settings.Username, e.Settings.OAuthClientID = "creto@example.com", "app"
	e.Settings.OAuthTokenURL, e.Secrets.ClientSecret = "https://login.example/token", testClientSecret
	return e
}

// numberedToken is as long as one of Microsoft's.
func numberedToken(n int32) string { return fmt.Sprintf("eyJ%d.%s", n, strings.Repeat("x", 1800)) }

// issueTokens gives a service a token endpoint, and returns the number of tokens issued.
func issueTokens(t *testing.T, s *Service) *atomic.Int32 {
	issued := new(atomic.Int32)
	s.http = &http.Client{Transport: tokenEndpoint(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		want := url.Values{"grant_type": {"client_credentials"}, "client_id": {"app"}, "scope": {channel.MicrosoftSMTPScope}}
		if !strings.HasPrefix(r.PostForm.Get("client_secret"), testClientSecret) {
			t.Errorf("got %v, want the client secret", r.PostForm)
		}
		r.PostForm.Del("client_secret")
		if diff := cmp.Diff(want, r.PostForm); diff != "" {
			t.Errorf("token request (-want +got):\n%s", diff)
		}
		fmt.Fprintf(w, `{"token_type":"Bearer","expires_in":3599,"access_token":%q}`, numberedToken(issued.Add(1)))
	})}
	return issued
}

func TestXOAUTH2TokenLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var valid atomic.Int32
		f := &fakeSMTP{mechanisms: "LOGIN XOAUTH2", reply: func(step, response string) string {
			if step == "AUTH" && response != "user=creto@example.com\x01auth=Bearer "+numberedToken(valid.Load())+"\x01\x01" {
				return "535 5.7.3 Authentication unsuccessful " + base64.StdEncoding.EncodeToString([]byte(response))
			}
			return ""
		}}
		s, e := f.service(t), oauthEndpoint()
		issued := issueTokens(t, s)
		send := func(when string, validToken, wantIssued int32, wantErr string) {
			t.Helper()
			valid.Store(validToken)
			expectEmailFailure(t, attemptEmail(t, s, e, emailNotice()), wantErr)
			if got := issued.Load(); got != wantIssued {
				t.Fatalf("%s: got %d tokens, want %d", when, got, wantIssued)
			}
		}
		send("at first", 1, 1, "")
		time.Sleep(50 * time.Minute)
		send("from the cache", 1, 1, "")
		time.Sleep(9 * time.Minute)
		send("shortly before the expiry", 2, 2, "")
		send("after a revocation", 3, 3, "")
		e.Secrets.ClientSecret += "2"
		send("with a new secret", 4, 4, "")
		e.tenant[0]++
		send("in another tenant", 5, 5, "")
		const rejected = "(535 5.7.3); check username and oauth_scope; Microsoft 365 needs SMTP.SendAsApp with admin consent, New-ServicePrincipal and Add-MailboxPermission"
		send("without permission", 0, 6, rejected)
		send("still without permission", 0, 7, rejected)
		synctest.Wait()
		for _, line := range f.commands {
			if len(line) > maxCommandLine {
				t.Errorf("got a command of %d bytes, want at most %d", len(line), maxCommandLine)
			}
		}
	})
}

func TestSMTPErrorsQuoteNoToken(t *testing.T) {
	token := numberedToken(1)
	for _, c := range []struct{ mechanisms, step, reply, want string }{
		{"PLAIN", "", "", "does not offer XOAUTH2"},
		{"XOAUTH2", "AUTH", "535 " + token, "rejected the OAuth token"},
		{"XOAUTH2", "AUTH", "501 " + token, "refused XOAUTH2 (501)"},
		{"XOAUTH2", "AUTH", token, "invalid reply"},
		{"XOAUTH2", "MAIL", "530 " + token, "530 [redacted]"},
		{"XOAUTH2", "MAIL", token, "[redacted]"},
		{"XOAUTH2", ".", "554 5.2.252 SendAsDenied; " + token, "grant it Send As"},
	} {
		s := (&fakeSMTP{mechanisms: c.mechanisms, reply: smtpReplyAt(c.step, c.reply)}).service(t)
		issueTokens(t, s)
		failure := attemptEmail(t, s, oauthEndpoint(), emailNotice())
		if expectEmailFailure(t, failure, c.want); failure.Permanent || strings.Contains(failure.Error(), "eyJ") {
			t.Errorf("got %+v, want a temporary failure without the token", *failure)
		}
	}
}

func TestTokenEndpointErrors(t *testing.T) {
	for _, c := range []struct {
		status     int // 0 never answers
		body, want string
	}{
		{401, `{"error":"invalid_client","error_description":"AADSTS7000222: LEAK expired"}`, "401 invalid_client AADSTS7000222: the client secret has expired"},
		{400, `{"error":"invalid_scope","error_description":"AADSTS1002012: LEAK"}`, "AADSTS1002012: check oauth_scope"},
		{400, `{"error":"LEAK","error_description":"LEAK"}`, "400: check oauth_token_url"},
		{410, `<html>LEAK`, "410: check oauth_token_url"},
		{429, `LEAK`, "429: the request will be retried"},
		{200, `{"id_token":"LEAK"}`, "returned no access token"},
		{200, `LEAK`, "returned no access token"},
		{0, ``, "did not answer within 20s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := new(fakeSMTP).service(t)
			s.http = &http.Client{Transport: tokenEndpoint(func(w http.ResponseWriter, r *http.Request) {
				if c.status == 0 {
					<-r.Context().Done()
					return
				}
				w.Header().Set("Retry-After", "7")
				w.WriteHeader(c.status)
				fmt.Fprint(w, c.body)
			})}
			failure := attemptEmail(t, s, oauthEndpoint(), emailNotice())
			expectEmailFailure(t, failure, c.want)
			if strings.Contains(failure.Error(), "LEAK") || failure.Permanent || failure.Disable ||
				failure.RateLimited != (c.status == 429) || failure.RateLimited != (failure.RetryAfter == 7*time.Second) {
				t.Errorf("got %+v for status %d", *failure, c.status)
			}
		})
	}
}

func TestTokenEndpointMustBePublic(t *testing.T) {
	var dialed []string
	s := New(Config{Dialer: fakeDialer(&dialed, "127.0.0.1")})
	expectEmailFailure(t, attemptEmail(t, s, oauthEndpoint(), emailNotice()), "login.example is not a public address")
	if len(dialed) > 0 {
		t.Errorf("got connections to %q, want none", dialed)
	}
}

func FuzzTokenRefusal(f *testing.F) {
	f.Add("invalid_client", "AADSTS7000215: Invalid client secret provided.")
	f.Add("", "AADSTS1")
	f.Fuzz(func(t *testing.T, code, description string) {
		const secret = "~secret~"
		for _, err := range []error{tokenRefusal(400, code+secret, description), tokenRefusal(400, code, description+secret)} {
			if strings.Contains(err.Error(), secret) {
				t.Errorf("got %q, want none of the response's text", err)
			}
		}
	})
}
