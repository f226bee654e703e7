package cluster

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// TestSuiteMigration rotates one node at a time under load, retires the first suite and adds a
// voter. Receipts of the old and new node keys verify with the last trust file.
func TestSuiteMigration(t *testing.T) {
	lane.Long(t)
	const oldSuite, newSuite = "mldsa65-ed25519", "mldsa87-ed448"
	ctx, h := t.Context(), newHarness(t, Options{})
	t.Setenv("CRETO_HEADS", "off")
	cli := func(args ...string) (string, error) {
		return h.CLI(ctx, append(append(args, h.Operator(0)...), "--as", h.Init.AdminKey)...)
	}
	tenant := h.tenant()
	l := h.load(tenant, 2)
	receipts, err := creto.OpenReceipts(filepath.Join(t.TempDir(), "receipts"))
	h.ok(err)
	defer receipts.Close()
	authority, err := creto.NewAgent(creto.AgentConfig{
		Client: tenant.Client, Signer: tenant.Authority.Key, ID: tenant.Authority.ID, Tenant: tenant.ID, LedgerID: h.Init.LedgerID, Receipts: receipts,
	})
	h.ok(err)
	keepReceipt := func() {
		h.ok(do(ctx, authority, registry.KindGuard, &registry.GuardBody{Text: `@id("g") forbid(principal, action, resource);`}))
	}

	keepReceipt()
	for i, n := range h.Nodes {
		_, err := cli("key", "rotate", filepath.Join(n.Dir, datadir.NodeKeyFile), "--suite", newSuite)
		h.ok(err)
		_, err = h.Terminate(i)
		h.ok(err)
		h.ok(h.StartNode(i))
		h.ok(h.WaitNode(ctx, i))
		h.ok(h.Healthy(ctx, i))
		h.resume(l)
	}
	keepReceipt()
	h.ok(l.Stop(20 * time.Second))

	if out, err := cli("suite", "retire", oldSuite, "--lock-out-tenants"); err == nil || !strings.Contains(out, "left: admin") {
		t.Fatalf("retirement before the admin's rotation: %v\n%s", err, out)
	}
	_, err = cli("key", "rotate", h.Init.AdminKey, "--suite", newSuite)
	h.ok(err)
	h.ok(h.administrator())
	if out, err := cli("suite", "retire", oldSuite); err == nil || !strings.Contains(out, "of tenant "+tenant.ID.String()) {
		t.Fatalf("retirement before the authority's rotation: %v\n%s", err, out)
	}
	_, err = cli("suite", "retire", oldSuite, "--lock-out-tenants")
	h.ok(err)

	joined, err := h.Join(ctx, 0)
	h.ok(err)
	h.ok(h.StartNode(joined))
	h.ok(h.Healthy(ctx, joined))
	h.ok(h.Change(ctx, ledger.MemberPromote, h.Nodes[joined].ID, ""))

	h.ok(h.Settle(ctx))
	r, err := cretov1.NewLedgerServiceClient(tenant.Client).GetTrust(ctx, &cretov1.GetTrustRequest{})
	h.ok(err)
	trust, err := verify.ParseTrust([]byte(r.GetTrust()))
	h.ok(err)
	if got, err := tenant.Client.CheckReceipts(ctx, receipts, trust); err != nil || got.Checked != 2 {
		t.Errorf("got %+v, %v, want 2 receipts checked", got, err)
	}
	h.end()
}

func TestClusterBeginsWithTheSecondSuite(t *testing.T) {
	lane.Long(t)
	h := newHarness(t, Options{Init: func(c *datadir.InitConfig) { c.Suite = nhi.SuiteMLDSA87Ed448 }})
	if got := h.Admin.Key.Public().Suite(); got != nhi.SuiteMLDSA87Ed448 {
		t.Errorf("the admin's key has suite %s", got)
	}
	h.more(h.load(h.tenant(), 2), 20, resumeLimit)
	h.end()
}
