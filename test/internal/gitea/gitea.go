// Package gitea starts a real Gitea on loopback, behind TLS.
package gitea

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

const (
	// Name is the server's name, which a test maps to Server.TLS. It has httptest's certificate.
	Name = "gitea.example.com"
	// Admin is the first user.
	Admin = "admin"
	// Password is that of every user.
	Password = "gitea-password-0123"
)

const config = `RUN_USER = %[1]s
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
WORK_PATH = %[2]s
[server]
HTTP_ADDR = %[3]s
HTTP_PORT = %[4]s
ROOT_URL = https://` + Name + `/
DISABLE_SSH = true
LFS_START_SERVER = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2_v1
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
[log]
LEVEL = Error
`

// A Server is a running Gitea.
type Server struct {
	TLS *httptest.Server
	URL *url.URL // without TLS
	t   testing.TB
}

// Start runs $CRETO_GITEA, or gitea from the PATH, until the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	program := lane.Program(t, cmp.Or(os.Getenv("CRETO_GITEA"), "gitea"))
	pool := new(ports.Pool)
	t.Cleanup(pool.Close)
	address, err := pool.Take()
	expect.NoError(t, err)
	me, err := user.Current()
	expect.NoError(t, err)
	s := &Server{URL: &url.URL{Scheme: "http", Host: address}, t: t}
	dir := t.TempDir()
	file := filepath.Join(dir, "app.ini")
	expect.NoError(t, os.WriteFile(file, fmt.Appendf(nil, config, me.Username, dir, s.URL.Hostname(), s.URL.Port()), 0o600))
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program, append([]string{"--config", file}, args...)...)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=/usr/bin:/bin", "HOME=" + dir, "USER=" + me.Username}
		return cmd
	}
	s.output(command("migrate"))
	s.output(command("admin", "user", "create", "--admin", "--username", Admin, "--password", Password, "--email", "admin@example.com"))
	web := command("web")
	expect.NoError(t, web.Start())
	t.Cleanup(func() { _ = web.Wait() }) // the test's context has killed it
	expect.Eventually(t, "Gitea to start", func() error { return s.Try(Admin, "GET /version", nil, nil) })
	s.TLS = httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(s.URL))
	t.Cleanup(s.TLS.Close)
	return s
}

func (s *Server) output(cmd *exec.Cmd) string {
	s.t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return strings.TrimSpace(string(out))
}

// Try sends a user's request, such as "GET /version", to the API. body and result can be nil.
func (s *Server) Try(login, request string, body, result any) error {
	method, route, _ := strings.Cut(request, " ")
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequest(method, s.URL.String()+"/api/v1"+route, bytes.NewReader(data))
	if err != nil {
		return err
	}
	req.Close = true
	req.SetBasicAuth(login, Password)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	data, err = io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s: %s: %s", request, resp.Status, data)
	case result == nil:
		return nil
	}
	return json.Unmarshal(data, result)
}

// Call is Try for a request that must succeed.
func (s *Server) Call(login, request string, body, result any) {
	s.t.Helper()
	expect.NoError(s.t, s.Try(login, request, body, result))
}

// AddUser creates a user, and returns a token that can read issues, teams and users, and write to repositories.
func (s *Server) AddUser(login string) string {
	s.t.Helper()
	s.Call(Admin, "POST /admin/users", map[string]any{
		"username": login, "password": Password, "email": login + "@example.com", "must_change_password": false,
	}, nil)
	return s.AddToken(login, "write:repository", "read:issue", "read:organization", "read:user")
}

// AddToken returns a new token of a user.
func (s *Server) AddToken(login string, scopes ...string) string {
	s.t.Helper()
	var token struct{ SHA1 string }
	s.Call(login, "POST /users/"+login+"/tokens", map[string]any{"name": rand.Text(), "scopes": scopes}, &token)
	return token.SHA1
}

// SetCodeAccess gives a repository's code the Public Access "not-set", "anonymous-read" or
// "everyone-read". The API cannot, so the admin signs in.
func (s *Server) SetCodeAccess(repository, access string) {
	s.t.Helper()
	jar, err := cookiejar.New(nil)
	expect.NoError(s.t, err)
	post := func(page string, form url.Values) {
		for _, cookie := range jar.Cookies(s.URL) {
			if cookie.Name == "_csrf" {
				form.Set("_csrf", cookie.Value)
			}
		}
		resp, err := (&http.Client{Jar: plainJar{jar}}).PostForm(s.URL.String()+page, form)
		expect.NoError(s.t, err)
		if resp.Body.Close(); resp.StatusCode != http.StatusOK {
			s.t.Fatalf("POST %s: %s", page, resp.Status)
		}
	}
	post("/user/login", url.Values{"user_name": {Admin}, "password": {Password}})
	post("/"+repository+"/settings/public_access", url.Values{"repo-unit-access-1": {access}})
}

// A plainJar keeps Gitea's secure cookies for a URL without TLS.
type plainJar struct{ http.CookieJar }

func (j plainJar) SetCookies(u *url.URL, cookies []*http.Cookie) {
	for _, cookie := range cookies {
		cookie.Secure = false
	}
	j.CookieJar.SetCookies(u, cookies)
}

// Shell runs a script in a new directory, where git reaches https://Name as the admin.
func (s *Server) Shell(script string) string {
	s.t.Helper()
	dir := s.t.TempDir()
	direct := *s.URL
	direct.User = url.UserPassword(Admin, Password)
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	cmd.Env = append(githost.Env(), "HOME="+dir, "GIT_CONFIG_COUNT=2",
		"GIT_CONFIG_KEY_1=lfs.transfer.enablehrefrewrite", "GIT_CONFIG_VALUE_1=true",
		"GIT_CONFIG_KEY_0=url."+direct.String()+"/.insteadOf", "GIT_CONFIG_VALUE_0=https://"+Name+"/")
	return s.output(cmd)
}
