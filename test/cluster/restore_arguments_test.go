package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// One request is erased before a backup and one after it. The backup is restored with a later keyring.
func TestRestoreKeepsErasuresAndTotals(t *testing.T) {
	lane.E2E(t)
	ctx, dir := t.Context(), t.TempDir()
	h := newHarness(t, Options{Nodes: 1})
	tenant := h.tenant()
	bob, err := tenant.Register(ctx, registry.Human)
	h.ok(err)
	bot, err := tenant.Worker(ctx, nil)
	h.ok(err)
	chains, err := kind.EncodeChains([]kind.Chain{{Name: "finance", Steps: []kind.Step{{Eligible: []nhi.ID{bob.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}}}})
	h.ok(err)
	totals, err := kind.EncodeTotals([]kind.Total{{
		Name: "paid", Operations: []string{"pay"}, Amount: "amount", GroupBy: []string{"payee"}, Scope: kind.ScopeAgent, Window: int64(24 * time.Hour),
	}})
	h.ok(err)
	h.ok(tenant.Do(ctx, kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);
			@id("most") forbid (principal, action == Action::"pay", resource) when { context.totals.paid > 100 };`,
		Soft:   `@id("pay") @oversight("finance") forbid (principal, action == Action::"pay", resource);`,
		Chains: chains, Totals: totals,
	}))
	pay := func(amount int, note string) (uint64, error) {
		agent, err := tenant.Act(bot, nhi.ID{})
		h.ok(err)
		o, err := agent.RequestApproval(ctx, creto.Request{
			Operation: "pay", Resource: "invoice", Parameters: map[string]any{"amount": amount, "payee": "acme", "note": note},
		})
		if err != nil {
			return 0, err
		}
		return o.Request, nil
	}
	requests := make(map[string]uint64)
	for _, note := range []string{"erased-before", "erased-after", "kept"} {
		requests[note], err = pay(30, note)
		h.ok(err)
	}
	eraseAndBackUp := func(note string) string {
		h.ok(tenant.Do(ctx, registry.KindErase, &registry.EraseBody{Index: requests[note]}))
		h.proof(tenant, 0) // a backup needs a published checkpoint
		name := filepath.Join(dir, note)
		_, err := h.CLI(ctx, append([]string{"cluster", "backup", "--out", name + ".creto-backup", "--keyring", name + ".creto-keyring"}, h.Operator(0)...)...)
		h.ok(err)
		return name
	}
	backup, keyring := eraseAndBackUp("erased-before")+".creto-backup", eraseAndBackUp("erased-after")+".creto-keyring"
	h.ok(h.Kill(0))

	_, err = h.CLI(ctx, "restore", "prepare", backup, "--dir", filepath.Join(dir, "keyless"), "--node", "127.0.0.1", "--plain-http")
	h.ok(err)

	restored, tenant, err := h.Restore(ctx, Options{Bin: bin, Dir: dir, Nodes: 1}, backup, keyring, filepath.Join(h.Nodes[0].Dir, "keys", "kek"), tenant)
	h.ok(err)
	t.Cleanup(restored.Close)
	h.ok(tenant.Resume(ctx))
	token := filepath.Join(dir, "token")
	h.ok(os.WriteFile(token, []byte(tenant.Token), 0o600))
	for note, id := range requests {
		out, err := restored.CLI(ctx, "approval", "show", fmt.Sprint(id), "-o", "json", "--addr", restored.Nodes[0].GRPC,
			"--ca", restored.Init.AdminSVID.Bundle, "--tenant", tenant.ID.String(), "--token-file", token)
		h.ok(err)
		if want := note == "kept"; strings.Contains(out, note) != want || strings.Contains(out, `"arguments_erased": true`) == want {
			t.Errorf("request %s: got %s, want its arguments: %t", note, out, want)
		}
	}
	// The request whose erasure is in the restored log can never be claimed, so it has left the total.
	if _, err := pay(41, "over"); err == nil {
		t.Error("a payment that brings the total to 101 was accepted")
	}
	_, err = pay(40, "within")
	h.ok(err)
}
