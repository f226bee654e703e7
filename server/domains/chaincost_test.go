package domains

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing/chaincost"
	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi/registry"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// proveByChain writes a cost proof by chain, lets change alter its figure, and verifies it.
func (s *shop) proveByChain(q cost.Question, change func(*invoice.Figure)) (*chaincost.Table, *verify.Report, error) {
	s.T.Helper()
	q.ByChain, q.Options = true, s.d.CostOptions()
	var file bytes.Buffer
	s.read(func(snap *ledger.Snapshot, t ledger.Tenant) {
		f, err := cost.Figure(s.T.Context(), snap, t, q, "", s.Now)
		if err != nil {
			s.T.Fatal(err)
		}
		if change != nil {
			change(f)
		}
		head, err := invoice.EncodeProof(f, q.Book)
		if file.Write(head); err == nil {
			err = snap.WriteCompleteness(&file, t, q.From, q.To, s.Anchor(), true, nil)
		}
		if err != nil {
			s.T.Fatal(err)
		}
	})
	var p chaincost.Proof
	for {
		report, err := p.Verify(bytes.NewReader(file.Bytes()), s.Trust(), verify.Options{})
		if err != nil || !p.Again() {
			return p.Table(), report, err
		}
	}
}

func TestCostProofByChain(t *testing.T) {
	s := newSessionShop(t)
	book, err := price.ParseBook([]byte(`{"id":"b","currency":"USD","effective":"2020-01-01T00:00:00Z","charges":[` + testCharges + `,
		{"id":"input","meter":"llm_tokens_input","tiers":[{"price":"0.001"}]},
		{"id":"sent","meter":"messages","tiers":[{"price":"0.2"}]},
		{"id":"size","meter":"message_bytes","tiers":[{"price":"0.0001"}]},
		{"id":"tools","meter":"tool_calls","tiers":[{"price":"3"}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	boundary := func() int64 {
		s.Advance(time.Second)
		at := s.Now
		s.Advance(time.Second)
		s.Seal()
		return at
	}
	boss, helper := s.Register("boss", registry.Agent), s.Register("helper", registry.Agent)
	top := s.Delegate(nil, s.ada, boss, func(l *registry.Link) { l.Redelegate, l.MaxDepth = true, 2 })
	below := s.Delegate(top, boss, helper, nil)
	start := boundary()
	claim := s.start()
	s.use(claim, sandboxkind.Counters{CPU: 2e9}, "")
	middle := boundary()
	s.use(claim, sandboxkind.Counters{CPU: 5e9}, "")
	s.Accepted(s.do(kind.Usage, usage("llm_tokens_input", 300, "")))
	s.Accepted(s.do(kind.Usage, usage("calls", 4, "")))
	s.Accepted(s.do(kind.Usage, usage("tool_calls", 1, "")))
	// A reversal makes the verifier read the log twice.
	s.Accepted(s.reverse(s.Accepted(s.do(kind.Usage, usage("calls", 900, ""))).Index, s.team))
	for meter, n := range map[string]uint64{"messages": 2, "message_bytes": 50} {
		s.Accepted(s.Submit(s.Under(below, helper, kind.Usage, s.team, usage(meter, n, "")))...)
	}
	end := boundary()

	botRow := func(sandbox, total string) chaincost.Row {
		return chaincost.Row{
			Link: s.link.ID.String(), Identities: []string{s.ada.ID.String(), s.bot.ID.String()},
			Amounts: chaincost.Amounts{Inference: "0.3", Sandbox: sandbox, Other: "3.04", Total: total},
		}
	}
	helperRow := chaincost.Row{
		Link: below.ID.String(), Identities: []string{s.ada.ID.String(), boss.ID.String(), helper.ID.String()},
		Amounts: chaincost.Amounts{Messages: "0.405", Total: "0.405"},
	}
	whole := []chaincost.Row{botRow("0.07", "3.41"), helperRow}
	blameHelper := func(f *invoice.Figure) {
		f.EarlierSandboxes = []invoice.SandboxOwner{{Claim: claim, Agent: helper.ID.String(), Link: below.ID.String()}}
	}
	for _, c := range []struct {
		name    string
		q       cost.Question
		change  func(*invoice.Figure)
		want    []chaincost.Row
		total   string
		stated  bool // the report says that sandbox owners are not proved
		wantErr string
	}{
		{name: "tenant", q: cost.Question{From: start}, want: whole, total: "3.815"},
		{name: "account", q: cost.Question{From: start, Account: s.org}, want: whole, total: "3.815"},
		{name: "link with a sandbox", q: cost.Question{From: start, Link: s.link.ID}, want: whole[:1], total: "3.41"},
		{name: "link with a sub-agent", q: cost.Question{From: start, Link: top.ID}, want: whole[1:], total: "0.405"},
		{name: "earlier sandbox", q: cost.Question{From: middle}, want: []chaincost.Row{botRow("0.05", "3.39"), helperRow}, total: "3.795", stated: true},
		{name: "the log overrides a stated owner", q: cost.Question{From: start}, change: blameHelper, want: whole, total: "3.815", stated: true},
		{name: "earlier sandbox omitted", q: cost.Question{From: middle}, change: func(f *invoice.Figure) { f.EarlierSandboxes = nil }, wantErr: "does not show who started sandbox"},
		{name: "link omitted", q: cost.Question{From: start}, change: func(f *invoice.Figure) { f.Links = f.Links[1:] }, wantErr: "chain is incomplete"},
		{name: "link altered", q: cost.Question{From: start}, wantErr: "chain is incomplete", change: func(f *invoice.Figure) {
			for i, body := range f.Links {
				f.Links[i] = bytes.ReplaceAll(body, s.bot.ID[:], boss.ID[:])
			}
		}},
		{name: "amount altered", q: cost.Question{From: start}, change: func(f *invoice.Figure) { f.Amount = "1" }, wantErr: "amount is 1, computed is 3.815"},
		{name: "malformed owner", q: cost.Question{From: middle}, change: func(f *invoice.Figure) { f.EarlierSandboxes[0].Agent = "x" }, wantErr: "read figure"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.q.To, c.q.Book = end, book
			got, report, err := s.proveByChain(c.q, c.change)
			if c.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), c.wantErr) || got != nil {
					t.Fatalf("got %+v, %v, want no table and an error with %q", got, err, c.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, got.Chains); diff != "" || got.Total.Total != c.total {
				t.Errorf("got a total of %s, want %s; rows (-want +got):\n%s", got.Total.Total, c.total, diff)
			}
			stated := slices.ContainsFunc(report.NotProved, func(s string) bool { return strings.Contains(s, "sandboxes that started before") })
			if stated != c.stated {
				t.Errorf("got the caveats %q, want one about earlier sandboxes: %v", report.NotProved, c.stated)
			}
		})
	}
}
