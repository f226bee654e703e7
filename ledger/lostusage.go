package ledger

import (
	"bytes"
	"errors"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// TableLostUsage maps a [nhi.LostUsageToken] to a [LostUsage]. A handler creates the rows, and the
// ledger deletes each when it applies the event. The row with the empty key is the last [Restore].
const TableLostUsage = TableRestore

// ErrNotQueued says that a node signed lost usage that is not, or no longer, waiting to be recorded.
var ErrNotQueued = errors.New("event is not lost usage that waits to be recorded again")

// LostUsage is an event that a restore has lost, and that a node can sign once in its sender's name.
// It had authority when it was first accepted, so neither authority nor policy is checked again.
type LostUsage struct {
	Payload []byte `cbor:"1,keyasint"`
	// Refusal is the detail with which the event is refused as closed. That uses up its ID, so that a
	// replay does not count usage that had been reversed.
	Refusal []byte `cbor:"2,keyasint,omitempty"`
	// Quotes replaces Verdict.Quotes, so that budgets are charged what they were the first time.
	Quotes []byte `cbor:"3,keyasint,omitempty"`
}

// Write returns the row of an event with a token.
func (u *LostUsage) Write(token nhi.Digest) Write {
	return Write{Table: TableLostUsage, Key: token[:], Value: canon.MustMarshal(u)}
}

// UsagePrunedBefore returns the commit time before which retention may have deleted usage, and with it
// the request IDs that show a repeat. It is 0 if retention has deleted none.
func UsagePrunedBefore(v View) int64 {
	if row, ok := getRow[pruneRow](v, store.TableRetention, classKey(RetainUsage)); ok {
		return row.Before
	}
	return 0
}

// LostUsageSender returns the identity of the tenant, or the sandbox node, that has an ID.
func LostUsageSender(v View, id nhi.ID) (*registry.Identity, bool) {
	if sender, err := registry.ResolveIdentity(RegistryView(v), id, v.NextIndex()); err == nil {
		return sender, true
	}
	system := v.System()
	node, err := registry.ResolveIdentity(RegistryView(system), id, system.NextIndex())
	return node, err == nil && node.Type == registry.Node && node.Role == registry.RoleSandbox
}

func isLostUsage(v View, ev *nhi.Event) bool {
	if ev.Gateway == nil || v.Active() < level.LostUsage {
		return false
	}
	_, ok := nhi.LostUsageIndex(ev.Gateway.Token)
	return ok
}

// throughLostUsage makes the original sender the signer of a queued event that a node signed.
func (a *Authority) throughLostUsage(v View, k *Kind, ev *nhi.Event, at int64) error {
	if !a.System || !a.maySignForTokens(v, k) || a.Signer.Live(at) != nil {
		return ErrWrongSigner
	}
	u, ok := getRow[LostUsage](v, TableLostUsage, ev.Gateway.Token[:])
	if payload, err := ev.Encode(); err != nil || !ok || !bytes.Equal(payload, u.Payload) {
		return ErrNotQueued
	}
	sender, ok := LostUsageSender(v, ev.Agent)
	if !ok {
		return ErrWrongSigner
	}
	a.Signer, a.System, a.Lost = &registry.Signer{Key: a.Signer.Key, Identity: sender}, false, u
	return nil
}
