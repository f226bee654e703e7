//go:build unix

package setup

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

func init() { recovery.WorkFactor = 4 }

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// site is a directory with a description, and the node processes that run from it.
type site struct {
	t           *testing.T
	dir, binary string
	port        int // of the URL; host i starts at port+5*(i+1)
	confirm     error
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, dir: t.TempDir(), binary: os.Getenv("CRETO_BIN"), port: ports.Block(t)}
	if s.binary == "" {
		s.binary = filepath.Join(t.TempDir(), "creto")
		if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", s.binary, "../cmd/creto").CombinedOutput(); err != nil {
			t.Fatalf("go build: %v\n%s", err, out)
		}
	}
	upstream, err := provider.Start(provider.Options{Key: "provider-key"})
	s.must(err)
	t.Cleanup(func() { upstream.Close() })
	s.write("passphrase", "secret")
	s.write("provider.key", "provider-key")
	s.write("prices.json", `{"small": {"litellm_provider": "anthropic", "mode": "chat", "max_input_tokens": 8000,
		"input_cost_per_token": 1e-06, "output_cost_per_token": 5e-06}}`)
	s.write("creto.yaml", fmt.Sprintf(`url: http://localhost:%d
hosts: [%s]
admins: [ada]
prices: prices.json
providers: [{name: one, url: %q, key_file: provider.key}]
teams: [{name: engineering, budget: 50USD/month}]
drain: {delay: 0s}
node:
  listen: {admin: "off"}
  time: {max_error: 100ms}
  raft: {heartbeat: 500ms}
  disk: {min_free_percent: -1, ballast_bytes: -1}
  membership: {stabilization: 1s}
`, s.port, s.host(0), upstream.URL))
	return s
}

func (s *site) host(i int) string       { return fmt.Sprint("127.0.0.1:", s.port+5*(i+1)) }
func (s *site) path(name string) string { return filepath.Join(s.dir, name) }
func (s *site) write(name, text string) { s.must(os.WriteFile(s.path(name), []byte(text), 0o600)) }

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) read(name string) string {
	text, err := os.ReadFile(s.path(name))
	s.must(err)
	return string(text)
}

func (s *site) edit(from, to string) {
	s.write("creto.yaml", strings.Replace(s.read("creto.yaml"), from, to, 1))
}

// do runs setup, and fails unless its output, with its error, matches each pattern.
func (s *site) do(action func(*Setup, context.Context) error, want ...string) string {
	s.t.Helper()
	file, err := spec.Load(s.path("creto.yaml"))
	s.must(err)
	var out strings.Builder
	printf := func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) }
	err = action(New(Config{
		File: file, Log: printf, Print: printf, Quote: func(word string) string { return word },
		Passphrase: func(string, bool) (string, error) { return s.read("passphrase"), nil },
		Confirm:    func() error { return s.confirm },
		Read:       func(_ context.Context, path string, limit int64) ([]byte, error) { return textfile.Read(path, limit) },
	}), s.t.Context())
	printf("error: %v", err)
	s.t.Log(&out)
	for _, pattern := range want {
		if !regexp.MustCompile(pattern).MatchString(out.String()) {
			s.t.Fatalf("the output lacks %q", pattern)
		}
	}
	return out.String()
}

func (s *site) run(want ...string) string { s.t.Helper(); return s.do((*Setup).Run, want...) }

const succeeds = "error: <nil>"

func (s *site) await(what string, ok func() bool) {
	s.t.Helper()
	for start := time.Now(); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Since(start) > 2*time.Minute {
			s.t.Fatalf("gave up waiting for %s", what)
		}
	}
}

// start runs the node in cluster/NAME until it listens at a host's address.
func (s *site) start(name string, host int) (stop func()) {
	s.t.Helper()
	var log strings.Builder
	cmd := exec.Command(s.binary, "server", "--dir", s.path("cluster/"+name))
	cmd.Stderr = &log
	s.must(cmd.Start())
	stop = sync.OnceFunc(func() { _, _ = cmd.Process.Signal(syscall.SIGTERM), cmd.Wait() })
	s.t.Cleanup(func() {
		if stop(); s.t.Failed() {
			s.t.Logf("%s:\n%s", name, &log)
		}
	})
	addrs, _ := spec.ParseHost(s.host(host))
	s.await(name, func() bool {
		conn, err := net.Dial("tcp", addrs.GRPC)
		return err == nil && conn.Close() == nil
	})
	return stop
}

