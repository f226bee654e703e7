package people

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// refusal is the last time that a human's identity provider refused them.
type refusal struct {
	Index uint64 `cbor:"1,keyasint"` // of the refusal, or of a later EndSessions
	// Subject is the refused account. It is zero once the provider has confirmed the human again.
	Subject nhi.Digest `cbor:"2,keyasint,omitzero"`
	// Due is when a deferred refusal takes effect, in ns, or zero. It needs level.ExpiredLogins.
	Due int64 `cbor:"3,keyasint,omitempty"`
}

func refusalKey(human nhi.ID) []byte { return append(human[:], 'r') }

func lastRefusal(v ledger.View, human nhi.ID) (r refusal) {
	if v.Active() >= level.Leavers {
		r, _ = rows.Value[refusal](v, TableApprover, refusalKey(human))
	}
	return r
}

func (r refusal) write(human nhi.ID) ledger.Write {
	return ledger.Write{Table: TableApprover, Key: refusalKey(human), Value: canon.MustMarshal(r)}
}

// RefusedByProvider reports whether the identity provider refused any identity of a person, and has
// not confirmed it since.
func RefusedByProvider(v ledger.View, human nhi.ID) bool {
	return v.Active() >= level.Leavers && slices.ContainsFunc(append(registry.Joined(ledger.RegistryView(v), human), human), func(id nhi.ID) bool {
		subject := lastRefusal(v, id).Subject
		return subject != (nhi.Digest{}) && subject == Get(v, id).Subject
	})
}

// RecordRefusal returns the write that records the provider's refusal and ends the human's sessions.
func RecordRefusal(v ledger.View, human nhi.ID) ledger.Write {
	return refusal{Index: v.NextIndex(), Subject: Get(v, human).Subject}.write(human)
}

// RecordRefusalWithDue is RecordRefusal for a caller that defers effects of its own, as with DeferRefusal.
func RecordRefusalWithDue(v ledger.View, human nhi.ID, due int64) ledger.Write {
	return refusal{Index: v.NextIndex(), Subject: Get(v, human).Subject, Due: due}.write(human)
}

// DeferRefusal returns the write that notes a refusal without any effect yet. At the due time, the
// caller must call RecordRefusal if RefusalDue still returns that time.
func DeferRefusal(v ledger.View, human nhi.ID, due int64) ledger.Write {
	r := lastRefusal(v, human)
	r.Due = due
	return r.write(human)
}

// RefusalDue returns when a human's deferred refusal takes effect, or 0 if there is none.
func RefusalDue(v ledger.View, human nhi.ID) int64 { return lastRefusal(v, human).Due }

// ClearRefusal returns the writes for a human whom the provider has just confirmed. They cancel a
// deferred refusal. Sessions that a refusal has ended stay ended.
func ClearRefusal(v ledger.View, human nhi.ID) []ledger.Write {
	r := lastRefusal(v, human)
	if r.Subject == (nhi.Digest{}) && r.Due == 0 {
		return nil
	}
	return []ledger.Write{refusal{Index: r.Index}.write(human)}
}

// EndSessions returns the write that ends a human's console sessions and role tokens for good.
func EndSessions(v ledger.View, human nhi.ID) ledger.Write {
	r := lastRefusal(v, human)
	r.Index = v.NextIndex()
	return r.write(human)
}

// SessionEnded reports whether a human's session or role token, which the event at an index started,
// was ended by a later refusal or EndSessions.
func SessionEnded(v ledger.View, human nhi.ID, started uint64) bool {
	return started < lastRefusal(v, human).Index
}
