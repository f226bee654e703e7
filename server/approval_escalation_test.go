package server

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// After a step ends early, an approver votes with the client, the agent claims and the evidence verifies.
func TestUndeliverableStepVerifies(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	// A tenant without any channel queues no notifications.
	config, digest := approvalapi.NewAddendum([]byte("{}"))
	e.send(e.authority(), outbox.KindSet, encodeFunc(func() ([]byte, error) {
		return outbox.Encode(&outbox.SetBody{Name: "unused", Type: channel.Email, Config: digest})
	}), config)
	chains, err := kind.EncodeChains([]kind.Chain{{Name: "pay", Channels: []string{"missing"}, Steps: []kind.Step{
		{Eligible: []nhi.ID{e.bob.id}, Approve: 1, Deny: 1, Timeout: int64(4 * time.Hour)},
		{Eligible: []nhi.ID{e.dee.id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)},
	}}})
	e.check(err)
	e.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: chains,
		Soft: `@id("pay") @oversight("pay") forbid (principal, action == Action::"pay", resource);`,
	})
	id := e.open("pay")
	e.advance(0, id, func(a *cretov1.Approval) bool { return a.GetStep() == 1 })

	q, err := creto.CheckApproval(t.Context(), e.withRole(roles.Approver), e.LedgerID, e.Tenant, id)
	e.check(err)
	if len(q.EarlyEscalations) != 1 || q.EscalationsUnchecked {
		t.Errorf("got the early escalations %+v (unchecked: %t), want one that is checked", q.EarlyEscalations, q.EscalationsUnchecked)
	}
	client, err := creto.Dial(t.Context(), creto.Options{Addrs: []string{e.Servers()[0].GRPCAddr()}, CA: e.AdminSVID.Bundle, Token: e.ReadToken})
	e.check(err)
	defer client.Close()
	dee, err := creto.Connect(t.Context(), creto.AgentConfig{Client: client, Signer: e.dee.key, ID: e.dee.id, Tenant: e.Tenant})
	e.check(err)
	_, err = dee.Decide(t.Context(), creto.Decision{Choice: kind.Approve}, q)
	e.check(err)
	e.report(id, e.claim(id), "executed")
	e.expect(id, "executed", "pay, step 1 ended early", `channel "missing"`, "only the node that tried to send it vouches")
}
