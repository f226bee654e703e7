package cluster

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// An agent that reads only its own data learns that a restore lost its request, and nothing about
// the requests of others.
func TestAgentRoleLearnsOfALostRequest(t *testing.T) {
	lane.E2E(t)
	ctx, dir := t.Context(), t.TempDir()
	h := newHarness(t, Options{Nodes: 1})
	tenant := h.tenant()
	bob, err := tenant.Register(ctx, registry.Human)
	h.ok(err)
	chains, err := kind.EncodeChains([]kind.Chain{{Name: "finance", Steps: []kind.Step{{Eligible: []nhi.ID{bob.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}}}})
	h.ok(err)
	h.ok(tenant.Do(ctx, kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: chains,
		Soft: `@id("pay") @oversight("finance") forbid (principal, action == Action::"pay", resource);`,
	}))
	newToken := func() string {
		agent, err := tenant.Worker(ctx, nil)
		h.ok(err)
		h.ok(tenant.Do(ctx, ledger.KindRoleSet, &ledger.RoleSetBody{ID: agent.ID, Roles: []roles.Role{roles.Agent}}))
		token, err := tenant.CreateToken(ctx, agent, nhi.ID{}, "approval.*", "pay")
		h.ok(err)
		return token
	}
	own, other := newToken(), newToken()
	connect := func(c *Cluster, token string) (*creto.Client, *creto.Approvals) {
		client, err := c.dial(token, false, c.Addrs()...)
		h.ok(err)
		approvals, err := client.Approvals()
		h.ok(err)
		return client, approvals
	}
	pay := creto.Request{Operation: "pay", Resource: "invoice:1", Key: "call"}
	request := func(c *Cluster, token string) uint64 {
		_, approvals := connect(c, token)
		p, err := approvals.Request(ctx, pay)
		h.ok(err)
		return p.ID
	}
	foreign := request(h.Cluster, other)
	backup, keyring := filepath.Join(dir, "b.creto-backup"), filepath.Join(dir, "b.creto-keyring")
	h.proof(tenant, 0) // a backup needs a published checkpoint
	_, err = h.CLI(ctx, append([]string{"cluster", "backup", "--out", backup, "--keyring", keyring}, h.Operator(0)...)...)
	h.ok(err)
	lost := request(h.Cluster, own)
	_, approvals := connect(h.Cluster, own)
	if _, err := approvals.Get(ctx, foreign); status.Code(err) != codes.PermissionDenied {
		t.Fatalf("another agent's request before a restore: got %v, want permission denied", err)
	}
	h.ok(h.Kill(0))

	kek := filepath.Join(h.Nodes[0].Dir, "keys", "kek")
	restored, tenant, err := h.Restore(ctx, Options{Bin: bin, Dir: dir, Nodes: 1}, backup, keyring, kek, tenant)
	h.ok(err)
	t.Cleanup(restored.Close)
	h.ok(tenant.Resume(ctx))
	client, approvals := connect(restored, own)
	oversight := cretov1.NewOversightServiceClient(client)
	for name, call := range map[string]func(context.Context, uint64) error{
		"GetApproval": func(ctx context.Context, id uint64) error {
			return errorOf(oversight.GetApproval(ctx, &cretov1.GetApprovalRequest{Tenant: tenant.ID[:], RequestId: id}))
		},
		"AwaitApproval": func(ctx context.Context, id uint64) error {
			return errorOf(oversight.AwaitApproval(ctx, &cretov1.AwaitApprovalRequest{Tenant: tenant.ID[:], RequestId: id, WhileState: "pending", TimeoutMs: 1}))
		},
		"DescribeApproval": func(ctx context.Context, id uint64) error { return errorOf(approvals.Get(ctx, id)) },
		"ClaimApproval":    func(ctx context.Context, id uint64) error { return errorOf(approvals.Claim(ctx, id, pay)) },
		"ReportApproval": func(ctx context.Context, id uint64) error {
			return errorOf(approvals.Report(ctx, id, kind.FencingToken{}, true))
		},
		"CancelApproval": approvals.Cancel,
	} {
		want := status.Convert(call(ctx, lost))
		if want.Code() != codes.NotFound {
			t.Errorf("%s of the lost request: got %v, want not found", name, want)
		}
		for _, id := range []uint64{foreign, 1 << 40} {
			if got := status.Convert(call(ctx, id)); got.Code() != want.Code() || got.Message() != want.Message() {
				t.Errorf("%s of request %d: got %v, want %v", name, id, got, want)
			}
		}
	}
	if _, err := approvals.Get(ctx, request(restored, own)); err != nil {
		t.Errorf("the repeated request: %v", err)
	}
}

func errorOf[T any](_ T, err error) error { return err }
