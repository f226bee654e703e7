package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/internal/store"
)

// ErrOtherLedger says that two files are not of one ledger.
var ErrOtherLedger = errors.New("the files are of different ledgers")

// restoreBatch is how many bytes of rows are written to the store at a time.
const restoreBatch = 8 << 20

// Restore makes a state store out of a backup in cfg.Dir, which must not exist or be empty, and checks it: the backup itself
// (Read), and every event that is in it against its leaf. keyring is the backup's keyring; nil = addenda cannot be opened by anybody. The
// store stands at Raft index 0, since the log that goes on from it begins anew; its first command must be a continue command, or it
// would be a second ledger beside the old one. Whether the backup is to be believed is the caller's to decide before. After an error the
// directory is of no use.
func Restore(cfg ledger.Config, state, keyring io.Reader) (*Backup, error) {
	b, err := restore(cfg, state, keyring)
	if err != nil {
		return nil, fmt.Errorf("restore state: %w", err)
	}
	return b, nil
}

func restore(cfg ledger.Config, state, keyring io.Reader) (_ *Backup, err error) {
	o := cfg.Store()
	if err := store.CheckQuarantine(o.FS, o.Dir); err != nil {
		return nil, err
	}
	o.Failure = store.NewFailure(nil)
	db, err := store.Open(o)
	if err != nil {
		return nil, fmt.Errorf("open state store: %w", err)
	}
	defer func() { err = errors.Join(err, o.Failure.Close(db)) }()
	if err := empty(db); err != nil {
		return nil, err
	}
	r := &restorer{db: db, failure: o.Failure, batch: db.NewBatch()}
	defer func() { err = errors.Join(err, r.batch.Close()) }()
	b, err := Read(state, r.row)
	if err != nil {
		return nil, err
	}
	if b.Content != State {
		return nil, fmt.Errorf("%w: it holds the %s", ErrDamaged, b.Content)
	}
	if keyring != nil {
		k, err := Read(keyring, r.row)
		switch {
		case err != nil:
			return nil, fmt.Errorf("keyring: %w", err)
		case k.Content != Keyring:
			return nil, fmt.Errorf("keyring: %w: it holds the %s", ErrDamaged, k.Content)
		case k.LedgerID != b.LedgerID:
			return nil, fmt.Errorf("%w: the keyring is of ledger %x, the state of %x", ErrOtherLedger, k.LedgerID[:8], b.LedgerID[:8])
		}
	}
	// No log of the old epoch is kept here, and no file that held what was erased.
	m := store.Meta{
		State: b.StateHash, Last: b.Time, Epoch: b.Epoch, Slots: r.slots, Active: b.Active,
	}
	if err := r.row(store.MetaKey(), m.Encode()); err != nil {
		return nil, err
	}
	if err := errors.Join(r.flush(), o.Failure.Flush(db)); err != nil {
		return nil, err
	}
	var mark store.PurgeMark
	for i := 8; i < len(mark); i++ {
		mark[i] = math.MaxUint8
	}
	return b, store.WritePurgeMark(o.FS, o.Dir, mark)
}

// empty refuses a store that holds a ledger.
func empty(db *pebble.DB) error {
	_, closer, err := db.Get(store.MetaKey())
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err == nil {
		err = closer.Close()
	}
	return errors.Join(errors.New("the directory has a state store already"), err)
}

// IsGenesisRow says whether a row of a backup is the genesis.
func IsGenesisRow(key []byte) bool { return bytes.Equal(key, store.GenesisKey()) }

// restorer writes rows, but those that are of the old epoch's Raft log.
type restorer struct {
	db      *pebble.DB
	failure *store.Failure
	batch   *pebble.Batch
	slots   uint32
}

func (r *restorer) row(key, value []byte) error {
	switch ledger.Table(key[0]) {
	case store.TableMeta:
		var m store.Meta
		switch {
		case bytes.Equal(key, store.GenesisKey()):
		case bytes.Equal(key, store.MetaKey()) && r.slots == 0:
			if err := m.Decode(value); err != nil {
				return err
			}
			r.slots = m.Slots // the row itself comes last
			return nil
		case bytes.Equal(key, store.MetaKey()):
		default:
			return nil // of the node that wrote the backup
		}
	case store.TablePurge:
		return nil
	case store.TableErasures:
		by, _, err := store.DecodeErasure(value)
		if err != nil {
			return err
		}
		value = store.EncodeErasure(by, 0)
	case store.TableRetention:
		var err error
		if value, err = ledger.RestoredRetention(key, value); err != nil {
			return err
		}
	}
	if err := r.batch.Set(key, value, nil); err != nil {
		return err
	}
	if r.batch.Len() >= restoreBatch {
		return r.flush()
	}
	return nil
}

func (r *restorer) flush() error {
	if r.batch.Empty() {
		return nil
	}
	full := r.batch // may be kept by a store that fails
	r.batch = r.db.NewBatch()
	return r.failure.Do(func() error { return errors.Join(r.db.Apply(full, pebble.NoSync), full.Close()) })
}

// CheckEvents reads every event and holds it against its leaf: payload and detail by the digests in it. It returns how many there are.
func CheckEvents(s *ledger.Snapshot) (n uint64, err error) {
	for slot := uint32(0); slot < s.Slots(); slot++ {
		event := s.Events(slot)
		prefix := store.RowKey(nil, store.TablePayloads, slot, nil)
		err := s.Rows().Each(prefix, store.PrefixEnd(prefix), func(key, _ []byte) error {
			if len(key) != store.RowPrefix+8 {
				return store.Corrupt("key of a payload of %d bytes", len(key))
			}
			n++
			_, err := event(binary.BigEndian.Uint64(key[store.RowPrefix:]))
			if errors.Is(err, ledger.ErrArchive) { // the payload is intact, and only the archive has its signature
				return nil
			}
			return err
		})
		if err != nil {
			return n, err
		}
	}
	return n, nil
}
