package ledger

import (
	"encoding/binary"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// A restore records what it has lost in the first commands of the new Raft log, which package
// restorelog writes before any node starts. There, a node signs events in their senders' names. The
// admins' statement says how many commands those are, so no running node can add one.

// The positions in the [nhi.LostUsageToken] of such an event. Its index is that of the tenant's
// KindTenantRestored leaf.
const (
	// LostEvent is decided by its handler, at the prices in Verdict.Quotes.
	LostEvent uint16 = 0
	// LostRefusal only uses up its ID. Verdict.Quotes is the detail of its refusal.
	LostRefusal uint16 = 1
	// LostStop is the node's own event, and has the rights of the tenant's authority. A restore repeats
	// later suspensions, kill switches and legal holds with it.
	LostStop uint16 = 2
)

func recordedUntilKey() []byte {
	return store.RowKey(nil, byte(TableRestore), SystemSlot, []byte("recorded"))
}

func (a *apply) setRecordedUntil(index uint64) {
	a.x.Set(recordedUntilKey(), binary.BigEndian.AppendUint64(nil, index))
}

// isRecording reports whether the current command is one of a restore's own.
func (a *apply) isRecording() bool {
	if a.meta.Active < level.RestoreReviews {
		return false
	}
	until, ok := a.x.Get(recordedUntilKey())
	return ok && a.entry.Index <= binary.BigEndian.Uint64(until)
}

// throughRestore makes the original sender the signer of an event in a restore's own command. An
// event in the node's name stays the node's.
func (a *Authority) throughRestore(v View, k *Kind, ev *nhi.Event) error {
	restore, restored := LastRestore(v)
	if !restored || !a.System || !a.maySignForTokens(v, k) {
		return ErrWrongSigner
	}
	name := ev.Agent
	switch note := []byte(a.recorded.Quotes); ev.Gateway.Token {
	case nhi.LostUsageToken(restore.Index, LostEvent):
		a.Lost = &LostUsage{Quotes: note}
	case nhi.LostUsageToken(restore.Index, LostRefusal):
		a.Lost = &LostUsage{Refusal: append([]byte{}, note...)}
	case nhi.LostUsageToken(restore.Index, LostStop):
		if ev.Agent != a.Signer.Identity.ID {
			return ErrWrongSigner
		}
		a.Lost, name = new(LostUsage), v.Tenant().AuthorityID
	default:
		return ErrNotQueued
	}
	if name == a.Signer.Identity.ID {
		return nil
	}
	sender, ok := LostUsageSender(v, name)
	if !ok {
		return ErrWrongSigner
	}
	a.Signer, a.System = &registry.Signer{Key: a.Signer.Key, Identity: sender}, false
	return nil
}
