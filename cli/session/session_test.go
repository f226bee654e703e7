package session

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/zalando/go-keyring"
	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/cli/session/sessiontest"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

type state = sessiontest.State

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func environment(pairs ...string) func(string) string {
	vars := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		vars[pairs[i]] = pairs[i+1]
	}
	return func(name string) string { return vars[name] }
}

func plainClient() (*http.Client, error) { return NewClient(environment()) }

// memoryKeyring has the size limit of Windows.
type memoryKeyring struct {
	secrets map[string]string
	err     error
}

func (k *memoryKeyring) Get(_, name string) (string, error) {
	if secret, ok := k.secrets[name]; ok || k.err != nil {
		return secret, k.err
	}
	return "", keyring.ErrNotFound
}

func (k *memoryKeyring) Set(_, name, secret string) error {
	if len(secret) > 2560 {
		return keyring.ErrSetDataTooBig
	}
	if k.err == nil {
		k.secrets[name] = secret
	}
	return k.err
}

func (k *memoryKeyring) Delete(_, name string) error {
	delete(k.secrets, name)
	return nil
}

func browse(t *testing.T, fake *sessiontest.Server) (*Login, error) {
	client := must(plainClient())
	var browser sync.WaitGroup
	defer browser.Wait()
	return must(Discover(t.Context(), client, fake.URL, nhi.ID{})).SignInBrowser(t.Context(), client, func(url string) {
		browser.Go(func() {
			// A callback of another sign-in must not end this one.
			for _, u := range []string{strings.Replace(url, "state=", "state=x", 1), url} {
				must(http.Get(u)).Body.Close()
			}
		})
	})
}

func signIn(t *testing.T, fake *sessiontest.Server, ring Keyring) *Store {
	t.Helper()
	s := &Store{Dir: filepath.Join(t.TempDir(), "login"), Keyring: ring, NewClient: plainClient}
	if warning := must(s.Save(t.Context(), must(browse(t, fake)), false)); warning != nil {
		t.Fatal(warning)
	}
	return s
}

// age makes the stored token look older.
func age(t *testing.T, s *Store, by time.Duration) {
	t.Helper()
	r := must(s.Load())
	r.Grant.Issued, r.Grant.Expires = r.Grant.Issued.Add(-by), r.Grant.Expires.Add(-by)
	if err := s.write(t.Context(), r, must(s.credential(t.Context(), r))); err != nil {
		t.Fatal(err)
	}
}

// process returns the source that a new process would have.
func process(s *Store) *Source {
	own := &Store{Dir: s.Dir, Keyring: s.Keyring, NewClient: s.NewClient}
	return own.Source(must(own.Load()))
}

