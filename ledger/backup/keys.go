package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
)

// Bounds of what is looked at for one key-encryption key, and of how many may have wrapped what is in a keyring.
const (
	kekSamples = 4
	maxKEKUses = 1024
)

// KEKUse says how many record keys of a keyring a key-encryption key has wrapped.
type KEKUse struct {
	KEK  keyring.ID
	Keys uint64
}

// ReadKeyring reads a backup of a keyring as Read does, and returns which key-encryption keys open it, in the order in which they
// are met.
func ReadKeyring(r io.Reader) (*Backup, []KEKUse, error) {
	var uses []KEKUse
	b, err := Read(r, func(_, value []byte) error {
		_, err := countKEK(&uses, value)
		return err
	})
	switch {
	case err != nil:
		return nil, nil, err
	case b.Content != Keyring:
		return nil, nil, fmt.Errorf("read keyring: %w: it holds the %s", ErrDamaged, b.Content)
	}
	return b, uses, nil
}

// countKEK counts a wrapped key, and returns where in uses.
func countKEK(uses *[]KEKUse, wrapped []byte) (int, error) {
	id, _, ok := keyring.WrappedBy(wrapped)
	if !ok {
		return 0, damaged("a record key that nothing has wrapped")
	}
	i := slices.IndexFunc(*uses, func(u KEKUse) bool { return u.KEK == id })
	if i < 0 {
		if i = len(*uses); i == maxKEKUses {
			return 0, damaged("more than %d key-encryption keys", maxKEKUses)
		}
		*uses = append(*uses, KEKUse{KEK: id})
	}
	(*uses)[i].Keys++
	return i, nil
}

// CountKEKs returns which key-encryption keys wrap the record keys of a state. It opens none.
func CountKEKs(ctx context.Context, s *ledger.Snapshot) (uses []KEKUse, err error) {
	prefix := []byte{store.TableKeyring}
	err = s.Rows().Each(prefix, store.PrefixEnd(prefix), func(_, value []byte) error {
		if _, err := countKEK(&uses, value); err != nil {
			return err
		}
		return ctx.Err()
	})
	return uses, err
}

// CheckKeyring opens an addendum for every key-encryption key that has wrapped record keys, and returns how many keys each has. The
// error is what kek says of the first that opens nothing of what it has wrapped: it matches keyring.ErrNoKEK, keyring.ErrUnwrap, keyring.ErrUnavailable or
// keyring.ErrAddendum.
func CheckKeyring(s *ledger.Snapshot, kek keyring.KEK) ([]KEKUse, error) {
	var uses []KEKUse
	var tried []int // of each of uses; −1: one was opened
	var failed []error
	enough := errors.New("enough")
	prefix := []byte{store.TableKeyring}
	err := s.Rows().Each(prefix, store.PrefixEnd(prefix), func(key, value []byte) error {
		if len(key) != store.RowPrefix+9 {
			return store.Corrupt("key of the keyring of %d bytes", len(key))
		}
		i, err := countKEK(&uses, value)
		if err != nil {
			return store.Corrupt("keyring: %v", err)
		}
		if i == len(tried) {
			tried, failed = append(tried, 0), append(failed, nil)
		}
		if tried[i] < 0 || tried[i] == kekSamples {
			return nil
		}
		a, t, err := sealedAt(s, bytes.Clone(key), bytes.Clone(value))
		if err != nil || a == nil {
			return err
		}
		_, err = keyring.OpenAddendum(kek, s.LedgerID(), t.ID, *a)
		switch {
		case err == nil:
			tried[i] = -1
		case errors.Is(err, keyring.ErrUnavailable), errors.Is(err, keyring.ErrNoKEK):
			failed[i] = err
			return enough
		default: // a single one may have been damaged, and was left as it is
			tried[i]++
			failed[i] = err
		}
		return nil
	})
	if err != nil && !errors.Is(err, enough) {
		return nil, fmt.Errorf("check keyring: %w", err)
	}
	for i, e := range failed {
		if e != nil && tried[i] >= 0 {
			return uses, fmt.Errorf("check keyring: key-encryption key %s: %w", uses[i].KEK, e)
		}
	}
	return uses, nil
}

// sealedAt returns the addendum that belongs to a row of the keyring, nil if it is not there.
func sealedAt(s *ledger.Snapshot, key, wrapped []byte) (*keyring.SealedAddendum, *ledger.Tenant, error) {
	slot := binary.BigEndian.Uint32(key[1:])
	t, err := s.TenantAt(slot)
	if err != nil {
		return nil, nil, err
	}
	row := append([]byte{store.TableAddenda}, key[1:]...)
	b, ok, err := s.Rows().Row(row)
	if err != nil || !ok {
		return nil, nil, err
	}
	if len(b) < 32 {
		return nil, nil, store.Corrupt("addendum of slot %d", slot)
	}
	return &keyring.SealedAddendum{Digest: nhi.Digest(b[:32]), Ciphertext: b[32:], WrappedKey: wrapped}, &t, nil
}
