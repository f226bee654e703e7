package lost

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// Log reads what has happened in a tenant since a restore. It serves one Plan.
type Log struct {
	Conn    grpc.ClientConnInterface
	Tenant  nhi.ID
	Timeout time.Duration // of each call

	size uint64 // of the log that readUsage has read
	now  int64  // the ledger's time at that size

	usage     map[requestID]*entry // of the watched IDs; nil until the log has one
	leases    map[leaseStep]*entry // the same for settlements and closes
	takenBack map[uint64]bool
}

// leaseStep is the settlement of a lease that ends at a sequence number, or its close if that is 0.
type leaseStep struct{ lease, to uint64 }

// usageKinds are the kinds of lost events that their senders can replay, and of what takes usage back.
var usageKinds = []string{
	kind.Usage, kind.ExternalUsage, kind.Reserve, kind.Settle, kind.Close, kind.WriteOff, kind.MessageSend, sandbox.Usage, sandbox.Sample, kind.Reverse, ledger.KindVoid,
}

// requestID is what the ledger accepts only once.
type requestID struct {
	sender nhi.ID
	id     [16]byte
}

func idOf(ev *nhi.Event) requestID { return requestID{ev.Agent, ev.ID} }

// entry is the leaf under a requestID.
type entry struct {
	index    uint64
	time     int64
	accepted bool
	empty    bool // it has no quantities
	// total means that it is the close of the event's lease, which has stated all that was spent.
	total bool
}

func withTimeout[Req, Resp any](l *Log, rpc func(context.Context, Req, ...grpc.CallOption) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return func(ctx context.Context, req Req) (Resp, error) {
		ctx, cancel := context.WithTimeout(ctx, l.Timeout)
		defer cancel()
		return rpc(ctx, req)
	}
}

// each visits the events that match a filter, and returns the read of the first page.
func (l *Log) each(ctx context.Context, filter *cretov1.EventFilter, payloads bool, visit func(*verify.Leaf, *cretov1.EventView) error) (first *cretov1.ReadInfo, _ error) {
	req := &cretov1.ListEventsRequest{Tenant: l.Tenant[:], Filter: filter, PageSize: 1000, WithPayload: payloads, WithoutSignatures: true}
	for {
		page, err := withTimeout(l, cretov1.NewEventServiceClient(l.Conn).ListEvents)(ctx, req)
		if err != nil {
			return nil, err
		}
		if first == nil {
			first = page.GetRead()
		}
		for _, e := range page.GetEvents() {
			leaf, err := verify.DecodeLeaf(e.GetLeaf())
			if err == nil {
				err = visit(leaf, e)
			}
			if err != nil {
				return nil, fmt.Errorf("read event %d: %w", e.GetIndex(), err)
			}
		}
		if req.Cursor = page.GetNextCursor(); req.GetCursor() == "" {
			return first, nil
		}
	}
}

// watch makes readUsage look for an event.
func (l *Log) watch(ev event) {
	if l.usage == nil {
		l.usage, l.leases, l.takenBack = make(map[requestID]*entry), make(map[leaseStep]*entry), make(map[uint64]bool)
	}
	if l.usage[idOf(ev.Event)] = nil; ev.lease != 0 {
		l.leases[leaseStep{ev.lease, ev.to}], l.leases[leaseStep{ev.lease, 0}] = nil, nil
	}
}

// find returns the leaf that has decided a watched event, or nil. The holder of a lease reports under
// other IDs.
func (l *Log) find(ev event) *entry {
	own := l.usage[idOf(ev.Event)]
	if own != nil && own.accepted {
		return own
	}
	return cmp.Or(l.leases[leaseStep{ev.lease, ev.to}], l.leases[leaseStep{ev.lease, 0}], own)
}

// readUsage reads the leaves since its last call, and from a commit time on.
func (l *Log) readUsage(ctx context.Context, from int64) error {
	if l.usage == nil {
		return nil
	}
	filter := &cretov1.EventFilter{Kinds: usageKinds, FromTimeNs: from, FromIndex: l.size}
	read, err := l.each(ctx, filter, false, func(leaf *verify.Leaf, _ *cretov1.EventView) error {
		if leaf.Reverses != nil {
			l.takenBack[*leaf.Reverses] = true
		} else if leaf.Kind == ledger.KindVoid && leaf.Cause != nil {
			l.takenBack[leaf.Cause.Index] = true
		} else {
			l.note(leaf)
		}
		return nil
	})
	if err == nil {
		l.size, l.now = read.GetTreeSize(), read.GetTimeNs()
	}
	return err
}