func TestProcessesShareOneRefresh(t *testing.T) {
	fake := sessiontest.Start(t)
	s := signIn(t, fake, nil)
	if info := must(os.Stat(s.Path())); runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("got mode %v, want 0600", info.Mode())
	}
	for round, by := range []time.Duration{44 * time.Minute, 2 * time.Minute, 8 * time.Hour, -2 * time.Hour} {
		age(t, s, by)
		var group sync.WaitGroup
		for range 8 {
			group.Go(func() {
				if _, err := process(s).Grant(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		if group.Wait(); fake.Issued() != round+1 {
			t.Fatalf("after %s more: got %d tokens, want %d", by, fake.Issued(), round+1)
		}
	}
}

func TestFailedRefreshKeepsCredential(t *testing.T) {
	for name, tt := range map[string]struct {
		status          int
		code            string
		rotate, refusal bool
	}{
		"outage":                 {503, "temporarily_unavailable", false, false},
		"outage after rotation":  {503, "temporarily_unavailable", true, false},
		"rate limit":             {429, "slow_down", false, false},
		"refusal":                {400, "invalid_grant", false, true},
		"refusal after rotation": {400, "access_denied", true, true},
	} {
		t.Run(name, func(t *testing.T) {
			fake := sessiontest.Start(t)
			s := signIn(t, fake, nil)
			fake.Do(func(st *state) { st.Status, st.Code, st.Rotate = tt.status, tt.code, tt.rotate })
			age(t, s, 50*time.Minute)
			source := process(s)
			_, early := source.Grant(t.Context())
			if _, err := source.Token(t.Context()); (early != nil) != tt.refusal || (err != nil) != tt.refusal {
				t.Errorf("with a valid token: got %v and %v, want errors: %t", early, err, tt.refusal)
			}
			age(t, s, time.Hour)
			_, err := process(s).Grant(t.Context())
			if err == nil || isRefusal(err) != tt.refusal || strings.ContainsAny(err.Error(), "\x1b\n") || !strings.Contains(err.Error(), "no access") {
				t.Errorf("with an expired token: got %q, want the server's reason on one line, refusal: %t", err, tt.refusal)
			}
			fake.Do(func(st *state) { st.Code = "" })
			if _, err := source.Grant(t.Context()); err == nil {
				t.Error("the source asked again at once")
			}
			source.now = func() time.Time { return wallClock().Add(retryInterval) }
			if _, err := source.Grant(t.Context()); err != nil {
				t.Errorf("after the failure: %v", err)
			}
		})
	}
}

func TestRefusalAdvisesOnce(t *testing.T) {
	refused := &oauth2.RetrieveError{
		Response:  &http.Response{StatusCode: 400, Request: httptest.NewRequest(http.MethodPost, "https://creto.test/token", nil)},
		ErrorCode: "invalid_grant", ErrorDescription: "the agent is revoked; run `creto login` again",
	}
	if got, want := explain(refused, signInAgain).Error(), "creto.test refused: the agent is revoked; run `creto login`"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRefusalAdvisesLoginOnlyIfItCanHelp(t *testing.T) {
	for text, want := range map[string]string{
		"your access is suspended or revoked; ask an administrator":                 "",
		"your identity provider has deactivated your access; ask its administrator": "",
		"you are in no team; to decide requests, sign in at https://creto.test":     "",
		"the personal agent of this sign-in is revoked; run `creto login` again":    signInAgain,
		"the request was declined": signInAgain,
	} {
		err := explain(&oauth2.RetrieveError{
			Response:  &http.Response{StatusCode: 400, Request: httptest.NewRequest(http.MethodPost, "https://creto.test/token", nil)},
			ErrorCode: "access_denied", ErrorDescription: text,
		}, signInAgain)
		if got := err.(*Refusal).Fix; got != want || want == "" && err.Error() != "creto.test refused: "+text {
			t.Errorf("got %q with the fix %q, want the fix %q", err, got, want)
		}
	}
}

func TestReplaceRejectedToken(t *testing.T) {
	fake := sessiontest.Start(t)
	source := process(signIn(t, fake, nil))
	first := must(source.Token(t.Context()))
	second := must(source.Replace(t.Context(), first))
	if second == first || must(source.Replace(t.Context(), first)) != second || must(source.Replace(t.Context(), second)) != second || fake.Issued() != 2 {
		t.Errorf("got %d tokens, want one replacement", fake.Issued())
	}
}

func TestSourceFollowsOnlyTheSamePerson(t *testing.T) {
	fake := sessiontest.Start(t)
	s := signIn(t, fake, nil)
	source := process(s)
	again := must(browse(t, fake))
	must(s.Save(t.Context(), again, false))
	if got := must(source.Token(t.Context())); got != again.Grant.Token {
		t.Error("the source ignores the person's new login")
	}
	fake.Do(func(st *state) { st.Details.Person = nhi.ID{9}.String() })
	for _, other := range []*sessiontest.Server{fake, sessiontest.Start(t)} {
		must(s.Save(t.Context(), must(browse(t, other)), false))
		if _, err := source.Token(t.Context()); !isRefusal(err) {
			t.Errorf("got %v, want a refusal", err)
		}
	}
}

func TestKeyring(t *testing.T) {
	fake, ring := sessiontest.Start(t), &memoryKeyring{secrets: map[string]string{}}
	s := signIn(t, fake, ring)
	must(s.Save(t.Context(), must(browse(t, fake)), true))
	if r := must(s.Load()); len(ring.secrets) != 1 || bytes.Contains(r.Credential, []byte("refresh-")) {
		t.Errorf("got %d keys, want one, and an encrypted credential", len(ring.secrets))
	}
	age(t, s, time.Hour)
	ring.err = errors.New("locked")
	if _, err := process(s).Grant(t.Context()); err == nil || isRefusal(err) {
		t.Errorf("locked keyring: got %v, want a temporary error", err)
	}
	ring.err = nil
	must(process(s).Grant(t.Context()))

	if notRevoked := must(s.Logout(t.Context())); notRevoked != nil || len(ring.secrets) != 0 {
		t.Errorf("logout: got %v and %d keys, want neither", notRevoked, len(ring.secrets))
	}

	ring.err = errors.New("no such service")
	if _, err := s.Save(t.Context(), must(browse(t, fake)), true); !errors.Is(err, ring.err) {
		t.Errorf("required keyring: got %v, want its error", err)
	}
	if warning := must(s.Save(t.Context(), must(browse(t, fake)), false)); !errors.Is(warning, ring.err) {
		t.Errorf("optional keyring: got %v, want its error as a warning", warning)
	}
	age(t, s, time.Hour)
	must(process(s).Grant(t.Context()))
}

func TestHangingKeyring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan string)
		defer close(release)
		if _, err := await(t.Context(), func() (string, error) { return <-release, nil }); err == nil {
			t.Error("got no error")
		}
	})
}

