// Package githost serves repositories with git http-backend, over TLS and with Basic authentication.
package githost

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The server's name, which a test maps to Server.Address, and the password of every user.
const (
	Name  = "git.example.com"
	Token = "githost-token-0123456789"
)

// A Server is a git host on loopback.
type Server struct {
	Address   string // IP:PORT
	CAFile    string // has the certificate for Name
	TokenFile string // has Token
	Root      string // the directory of the bare repositories

	t      testing.TB
	git    string
	public sync.Map // by the path of the URL
	first  atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

// Start starts a server that ends with the test.
func Start(t testing.TB) *Server {
	t.Helper()
	dir := t.TempDir()
	s := &Server{t: t, Root: t.TempDir(), CAFile: filepath.Join(dir, "ca.pem"), TokenFile: filepath.Join(dir, "token")}
	var err error
	s.git, err = exec.LookPath("git")
	s.check(err)
	s.check(os.WriteFile(s.TokenFile, []byte(Token), 0o600))
	server := httptest.NewUnstartedServer(s)
	server.TLS, server.EnableHTTP2 = &tls.Config{Certificates: []tls.Certificate{s.certificate()}, NextProtos: []string{"h2", "http/1.1"}}, true
	server.StartTLS()
	t.Cleanup(server.Close)
	s.Address = server.Listener.Addr().String()
	return s
}

func (s *Server) certificate() tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.check(err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: Name}, DNSNames: []string{Name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	s.check(err)
	s.check(os.WriteFile(s.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// ServeHTTP checks the password and runs git http-backend.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body) // package cgi refuses a chunked body
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	user, password, _ := r.BasicAuth()
	repository, isListing := strings.CutSuffix(r.URL.RequestURI(), "/info/refs?service=git-upload-pack")
	_, isPublic := s.public.Load(repository)
	if (user == "" || password != Token) && !(isListing && isPublic) {
		w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
		http.Error(w, "invalid credentials", http.StatusUnauthorized)
		return
	}
	r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	if serve := s.first.Load(); serve != nil && (*serve)(w, r) {
		return
	}
	env := append(Env(), "GIT_PROJECT_ROOT="+s.Root, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER="+user)
	(&cgi.Handler{Path: s.git, Args: []string{"http-backend"}, Env: env}).ServeHTTP(w, r)
}

// Intercept gives a function each authenticated request. Git serves those for which it returns false.
func (s *Server) Intercept(serve func(http.ResponseWriter, *http.Request) bool) {
	s.first.Store(&serve)
}

// Create adds a repository such as acme/app.git, with one commit of files on main, and returns its URL.
func (s *Server) Create(repository string, files map[string]string, initFlags ...string) string {
	s.t.Helper()
	work := s.t.TempDir()
	for name, text := range files {
		s.check(os.MkdirAll(filepath.Dir(filepath.Join(work, name)), 0o700))
		s.check(os.WriteFile(filepath.Join(work, name), []byte(text), 0o600))
	}
	s.Git("", append([]string{"init", "--bare", "--initial-branch=main", repository}, initFlags...)...)
	s.Git(repository, "--work-tree", work, "add", "--all")
	s.Git(repository, "--work-tree", work, "commit", "--allow-empty", "--message=First commit")
	return "https://" + Name + "/" + repository
}

// Publish lets everybody list a repository's refs.
func (s *Server) Publish(repository string) { s.public.Store("/"+repository, true) }

// Ref returns the commit of a ref such as refs/heads/main, or "" if there is no such ref.
func (s *Server) Ref(repository, ref string) string {
	s.t.Helper()
	return s.Git(repository, "for-each-ref", "--format=%(objectname)", ref)
}

// Git runs git in one of the server's repositories, and returns its output.
func (s *Server) Git(repository string, args ...string) string {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), s.git, args...)
	cmd.Dir, cmd.Env = filepath.Join(s.Root, repository), Env()
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("git %q: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// Env returns an environment in which git has an author, never prompts and ignores the host's settings.
func Env() []string {
	return []string{
		"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_TERMINAL_PROMPT=0",
		"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com", "GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.com",
	}
}

func (s *Server) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
