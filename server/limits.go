package server

import (
	"cmp"
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/admission"
)

// maxKnownLimits is for how many tenants a node remembers what the log has set.
const maxKnownLimits = 8192

// admitEvents charges a submission to its tenant on the node that leads: all of a tenant's events pass there, once.
func (s *Server) admitEvents(req *cretov1.SubmitRequest) error {
	events, bytes := 0, 0
	for _, e := range req.GetEnvelopes() {
		events += len(e.GetPayloads())
		bytes += len(e.GetSignature())
		for _, p := range e.GetPayloads() {
			bytes += len(p)
		}
		for _, a := range e.GetAddenda() {
			for _, x := range a.GetItems() {
				bytes += len(x.GetData())
			}
		}
	}
	return s.limiter.Take(nhi.ID(req.GetTenant()), events, bytes, func() bool {
		if events != 1 {
			return false
		}
		ev, err := nhi.DecodeEvent(req.GetEnvelopes()[0].GetPayloads()[0])
		return err == nil && ledger.Withdraws(ev.Kind)
	})
}

// loggedLimits keeps what the log has set for tenants, for as long as no other act about limits has been applied.
type loggedLimits struct {
	mu       sync.Mutex
	revision uint64                         // guarded by mu; that known is about
	known    map[nhi.ID]ledger.TenantLimits // guarded by mu; zero: nothing was set
}

func (c *loggedLimits) get(tenant nhi.ID, revision uint64) (ledger.TenantLimits, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.revision != revision {
		return ledger.TenantLimits{}, false
	}
	set, ok := c.known[tenant]
	return set, ok
}

func (c *loggedLimits) add(tenant nhi.ID, set ledger.TenantLimits, revision uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil || c.revision != revision || len(c.known) >= maxKnownLimits {
		c.known, c.revision = make(map[nhi.ID]ledger.TenantLimits), revision
	}
	c.known[tenant] = set
}

// limitsOnLog returns what the log has set for a tenant, as far as this node has applied. A state that cannot be read sets nothing:
// the call that asks will fail by itself.
func (s *Server) limitsOnLog(tenant nhi.ID) ledger.TenantLimits {
	revision := s.ledger.LimitsRevision() // before the state is read, which may be newer
	if known, ok := s.logged.get(tenant, revision); ok {
		return known
	}
	snap, err := s.ledger.Read()
	if err != nil {
		return ledger.TenantLimits{}
	}
	defer snap.Close()
	set, _, err := snap.TenantLimits(tenant)
	if err != nil {
		s.log.Error("limits of a tenant cannot be read", "tenant", tenant, "err", err)
		return ledger.TenantLimits{}
	}
	s.logged.add(tenant, set.Limits, revision)
	return set.Limits
}

// limitViews are what holds for a tenant on this node, and what the log has set of it.
func (s *Server) limitViews(snap *ledger.Snapshot, tenant nhi.ID, resp *cretov1.GetTenantResponse) error {
	set, ok, err := snap.TenantLimits(tenant)
	if err != nil {
		return err
	}
	now := s.limiter.Over(tenant, set.Limits)
	resp.Limits = &cretov1.TenantLimits{
		EventsPerSecond: now.EventsPerSecond, Burst: max(int64(admission.Burst(now)), 0), BytesPerSecond: now.BytesPerSecond, Calls: now.Calls,
		AgentBytesPerDay: cmp.Or(now.AgentBytesPerDay, ledger.DefaultAgentBytesPerDay),
	}
	if ok {
		l := set.Limits
		resp.LimitsSet = &cretov1.TenantLimits{
			EventsPerSecond: l.EventsPerSecond, Burst: l.Burst, BytesPerSecond: l.BytesPerSecond, Calls: l.Calls, AgentBytesPerDay: l.AgentBytesPerDay,
		}
		resp.LimitsIndex, resp.LimitsTimeNs = set.Index, set.Time
	}
	return nil
}
