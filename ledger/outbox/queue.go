package outbox

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// defaultLifetime is how long a message without a deadline is retried.
const defaultLifetime = 24 * time.Hour

// Routing selects a message's channels.
type Routing struct {
	Channels []string // empty means all
	// Failover sends one copy, to the first of Channels that delivers it. Otherwise, and if Channels
	// is empty, each channel gets a copy.
	Failover bool
	// Accepts filters channels by type. nil accepts all.
	Accepts func(channelType string) bool
}

// Queue returns the writes that queue a message. They belong in the decision of a wrapped handler,
// which can queue several messages from one view. A tenant without channels gets no writes.
func Queue(v ledger.View, at int64, m Message, r Routing) (writes []ledger.Write) {
	channels := Channels(v)
	if len(channels) == 0 {
		return nil
	}
	failover := r.Failover && len(r.Channels) > 0
	if len(r.Channels) > 0 {
		channels = nil
		for _, name := range r.Channels {
			if c, ok := GetChannel(v, name); ok {
				channels = append(channels, c)
			}
		}
	}
	var names []string
	for _, c := range channels {
		if r.Accepts == nil || r.Accepts(c.Type) {
			names = append(names, c.Name)
		}
	}
	m.Created, m.Until = at, cmp.Or(m.Until, at+int64(defaultLifetime))
	m.Required = m.Required && failover
	if len(channels) == 0 && m.Required {
		names = r.Channels[:1] // the attempt fails, which reports the message as undeliverable
	}
	queue := func(m Message, route []string) {
		m.Route = route
		m.ID = messageID(v, &m)
		open := slices.IndexFunc(route, func(name string) bool { return GetStatus(v, name).Backlog < MaxBacklog })
		writes = append(writes, putMessage(route[max(open, 0)], newRef(at, m.ID), &m))
	}
	if failover && len(names) > 0 {
		queue(m, names)
		return writes
	}
	for _, name := range names {
		queue(m, []string{name})
	}
	return writes
}

// QueueFormer is Queue for a channel that was replaced or removed. The message has a queue of its own,
// so its failures do not count against the channel's successor. Use it only from level.ControlRecord.
func QueueFormer(v ledger.View, at int64, m Message, c Channel) ledger.Write {
	c.Name = "former." + hex.EncodeToString(c.Config[:16])
	m.Created, m.Until, m.Route, m.Former = at, cmp.Or(m.Until, at+int64(defaultLifetime)), []string{c.Name}, &c
	m.ID = messageID(v, &m)
	return putMessage(c.Name, newRef(at, m.ID), &m)
}

func messageID(v ledger.View, m *Message) [16]byte {
	ledgerID, tenant := v.LedgerID(), v.Tenant().ID
	sum := sha256.Sum256(slices.Concat([]byte("creto/outbox/id/v1\x00"), ledgerID[:], tenant[:], canon.MustMarshal(m)))
	return [16]byte(sum[:])
}

func putMessage(channel string, r Ref, m *Message) ledger.Write {
	return ledger.Write{Table: TableMessage, Key: messageKey(channel, r), Value: canon.MustMarshal(m)}
}

// Wrap returns kinds whose handlers and observers can queue messages, and whose system leaves go to Config.Announce.
func (o *Outbox) Wrap(kinds []ledger.Kind) []ledger.Kind {
	kinds = slices.Clone(kinds)
	for i := range kinds {
		kinds[i].Handler = wrapped{kinds[i].Handler, o}
		if observe := kinds[i].Observe; observe != nil {
			kinds[i].Observe = func(v ledger.View, leaf *verify.Leaf, hash nhi.Digest, payload []byte) ledger.Decision {
				d := observe(v, leaf, hash, payload)
				o.complete(v, leaf.Time, &d)
				return d
			}
		}
		if kinds[i].Watcher != nil {
			kinds[i].Watcher = wrappedWatcher{kinds[i].Watcher, o}
		}
	}
	return kinds
}

// wrappedWatcher can queue messages after an event.
type wrappedWatcher struct {
	ledger.Watcher
	outbox *Outbox
}

func (w wrappedWatcher) After(v ledger.View, e ledger.Effect) ledger.Decision {
	d := w.Watcher.After(v, e)
	w.outbox.complete(v, e.Time, &d)
	return d
}

type wrapped struct {
	ledger.Handler
	outbox *Outbox
}

func (h wrapped) Tables() []ledger.Table { return slices.Concat(h.Handler.Tables(), Tables()) }

func (h wrapped) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	d := h.Handler.Decide(v, ev, at)
	h.outbox.complete(v, at.Time, &d)
	return d
}

// Tally implements ledger.Tallier. A tally has no leaves to announce.
func (h wrapped) Tally(v ledger.View, kind string) ledger.Tally {
	t := ledger.TallyOf(h.Handler, v, kind)
	if t == nil || t.Holds(TableMessage) {
		return nil
	}
	return t
}

func (h wrapped) Expire(v ledger.View, t ledger.Timer, at ledger.Stamp) ledger.Decision {
	d := h.Handler.Expire(v, t, at)
	h.outbox.complete(v, at.Time, &d)
	return d
}

// complete announces a decision's leaves and counts its messages. For a decision with neither, such
// as ordinary usage, it reads and allocates nothing.
func (o *Outbox) complete(v ledger.View, at int64, d *ledger.Decision) {
	for i := range d.Leaves {
		if m, ok := o.cfg.Announce(&d.Leaves[i]); ok {
			d.Writes = append(d.Writes, Queue(v, at, m, Routing{})...)
		}
	}
	for i := range d.Writes {
		if d.Writes[i].Table == TableMessage {
			x := newTxn(v)
			x.add(d.Writes...)
			d.Writes = x.decision.Writes
			o.changes.note(v.Tenant().ID)
			return
		}
	}
}
