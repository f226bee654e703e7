package domains

import (
	"cmp"
	"sync"

	"github.com/creto-systems/creto/billing/chaincost"
	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	messagekind "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// CostOptions returns what cost queries need from the server.
func (d *Domains) CostOptions() cost.Options {
	return cost.Options{Books: d.Books, Rollups: d.Rollups, Cache: new(cost.Cache), SandboxOf: chaincost.SandboxOf, Spenders: map[string]func(ledger.View, *nhi.Event) (nhi.ID, nhi.LinkID, bool){
		sandboxkind.Usage: func(v ledger.View, ev *nhi.Event) (agent nhi.ID, link nhi.LinkID, ok bool) {
			if run, _, ok := sandboxUsage(v, ev); ok {
				return run.Agent, run.Link, true
			}
			return agent, link, false
		},
		sandboxkind.Sample: func(v ledger.View, ev *nhi.Event) (agent nhi.ID, link nhi.LinkID, ok bool) {
			if session, _, ok := sandboxSample(v, ev); ok {
				return session.Agent, session.Link, true
			}
			return agent, link, false
		},
	}}
}

// sandboxUsage returns the body of a sandbox.usage event and the run that it is about.
func sandboxUsage(v ledger.View, ev *nhi.Event) (*sandbox.Info, *sandboxkind.UsageBody, bool) {
	b, err := sandboxkind.DecodeUsageBody(ev.Body)
	if err != nil {
		return nil, nil, false
	}
	run, ok := sandbox.Get(v, b.Claim)
	return run, b, ok
}

// sandboxSample returns the body of a sandbox.sample event and the session that it is about.
func sandboxSample(v ledger.View, ev *nhi.Event) (*sandbox.Info, *sandboxkind.SampleBody, bool) {
	b, err := sandboxkind.DecodeSampleBody(ev.Body)
	if err != nil {
		return nil, nil, false
	}
	session, ok := sandbox.Get(v, b.Claim)
	return session, b, ok
}

// A spendReader completes what an event spends, starting from the event's own kind, account and
// chain. It returns false if there is nothing to price; Apply refuses malformed events.
type spendReader func(v ledger.View, ev *nhi.Event, s *cost.Spend) bool

// spendReaders lists the kinds that draw on money budgets. Their handlers pass the verdict's quotes
// to the meter.
var spendReaders = map[string]spendReader{
	meterkind.Usage:         readUsage,
	meterkind.ExternalUsage: readExternalUsage,
	meterkind.Reserve:       readReserve,
	oversightkind.Request:   readApprovalRequest,
	oversightkind.Claim:     readApprovalClaim,
	sandboxkind.Claim:       readSandboxClaim,
	sandboxkind.Usage:       readSandboxUsage,
	sandboxkind.Create:      readSandboxCreate,
	sandboxkind.Sample:      readSandboxSample,
	messagekind.Send:        readMessage,
}

// Pricer returns what prices events for money budgets. knows reports whether the ledger has a kind.
func (d *Domains) Pricer(knows func(kind string) bool) edge.Pricer {
	return func(v ledger.View, now int64) func(*nhi.Event, *registry.Chain) (string, error) {
		var once sync.Once
		var quoter *cost.Quoter
		return func(ev *nhi.Event, chain *registry.Chain) (string, error) {
			if ev.Kind == meterkind.Reverse {
				return recallReversed(v, ev)
			}
			read := spendReaders[ev.Kind]
			if read == nil {
				return "", nil
			}
			if once.Do(func() { quoter = d.Books.Quoter(v, now, knows) }); quoter == nil {
				return "", nil
			}
			s := cost.Spend{Kind: ev.Kind, Accounts: []nhi.ID{ev.Account}, Chain: chain}
			if !read(v, ev, &s) {
				return "", nil
			}
			return quoter.Quote(s)
		}
	}
}

// recallReversed fetches the report that a reversal names if only the archive has it.
func recallReversed(v ledger.View, ev *nhi.Event) (string, error) {
	b, err := meterkind.DecodeReverseBody(ev.Body)
	if err != nil {
		return "", nil // Apply refuses it
	}
	return ledger.Recall(v, b.Index)
}

func readUsage(_ ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	b, err := meterkind.DecodeUsageBody(ev.Body)
	if err != nil || b.Lease != 0 { // a lease has its own rate
		return false
	}
	s.Quantities, s.Dims = b.Quantities, b.Dims
	return true
}

func readExternalUsage(v ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	b, err := meterkind.DecodeExternalUsageBody(ev.Body)
	if err != nil {
		return false
	}
	if account, ok := customer.AccountOf(v, b.External); ok {
		s.Accounts[0] = account
	}
	s.Quantities = b.Sorted()
	for name, value := range b.Dims {
		s.Dims = append(s.Dims, meterkind.Dim{Name: name, Value: value})
	}
	return true
}

func readMessage(_ ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	b, err := messagekind.Decode[messagekind.SendBody](ev.Body)
	if err != nil {
		return false
	}
	s.Quantities = b.Quantities()
	return true
}

func readReserve(_ ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	b, err := meterkind.DecodeReserveBody(ev.Body)
	if err != nil {
		return false
	}
	s.Leases = []string{b.Meter}
	return true
}

// readApprovalRequest prices what a request reserves if it is allowed, and so claims itself.
func readApprovalRequest(_ ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	b, err := oversightkind.DecodeRequestBody(ev.Body)
	if err != nil || b.Execution == (nhi.Digest{}) || len(b.Reserve) == 0 {
		return false
	}
	s.Kind, s.Accounts = oversightkind.Claim, nil
	for _, r := range b.Reserve {
		s.Accounts, s.Leases = append(s.Accounts, cmp.Or(r.Account, ev.Account)), append(s.Leases, r.Meter)
	}
	return true
}

func readApprovalClaim(v ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	b, err := oversightkind.DecodeClaimBody(ev.Body)
	if err != nil {
		return false
	}
	approval, ok := oversight.GetApproval(v, b.Request)
	if !ok {
		return false
	}
	s.Accounts = nil
	for _, r := range approval.Reserve {
		s.Accounts, s.Leases = append(s.Accounts, r.Account), append(s.Leases, r.Meter)
	}
	return true
}

func readSandboxClaim(_ ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	b, err := sandboxkind.DecodeClaimBody(ev.Body)
	if err != nil {
		return false
	}
	s.Kind, s.Quantities = sandboxkind.Usage, b.Limits.Most()
	return true
}

func readSandboxUsage(v ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	run, b, ok := sandboxUsage(v, ev)
	if !ok {
		return false
	}
	return spentByRun(v, run, b.Sorted(), s)
}

func readSandboxCreate(v ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	b, err := sandboxkind.DecodeCreateBody(ev.Body)
	if err != nil {
		return false
	}
	t, ok := sandbox.GetTemplate(v, b.Template)
	if !ok || !b.Resources.Within(t.Body.Resources) {
		return false
	}
	s.Kind, s.Quantities = sandboxkind.Sample, b.Resources.Or(t.Body.Resources).Deposit(b.Timeout, b.Network).Quantities()
	return true
}

func readSandboxSample(v ledger.View, ev *nhi.Event, s *cost.Spend) bool {
	session, b, ok := sandboxSample(v, ev)
	return ok && b.Used != sandboxkind.Counters{} && spentByRun(v, session, b.Used.Quantities(), s)
}

// spentByRun attributes what a node reports to the account and the chain of its claim.
func spentByRun(v ledger.View, run *sandbox.Info, used []verify.Quantity, s *cost.Spend) bool {
	s.Accounts[0], s.Quantities, s.Chain = run.Account, used, nil
	if !run.Link.IsZero() {
		if chain, err := registry.ResolveChain(ledger.RegistryView(v), run.Link, v.NextIndex()); err == nil {
			s.Chain = chain
		}
	}
	return true
}
