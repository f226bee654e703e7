package server

import (
	"bytes"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/lane"
)

// A command line is what an event says, whichever method shows it: who runs the cluster sees that there is a run, and no word of it.
func TestOperatorReadsNoCommands(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	cc := c.dial(0, c.ReadToken, false)
	human, humanKey := c.register(cc, registry.Human)
	agent, agentKey := c.register(cc, registry.Agent)
	link := c.delegate(cc, human, humanKey, agent, agentKey)
	c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, oversightkind.Publish, &oversightkind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
	}))
	const word = "a-word-of-the-tenant"
	e := c.event(c.Tenant, agent, sandboxkind.Claim, &sandboxkind.ClaimBody{
		Template: "hello", Command: []string{"/bin/curl", "-u", word}, Class: sandboxkind.Process,
		Limits: sandboxkind.Limits{Wall: int64(time.Second), Memory: 64 << 20}, TTL: int64(time.Hour),
	})
	e.Link, e.Account = link, c.Tenant
	claim := c.submit(cc, agentKey, e).GetIndex()
	for _, r := range []struct {
		who   string
		rpc   cretov1.SandboxServiceClient
		reads bool
	}{
		{"the tenant", cretov1.NewSandboxServiceClient(cc), true},
		{"an operator", cretov1.NewSandboxServiceClient(c.dial(0, "", true)), false},
	} {
		get := &cretov1.GetSandboxRequest{Tenant: c.Tenant[:], Claim: claim, TimeoutMs: 1}
		got, err := r.rpc.GetSandbox(t.Context(), get)
		if err != nil {
			t.Fatal(err)
		}
		awaited, err := r.rpc.AwaitSandbox(t.Context(), get)
		if err != nil {
			t.Fatal(err)
		}
		list, err := r.rpc.ListSandboxes(t.Context(), &cretov1.ListSandboxesRequest{Tenant: c.Tenant[:]})
		if err != nil {
			t.Fatal(err)
		}
		if len(list.GetSandboxes()) != 1 || got.GetSandbox().GetClaim() != claim || awaited.GetSandbox().GetClaim() != claim {
			t.Errorf("%s: got %d runs, claims %d and %d; want run %d from all three", r.who, len(list.GetSandboxes()), got.GetSandbox().GetClaim(),
				awaited.GetSandbox().GetClaim(), claim)
		}
		for _, m := range []proto.Message{got, awaited, list} {
			raw, err := proto.Marshal(m)
			if err != nil {
				t.Fatal(err)
			}
			if bytes.Contains(raw, []byte(word)) != r.reads {
				t.Errorf("%s: %T has the command: got %t, want %t", r.who, m, !r.reads, r.reads)
			}
		}
	}
}
