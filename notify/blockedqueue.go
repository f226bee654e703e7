package notify

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/meter/blocked"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.
//
// A refusal alone does not mean that a person is blocked, because a gateway retries and is often
// granted the call. Apply could notice that only by reading a row for every granted call. So it
// queues one refusal at a time, and the sender checks it. If the sender skips the message, the latest
// refusal since then takes its place. Otherwise the row silences the limit until its period ends,
// or until it refuses again after a raise.

const (
	// topicBlocked is the topic of a limit that blocks a person. Only e-mail gets it. Its data is a
	// blockedCall. It is addressed to the person, or to nobody if it is for their managers.
	topicBlocked = "quota.blocked"
	// blockedDelay lets a gateway finish its retries.
	blockedDelay = 10 * time.Second
	// totalSilence stands in for the period of a limit that never resets.
	totalSilence = 30 * 24 * time.Hour
)

// blockedCall is a refused event of a person's agent.
type blockedCall struct {
	Index      uint64 `cbor:"1,keyasint"`
	Person     nhi.ID `cbor:"2,keyasint"`
	Detail     []byte `cbor:"3,keyasint"` // a meter/kind.Refusal
	ToManagers bool   `cbor:"4,keyasint,omitzero"`
}

// blockedRow is the state of one mail.
type blockedRow struct {
	Until int64        `cbor:"1,keyasint"`           // the end of the period, and of the row
	Call  *blockedCall `cbor:"2,keyasint,omitempty"` // nil once it is mailed
	Due   int64        `cbor:"3,keyasint,omitzero"`  // when to queue Call; 0 once it is queued
	Next  *blockedCall `cbor:"4,keyasint,omitempty"`
	// Limit is the amount that refused Call. Once that is mailed, it is the lowest that has refused since.
	Limit uint64 `cbor:"5,keyasint,omitzero"`
}

// blockedKey names a limit and the readers of a mail. Managers get one mail for all whom it blocks.
func blockedKey(call *blockedCall, r *meterkind.Refusal) []byte {
	reader := call.Person
	if call.ToManagers {
		reader = nhi.ID{}
	}
	sum := sha256.Sum256(slices.Concat(reader[:], r.Account[:], r.Link[:], []byte{byte(r.Period)}, []byte(r.Meter)))
	return append([]byte{blockedPrefix}, sum[:]...)
}

// periodEnd returns until when a limit that refused at a time is not mailed again.
func periodEnd(r *meterkind.Refusal, at int64) int64 {
	switch {
	case r.Period == meterkind.Hours:
		return at + int64(r.Last)*int64(time.Hour)
	case r.Period == meterkind.Days:
		return at + int64(r.Last)*int64(24*time.Hour)
	case r.ResetsAt == 0:
		return at + int64(totalSilence)
	}
	return r.ResetsAt
}

// stopsPerson reports whether a refusal can block the person at the root of the event's delegation.
func stopsPerson(v ledger.View, ev *ledger.Event, r *meterkind.Refusal) bool {
	if ev.Chain == nil || ev.Chain.RootType != registry.Human || r.Meter == "" || r.Mode == meterkind.Throttle {
		return false
	}
	if ev.Kind == meterkind.CallReserve && eventBody[meterkind.CallReserveBody](ev.Payload).Spare != 0 {
		return false
	}
	if !r.Link.IsZero() {
		return r.Link == ev.Chain.IDs[0] // an agent has set the budgets further down
	}
	return !blocked.ByCustomerLimit(v, r)
}

