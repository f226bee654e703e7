package lostevents

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/leaseid"
	"github.com/creto-systems/creto/nhi"
	oversight "github.com/creto-systems/creto/oversight/kind"
	runs "github.com/creto-systems/creto/sandbox"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// origin is the leaf that created a sandbox or a lease, and the position among that leaf's leases.
type origin struct {
	leaf     uint64
	position int
}

// user is whom usage is charged to.
type user struct {
	agent, account nhi.ID
	link           nhi.LinkID
}

// rewriter turns a lost event with quantities into events that the restored state accepts once.
//
// An event of a lease that is open in that state stays what it is, and the lease's sequence numbers
// make it count once. Any other event becomes usage that has happened. It keeps its sender and ID if
// the restored state would accept a replay. Otherwise it gets a new ID, because the refusal of a
// replay would use up its own.
type rewriter struct {
	view  ledger.View      // of the backup
	rules []aggregate.Rule // of the meters that its tenant has defined

	leaseIDs leaseid.Ranges      // of the lost log, as far as it has been read
	holders  map[origin]user     // of later leases and sandboxes
	requests map[uint64][]nhi.ID // the accounts in which a later approval request reserves
	closed   map[uint64]bool     // leases of the backup that the lost log has closed
}

func newRewriter(view ledger.View) *rewriter {
	w := &rewriter{
		view: view, leaseIDs: meter.LeaseIDs(view),
		holders: make(map[origin]user), requests: make(map[uint64][]nhi.ID), closed: make(map[uint64]bool),
	}
	definitions, _ := catalog.List(view, "", math.MaxInt)
	for i := range definitions {
		if !definitions[i].Standard { // an invoice bills a standard sum from any kind of event
			w.rules = append(w.rules, aggregate.NewRule(&definitions[i].MeterBody, false))
		}
	}
	return w
}

// note follows who holds the leases and sandboxes of the lost log.
func (w *rewriter) note(leaf *verify.Leaf, body []byte) error {
	switch leaf.Kind {
	case ledger.KindTenantRestored:
		r, err := ledger.DecodeRestore(body)
		if err != nil {
			return err
		}
		w.leaseIDs = w.leaseIDs.Restored(r.Index, r.Resumed)
	case kind.Renumber:
		w.leaseIDs = w.leaseIDs.Renumbered(leaf.Index, leaf.Time)
	case kind.Reserve, sandbox.Claim, sandbox.Create:
		w.holders[origin{leaf: leaf.Index}] = user{leaf.Agent, leaf.Account, leaf.Link}
	case oversight.Request:
		b, err := oversight.DecodeRequestBody(body)
		if err != nil || len(b.Reserve) == 0 {
			return err
		}
		w.requests[leaf.Index] = reservedAccounts(leaf, b)
		w.noteLeases(leaf, w.requests[leaf.Index]) // an action that needs no approval starts at once
	case oversight.Claim:
		b, err := oversight.DecodeClaimBody(body)
		if err != nil {
			return err
		}
		accounts := w.requests[b.Request]
		if request, ok := w.view.Leaf(b.Request); ok {
			ev, err := nhi.DecodeEvent(request.Event)
			if err != nil {
				return err
			}
			asked, err := oversight.DecodeRequestBody(ev.Body)
			if err != nil {
				return err
			}
			accounts = reservedAccounts(request.Leaf, asked)
		}
		w.noteLeases(leaf, accounts)
	}
	return nil
}

func reservedAccounts(request *verify.Leaf, b *oversight.RequestBody) (accounts []nhi.ID) {
	for _, r := range b.Reserve {
		accounts = append(accounts, cmp.Or(r.Account, request.Account))
	}
	return accounts
}

func (w *rewriter) noteLeases(leaf *verify.Leaf, accounts []nhi.ID) {
	for i, account := range accounts {
		w.holders[origin{leaf.Index, i}] = user{leaf.Agent, account, leaf.Link}
	}
}

// openLease returns the ID of a leaf's lease if that lease has not ended in the restored state, or 0.
func (w *rewriter) openLease(leaf *verify.Leaf) uint64 {
	if leaf.Lease == nil || leaf.Kind == kind.LeaseExpired || w.closed[leaf.Lease.ID] {
		return 0
	}
	if l, ok := meter.LookupLease(w.view, leaf.Lease.ID); ok && !l.State.Ended() {
		return l.ID
	}
	return 0
}

// sandboxOf returns the ID of the sandbox that a node's report is about, or 0 for other kinds.
func sandboxOf(leaf *verify.Leaf, body []byte) uint64 {
	switch leaf.Kind {
	case sandbox.Usage:
		if b, err := sandbox.DecodeUsageBody(body); err == nil {
			return b.Claim
		}
	case sandbox.Sample:
		if b, err := sandbox.DecodeSampleBody(body); err == nil {
			return b.Claim
		}
	}
	return 0
}

// userOf returns whom a leaf has charged, unless it names an external ID.
func (w *rewriter) userOf(leaf *verify.Leaf, body []byte) user {
	from := origin{leaf: sandboxOf(leaf, body)}
	if leaf.Lease != nil {
		if l, ok := meter.LookupLease(w.view, leaf.Lease.ID); ok {
			return user{l.Holder, l.Account, l.Link}
		}
		from.leaf, from.position = w.leaseIDs.Split(leaf.Lease.ID)
	} else if run, ok := runs.Get(w.view, from.leaf); ok {
		return user{run.Agent, run.Account, run.Link}
	}
	return cmp.Or(w.holders[from], user{leaf.Agent, leaf.Account, leaf.Link})
}

