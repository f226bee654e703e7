package invoice

import (
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// MaxDelay is by how much an event's own time can precede its commit time, and still count. Usage
// that a restore records again has the time at which it first counted, so it has no limit.
const MaxDelay = 35 * 24 * time.Hour

// EventTime says that an invoice has the usage that happened in [From, To), whenever it was committed.
type EventTime struct {
	// Since is the first leaf whose own time counts. Earlier ones count at their commit time.
	Since uint64    `json:"since,string"`
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	// Arrived is set if some of the usage was committed after To. It was committed before Arrived.
	Arrived time.Time `json:"arrived,omitzero"`
}

// NewEventTime returns the EventTime of a log. arrived is 0 if no usage was committed after it.
func NewEventTime(since uint64, from, to, arrived int64) *EventTime {
	t := &EventTime{Since: since, From: time.Unix(0, from).UTC(), To: time.Unix(0, to).UTC()}
	if arrived > to {
		t.Arrived = time.Unix(0, arrived).UTC()
	}
	return t
}

// CommittedBy returns the commit time before which the terms have all their usage, if their period
// ends at to. t can be nil.
func (t *Terms) CommittedBy(to int64) int64 {
	if t == nil || t.EventTime == nil || t.EventTime.Arrived.IsZero() {
		return to
	}
	return max(to, t.EventTime.Arrived.UnixNano())
}

// HasOwnTime reports whether a leaf is usage whose event can say when it happened: its sender's, or the
// one with which a restore has recorded it again.
func HasOwnTime(leaf *verify.Leaf) bool {
	_, again := nhi.LostUsageIndex(leaf.Token)
	again = again && len(leaf.Quantities) > 0 && leaf.Reverses == nil
	return (leaf.Kind == kind.Usage || leaf.Kind == kind.ExternalUsage || again) && leaf.Outcome.Code.Accepted()
}

// UsedAt returns when a leaf's usage happened. since is EventTime.Since.
func UsedAt(leaf *verify.Leaf, payload []byte, since uint64) (int64, error) {
	if leaf.Index < since || !HasOwnTime(leaf) {
		return leaf.Time, nil
	}
	if payload == nil {
		return 0, ErrNoPayload
	}
	sent, err := clientTime(payload)
	if err != nil {
		return 0, fmt.Errorf("read event %d: %w", leaf.Index, err)
	}
	_, again := nhi.LostUsageIndex(leaf.Token)
	if plausible := (again || leaf.Time-int64(MaxDelay) <= sent) && sent < leaf.Time; plausible && sent != 0 {
		return sent, nil
	}
	return leaf.Time, nil
}

// clientTime reads only nhi.Event.ClientTime, which comes before the body. An invoice run needs it twice
// for each event, and the ledger has checked the rest.
func clientTime(payload []byte) (int64, error) {
	const field = 10
	r := canon.NewReader(payload)
	_, err := r.Map()
	for err == nil {
		var key uint64
		if key, err = r.Uint(); err == nil && key == field {
			return r.Int()
		} else if err == nil {
			_, err = r.Item(canon.Limits{})
		}
	}
	return 0, err
}

func (d *Draft) byEventTime() bool { return d.terms != nil && d.terms.EventTime != nil }

// atOwnTime returns a leaf with the time of its usage in place of its commit time.
func (d *Draft) atOwnTime(leaf *verify.Leaf, payload []byte) (*verify.Leaf, error) {
	if d.committed = 0; !d.byEventTime() || !HasOwnTime(leaf) {
		return leaf, nil
	}
	if from, err := originOf(leaf, payload); err != nil || d.paid[from] == nil {
		return leaf, err
	}
	at, err := UsedAt(leaf, payload, d.terms.EventTime.Since)
	if err != nil || at == leaf.Time {
		return leaf, err
	}
	moved := *leaf
	moved.Time, d.committed = at, leaf.Time
	return &moved, nil
}

// inPeriod returns a leaf at the time of its usage, or nil if that belongs to another period.
func (d *Draft) inPeriod(leaf *verify.Leaf, payload []byte) (*verify.Leaf, error) {
	if !d.byEventTime() {
		return leaf, nil
	}
	from, to := d.terms.EventTime.From.UnixNano(), d.terms.EventTime.To.UnixNano()
	if leaf.Time >= d.terms.CommittedBy(to) {
		return nil, nil
	}
	leaf, err := d.atOwnTime(leaf, payload)
	if err != nil || leaf.Time < from || leaf.Time >= to {
		return nil, err
	}
	return leaf, nil
}

// keepOrder orders the uses of a moved leaf by its commit time, unless their meter asks for the sender's.
func (d *Draft) keepOrder(uses []use) []use {
	for i, u := range uses {
		if d.committed != 0 && u.of != nil && u.of.rule != nil && !u.of.rule.EventTime {
			uses[i].Occurred = d.committed
		}
	}
	return uses
}

// before returns the EventTime of the part of the period until a time. t can be nil.
func (t *EventTime) before(until time.Time) *EventTime {
	if t == nil {
		return nil
	}
	part := EventTime{Since: t.Since, From: t.From, To: until, Arrived: t.Arrived}
	if part.Arrived.IsZero() {
		part.Arrived = t.To
	}
	return &part
}

// checkEventTime refuses terms that select the usage of another period, or by another level.
func (d *Draft) checkEventTime(p Period) error {
	if !d.byEventTime() {
		return nil
	}
	t := d.terms
	if !t.EventTime.From.Equal(p.From) || !t.EventTime.To.Equal(p.To) || t.Finalized != nil && *t.Finalized != t.EventTime.Since {
		return errors.New("read terms: event_time does not match the period or the feature level")
	}
	return nil
}
