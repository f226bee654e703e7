package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// KindTenantRestored is the leaf that shows a restore or a recovery in a tenant's log. Its body is a
// Restore.
const KindTenantRestored = "system.tenant.restored"

// TableRestore has a log's last Restore under the empty key, and its pending Review. See also
// TableLostUsage.
const TableRestore Table = 0x98

// Restore is a restore from a backup or a recovery from quorum loss, as one log records it. What
// happened after Cutoff is unknown.
type Restore struct {
	How       ContinueHow `cbor:"1,keyasint"`
	Cutoff    int64       `cbor:"2,keyasint"`          // ns: the last commit time that survived
	Time      int64       `cbor:"3,keyasint"`          // ns: of the system log's KindRestored or KindRecovered
	Prepared  int64       `cbor:"4,keyasint"`          // ns: Continuation.Created, by the operator's clock
	Statement nhi.Digest  `cbor:"5,keyasint"`          // SHA-256 of the encoded Continuation
	Index     uint64      `cbor:"6,keyasint"`          // of the leaf in this log
	Resumed   int64       `cbor:"7,keyasint"`          // ns: the later of that leaf's time and Prepared
	Stopped   bool        `cbor:"8,keyasint,omitzero"` // Continuation.StopAgents
}

// DecodeRestore parses the body of a KindTenantRestored leaf.
func DecodeRestore(body []byte) (*Restore, error) {
	r := new(Restore)
	if err := canon.UnmarshalMax(body, r, MaxDetail); err != nil {
		return nil, fmt.Errorf("decode %s: %w", KindTenantRestored, err)
	}
	return r, nil
}

// Restorer is a Handler that reacts to a restore.
type Restorer interface {
	// Restored is called once per tenant, after its KindTenantRestored leaf. All tenants share one
	// command, so it must do constant work and leave the rest to timers. Only Writes, Timers and Bump
	// of the Decision are used.
	Restored(v View, r Restore) Decision
}

// LastRestore returns the last restore of the view's log. There is none below level.Resilience.
func LastRestore(v View) (Restore, bool) {
	if v.Active() < level.Resilience {
		return Restore{}, false
	}
	value, ok := v.Get(TableRestore, nil)
	if !ok {
		return Restore{}, false
	}
	r, err := DecodeRestore(value)
	if err != nil {
		store.Must(store.Corrupt("restore of slot %d: %v", v.Tenant().Slot, err))
	}
	return *r, true
}

// UnrecordedRestore returns the last restore of a ledger below level.Resilience, where only the
// system log shows it. It searches an index, so a Handler must not call it.
func UnrecordedRestore(v View) (Restore, bool) {
	sys, ok := v.System().(*view)
	if !ok || v.Active() >= level.Resilience {
		return Restore{}, false
	}
	return sys.findRestore()
}

// findRestore reads the last continuation from the system log. Its exact cutoff was not stored, so
// the result has the time of the last seal or system leaf before it. In Apply, only a command
// that stands alone may call it.
func (v *view) findRestore() (Restore, bool) {
	var index uint64
	for _, kind := range [...]string{KindRestored, KindRecovered} {
		list := store.PostingPrefix(nil, store.Posting{Slot: SystemSlot, Dim: store.ByKind, Term: store.TextTerm(kind)})
		v.st.Scan(list, nil, true, func(key, _ []byte) bool {
			index = max(index, binary.BigEndian.Uint64(key[len(list):])) // a command has one such leaf
			return false
		})
	}
	if index == 0 {
		return Restore{}, false
	}
	leaf, _ := v.Leaf(index)
	signed, c, err := DecodeSignedContinuation(leaf.Event)
	if err != nil {
		store.Must(store.Corrupt("leaf %d of the system log: %v", index, err))
	}
	r := newRestore(signed, c, index, leaf.Leaf.Time)
	if before, ok := v.Leaf(index - 1); ok {
		r.Cutoff = before.Leaf.Time
	}
	if c.Epoch > 0 {
		raw, _ := v.st.Get(store.IndexKey(nil, store.TableLeaves, SpineSlot, c.Epoch-1))
		if seal, err := verify.DecodeSpineLeaf(raw); err == nil {
			r.Cutoff = max(r.Cutoff, seal.Time)
		}
	}
	return r, true
}

// newRestore returns the system log's Restore without its Cutoff.
func newRestore(signed *SignedContinuation, c *Continuation, index uint64, at int64) Restore {
	return Restore{
		How: c.How, Time: at, Prepared: c.Created, Statement: sha256.Sum256(signed.Statement), Index: index,
		Resumed: max(at, c.Created), Stopped: c.StopAgents,
	}
}

// recordRestore stores the system log's Restore, and records it in every tenant that it concerns.
func (a *apply) recordRestore(r Restore) error {
	a.x.Set(store.RowKey(nil, byte(TableRestore), SystemSlot, nil), canon.MustMarshal(r))
	names := slices.Sorted(maps.Keys(a.handlers))
	for slot := uint32(SystemSlot + 1); slot < a.meta.Slots; slot++ {
		ts, err := a.tenant(slot)
		if err != nil {
			return err
		}
		// A tenant's first leaf must be the registration of its authority.
		if ts.Created > r.Index || ts.tree.Size() == 0 || closed(ts.view) {
			continue
		}
		if err := a.restoreTenant(ts, r, names); err != nil {
			return fmt.Errorf("%s of slot %d: %w", KindTenantRestored, slot, err)
		}
	}
	return nil
}

func (a *apply) restoreTenant(ts *tenantState, r Restore, handlers []string) error {
	r.Index, r.Resumed = ts.tree.Size(), max(a.next, r.Prepared)
	body := canon.MustMarshal(r)
	if err := a.systemLeaf(ts, &SystemLeaf{Kind: KindTenantRestored, Body: body}, &verify.Cause{Kind: verify.CauseCommand}, nhi.ID{}); err != nil {
		return err
	}
	a.x.Set(store.RowKey(nil, byte(TableRestore), ts.Slot, nil), body)
	if r.Stopped && a.meta.Active >= level.RestoreReviews {
		// The changes that an earlier restore has listed still need their review.
		if _, pending := PendingReview(ts.view); !pending {
			w := Review{Since: r.Index}.Write()
			a.x.Set(store.RowKey(nil, byte(w.Table), ts.Slot, w.Key), w.Value)
		}
	}
	for _, name := range handlers {
		h := a.handlers[name]
		restorer, ok := h.Handler.(Restorer)
		if !ok {
			continue
		}
		d := restorer.Restored(ts.view, r)
		if err := a.perform(ts, h, &d); err != nil {
			return err
		}
		a.bump(ts, d.Bump)
	}
	return nil
}
