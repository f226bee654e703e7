package ledger

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The kinds of a rotation of the key-encryption key.
const (
	KindKEKRotate  = "admin.kek.rotate"   // system log, by an admin: from here on records are wrapped under another key
	KindKEKRotated = "system.kek.rotated" // every record key is: the old key can be retired
)

// Bounds of one step of re-wrapping.
const (
	MaxRewrap      = 256     // record keys
	maxRewrapLooks = 1 << 16 // rows that the leader looks at for one step
)

// KEKBody makes a key-encryption key the current one. Every voter must hold it before: one that does not can neither seal nor open
// addenda. Signed by an admin.
type KEKBody struct {
	KEK keyring.ID `cbor:"1,keyasint"`
}

// KEKRotatedBody is the payload of a system.kek.rotated leaf.
type KEKRotatedBody struct {
	KEK       keyring.ID `cbor:"1,keyasint"`
	Act       uint64     `cbor:"2,keyasint"` // leaf of the rotation
	Rewrapped uint64     `cbor:"3,keyasint"` // record keys
	Failed    uint64     `cbor:"4,keyasint"` // record keys that could not be unwrapped: they are lost, and left as they are
}

// Encode returns the canonical body.
func (b *KEKBody) Encode() ([]byte, error) { return encodeBody(b) }

func (b *KEKBody) check() error {
	if b.KEK == (keyring.ID{}) {
		return fmt.Errorf("%s: %w", KindKEKRotate, errBody)
	}
	return nil
}

// kekRow is the current KEK and how far record keys are wrapped under it. The position is that of the last row that is.
type kekRow struct {
	V         uint64     `cbor:"1,keyasint"`
	KEK       keyring.ID `cbor:"2,keyasint"`
	Act       uint64     `cbor:"3,keyasint"`
	Time      int64      `cbor:"4,keyasint"`
	Next      []byte     `cbor:"5,keyasint"` // slot ‖ index ‖ ordinal of the next row to look at
	Rewrapped uint64     `cbor:"6,keyasint"`
	Failed    uint64     `cbor:"7,keyasint"`
	Done      bool       `cbor:"8,keyasint"`
}

// RewrapPosition names one record key: slot ‖ index ‖ ordinal.
type RewrapPosition [13]byte

func rewrapPosition(slot uint32, index uint64, ordinal int) (p RewrapPosition) {
	binary.BigEndian.PutUint32(p[:], slot)
	binary.BigEndian.PutUint64(p[4:], index)
	p[12] = byte(ordinal)
	return p
}

func (p *RewrapPosition) key() []byte { return append([]byte{store.TableKeyring}, p[:]...) }

// Rewrap is one record key under another KEK.
type Rewrap struct {
	At  RewrapPosition
	Old nhi.Digest // SHA-256 of the wrapped key that it replaces: one that was erased or replaced meanwhile stays so
	New []byte
}

// RewrapResult is the result of one step of re-wrapping.
type RewrapResult struct {
	Rewrapped uint64
	Done      bool
}

func (h *retentionHandler) rotate(v View, b *KEKBody, at Stamp) Decision {
	if row, ok := getRow[kekRow](v, store.TableRetention, []byte{retainKEK}); ok && row.KEK == b.KEK {
		return refusal(verify.OutcomeExists)
	}
	row := kekRow{V: rowVersion, KEK: b.KEK, Act: v.NextIndex(), Time: at.Time, Next: []byte{}}
	return Decision{Writes: []Write{{Table: store.TableRetention, Key: []byte{retainKEK}, Value: canon.MustMarshal(row)}}, effect: effect{rotated: true}}
}

