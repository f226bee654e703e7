package invariants

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	okind "github.com/creto-systems/creto/oversight/kind"
	skind "github.com/creto-systems/creto/sandbox/kind"
)

// The model derives every counter from the leaves of a log, by what time-and-quota.md says and by nothing the meter stores.
type quotas struct {
	loc    *time.Location
	tenant nhi.ID
	now    int64 // stamp of the leaf that is walked

	parents  map[nhi.ID]nhi.ID
	closed   map[nhi.ID]bool
	limits   map[level][]quota // by account and meter
	links    map[nhi.LinkID]*registry.Link
	leases   map[uint64]*lease
	counters map[counterID]*counter
	requests map[uint64]*okind.RequestBody // approvals, by leaf
	accounts map[uint64]nhi.ID             // of those requests' events
	claims   map[uint64]*claim             // of sandboxes, by leaf
	reports  map[uint64]*report            // that can still be reversed, by leaf
	calls    map[uint64]*openCall          // by ID
	index    uint64                        // of the leaf that is walked

	wholeSince int64             // from this stamp on, a new limit counts its whole period
	usage      []*report         // with and without a reversal
	recounted  map[limitID]int64 // when a limit started with the usage of its period

	defaultRaises map[limitID][]raise // of accounts that have their parent's default
}

// claim is what a claim of a sandbox holds room with until its usage is counted.
type claim struct {
	account nhi.ID
	link    nhi.LinkID
	leases  []uint64
}

type level struct {
	account nhi.ID
	meter   string
}

type quota struct {
	period kind.Period
	anchor int
	limit  uint64
	mode   kind.Mode
	until  int64
	raises []raise
	each   *uint64
	set    uint64 // its leaf
	// loose: what its counters have room for depends on more than themselves: the window that they are part of, credits, what was carried
	// over, or how fast it goes. What is charged and what is excess is then not derived here, only that they add up.
	loose bool
}

type raise struct {
	by    uint64
	until int64
}

// at is the limit in force at a stamp.
func (k *quota) at(stamp int64) uint64 {
	limit := k.limit
	for _, r := range k.raises {
		if stamp < r.until {
			limit += r.by
		}
	}
	return limit
}

type counterID struct {
	link   bool
	id     nhi.ID
	meter  string
	period kind.Period
	start  int64
}

type counter struct {
	charged, open, excess, over uint64
	counted                     uint64 // of over: what exceeded this counter's own limit
	limit                       uint64
	loose                       bool
}

// sum adds, and stays at the highest number, as counters do with what lies beyond limits and grants.
func sum(a uint64, more ...uint64) uint64 {
	for _, b := range more {
		if a += b; a < b {
			return math.MaxUint64
		}
	}
	return a
}

type charge struct {
	id    counterID
	holds bool
	limit uint64
	end   int64
	loose bool
}

type lease struct {
	meter                  string
	granted, settled, over uint64
	taken                  uint64 // of over, what took room
	closed                 bool
	uncapped               bool // of money or of a token: an overrun takes all the room there is
	list                   []charge
	account                nhi.ID
	reserved               int64
}

// newQuotas begins a model with nothing.
func newQuotas(t ledger.Tenant) (*quotas, error) {
	loc, err := time.LoadLocation(t.Zone)
	if err != nil {
		return nil, err
	}
	return &quotas{
		loc: loc, tenant: t.ID, parents: make(map[nhi.ID]nhi.ID), closed: make(map[nhi.ID]bool), limits: make(map[level][]quota),
		links: make(map[nhi.LinkID]*registry.Link), leases: make(map[uint64]*lease), counters: make(map[counterID]*counter),
		requests: make(map[uint64]*okind.RequestBody), accounts: make(map[uint64]nhi.ID), claims: make(map[uint64]*claim),
		reports: make(map[uint64]*report), calls: make(map[uint64]*openCall),
		wholeSince: math.MaxInt64, recounted: make(map[limitID]int64), defaultRaises: make(map[limitID][]raise),
	}, nil
}

// loosen is called for a quota whose limit is no longer all there is to say about room.
func (q *quotas) loosen(account nhi.ID, meter string, p kind.Period) {
	limits := q.limits[level{account, meter}]
	for i := range limits {
		if limits[i].period == p {
			limits[i].loose = true
		}
	}
}

