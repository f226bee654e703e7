package ledger

import (
	"errors"
	"fmt"
	"math"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

// Plaintext gives policy evaluation at the edge the data that Apply cannot read. Addenda have been
// checked against their digests, and must not be modified.
type Plaintext interface {
	// Addendum returns an addendum of the event that is being evaluated.
	Addendum(digest nhi.Digest) ([]byte, error)
	// StoredAddendum returns an addendum of an earlier leaf. The error can match ErrErased.
	StoredAddendum(index uint64, digest nhi.Digest) ([]byte, error)
	// KeyedDigest returns the HMAC-SHA-256 of data under the tenant's secret. It requires
	// level.ToolControl. The secret changes only in a restore without the keyring.
	KeyedDigest(data []byte) (nhi.Digest, error)
}

// ErrErased means that an addendum was erased or pruned, or that its record key was not restored.
var ErrErased = errors.New("the addendum was erased")

// secretIndex is where a tenant's secret is stored among its addenda, so that key rotation, backups
// and the tenant's erasure cover it. No leaf has this index, so no RPC can read or erase it.
const secretIndex = math.MaxUint64

// SealedAddendumOf returns one addendum of a leaf. v must be a Snapshot's view. The error can match
// ErrErased.
func SealedAddendumOf(v View, index uint64, digest nhi.Digest) (*keyring.SealedAddendum, error) {
	for n := range nhi.MaxAddenda {
		sealed, err := sealedAt(v, index, n)
		if err != nil || sealed != nil && sealed.Digest == digest {
			return sealed, err
		}
	}
	return nil, fmt.Errorf("leaf %d: %w", index, ErrErased)
}

// SealedSecret returns the tenant's secret, or nil if no CommandSecret has stored one. v must be a
// Snapshot's view.
func SealedSecret(v View) (*keyring.SealedAddendum, error) { return sealedAt(v, secretIndex, 0) }

func sealedAt(v View, index uint64, ordinal int) (*keyring.SealedAddendum, error) {
	if own, ok := v.(*view); ok {
		if rows, ok := own.st.(*store.Reader); ok {
			return readAddendum(rows.Row, own.tenant.Slot, index, ordinal)
		}
	}
	return nil, fmt.Errorf("%w: only a snapshot's view can read addenda", ErrIsolation)
}

// storeSecret applies a CommandSecret. The first one wins, so that concurrent proposals are harmless.
func (a *apply) storeSecret(c *Command) error {
	slot, known, err := a.slotOf(c.Tenant)
	if err != nil || !known || a.meta.Active < level.ToolControl {
		return err
	}
	ts, err := a.tenant(slot)
	if err != nil {
		return err
	}
	// A restore can bring the ciphertext without its key, or a later keyring's key without its ciphertext.
	_, hasKey := a.x.Get(store.OrdinalKey(nil, store.TableKeyring, slot, secretIndex, 0))
	_, hasCiphertext := a.x.Get(store.OrdinalKey(nil, store.TableAddenda, slot, secretIndex, 0))
	if (!hasKey || !hasCiphertext) && !closed(ts.view) {
		a.storeAddendum(slot, secretIndex, 0, &c.Secret)
	}
	return nil
}