// noteRefusal starts the mails about a refusal, unless they are under way, or were sent about a limit
// that was as high.
func (h waitingHandler) noteRefusal(v ledger.View, e ledger.Effect, d *ledger.Decision) {
	r, err := meterkind.DecodeRefusal(e.Detail)
	if err != nil || !stopsPerson(v, e.Event, r) || !hasMailChannel(v) {
		return
	}
	for _, toManagers := range []bool{false, true} {
		if toManagers && !r.Link.IsZero() { // only its issuer can replace a delegation
			continue
		}
		call := &blockedCall{Index: e.Leaf.Index, Person: e.Event.Chain.Root, Detail: e.Detail, ToManagers: toManagers}
		key := blockedKey(call, r)
		switch row := loadWaiting[blockedRow](v, key); {
		case row == nil || row.Until <= e.Time || row.Call == nil && r.Limit > row.Limit:
			row = &blockedRow{Until: periodEnd(r, e.Time), Call: call, Due: e.Time + int64(blockedDelay), Limit: r.Limit}
			d.Writes = append(d.Writes, putWaiting(key, row))
			d.Timers = append(d.Timers, h.timer(row.Due, key, false), h.timer(row.Until, key, false))
		case row.Call != nil:
			row.Next = call
			d.Writes = append(d.Writes, putWaiting(key, row))
		case r.Limit < row.Limit: // as when a raise has ended; the next raise counts from here
			row.Limit = r.Limit
			d.Writes = append(d.Writes, putWaiting(key, row))
		}
	}
}

// expireBlocked queues a row's refusal, or deletes the row at the end of its period.
func expireBlocked(v ledger.View, key []byte, at int64) (d ledger.Decision) {
	switch row := loadWaiting[blockedRow](v, key); {
	case row == nil:
	case row.Until <= at:
		d.Writes = []ledger.Write{deleteWaiting(key)}
	case row.Due != 0 && row.Due <= at:
		m := outbox.Message{Topic: topicBlocked, Data: canon.MustMarshal(row.Call)}
		if !row.Call.ToManagers {
			m.To = []nhi.ID{row.Call.Person}
		}
		row.Due = 0
		d.Writes = append(queueMail(v, at, m), putWaiting(key, row))
	}
	return d
}

// noteBlockedResults follows what the sender made of queued refusals. The view still has the messages.
func (h waitingHandler) noteBlockedResults(v ledger.View, e ledger.Effect, d *ledger.Decision) {
	sent := eventBody[outbox.SentBody](e.Event.Payload)
	for _, result := range sent.Results {
		call, r := queuedRefusal(v, sent.Channel, result.Message)
		if call == nil {
			continue
		}
		key := blockedKey(call, r)
		switch row := loadWaiting[blockedRow](v, key); {
		case row == nil || row.Call == nil:
		case r.Limit < row.Limit: // a late channel's mail from before a raise
		case !result.Skipped: // the outbox retries a failure
			d.Writes = append(d.Writes, putWaiting(key, blockedRow{Until: row.Until, Limit: r.Limit}))
		case row.Call.Index != call.Index: // another channel has skipped it already
		case row.Next == nil:
			d.Writes = append(d.Writes, deleteWaiting(key))
			d.Timers = append(d.Timers, h.timer(row.Until, key, true))
		default:
			next, _ := meterkind.DecodeRefusal(row.Next.Detail) // noteRefusal has decoded it
			row = &blockedRow{Until: row.Until, Call: row.Next, Due: e.Time + int64(blockedDelay), Limit: next.Limit}
			d.Writes = append(d.Writes, putWaiting(key, row))
			d.Timers = append(d.Timers, h.timer(row.Due, key, false))
		}
	}
}

// queuedRefusal returns the data of a queued message, or nil unless its topic is topicBlocked.
func queuedRefusal(v ledger.View, channel string, ref outbox.Ref) (*blockedCall, *meterkind.Refusal) {
	var m outbox.Message
	value, ok := v.Get(outbox.TableMessage, slices.Concat([]byte(channel), []byte{0}, ref[:]))
	if !ok || canon.Unmarshal(value, &m) != nil || m.Topic != topicBlocked {
		return nil, nil
	}
	call, r, err := decodeBlocked(m.Data)
	if err != nil {
		return nil, nil
	}
	return call, r
}

func decodeBlocked(data []byte) (*blockedCall, *meterkind.Refusal, error) {
	call := new(blockedCall)
	if err := canon.Unmarshal(data, call); err != nil {
		return nil, nil, err
	}
	r, err := meterkind.DecodeRefusal(call.Detail)
	return call, r, err
}
