package messaging

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// recipientKeys returns the directory entry of an agent that can receive messages.
func recipientKeys(v ledger.View, to nhi.ID) (Keys, bool) {
	keys, ok := KeysOf(v, to)
	if !ok {
		return keys, false
	}
	identity, err := registry.ResolveIdentity(ledger.RegistryView(v), to, v.NextIndex())
	return keys, err == nil && (identity.Status == registry.Active || identity.Status == registry.Suspended)
}

func openSession(t *txn, ev *ledger.Event, b kind.OpenBody, at ledger.Stamp) ledger.Decision {
	own, published := KeysOf(t, ev.Agent)
	peer, exists := recipientKeys(t, b.To)
	totals, _ := rows.Value[senderTotals](t, tableSenders, senderKey(b.To, ev.Agent))
	switch {
	case b.To == ev.Agent:
		return refuse(verify.OutcomeInvalid, kind.ReasonSelf)
	case !published:
		return refuse(verify.OutcomeNotFound, kind.ReasonNoKeys)
	case !exists:
		return refuse(verify.OutcomeNotFound, kind.ReasonNoMailbox)
	case b.Keys != peer.Index:
		return refuse(verify.OutcomeConflict, kind.ReasonKeysReplaced)
	case totals.Unanswered >= kind.MaxUnanswered:
		return refuse(verify.OutcomeLimit, kind.ReasonTooManySessions)
	}
	opened := kind.Opened{SenderKeys: own.Index, Generation: peer.Generation, Expires: at.Time + int64(kind.SessionLifetime)}
	claimPrekey(t, b.To, &opened)
	if opened.LastResort() && (b.RequireOneTime || peer.RequireOneTime) {
		return refuse(verify.OutcomeLimit, kind.ReasonNoPrekey)
	}
	totals.Unanswered++
	t.put(tableSenders, senderKey(b.To, ev.Agent), totals)
	key := sessionKey(t.NextIndex())
	t.put(tableSessions, key, session{Initiator: ev.Agent, Responder: b.To, Opened: opened})
	t.Timers = append(t.Timers, ledger.Timer{Due: opened.Expires, Name: timerSession, Ref: key})
	t.Detail = canon.MustMarshal(opened)
	return t.Decision
}

// advanceSession checks that a message belongs to a live session and records its sequence number.
func advanceSession(t *txn, from nhi.ID, b kind.SendBody, at ledger.Stamp) (verify.OutcomeCode, kind.Reason) {
	peer, exists := recipientKeys(t, b.To)
	if !exists {
		return verify.OutcomeNotFound, kind.ReasonNoMailbox
	}
	own, _ := KeysOf(t, from)
	s, ok := rows.Value[session](t, tableSessions, sessionKey(b.Session))
	initiator := s.Initiator == from && s.Responder == b.To
	responder := s.Responder == from && s.Initiator == b.To
	last := &s.Sent
	if responder {
		last = &s.Replied
	}
	switch {
	case !ok, !initiator && !responder, s.Closed, at.Time >= s.Opened.Expires,
		b.Session < max(own.Since, peer.Since), b.Sequence > kind.MaxSequence:
		return verify.OutcomeClosed, kind.ReasonSessionEnded
	case b.Start != nil && (responder || *b.Start != s.Opened):
		return verify.OutcomeInvalid, kind.ReasonHandshake
	case b.Sequence <= *last:
		return verify.OutcomeConflict, kind.ReasonSequence
	}
	*last = b.Sequence
	s.Closed = b.Sequence == kind.MaxSequence
	if responder {
		markAnswered(t, &s)
	}
	t.put(tableSessions, sessionKey(b.Session), s)
	return verify.OutcomeAccepted, ""
}

// markAnswered stops counting a session towards MaxUnanswered. The caller stores the session.
func markAnswered(t *txn, s *session) {
	if s.Answered {
		return
	}
	s.Answered = true
	key := senderKey(s.Responder, s.Initiator)
	totals, _ := rows.Value[senderTotals](t, tableSenders, key)
	totals.Unanswered--
	t.putUnless(totals == senderTotals{}, tableSenders, key, totals)
}

// answerSession records that an agent has acknowledged a message of a session.
func answerSession(t *txn, agent nhi.ID, index uint64) {
	if s, ok := rows.Value[session](t, tableSessions, sessionKey(index)); ok && !s.Answered && s.Responder == agent {
		markAnswered(t, &s)
		t.put(tableSessions, sessionKey(index), s)
	}
}

func closeSession(t *txn, ev *ledger.Event, b kind.CloseBody, _ ledger.Stamp) ledger.Decision {
	s, ok := rows.Value[session](t, tableSessions, sessionKey(b.Session))
	if !ok || ev.Agent != s.Initiator && ev.Agent != s.Responder {
		return refuse(verify.OutcomeClosed, kind.ReasonSessionEnded)
	}
	s.Closed = true
	t.put(tableSessions, sessionKey(b.Session), s)
	return t.Decision
}

func expireSession(t *txn, key []byte) {
	if s, ok := rows.Value[session](t, tableSessions, key); ok {
		markAnswered(t, &s)
		t.delete(tableSessions, key)
	}
}
