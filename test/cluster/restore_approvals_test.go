package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/refusal"
	mkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// After a backup, a payment runs, another is denied, a budget is spent and an agent is stopped. The
// restored cluster knows none of it, so it must run nothing until people have checked.
func TestRestoreDoesNotRepeatAPayment(t *testing.T) {
	lane.E2E(t)
	ctx, dir := t.Context(), t.TempDir()
	h := newHarness(t, Options{Nodes: 1})
	tenant := h.tenant()
	const cent = 10_000_000
	usd := mkind.MoneyMeter("USD")
	account, err := tenant.Account(ctx, usd, 50*cent)
	h.ok(err)
	bob, err := tenant.Register(ctx, registry.Human)
	h.ok(err)
	bot, err := tenant.Worker(ctx, nil)
	h.ok(err)
	chains, err := kind.EncodeChains([]kind.Chain{{
		Name: "finance", MaxStanding: int64(time.Hour), Steps: []kind.Step{{Eligible: []nhi.ID{bob.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
	}})
	h.ok(err)
	h.ok(tenant.Do(ctx, kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: chains,
		Soft: `@id("pay") @oversight("finance") forbid (principal, action == Action::"pay", resource);`,
	}))

	var agent, approver *creto.Agent
	connect := func() {
		agent, err = tenant.Act(bot, account)
		h.ok(err)
		approver, err = tenant.Act(bob, nhi.ID{})
		h.ok(err)
	}
	request := func(invoice string) *creto.Opened {
		o, err := agent.RequestApproval(ctx, creto.Request{Operation: "pay", Resource: invoice, Parameters: map[string]any{"amount": 400}})
		h.ok(err)
		return o
	}
	decide := func(o *creto.Opened, choice kind.Choice) {
		q, err := approver.CheckApproval(ctx, o.Request)
		h.ok(err)
		_, err = approver.Decide(ctx, creto.Decision{Choice: choice}, q)
		h.ok(err)
	}
	spend := func(cents uint64) error {
		_, err := agent.Usage(ctx, creto.Quantity{Meter: usd, N: cents * cent})
		return err
	}
	connect()
	paid, denied := request("invoice:1"), request("invoice:2")
	decide(paid, kind.Approve)
	standing, err := kind.EncodeBody(&kind.StandingBody{Agent: bot.ID, Operation: "pay", Resource: "small:*", Uses: 1, Duration: int64(time.Hour)})
	h.ok(err)
	_, err = approver.Do(ctx, kind.Standing, standing)
	h.ok(err)
	h.ok(spend(12))
	backup, keyring := filepath.Join(dir, "b.creto-backup"), filepath.Join(dir, "b.creto-keyring")
	h.proof(tenant, 0) // a backup needs a published checkpoint
	_, err = h.CLI(ctx, append([]string{"cluster", "backup", "--out", backup, "--keyring", keyring}, h.Operator(0)...)...)
	h.ok(err)

	first, err := agent.Claim(ctx, paid.Request, paid.Action.Digest())
	h.ok(err)
	_, err = agent.Report(ctx, paid.Request, first.Token, true, nil)
	h.ok(err)
	decide(denied, kind.Deny)
	h.ok(spend(38))
	_, err = tenant.Authority.Agent.SetKillSwitch(ctx, bot.ID, true, "")
	h.ok(err)
	h.ok(h.Kill(0))

	kek := filepath.Join(h.Nodes[0].Dir, "keys", "kek")
	restored, tenant, err := h.Restore(ctx, Options{Bin: bin, Dir: dir, Nodes: 1}, backup, keyring, kek, tenant)
	h.ok(err)
	t.Cleanup(restored.Close)
	connect()

	token := filepath.Join(dir, "token")
	h.ok(os.WriteFile(token, []byte(tenant.Token), 0o600))
	cli := func(args ...string) string {
		out, _ := restored.CLI(ctx, append(args, "--addr", restored.Nodes[0].GRPC, "--ca", restored.Init.AdminSVID.Bundle,
			"--tenant", tenant.ID.String(), "--token-file", token)...)
		return out
	}
	const notice = "may already have run or been denied"
	wantText(t, cli("approval", "show", fmt.Sprint(paid.Request)), "pending", notice, "(not counted)")
	wantText(t, cli("approval", "list"), fmt.Sprintf("requests %d, %d: The cluster was restored to ", denied.Request, paid.Request))
	wantText(t, cli("approval", "standing", "list"), "no longer votes")
	wantText(t, cli("kill-switch", "list"), "set by a restore")
	h.ok(Eventually(ctx, time.Minute, "doctor to count both requests", func(context.Context) error {
		if out := cli("doctor", "--tenant-only"); !strings.Contains(out, "unconfirmed requests: 2, suspended standing grants: 1") {
			return errors.New(out) // a timer adds the approved one to the list of pending requests
		}
		return nil
	}))

	// The operator records the lost spend while agents are stopped, and then lets them go on.
	_, err = agent.RequestApproval(ctx, creto.Request{Operation: "pay", Resource: "small:1"})
	wantText(t, fmt.Sprint(err), "kill switch")
	h.ok(spend(38))
	_, err = tenant.Authority.Agent.SetKillSwitch(ctx, nhi.ID{}, false, "")
	h.ok(err)
	if _, refused := errors.AsType[*creto.RefusedError](spend(1)); !refused {
		t.Error("the budget is not exhausted after the lost spend was recorded")
	}
	for _, o := range []*creto.Opened{paid, denied, request("small:1")} {
		_, err := agent.Claim(ctx, o.Request, o.Action.Digest())
		refused, ok := errors.AsType[*creto.RefusedError](err)
		if !ok {
			t.Fatalf("claim of request %d without a new approval: got %v, want a refusal", o.Request, err)
		}
		if o == paid {
			wantText(t, refusal.Decode(kind.Claim, refused.Result.Outcome, refused.Result.Detail).Text(), notice)
		}
	}

	// Even if an approver confirms the payment by mistake, the tool can recognize the repeat.
	decide(paid, kind.Approve)
	second, err := agent.Claim(ctx, paid.Request, paid.Action.Digest())
	h.ok(err)
	if second.Token != first.Token {
		t.Errorf("got fencing token %x after the restore, want %x", second.Token, first.Token)
	}
}

func wantText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("got %s\nwant %q in it", got, part)
		}
	}
}