// call sends a model call to a port, and returns the status.
func (s *site) call(port int, token string) int {
	body := strings.NewReader(`{"model": "small", "max_tokens": 16, "messages": [{"role": "user", "content": "Hello."}]}`)
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, fmt.Sprintf("http://localhost:%d/inference/v1/messages", port), body)
	s.must(err)
	req.Header = http.Header{"X-Api-Key": {token}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestSetupConverges(t *testing.T) {
	lane.E2E(t)
	s := newSite(t)

	// The first run is interrupted before it writes the recovery file, and the second after.
	s.must(os.MkdirAll(s.path("cluster.new/node1"), 0o700))
	s.do(func(setup *Setup, ctx context.Context) error {
		return setup.withHosts(ctx, staging{setup.cluster}.found)
	}, succeeds)
	recovery := s.read("creto.recovery")
	s.run("creto server --dir .*cluster/node1", succeeds)
	s.must(filepath.WalkDir(s.dir, func(path string, d fs.DirEntry, err error) error {
		if name, _ := filepath.Rel(s.dir, path); !d.IsDir() && strings.Contains(name, "/") && !strings.HasPrefix(name, "cluster/node1/") {
			t.Errorf("got %s outside the node's directory", name)
		}
		return err
	}))

	s.edit("name: one", "name: two")
	s.run("does not answer", "creto server --dir", "error: no node answers")
	if got := s.read("cluster/node1/gateway.yaml"); !strings.Contains(got, "name: two") || !strings.Contains(got, "model_limits") {
		t.Errorf("got %s, want the edit and the list's limits", got)
	}
	s.edit(s.host(0), s.host(1))
	s.run(`error: .*line 2: hosts.*can change only while the cluster runs`)
	s.edit(s.host(1), s.host(0))

	stop := s.start("node1", 0)
	s.confirm = errors.New("declined")
	s.run("create the tenant", "error: declined")
	s.confirm = nil
	s.run("Send ada this invitation.*http://localhost", succeeds)
	s.await("the gateway", func() bool { return s.call(s.port, "unknown") == http.StatusUnauthorized })

	s.edit("50USD", "70USD")
	s.write("provider.key", "provider-key\n")
	s.run("engineering.*70", "restart `creto server", succeeds)
	s.run("restart `creto server", succeeds)
	stop()
	s.start("node1", 0)
	s.run("Nothing to do", succeeds)
	if s.read("creto.recovery") != recovery {
		t.Error("the recovery file has changed")
	}
	s.edit("admins:", "proposers: [nobody]\nadmins:")
	s.run("warning: parts of .* are not in effect yet", succeeds)

	s.must(os.Remove(s.path("creto.recovery")))
	s.run("error: .*needs .*creto.recovery")
}

// cli runs a command with exported keys.
func (s *site) cli(keys string, args ...string) string {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), s.binary, args...)
	cmd.Dir, cmd.Env = s.dir, []string{"HOME=" + s.dir, "CRETO_PASSPHRASE_FILE=passphrase", "CRETO_CONFIG=" + keys + "/config.yaml"}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("creto %v: %v\n%s%s", args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// expireCertificate replaces a node's certificate with one that has just expired.
func (s *site) expireCertificate(name string) {
	keys := &recovery.File{Path: s.path("creto.recovery"), Passphrase: "secret"}
	s.must(keys.Open())
	ca := orPanic(tls.X509KeyPair(keys.CACert, keys.CAKey))
	files := datadir.SVIDFiles(s.path("cluster/" + name + "/" + datadir.SVIDDir))
	leaf := orPanic(tls.LoadX509KeyPair(files.Cert, files.Key)).Leaf
	leaf.NotAfter, leaf.ExtraExtensions = time.Now().Add(-time.Second), leaf.Extensions
	der := orPanic(x509.CreateCertificate(rand.Reader, leaf, ca.Leaf, leaf.PublicKey, ca.PrivateKey))
	s.must(os.WriteFile(files.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
}

func TestGrowAndRestore(t *testing.T) {
	lane.Long(t)
	s := newSite(t)
	export := func(dir string) {
		s.do(func(setup *Setup, _ context.Context) error { return setup.Export(s.path(dir)) }, succeeds)
	}
	calls := 0
	callAndCount := func(keys string, port int, token string) {
		t.Helper()
		s.await("a model call", func() bool { return s.call(port, token) == http.StatusOK })
		calls++
		if got := strings.Fields(s.cli(keys, "inference", "calls", "--all", "-q")); len(got) != calls {
			t.Fatalf("got the calls %v, want %d", got, calls)
		}
	}
	s.run(succeeds)
	stops := []func(){s.start("node1", 0)}
	s.run(succeeds)
	export("keys")
	var bot struct{ Token string }
	s.must(json.Unmarshal([]byte(s.cli("keys/authority", "agent", "create", "bot", "--as", "ada", "--account", "engineering", "-o", "json")), &bot))
	token := bot.Token
	callAndCount("keys/authority", s.port, token)

	one, three := s.host(0), s.host(0)+", "+s.host(1)+", "+s.host(2)
	s.edit(one, three)
	s.run("add node3", "creto server --dir .*node3", succeeds)
	stops = append(stops, s.start("node2", 1))
	if out := s.run("creto server --dir .*node3", "error: a host is down"); strings.Contains(out, "promote") {
		t.Fatal("got a second voter before the third node runs")
	}
	stops = append(stops, s.start("node3", 2))
	s.run("promote node3", "Updated .*creto.recovery", succeeds)
	s.run("Nothing to do", succeeds)
	s.edit(three, one)
	s.run("error: .*line 2: hosts: .*creto cluster remove")
	s.edit(one, three)

	// Certificates follow the machine's clock, so these are made to expire while the nodes are down.
	for i, stop := range stops {
		stop()
		s.expireCertificate(hosts.NodeName(i))
	}
	for i := range stops {
		stops[i] = s.start(hosts.NodeName(i), i)
	}
	s.run("Nothing to do", succeeds)

	// The new nodes carry on alone.
	stops[0]()
	export("keys3")
	callAndCount("keys3/authority", s.port+5*2+4, token)
	s.cli("keys3/admin", "cluster", "backup", "--out", "b.creto-backup", "--keyring", "b.creto-keyring")
	stops[1]()
	stops[2]()

	restore := func(setup *Setup, ctx context.Context) error { return setup.Restore(ctx, s.path("b.creto-backup")) }
	s.edit(three, s.host(3))
	s.do(restore, "error: .*move it away")
	s.must(errors.Join(os.RemoveAll(s.path("cluster")), os.Remove(s.path("creto.state"))))
	s.do(restore, "Updated .*creto.recovery", succeeds)
	s.start("node1", 3)
	s.run(succeeds)
	export("restored")
	s.cli("restored/authority", "kill-switch", "clear", "--all")
	callAndCount("restored/authority", s.port, token)
}
