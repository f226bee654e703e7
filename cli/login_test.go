//go:build unix

package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/session/sessiontest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// A shell has the variables of a person's or a workload's commands.
type shell map[string]string

func newShell(t *testing.T) shell {
	return shell{"HOME": t.TempDir(), "PATH": os.Getenv("PATH"), "CRETO_CREDENTIAL_STORE": "file"}
}

func (s shell) with(name, value string) shell {
	s = maps.Clone(s)
	s[name] = value
	return s
}

// expect runs a command, and returns stdout. want is part of stdout or stderr.
func (s shell) expect(t *testing.T, code int, want string, args ...string) string {
	t.Helper()
	got, out, err := runApp(t, s, args...)
	if got != code || !strings.Contains(out+err, want) {
		t.Errorf("%v: got %d, stdout %q, stderr %q; want %d and %q", args, got, out, err, code, want)
	}
	return out
}

func (s shell) sources(t *testing.T) map[string]string {
	t.Helper()
	var rows []valueView
	if err := json.Unmarshal([]byte(s.expect(t, 0, "", "config", "print", "-o", "json")), &rows); err != nil {
		t.Fatal(err)
	}
	sources := map[string]string{}
	for _, row := range rows {
		sources[row.Name] = row.Source
	}
	return sources
}

func TestLogin(t *testing.T) {
	lane.Integration(t)
	t.Parallel()
	fake, sh := sessiontest.Start(t), newShell(t)
	sh.expect(t, exit.Local, "creto login URL", "run", "true")
	sh.expect(t, exit.Local, "use https", "login", "http://creto.example.com")
	if out := sh.expect(t, 0, "enter the code ABCD-EFGH", "login", fake.URL+"/console/"); !strings.Contains(out, "as Ada.\nYour agent is ada-agent.") {
		t.Errorf("got %q, want the person and the agent", out)
	}
	sh.expect(t, 0, "ada-agent", "auth", "status")
	token := strings.TrimSpace(sh.expect(t, 0, "creto-api-", "auth", "token"))
	for _, name := range []string{"addr", "ca", "tenant", "trust", "account", "api_url", "inference_url", "token"} {
		if got := sh.sources(t)[name]; got != cmdenv.FromLogin {
			t.Errorf("%s: got source %q, want the login", name, got)
		}
	}

	for _, tt := range []struct {
		name, value string
		used        bool
	}{
		{"CRETO_ADDR", "127.0.0.1:1", true},
		{"CRETO_TENANT", fake.Tenant.String(), true},
		{"CRETO_INFERENCE_URL", fake.URL, true},
		{"CRETO_ACCOUNT", nhi.ID{9}.String(), true},
		{"CRETO_ADDR", "127.0.0.1:1,127.0.0.1:2", false},
		{"CRETO_API_URL", "http://127.0.0.1:2", false},
		{"CRETO_TENANT", nhi.ID{9}.String(), false},
		{"CRETO_INFERENCE_URL", "http://127.0.0.1:2/v1", false},
		{"CRETO_TOKEN", "creto-read-1", false},
		{"CRETO_CERT", "admin.pem", false},
		{"CRETO_DISCOVERY", "off", false},
		{"CRETO_USE_LOGIN", "never", false},
		{"OPENAI_API_KEY", token, false},
	} {
		if got := sh.with(tt.name, tt.value).sources(t)["token"] == cmdenv.FromLogin; got != tt.used {
			t.Errorf("%s=%s: got login used: %t, want %t", tt.name, tt.value, got, tt.used)
		}
	}
	sh.with("CRETO_INFERENCE_URL", "http://127.0.0.1:2").expect(t, exit.Local, "CRETO_INFERENCE_URL sets another inference_url", "run", "true")
	sh.expect(t, exit.Local, "not the gateway of your login", "run", "--inference-url", "http://127.0.0.1:2", "true")
	sh.with("CRETO_USE_LOGIN", "always").expect(t, 42, "", "run", "--inference-url", "http://127.0.0.1:2", "sh", "-c", "exit 42")

	// A login cannot vote, so these commands link to the console.
	queue := fake.URL + "/console/t/" + fake.Tenant.String() + "/approvals"
	impatient := sh.with("CRETO_TIMEOUT", "50ms") // the login's cluster does not answer
	impatient.expect(t, exit.Local, "decide in the console: "+queue+"/120\n", "approval", "approve", "120")
	impatient.expect(t, exit.Local, queue+"?view=all&q=k7f2-4xqp", "approval", "deny", "k7f2-4xqp")
	impatient.expect(t, exit.Local, "invalid request", "approval", "deny", "x")
	for want, args := range map[string][]string{queue + "\n": {"approval", "list"}, queue + "/120": {"approval", "show", "120"}} {
		if _, _, stderr := runApp(t, impatient, args...); !strings.Contains(stderr, want) {
			t.Errorf("%v: got %q, want the link %q", args, stderr, want)
		}
	}

	// Only a command that needs a token refreshes an expired one.
	file := filepath.Join(sh["HOME"], ".local/state/creto/login/login.json")
	text, _ := os.ReadFile(file)
	if err := os.WriteFile(file, []byte(strings.NewReplacer(`"issued": "20`, `"issued": "19`, `"expires": "20`, `"expires": "19`).Replace(string(text))), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"version", "config print", "role show"} {
		sh.expect(t, 0, "", strings.Fields(line)...)
	}
	fake.Do(func(st *sessiontest.State) { st.Status, st.Code = 503, "temporarily_unavailable" })
	sh.expect(t, exit.Unavailable, "try again", "budget", "get")
	fake.Do(func(st *sessiontest.State) { st.Status, st.Code = 400, "invalid_grant" })
	sh.expect(t, exit.Refused, "run `creto login`", "run", "true")
	fake.Do(func(st *sessiontest.State) { st.Code = "" })
	if fake.Issued() != 1 || strings.Contains(sh.expect(t, 0, "creto-api-", "auth", "token"), token) {
		t.Errorf("got %d tokens, want a refresh only for auth token", fake.Issued())
	}

	sh.expect(t, 0, "signed out", "logout")
	sh.expect(t, 0, "not signed in", "logout")
	sh.expect(t, exit.Local, "not signed in", "auth", "status")
}