// rewrap applies one step of re-wrapping: rows that are as the leader has read them, in order.
func (a *apply) rewrap(c *Command) (RewrapResult, error) {
	sys, err := a.tenant(SystemSlot)
	if err != nil {
		return RewrapResult{}, err
	}
	row, ok := getRow[kekRow](sys.view, store.TableRetention, []byte{retainKEK})
	if !ok || a.meta.Active < level.Retention || row.Act != c.Job || row.Done {
		return RewrapResult{Done: ok && row.Done}, nil
	}
	var res RewrapResult
	for i := range c.Rewraps {
		w := &c.Rewraps[i]
		if id, _, ok := keyring.WrappedBy(w.New); !ok || id != row.KEK || binary.BigEndian.Uint32(w.At[:]) >= a.meta.Slots {
			continue
		}
		key := w.At.key()
		old, ok := a.x.Get(key)
		if !ok || sha256.Sum256(old) != w.Old {
			continue
		}
		a.x.Set(key, w.New)
		res.Rewrapped++
	}
	row.Rewrapped += res.Rewrapped
	row.Failed += c.Failed
	if bytes.Compare(c.Next, row.Next) > 0 {
		row.Next = c.Next
	}
	if row.Done = c.Done; c.Done {
		res.Done = true
		body := canon.MustMarshal(KEKRotatedBody{KEK: row.KEK, Act: row.Act, Rewrapped: row.Rewrapped, Failed: row.Failed})
		leaf := SystemLeaf{Kind: KindKEKRotated, Body: body}
		if err := a.systemLeaf(sys, &leaf, &verify.Cause{Kind: verify.CauseEvent, Index: row.Act}, nhi.ID{}); err != nil {
			return res, err
		}
	}
	a.x.Set(store.RowKey(nil, store.TableRetention, SystemSlot, []byte{retainKEK}), canon.MustMarshal(row))
	return res, nil
}

// oldKEK notes that a record key came in under another KEK than the current one: it was sealed before its sealer knew of the
// rotation. If the rotation has passed it by, it goes back to it.
func (a *apply) oldKEK(at RewrapPosition, wrapped []byte) {
	if a.meta.Active < level.Retention {
		return
	}
	key := store.RowKey(nil, store.TableRetention, SystemSlot, []byte{retainKEK})
	b, ok := a.x.Get(key)
	if !ok {
		return
	}
	row := new(kekRow)
	if err := canon.Unmarshal(b, row); err != nil {
		store.Must(store.Corrupt("row of the key-encryption key: %v", err))
	}
	if id, _, ok := keyring.WrappedBy(wrapped); ok && id == row.KEK {
		return
	}
	if !row.Done && bytes.Compare(at[:], row.Next) >= 0 {
		return
	}
	if bytes.Compare(at[:], row.Next) < 0 {
		row.Next = at[:]
	}
	row.Done = false
	a.x.Set(key, canon.MustMarshal(row))
}

// KEKStatus is the current KEK and how far record keys are wrapped under it.
type KEKStatus struct {
	KEK       keyring.ID
	Act       uint64 // leaf of the rotation in the system log
	Time      int64
	Slot      uint32 // log that re-wrapping has come to
	Index     uint64 // leaf of it
	Rewrapped uint64 // record keys so far
	Failed    uint64 // record keys that could not be unwrapped
	Done      bool   // every record key is: the old KEK can be retired on all nodes
}

// KEKStatus says which KEK the ledger has rotated to; false before any rotation.
func (s *Snapshot) KEKStatus() (st KEKStatus, ok bool, err error) {
	row, err := s.kekRow()
	if err != nil || row == nil {
		return st, false, err
	}
	st = KEKStatus{KEK: row.KEK, Act: row.Act, Time: row.Time, Rewrapped: row.Rewrapped, Failed: row.Failed, Done: row.Done}
	if len(row.Next) >= 12 {
		st.Slot, st.Index = binary.BigEndian.Uint32(row.Next), binary.BigEndian.Uint64(row.Next[4:])
	}
	return st, true, nil
}

func (s *Snapshot) kekRow() (*kekRow, error) {
	b, ok, err := s.rows.Row(store.RowKey(nil, store.TableRetention, SystemSlot, []byte{retainKEK}))
	if err != nil || !ok {
		return nil, err
	}
	row := new(kekRow)
	if err := canon.Unmarshal(b, row); err != nil {
		return nil, store.Corrupt("row of the key-encryption key: %v", err)
	}
	return row, nil
}

// CurrentKEK returns the KEK that the ledger has rotated to, as of the last applied command; false before any rotation. It is what
// a keyring.Ring follows.
func (l *Log) CurrentKEK() (keyring.ID, bool) {
	id := l.kek.Load()
	if id == nil {
		return keyring.ID{}, false
	}
	return *id, true
}

