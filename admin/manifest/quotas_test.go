package manifest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func planText(t *testing.T, l *fakeLedger, text string) (*Manifest, *Plan, error) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := Load(dir)
	if err != nil {
		return nil, nil, err
	}
	p, err := NewPlan(t.Context(), Config{Conn: l, Tenant: nhi.ID{9}}, m)
	return m, p, err
}

func TestLimitsAreReadAsInCommands(t *testing.T) {
	const meters = "meters: {gpu: {unit: s, scale: 3}, seats: {unit: seat, aggregation: max}}\n"
	quota := func(keys string) string { return meters + "quotas: [{period: day, " + keys + "}]" }
	for text, want := range map[string]string{
		quota("meter: gpu, limit: 3600s, each: 2.5"):              "3600000, block, each 2500|3600 s, block, each 2.5 s|",
		quota("meter: gpu, limit: 1s, burst: 20, mode: throttle"): "write 20s, or 0.02s if",
		quota("meter: gpu, limit: 1s, burst: 2s, mode: throttle"): "burst is more than the limit",
		quota("meter: gpu, limit: 3600"):                          `a.yaml: line 2: quotas[0].limit is "3600": the amount "3600" needs a unit`,
		quota("meter: gpu, limit: 3600.0"):                        "3600000, block|3600 s, block|",
		quota("meter: gpu, limit: 2h"):                            `the unit of meter gpu is "s"`,
		quota("meter: gpu, limit: 1.000"):                         "write 1 or 1000",
		quota("meter: gpus, limit: 3"):                            "|no meter gpus is defined;",
		quota("meter: gpus, limit: 3s"):                           "no meter gpus is defined to give it a unit",
		quota("meter: seats, limit: 3"):                           "|meter seats aggregates by max",
		"quotas: [{budget: 5USD/day, beyond: 1USD}]":              "cannot be combined",
	} {
		var got string
		if _, p, err := planText(t, new(fakeLedger), text); err != nil {
			got = err.Error()
		} else {
			last := p.Changes[len(p.Changes)-1]
			got = last.To + "|" + last.ToText + "|" + strings.Join(p.Warnings, "\n")
		}
		if !strings.Contains(got, want) || strings.HasSuffix(want, "|") && got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestDoubtfulTemplateBudgetIsRefused(t *testing.T) {
	for value, want := range map[string]string{
		"20.000USD": `max_budget is "20.000USD": ambiguous number; write 20 or 20000`,
		"null":      "give this key a value, or remove it",
	} {
		dir := t.TempDir()
		text := `sandbox_templates: {a: {image: "oci:/a", digest: "sha256:` + strings.Repeat("a", 64) + `", max_budget: ` + value + "}}"
		if err := os.WriteFile(filepath.Join(dir, "a.yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(dir); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "line 1") {
			t.Errorf("%s: got %v, want line 1 and %q", value, err, want)
		}
	}
}

func TestNewCustomerGetsTheAccountOfItsUsage(t *testing.T) {
	l := new(fakeLedger)
	m, p, err := planText(t, l, `accounts: {bot: {type: agent}, "bot/customer:acme": {type: customer}}`)
	if err == nil {
		err = p.Apply(t.Context(), ApplyConfig{Submitter: l, StepTimeout: time.Hour, SaveIDs: func(map[string]nhi.ID) error { return nil }})
	}
	if err != nil {
		t.Fatal(err)
	}
	want := subaccount.ID(m.IDs["bot"], "acme")
	if saved, created := m.IDs["bot/customer:acme"], nhi.ID(l.accounts[1].GetId()); saved != want || created != want {
		t.Errorf("got the account %s, saved as %s; want %s", created, saved, want)
	}
}

func TestCustomersAccountWithoutAReadableNameIsNotCreatedAgain(t *testing.T) {
	tenant, bot := nhi.ID{9}, nhi.ID{1}
	charged := subaccount.ID(bot, "acme")
	spec := &Manifest{Accounts: map[string]*Account{"bot": {Type: "agent"}, "bot/customer:acme": {Type: "customer"}}}
	ids := map[string]nhi.ID{"bot": bot}
	plan, err := planAccounts(tenant, spec, ids, map[nhi.ID]*cretov1.Account{bot: {Type: "agent", Parent: tenant[:]}, charged: {Type: "customer", Parent: bot[:]}})
	if err != nil || len(plan) > 0 || ids["bot/customer:acme"] != charged {
		t.Errorf("got %v, the IDs %v and %v; want no change and %s", plan, ids, err, charged)
	}
}

// slowLedger has a quota on every account, and takes a second to read one.
type slowLedger struct {
	fakeLedger
	mu         sync.Mutex
	open, most int
}

func (l *slowLedger) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	r, ok := reply.(*cretov1.GetQuotaResponse)
	if !ok {
		return l.fakeLedger.Invoke(ctx, method, args, reply)
	}
	count := func(n int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.open += n
		l.most = max(l.most, l.open)
	}
	count(1)
	defer count(-1)
	time.Sleep(time.Second) // virtual
	r.Counters = []*cretov1.Counter{{Account: args.(*cretov1.GetQuotaRequest).GetAccount(), Meter: "m", Period: "day", Mode: "block"}}
	return nil
}

func TestExportReadsAccountsConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const accounts = 10 * parallelReads
		l, tenant := new(slowLedger), nhi.ID{9}
		for i := range accounts {
			id := nhi.ID{1, byte(i), byte(i >> 8)}
			l.accounts = append(l.accounts, &cretov1.Account{Id: id[:], Parent: tenant[:]})
		}
		start := time.Now()
		m, err := Export(t.Context(), l, tenant, false)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took != 10*time.Second || l.most != parallelReads || len(m.Quotas) != accounts {
			t.Errorf("got %d quotas in %s, %d at once; want %d in 10s, %d at once", len(m.Quotas), took, l.most, accounts, parallelReads)
		}
	})
}