func TestCommandsReplaceAnEndedToken(t *testing.T) {
	lane.Integration(t)
	t.Parallel()
	fake, sh := sessiontest.Start(t), newShell(t)
	sh.expect(t, 0, "", "login", fake.URL)
	first := sh.expect(t, 0, "creto-api-", "auth", "token")
	fake.Do(func(st *sessiontest.State) { st.Ended = strings.TrimSpace(first) })
	for range 2 {
		if got := sh.expect(t, 0, "creto-api-", "auth", "token"); got == first || fake.Issued() != 2 {
			t.Errorf("got %d tokens, want one replacement of the ended token", fake.Issued())
		}
	}
}

func TestRunDoesNotWaitForARefresh(t *testing.T) {
	lane.Integration(t)
	t.Parallel()
	fake, sh := sessiontest.Start(t), newShell(t)
	sh.expect(t, 0, "", "login", fake.URL)
	first := sh.expect(t, 0, "creto-api-", "auth", "token")
	file := filepath.Join(sh["HOME"], ".local/state/creto/login/login.json")
	text, _ := os.ReadFile(file)
	due := `"issued": "` + time.Now().Add(-4*time.Hour).Format(time.RFC3339) + `"`
	if err := os.WriteFile(file, regexp.MustCompile(`"issued": "[^"]*"`).ReplaceAll(text, []byte(due)), 0o600); err != nil {
		t.Fatal(err)
	}
	// A refusal would end a command that waits for the refresh.
	fake.Do(func(st *sessiontest.State) { st.Status, st.Code = 400, "invalid_grant" })
	sh.expect(t, 0, "", "run", "--", "sh", "-c", `grep -qF "$0" "$CRETO_TOKEN_FILE"`, strings.TrimSpace(first))
	sh.expect(t, exit.Refused, "run `creto login`", "auth", "token")
}

func TestRunRefreshesWorkloadToken(t *testing.T) {
	lane.Integration(t)
	t.Parallel()
	fake, dir := sessiontest.Start(t), t.TempDir()
	fake.Do(func(st *sessiontest.State) { st.Lifetime = 2 })
	jwt, pipe := filepath.Join(dir, "jwt"), filepath.Join(dir, "pipe")
	if err := os.WriteFile(jwt, []byte(sessiontest.JWT), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{pipe, pipe + ".end"} {
		if err := syscall.Mkfifo(name, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	sh := newShell(t).with("CRETO_API_URL", fake.URL).with("CRETO_TENANT", fake.Tenant.String()).with("CRETO_IDENTITY_TOKEN_FILE", jwt)
	if source := sh.sources(t)["token"]; source != "token exchange" || fake.Issued() != 0 {
		t.Errorf("got source %q after %d exchanges, want token exchange after none", source, fake.Issued())
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		sh.expect(t, 0, "", "run", "--", "sh", "-c", `env > "$0"; cat "$0.end"`, pipe)
	}()
	text, _ := os.ReadFile(pipe)
	child := shell{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		child[name] = value
	}
	if ca, _ := os.ReadFile(child["CRETO_CA"]); string(ca) != "the CA" || strings.Contains(string(text), "creto-api-") || strings.Contains(string(text), jwt) {
		t.Errorf("got environment %s, want the CA, and neither a token nor the JWT's file", text)
	}
	call := func() string {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, child["ANTHROPIC_BASE_URL"]+"/v1/messages", strings.NewReader("prompt"))
		req.Header.Set("X-Api-Key", child["ANTHROPIC_API_KEY"])
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return fmt.Sprint(resp.StatusCode, " ", string(body))
	}
	token := func() string {
		text, _ := os.ReadFile(child["CRETO_TOKEN_FILE"])
		return strings.TrimSpace(string(text))
	}
	first := token()
	for deadline := time.Now().Add(time.Minute); token() == first && time.Now().Before(deadline); {
		time.Sleep(20 * time.Millisecond)
	}
	if got := call(); token() == first || !strings.HasPrefix(got, "200") || strings.Contains(got, first) {
		t.Errorf("got %s, want a new token in the file and at the gateway", got)
	}
	fake.Do(func(st *sessiontest.State) { st.Status, st.Code, st.Live = 400, "invalid_grant", map[string]bool{} })
	if got := call(); !strings.HasPrefix(got, "401") || !strings.Contains(got, "creto workload list") {
		t.Errorf("got %s, want the refusal and its fix", got)
	}
	if err := os.WriteFile(pipe+".end", nil, 0o600); err != nil {
		t.Error(err)
	}
	<-ended
	for _, name := range []string{"CRETO_TOKEN_FILE", "CRETO_CA"} {
		if _, err := os.Stat(child[name]); err == nil {
			t.Errorf("%s remains after the program has ended", name)
		}
	}
}
