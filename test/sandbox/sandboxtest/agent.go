package sandboxtest

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Agent is an agent with a client that uses its token.
type Agent struct {
	Name, Token string
	Client      *creto.Client
	Sandboxes   *creto.Sandboxes

	cluster *Process
}

// Agent creates an agent with a new name. flags are those of "creto agent create".
func (c *Cluster) Agent(t testing.TB, flags ...string) *Agent {
	t.Helper()
	a := &Agent{Name: "bot-" + strings.ToLower(rand.Text()[:8]), cluster: c.Process}
	var created struct{ Token string }
	err := json.Unmarshal([]byte(c.Run(t, append([]string{"agent", "create", a.Name, "-o", "json"}, flags...)...)), &created)
	if err != nil {
		t.Fatal(err)
	}
	a.Token = created.Token
	a.Client = c.Dial(t, a.Token)
	if a.Sandboxes, err = a.Client.Sandboxes(); err != nil {
		t.Fatal(err)
	}
	return a
}

// Dial returns a client that is closed with the test. Ready.ReadToken can read everything.
func (c *Cluster) Dial(t testing.TB, token string) *creto.Client {
	t.Helper()
	client, err := creto.Dial(t.Context(), creto.Options{Addrs: c.Ready.GRPC, CA: c.Ready.CA, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// Tenant returns the tenant's ID as requests carry it.
func (c *Cluster) Tenant() []byte {
	var id nhi.ID
	_ = id.UnmarshalText([]byte(c.Ready.Tenant)) // written by creto dev
	return id[:]
}

// AwaitPool waits until a node serves a template and its pool has exactly ready idle sandboxes.
func (c *Cluster) AwaitPool(t testing.TB, template string, ready uint32) {
	t.Helper()
	sessions := cretov1.NewSandboxSessionServiceClient(c.reader)
	Eventually(t, func() error {
		list, err := sessions.ListSandboxTemplates(t.Context(), &cretov1.ListSandboxTemplatesRequest{Tenant: c.Tenant()})
		for _, pool := range list.GetPools() {
			if pool.GetTemplate().GetName() == template && pool.GetNodes() > 0 && pool.GetReady() == ready {
				return nil
			}
		}
		return cmp.Or(err, fmt.Errorf("got pools %v, want %d ready of %s", list.GetPools(), ready, template))
	})
}

// Create creates a sandbox that is killed with the test. The default template is Template.
func (a *Agent) Create(t testing.TB, o creto.SandboxOptions) *creto.Sandbox {
	t.Helper()
	o.Template = cmp.Or(o.Template, Template)
	s, err := a.Sandboxes.Create(t.Context(), o)
	if err != nil {
		t.Fatalf("create a sandbox: %v", err)
	}
	t.Cleanup(func() {
		if a.cluster.Exited() {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_, _ = s.Kill(ctx) // the test may have revoked the agent
	})
	return s
}

// Shell runs a script that must succeed, and returns its trimmed standard output.
func Shell(t testing.TB, s *creto.Sandbox, script string) string {
	t.Helper()
	return run(t, s, "sh", "-c", script)
}

// Python is Shell for a Python program.
func Python(t testing.TB, s *creto.Sandbox, program string, args ...string) string {
	t.Helper()
	return run(t, s, append([]string{"python3", "-c", program}, args...)...)
}

func run(t testing.TB, s *creto.Sandbox, args ...string) string {
	t.Helper()
	r, err := s.Run(t.Context(), creto.Command{Args: args, Timeout: patience})
	if err != nil || r.ExitCode != 0 {
		t.Fatalf("%q: got exit code %d and error %v, want 0\n%s%s", args, r.ExitCode, err, r.Stdout, r.Stderr)
	}
	return strings.TrimSpace(string(r.Stdout))
}