// events returns what stands for a lost event, or why nothing can. billable says that a customer pays.
func (w *rewriter) events(e *segment.Event, body []byte, billable bool) (_ []*nhi.Event, why string, _ error) {
	leaf, who := aggregate.Billable(e.Leaf), w.userOf(e.Leaf, body)
	if kind.IsCallUsage(leaf.Kind) {
		return w.call(leaf, body)
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return nil, "", err
	}
	ev.Gateway, ev.Addenda = &nhi.Gateway{Intent: ev.Intent(leaf.Payload)}, nil
	_, again := nhi.LostUsageIndex(leaf.Token) // an earlier restore has rewritten it
	if lease := w.openLease(leaf); lease != 0 {
		if w.closed[lease] = leaf.Kind == kind.Close || leaf.Kind == kind.WriteOff; !again {
			ev.ID = newID(leaf, 0)
		}
		ev.Account = who.account
		return []*nhi.Event{ev}, "", nil
	}
	if leaf.Kind == kind.ExternalUsage {
		b, err := kind.DecodeExternalUsageBody(body)
		if err == nil {
			b.Happened = true
			ev.Body, err = b.Encode()
		}
		return []*nhi.Event{ev}, "", err
	}
	if w.countsDifferently(leaf, 1) {
		return nil, whyKind, nil
	}
	usage := kind.UsageBody{Quantities: leaf.Quantities, Happened: true}
	if leaf.Kind == kind.Usage {
		b, err := kind.DecodeUsageBody(body)
		if err != nil {
			return nil, "", err
		}
		usage.Dims = b.Dims
	}
	reservation := sandboxOf(leaf, body)
	if leaf.Lease != nil {
		reservation = w.leaseIDs.Leaf(leaf.Lease.ID)
		// An invoice needs no price for money that a token has settled under a lease.
		if _, money := kind.MoneyCurrency(leaf.Quantities[0].Meter); money && billable && leaf.Assurance == verify.AssuranceGateway {
			usage.Happened, usage.Lease, usage.To = false, kind.LostLease, 1
		}
	}
	if reservation >= w.view.NextIndex() && !again {
		ev.Agent, ev.ID, ev.Seq = who.agent, newID(leaf, 0), nhi.Seq{}
	}
	ev.Kind, ev.Account, ev.Link = kind.Usage, who.account, who.link
	ev.Body, err = usage.Encode()
	return []*nhi.Event{ev}, "", err
}

// call returns usage for each item of a model call. The restored state lacks the call, so no gateway
// can settle it again.
func (w *rewriter) call(leaf *verify.Leaf, body []byte) (events []*nhi.Event, why string, _ error) {
	b, err := kind.DecodeCallSettleBody(body)
	if err != nil {
		return nil, "", err
	}
	items := b.Items
	if len(items) == 0 {
		items = []kind.CallItem{{Quantities: b.Quantities, Dims: b.Dims}}
	}
	switch {
	case b.Call < w.view.NextIndex():
		return nil, whyOpen, nil
	case w.countsDifferently(leaf, len(items)):
		return nil, whyKind, nil
	}
	for i, item := range items {
		usage := kind.UsageBody{Quantities: leaf.Quantities, Happened: true}
		if len(b.Items) > 0 {
			if usage.Quantities = aggregate.ItemLeaf(leaf, item).Quantities; len(usage.Quantities) == 0 {
				continue
			}
		}
		for name, value := range item.Dims { // Encode sorts
			usage.Dims = append(usage.Dims, kind.Dim{Name: name, Value: value})
		}
		body, err := usage.Encode()
		if err != nil {
			return nil, "", err
		}
		events = append(events, &nhi.Event{
			V: 1, LedgerID: w.view.LedgerID(), Tenant: w.view.Tenant().ID, ID: newID(leaf, i), Kind: kind.Usage, Agent: leaf.Agent, Link: leaf.Link,
			Account: leaf.Account, ClientTime: leaf.Time, Nonce: [16]byte(leaf.Payload[:16]), Body: body, Gateway: &nhi.Gateway{Intent: leaf.Payload},
		})
	}
	if len(events) == 0 {
		return nil, whyKind, nil
	}
	return events, "", nil
}

// countsDifferently reports whether a meter of the tenant would not take some usage events as it took a leaf.
func (w *rewriter) countsDifferently(leaf *verify.Leaf, events int) bool {
	return slices.ContainsFunc(w.rules, func(rule aggregate.Rule) bool {
		_, counted := rule.Sample(leaf)
		takes := rule.Takes(leaf.Kind)
		return counted && (takes != rule.Takes(kind.Usage) || takes && events > 1 && !rule.Itemizes())
	})
}

// settlementID is the same on every branch of the log on which a job was retried with its key.
func settlementID(r *lost.Reservation, leaf *verify.Leaf) [16]byte {
	b := append([]byte("creto/lost-settlement/v1\x00"), r.ID[:]...)
	if leaf.Kind != kind.Close {
		b = binary.BigEndian.AppendUint64(append(b, leaf.Kind...), leaf.Lease.To)
	}
	id := sha256.Sum256(b)
	return [16]byte(id[:16])
}

// newID is the same in every restore. No two leaves have the same time.
func newID(leaf *verify.Leaf, position int) [16]byte {
	b := binary.BigEndian.AppendUint64([]byte("creto/lost-event/v1\x00"), uint64(leaf.Time))
	id := sha256.Sum256(append(b, byte(position)))
	return [16]byte(id[:16])
}