// loadKEK reads what CurrentKEK returns, when the log is opened and after a rotation.
func (l *Log) loadKEK() error {
	b, closer, err := dbOf(l).Get(store.RowKey(nil, store.TableRetention, SystemSlot, []byte{retainKEK}))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read state store: %w", err)
	}
	row := new(kekRow)
	err = canon.Unmarshal(b, row)
	if err := errors.Join(err, closer.Close()); err != nil {
		return store.Corrupt("row of the key-encryption key: %v", err)
	}
	l.kek.Store(&row.KEK)
	return nil
}

// RewrapStep makes the next step of re-wrapping, for the leader to propose; nil if there is nothing to do. It looks at a bounded
// number of rows and calls the keyring for those that are wrapped under another KEK than the current one. The error matches
// keyring.ErrNoKEK if this node does not hold the current KEK, and keyring.ErrUnavailable if a KEK cannot be reached: nothing is then proposed.
func (s *Snapshot) RewrapStep(keys *keyring.Ring) (c *Command, err error) {
	defer store.Recover(&err)
	row, err := s.kekRow()
	if err != nil || row == nil || row.Done || s.meta.Active < level.Retention {
		return nil, err
	}
	if keys.KEK(row.KEK) == nil {
		return nil, fmt.Errorf("re-wrap record keys under %s: %w", row.KEK, keyring.ErrNoKEK)
	}
	c = &Command{Type: CommandRewrap, Job: row.Act, Next: row.Next, Done: true}
	tenants := make(map[uint32]nhi.ID)
	looks := 0
	prefix := []byte{store.TableKeyring}
	s.rows.Scan(prefix, append(prefix, row.Next...), false, func(raw, wrapped []byte) bool {
		if len(raw) != 1+len(RewrapPosition{}) {
			err = store.Corrupt("keyring key of %d bytes", len(raw))
			return false
		}
		if looks++; looks > maxRewrapLooks || len(c.Rewraps) == MaxRewrap {
			c.Done = false
			return false
		}
		at := RewrapPosition(raw[1:])
		c.Next = append(at[:], 0) // beyond it
		if id, _, ok := keyring.WrappedBy(wrapped); ok && id == row.KEK {
			return true
		}
		var w *Rewrap
		if w, err = s.rewrapped(keys, row.KEK, at, wrapped, tenants); err != nil {
			return false
		}
		if w == nil {
			c.Failed++
			return true
		}
		c.Rewraps = append(c.Rewraps, *w)
		return true
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// rewrapped wraps one record key under the current KEK; nil if it cannot be unwrapped, for good.
func (s *Snapshot) rewrapped(keys *keyring.Ring, to keyring.ID, at RewrapPosition, wrapped []byte, tenants map[uint32]nhi.ID) (*Rewrap, error) {
	slot := binary.BigEndian.Uint32(at[:])
	tenant, ok := tenants[slot]
	if !ok {
		t, err := s.TenantAt(slot)
		if err != nil {
			return nil, err
		}
		tenant = t.ID
		tenants[slot] = tenant
	}
	b, ok, err := s.rows.Row(append([]byte{store.TableAddenda}, at[:]...))
	if err != nil {
		return nil, err
	}
	if !ok || len(b) < 32 {
		return nil, store.Corrupt("addendum of slot %d", slot)
	}
	ctx := keyring.AddendumContext(s.ident.ledger, tenant, nhi.Digest(b[:32]))
	key, err := keys.Unwrap(wrapped, ctx)
	if errors.Is(err, keyring.ErrUnwrap) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("re-wrap record key of leaf %d of slot %d: %w", binary.BigEndian.Uint64(at[4:]), slot, err)
	}
	defer clear(key)
	w := &Rewrap{At: at, Old: sha256.Sum256(wrapped)}
	if w.New, err = keys.KEK(to).Wrap(key, ctx); err != nil {
		return nil, fmt.Errorf("re-wrap record key of leaf %d of slot %d: %w", binary.BigEndian.Uint64(at[4:]), slot, err)
	}
	return w, nil
}