// note keeps a leaf that is watched.
func (l *Log) note(leaf *verify.Leaf) {
	id, e := requestID{leaf.Agent, leaf.ID}, entry{index: leaf.Index, time: leaf.Time, accepted: leaf.Outcome.Code.Accepted(), empty: len(leaf.Quantities) == 0}
	if _, watched := l.usage[id]; watched {
		l.usage[id] = new(e)
	}
	if leaf.Lease == nil {
		return
	}
	step := leaseStep{leaf.Lease.ID, leaf.Lease.To}
	if leaf.Kind == kind.Close || leaf.Kind == kind.WriteOff {
		step.to, e.total, e.accepted = 0, true, leaf.Kind == kind.Close // only the holder knows the total
	}
	if _, watched := l.leases[step]; watched {
		l.leases[step] = new(e)
	}
}

// counts reports whether a leaf's usage is billed.
func (l *Log) counts(e *entry) bool { return e.accepted && !e.empty && !l.takenBack[e.index] }

// timeOf returns the commit time of a leaf, or the earliest that a new one can get.
func (l *Log) timeOf(e *entry) int64 {
	if e != nil {
		return e.time
	}
	return l.now
}

// chargedTo returns the account of the usage at an index.
func (l *Log) chargedTo(ctx context.Context, index uint64) (account nhi.ID, _ error) {
	_, err := l.each(ctx, &cretov1.EventFilter{FromIndex: index, ToIndex: index + 1}, true, func(leaf *verify.Leaf, e *cretov1.EventView) error {
		if account = leaf.Account; leaf.Kind != kind.ExternalUsage {
			return nil
		}
		charged, err := kind.DecodeCharged(e.GetDetail())
		if err == nil {
			account = charged.Account
		}
		return err
	})
	return account, err
}

// numbers are those that were given or voided since a restore.
type numbers struct {
	issued map[string]int64  // to the commit time
	last   map[string]uint64 // by series
}

func (l *Log) readNumbers(ctx context.Context, from int64) (*numbers, error) {
	found := &numbers{make(map[string]int64), make(map[string]uint64)}
	filter := &cretov1.EventFilter{Kinds: []string{kind.InvoiceIssue, kind.InvoiceCredit, KindNumber}, FromTimeNs: from, Outcome: verify.OutcomeAccepted.String()}
	_, err := l.each(ctx, filter, true, func(leaf *verify.Leaf, e *cretov1.EventView) error {
		ev, err := nhi.DecodeEvent(e.GetPayload())
		if err != nil {
			return err
		}
		document, err := DocumentOf(leaf, ev.Body, e.GetDetail())
		if err != nil {
			return err
		}
		if leaf.Kind != KindNumber {
			found.issued[document.Number] = leaf.Time
		}
		series, n, _ := billing.SplitNumber(document.Number)
		found.last[series] = max(found.last[series], n)
		return nil
	})
	return found, err
}

// DocumentOf returns the invoice or credit note of an accepted event that gives or voids a number. It
// returns nil for other kinds.
func DocumentOf(leaf *verify.Leaf, body, detail []byte) (_ *billing.Lost, err error) {
	document := &billing.Lost{Issued: leaf.Time}
	switch leaf.Kind {
	case KindNumber:
		return DecodeNumber(body)
	case kind.InvoiceIssue:
		if document.Invoice, err = kind.DecodeInvoiceBody(body); err == nil {
			document.Invoice.Funds, document.Invoice.Prices = nil, nil
		}
	case kind.InvoiceCredit:
		document.Credit, err = kind.DecodeCreditNoteBody(body)
	default:
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	numbered, err := kind.DecodeNumbered(detail)
	if err != nil {
		return nil, err
	}
	document.Number = numbered.Number
	return document, nil
}

// hasCoverage reports whether the last statement about the same time equals c.
func (l *Log) hasCoverage(ctx context.Context, c *Coverage) (has bool, _ error) {
	filter := &cretov1.EventFilter{Kind: KindCoverage, FromTimeNs: c.From, Outcome: verify.OutcomeAccepted.String()}
	_, err := l.each(ctx, filter, true, func(_ *verify.Leaf, e *cretov1.EventView) error {
		stated, err := coverageOf(e)
		if err == nil && stated.From == c.From {
			has = *stated == *c
		}
		return err
	})
	return has, err
}

func coverageOf(e *cretov1.EventView) (*Coverage, error) {
	ev, err := nhi.DecodeEvent(e.GetPayload())
	if err != nil {
		return nil, err
	}
	return DecodeCoverage(ev.Body)
}
