package messaging

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// send queues a message and charges it in one step.
func (m *Messaging) send(t *txn, ev *ledger.Event, b kind.SendBody, at ledger.Stamp) ledger.Decision {
	switch {
	case len(ev.Addenda) != 1:
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	case b.Size > kind.MaxCiphertext:
		return refuse(verify.OutcomeLimit, kind.ReasonTooLarge)
	case time.Duration(b.TTL) > kind.MaxTTL/time.Second:
		return refuse(verify.OutcomeLimit, kind.ReasonTTL)
	}
	if outcome, why := advanceSession(t, ev.Agent, b, at); why != "" {
		return refuse(outcome, why)
	}
	p := Pending{
		From: ev.Agent, Link: ev.Link, Key: ev.Key, Session: b.Session, Size: b.Size,
		Time: at.Time, Expires: at.Time + int64(b.TTL)*int64(time.Second),
	}
	if why := enqueue(t, b.To, p); why != "" {
		return refuse(verify.OutcomeLimit, why)
	}
	d := m.cfg.Meter.Use(t.View, ev, at, ev.Account, b.Quantities(), false)
	if d.Outcome == verify.OutcomeAccepted {
		d.Writes, d.Timers = append(t.Writes, d.Writes...), append(t.Timers, d.Timers...)
	}
	return d
}

func enqueue(t *txn, to nhi.ID, p Pending) kind.Reason {
	box := MailboxOf(t, to)
	share, _ := rows.Value[senderTotals](t, tableSenders, senderKey(to, p.From))
	if box.Count == 0 {
		box.Floor = t.NextIndex()
	}
	box.Count, box.Bytes = box.Count+1, box.Bytes+uint64(p.Size)
	share.Count, share.Bytes = share.Count+1, share.Bytes+uint64(p.Size)
	switch {
	case share.Count > kind.MaxSenderPending:
		return kind.ReasonSenderLimit
	case share.Bytes > kind.MaxSenderPendingBytes:
		return kind.ReasonSenderBytes
	case box.Count > kind.MaxPending:
		return kind.ReasonMailboxFull
	case box.Bytes > kind.MaxPendingBytes:
		return kind.ReasonMailboxBytes
	}
	key := messageKey(to, t.NextIndex())
	t.put(tableMailboxes, to[:], box)
	t.put(tableSenders, senderKey(to, p.From), share)
	t.put(tablePending, key, p)
	t.Timers = append(t.Timers, ledger.Timer{Due: p.Expires, Name: timerMessage, Ref: key})
	return ""
}

// dequeue ends a message if it is pending. Every outcome goes through here, so a message has only one.
func dequeue(t *txn, to nhi.ID, index uint64, how ended) (Pending, bool) {
	key := messageKey(to, index)
	p, ok := rows.Value[Pending](t, tablePending, key)
	if !ok {
		return p, false
	}
	box := MailboxOf(t, to)
	share, _ := rows.Value[senderTotals](t, tableSenders, senderKey(to, p.From))
	box.Count, box.Bytes = box.Count-1, box.Bytes-uint64(p.Size)
	share.Count, share.Bytes = share.Count-1, share.Bytes-uint64(p.Size)
	t.putUnless(box.Count == 0, tableMailboxes, to[:], box)
	t.putUnless(share == senderTotals{}, tableSenders, senderKey(to, p.From), share)
	t.delete(tablePending, key)
	t.put(tableEnded, key, how)
	t.Timers = append(t.Timers, ledger.Timer{Due: p.Expires, Name: timerMessage, Ref: key, Cancel: true})
	return p, true
}

func acknowledge(t *txn, ev *ledger.Event, b kind.AckBody, at ledger.Stamp) ledger.Decision {
	var acked kind.Acked
	var lastSession uint64
	remove := func(indices []uint64, state kind.State) {
		for _, index := range indices {
			p, ok := dequeue(t, ev.Agent, index, ended{state, t.NextIndex()})
			if !ok {
				continue
			}
			acked.Removed++
			if p.Session != lastSession {
				lastSession = p.Session
				answerSession(t, ev.Agent, p.Session)
			}
		}
	}
	remove(b.Read, kind.StateAcknowledged)
	remove(b.Unreadable, kind.StateUnreadable)
	if acked.Removed > 0 {
		raiseFloor(t, ev.Agent)
		scheduleSweep(t, ev.Agent, at.Time)
	}
	t.Detail = canon.MustMarshal(acked)
	return t.Decision
}

// raiseFloor moves Mailbox.Floor to the oldest pending message.
func raiseFloor(t *txn, owner nhi.ID) {
	box := MailboxOf(t, owner)
	if box.Count == 0 {
		return
	}
	t.Scan(tablePending, owner[:], messageKey(owner, box.Floor), false, func(key, _ []byte) bool {
		_, box.Floor = parseMessageKey(key)
		_, removed := t.written[rowID{tablePending, string(key)}]
		return removed
	})
	t.put(tableMailboxes, owner[:], box)
}

func expireMessage(t *txn, key []byte, at ledger.Stamp) {
	to, index := parseMessageKey(key)
	p, ok := dequeue(t, to, index, ended{kind.StateExpired, t.NextIndex()})
	if !ok {
		return
	}
	scheduleSweep(t, to, at.Time)
	body := canon.MustMarshal(kind.ExpiredBody{Message: index, To: to})
	t.Leaves = append(t.Leaves, ledger.SystemLeaf{Kind: kind.Expired, Body: body, Agent: p.From, Link: p.Link})
}