func TestLogout(t *testing.T) {
	fake := sessiontest.Start(t)
	s := signIn(t, fake, nil)
	source := process(s)
	if notRevoked := must(s.Logout(t.Context())); notRevoked != nil {
		t.Error(notRevoked)
	}
	fake.Do(func(st *state) {
		if st.Credential != "" || len(st.Live) != 0 {
			t.Error("the server still accepts the credential or the token")
		}
	})
	if _, err := source.Token(t.Context()); !errors.Is(err, ErrNoLogin) {
		t.Errorf("running program: got %v, want %v", err, ErrNoLogin)
	}
	if err := os.WriteFile(s.Path(), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if notRevoked := must(s.Logout(t.Context())); notRevoked == nil {
		t.Error("damaged login: got no error")
	}
	if _, err := s.Load(); !errors.Is(err, ErrNoLogin) {
		t.Errorf("got %v, want the damaged login deleted", err)
	}
}

func TestRefusedSignIn(t *testing.T) {
	fake := sessiontest.Start(t)
	fake.Do(func(st *state) { st.Code = "access_denied" })
	if _, err := browse(t, fake); !isRefusal(err) || !strings.Contains(err.Error(), "no access [2J here") {
		t.Errorf("got %q, want the reason without control characters", err)
	}
	fake.Do(func(st *state) { st.Code, st.Details.Tenant = "", nhi.ID{9}.String() })
	if _, err := browse(t, fake); err == nil {
		t.Error("got a login with another tenant's settings")
	}
}

func TestDiscoverStaysAtOrigin(t *testing.T) {
	fake := sessiontest.Start(t)
	for want, handler := range map[string]http.Handler{
		"another origin":       fake,
		"follows no redirects": http.RedirectHandler(fake.URL+"/oauth/metadata", http.StatusTemporaryRedirect),
		"HTTP 404":             http.NotFoundHandler(),
		"does not offer":       http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
	} {
		front := httptest.NewUnstartedServer(handler)
		front.StartTLS()
		defer front.Close()
		ca := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
		for want, getenv := range map[string]func(string) string{want: environment("SSL_CERT_FILE", ca), "set SSL_CERT_FILE": environment()} {
			if _, err := Discover(t.Context(), must(NewClient(getenv)), front.URL, nhi.ID{}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}
}

func TestWorkload(t *testing.T) {
	fake, jwt := sessiontest.Start(t), sessiontest.JWT
	source := Workload(creto.ExchangeConfig{
		URLs: []string{fake.URL}, Tenant: fake.Tenant, IdentityToken: func(context.Context) (string, error) { return jwt, nil },
	})
	first := must(source.Token(t.Context()))
	source.now = func() time.Time { return wallClock().Add(46 * time.Minute) }
	if must(source.Token(t.Context())) != first || must(source.Grant(t.Context())).Token == first {
		t.Error("want Grant, and only Grant, to refresh a token that is due")
	}
	jwt = "another"
	if _, err := source.Grant(t.Context()); !isRefusal(err) {
		t.Errorf("got %v, want a refusal", err)
	}
}

var urls = map[string]string{
	"https://creto.example.com":                     "https://creto.example.com",
	"creto.example.com:8443/":                       "https://creto.example.com:8443",
	"https://creto.example.com/console/":            "https://creto.example.com",
	"https://example.com/creto/console":             "https://example.com/creto",
	"https://creto.example.com/console/agents?a#/b": "https://creto.example.com",
	"http://127.0.0.1:7402/console/":                "http://127.0.0.1:7402",
	"http://[::1]:7402":                             "http://[::1]:7402",
	"http://creto.example.com":                      "",
	"http://localhost.example.com":                  "",
	"https://ada:secret@creto.example.com":          "",
	"file:///etc":                                   "",
	"":                                              "",
}

func TestParseURL(t *testing.T) {
	for text, want := range urls {
		if got, err := ParseURL(text); got != want || (err != nil) != (want == "") || err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	for text := range urls {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := ParseURL(text); err == nil && (strings.ContainsAny(got, "?#") || strings.HasSuffix(got, "/")) {
			t.Errorf("got %q, want a base URL", got)
		}
	})
}

func FuzzParseMetadata(f *testing.F) {
	const base = "https://creto.example.com"
	f.Add([]byte(`{"tenant":"` + nhi.ID{1}.String() + `","authorization_endpoint":"` + base + `/a","token_endpoint":"` + base + `:443/t","revocation_endpoint":"` + base + `/r"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if s, err := parseMetadata(base, body); err == nil && (s.URL != base || !strings.HasPrefix(strings.ToLower(s.Token), base)) {
			t.Errorf("got %+v, want endpoints at %s", s, base)
		}
	})
}

func TestBrowser(t *testing.T) {
	for _, tt := range []struct {
		goos string
		vars []string
		want bool
	}{
		{"linux", nil, false},
		{"linux", []string{"WAYLAND_DISPLAY", "w"}, true},
		{"darwin", nil, true},
		{"darwin", []string{"SSH_CONNECTION", "c"}, false},
		{"linux", []string{"SSH_CONNECTION", "c", "BROWSER", "b"}, true},
	} {
		if got := HasBrowser(tt.goos, environment(tt.vars...)); got != tt.want {
			t.Errorf("%s %v: got %t, want %t", tt.goos, tt.vars, got, tt.want)
		}
	}
	got := browserCommands("linux", "no-such-browser --url=%s --new"+string(filepath.ListSeparator)+"nor-this -x", "U")
	if diff := cmp.Diff([][]string{{"no-such-browser", "--url=U", "--new"}, {"nor-this", "-x", "U"}}, got); diff != "" {
		t.Error(diff)
	}
}