func (q *quotas) leaf(e *ledger.StoredEvent) error {
	l := e.Leaf
	q.now, q.index = l.Time, l.Index
	q.remember(l)
	var body []byte
	if e.Signature != nil {
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return err
		}
		body = ev.Body
	} else {
		body = e.Payload
	}
	detail := e.Detail
	if l.Outcome.Code == verify.OutcomeAcceptedFlagged {
		var d ledger.FlaggedDetail
		if err := canon.Unmarshal(detail, &d); err != nil {
			return err
		}
		detail = d.Detail
	}
	switch l.Kind {
	case kind.Account:
		b, err := kind.DecodeAccountBody(body)
		if err != nil {
			return err
		}
		if b.Parent.IsZero() {
			b.Parent = q.tenant
		}
		q.parents[b.ID] = b.Parent
	case kind.MoveAccount:
		b, err := kind.DecodeMoveAccountBody(body)
		if err != nil {
			return err
		}
		if b.Parent.IsZero() {
			b.Parent = q.tenant
		}
		before := q.effective()
		q.parents[b.Account] = b.Parent
		maps.DeleteFunc(q.defaultRaises, func(id limitID, _ []raise) bool { return id.account == b.Account })
		q.recount(before)
	case kind.CloseAccount:
		b, err := kind.DecodeCloseAccountBody(body)
		if err != nil {
			return err
		}
		q.closed[b.Account] = !b.Reopen
	case kind.Set:
		defer q.recount(q.effective())
		return q.set(body)
	case kind.Credit:
		b, err := kind.DecodeCreditBody(body)
		if err != nil {
			return err
		}
		q.loosen(b.Account, b.Meter, b.Period)
	case kind.Share:
		b, err := kind.DecodeShareBody(body)
		if err != nil {
			return err
		}
		q.loosen(b.Account, b.Meter, b.Period)
	case kind.Raise:
		b, err := kind.DecodeRaiseBody(body)
		if err != nil {
			return err
		}
		return q.raise(b.Account, b.Meter, b.Period, raise{b.By, b.Until})
	case registry.KindRegisterLink, registry.KindAssignLink:
		return addLink(q.links, l.Kind, body)
	case kind.Reserve:
		b, err := kind.DecodeReserveBody(body)
		if err != nil {
			return err
		}
		g, err := kind.DecodeGrant(detail)
		if err != nil {
			return err
		}
		if g.Granted > b.Want || g.Granted < max(b.Min, 1) {
			return fmt.Errorf("granted %d, asked for %d to %d", g.Granted, b.Min, b.Want)
		}
		return q.grant(g.Lease, l.Account, b.Meter, g.Granted, l)
	case okind.Request:
		b, err := okind.DecodeRequestBody(body)
		if err != nil {
			return err
		}
		q.requests[l.Index], q.accounts[l.Index] = b, l.Account
		if opened, err := okind.DecodeOpened(detail); err == nil && opened.Claimed != nil {
			return q.claimed(l.Index, opened.Claimed, l)
		}
	case okind.Claim:
		return q.claim(body, detail, l)
	case kind.Settle:
		b, err := kind.DecodeSettleBody(body)
		if err != nil {
			return err
		}
		return q.settle(b.Lease, b.Amount)
	case kind.Close, kind.WriteOff:
		b, err := kind.DecodeCloseBody(body)
		if err != nil {
			return err
		}
		return q.close(b)
	case kind.Correct:
		b, err := kind.DecodeCorrectBody(body)
		if err != nil {
			return err
		}
		return q.correct(b)
	case kind.Reverse, ledger.KindVoid:
		return q.reverse(l)
	case kind.Usage:
		b, err := kind.DecodeUsageBody(body)
		if err != nil {
			return err
		}
		if b.Lease != 0 {
			return q.settle(b.Lease, b.Quantities[0].N)
		}
		if b.Happened {
			return q.report(l, l.Account, l.Link)
		}
		return q.spend(l, l.Account, l.Link, false)
	case kind.ExternalUsage:
		b, err := kind.DecodeExternalUsageBody(body)
		if err != nil {
			return err
		}
		c, err := kind.DecodeCharged(detail)
		if err != nil {
			return err
		}
		defer q.locate(l, c.Account)
		if c.Customer.IsZero() { // an account of its own, below one for all such
			all := unassignedAccount(q.tenant)
			q.parents[all] = q.tenant
			if c.Account != all {
				q.parents[c.Account] = all
			}
		}
		if b.Happened {
			return q.report(l, c.Account, l.Link)
		}
		return q.spend(l, c.Account, l.Link, false)
	case skind.Claim:
		return q.sandbox(body, detail, l)
	case skind.Report:
		b, err := skind.DecodeReportBody(body)
		if err != nil {
			return err
		}
		if b.Status == skind.Failed { // nothing was measured
			return q.release(b.Claim)
		}
	case skind.Expired:
		var b skind.Expiry
		if err := canon.Unmarshal(body, &b); err != nil {
			return err
		}
		if b.Node.IsZero() { // it never ran
			return q.release(b.Claim)
		}
	case skind.Usage:
		b, err := skind.DecodeUsageBody(body)
		if err != nil {
			return err
		}
		if err := q.release(b.Claim); err != nil {
			return err
		}
		c := q.claims[b.Claim]
		q.locate(l, c.account)
		return q.spend(l, c.account, c.link, true)
	case message.Send:
		return q.spend(l, l.Account, l.Link, false)
	case kind.CallReserve:
		return q.reserveCall(body, l)
	case kind.CallSettle, kind.CallResolved:
		return q.endCall(body, l)
	case kind.LeaseExpired:
		// Returns nothing.
	default:
		// Other domains charge what their leaves say, and what they report has happened.
		if e.Signature != nil && len(l.Quantities) > 0 {
			return q.spend(l, l.Account, l.Link, true)
		}
	}
	return nil
}

// unassignedAccount is above the accounts of external ids that nobody knows: SHA-256("creto/unassigned/v1\0" ‖ tenant ‖ 40 zero
// bytes)[:16].
func unassignedAccount(tenant nhi.ID) nhi.ID {
	sum := sha256.Sum256(append(append([]byte("creto/unassigned/v1\x00"), tenant[:]...), make([]byte, 40)...))
	return nhi.ID(sum[:16])
}

// addLink records the link of an event that registers or assigns one.
func addLink(links map[nhi.LinkID]*registry.Link, eventKind string, body []byte) error {
	var registered registry.RegisterLinkBody
	var assigned registry.AssignLinkBody
	target, raw := any(&registered), &registered.Body
	if eventKind == registry.KindAssignLink {
		target, raw = &assigned, &assigned.Body
	}
	if err := canon.Unmarshal(body, target); err != nil {
		return err
	}
	link, err := registry.DecodeLink(*raw)
	if err != nil {
		return err
	}
	links[registry.LinkIDOf(*raw)] = link
	return nil
}
