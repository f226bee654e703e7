package messaging

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// MailboxOf returns the totals of an agent's pending messages.
func MailboxOf(v ledger.View, owner nhi.ID) Mailbox {
	box, _ := rows.Value[Mailbox](v, tableMailboxes, owner[:])
	return box
}

// Deliverable returns the indices of the oldest messages that can be delivered at the time now: at most
// limit, and at most maxBytes of ciphertext. No message committed before drained is pending.
func (m *Messaging) Deliverable(v ledger.View, owner nhi.ID, now int64, limit, maxBytes int) (indices []uint64, drained int64) {
	drained = now
	box := MailboxOf(v, owner)
	if box.Count == 0 {
		return nil, drained
	}
	type authority struct {
		key  nhi.KeyID
		link nhi.LinkID
	}
	withheld := make(map[authority]bool)
	left := box.Count
	v.Scan(tablePending, owner[:], messageKey(owner, box.Floor), false, func(key, value []byte) bool {
		p := *rows.Decode[Pending](tablePending, key, value)
		drained = min(drained, p.Time)
		if maxBytes -= int(p.Size); len(indices) >= limit || maxBytes < 0 {
			return false
		}
		sender := authority{p.Key, p.Link}
		if _, known := withheld[sender]; !known {
			withheld[sender] = m.withheld(v, p)
		}
		if withheld[sender] || p.Expires <= now {
			maxBytes += int(p.Size)
		} else {
			_, index := parseMessageKey(key)
			indices = append(indices, index)
		}
		left--
		return left > 0
	})
	return indices, drained
}

// withheld reports whether the sender of a message has been revoked, suspended or stopped. A key or
// delegation that has only expired does not withhold what it sent in time.
func (m *Messaging) withheld(v ledger.View, p Pending) bool {
	rv := ledger.RegistryView(v)
	signer, err := registry.ResolveSigner(rv, p.Key, v.NextIndex())
	if err != nil || signer.Live(p.Time) != nil || signer.Suspect(p.Time) {
		return true
	}
	members := []nhi.ID{p.From}
	if !p.Link.IsZero() {
		chain, err := registry.ResolveChain(rv, p.Link, v.NextIndex())
		if err != nil {
			return true
		}
		members = chain.Members()
	}
	return signer.Identity.Type != registry.Human && m.cfg.Stopped(v, members)
}

// Message describes an accepted message.
type Message struct {
	From, To      nhi.ID
	Size          uint32
	Time, Expires int64
	State         kind.State
	EndedBy       uint64 // leaf that acknowledged, expired or erased it
}

// Parties returns the sender and the recipient of the accepted message at an index.
func Parties(v ledger.View, index uint64) (from, to nhi.ID, ok bool) {
	msg, ok := recordedMessage(v, index)
	return msg.From, msg.To, ok
}

func recordedMessage(v ledger.View, index uint64) (Message, bool) {
	leaf, ok := v.Leaf(index)
	if !ok || leaf.Kind != kind.Send || !leaf.Outcome.Code.Accepted() {
		return Message{}, false
	}
	b, ok := sendBodyOf(leaf.Event)
	return Message{From: leaf.Agent, To: b.To, Size: b.Size, Time: leaf.Time, Expires: leaf.Time + int64(b.TTL)*int64(time.Second)}, ok
}

// GetMessage returns the accepted message at an index, unless it has been pruned.
func (m *Messaging) GetMessage(v ledger.View, index uint64) (Message, bool) {
	msg, ok := recordedMessage(v, index)
	if !ok {
		return msg, false
	}
	if p, pending := rows.Value[Pending](v, tablePending, messageKey(msg.To, index)); pending {
		if msg.State = kind.StatePending; m.withheld(v, p) {
			msg.State = kind.StateWithheld
		}
		return msg, true
	}
	end, ok := rows.Value[ended](v, tableEnded, messageKey(msg.To, index))
	msg.State, msg.EndedBy = end.State, end.By
	return msg, ok
}
