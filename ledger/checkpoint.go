package ledger

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/nhi"
)

// CheckpointInfo is what a copy of the state store says about itself, read from inside it.
type CheckpointInfo struct {
	Cluster   string
	LedgerID  nhi.Digest
	Index     uint64 // Raft index of the last command
	Term      uint64 // its term
	Time      int64  // last stamp, ns
	Epoch     uint64 // last seal
	Active    uint32 // active feature level
	StateHash nhi.Digest
	SpineRoot nhi.Digest // root of the spine at size Epoch
	// Configurations are the cluster's memberships as KeepConfigurations was given them; empty if it never was.
	Configurations []byte
}

func configurationsKey() []byte { return store.RowKey(nil, store.TableMeta, 0, []byte("c")) }

// KeepConfigurations stores the memberships that consensus has committed, opaque to the ledger, so that a copy of the state
// says who was a member when it was made. They are of this node's log, not of the state: the state hash does not cover them. What
// was kept before a command is in every checkpoint that has the command.
func (l *Log) KeepConfigurations(encoded []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	own := bytes.Clone(encoded)
	if err := l.failure.Do(func() error { return dbOf(l).Set(configurationsKey(), own, pebble.NoSync) }); err != nil {
		return l.breakDown(&FatalError{Op: "keep configurations", Err: err, Store: true})
	}
	return nil
}

// Durable makes everything that was applied before the call durable and returns the applied index as it is read back from the table
// files, without what is only in memory. Commands are applied meanwhile.
func (l *Log) Durable() (uint64, error) {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	want, err := l.sync()
	if err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return 0, err
	}
	got, err := l.durableMeta()
	if err != nil {
		return 0, l.breakDown(&FatalError{Op: "read back applied index", Err: err})
	}
	// The store may have flushed more meanwhile.
	if got.Applied < want.Applied || got.Applied > l.meta.Applied || got.Applied == want.Applied && got.State != want.State {
		return 0, l.breakDown(&FatalError{Op: "read back applied index", Err: store.Corrupt("applied %d was flushed, %d is read back", want.Applied, got.Applied)})
	}
	l.raiseSynced(got.Applied)
	return got.Applied, nil
}

func (l *Log) durableMeta() (m store.Meta, err error) {
	key := store.MetaKey()
	it, err := dbOf(l).NewIter(&pebble.IterOptions{LowerBound: key, UpperBound: store.PrefixEnd(key), OnlyReadGuaranteedDurable: true})
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	if !it.First() {
		return m, it.Error() // nothing was applied yet
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return m, err
	}
	return m, m.Decode(v)
}

// Checkpoint makes a copy of the state store in dir, which must not exist and lie on the store's file system: table files are
// linked, so it costs next to nothing until the store has compacted them away. Apply waits meanwhile. The copy is durable, and has been opened and
// read, when Checkpoint returns; whoever deletes it deletes the directory.
func (l *Log) Checkpoint(dir string) (CheckpointInfo, error) {
	err := l.checkpoint(dir)
	if err == nil {
		err = syncCheckpoint(l.cfg.FS, dir)
	}
	var info CheckpointInfo
	if err == nil {
		info, err = ReadCheckpoint(dir, l.cfg.FS)
	}
	if err != nil {
		return CheckpointInfo{}, fmt.Errorf("checkpoint state: %w", errors.Join(err, l.cfg.FS.RemoveAll(dir)))
	}
	return info, nil
}

// checkpoint flushes and copies while nothing is applied: the store copies no write-ahead log that could hold half a batch,
// because it has none.
func (l *Log) checkpoint(dir string) error {
	// Most of the flush happens while commands are still applied.
	if err := l.failure.Flush(dbOf(l)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if l.genesis == nil {
		return ErrNoLedger
	}
	if err := l.flush(); err != nil {
		return err
	}
	return dbOf(l).Checkpoint(dir)
}

// syncCheckpoint syncs what the store has written rather than linked, and the directory last: the store (v2.1.7) makes the name of
// a manifest durable before its content.
func syncCheckpoint(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if ext := extension(name); ext == "sst" || ext == "blob" {
			continue
		}
		f, err := fsys.Open(fsys.PathJoin(dir, name))
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	for _, d := range []string{dir, fsys.PathDir(dir)} {
		f, err := fsys.OpenDir(d)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func extension(name string) string {
	if i := bytes.LastIndexByte([]byte(name), '.'); i >= 0 {
		return name[i+1:]
	}
	return ""
}

// ReadCheckpoint opens a copy of a state store without changing it and returns what it says about itself. A nil fsys is the
// default file system.
func ReadCheckpoint(dir string, fsys vfs.FS) (CheckpointInfo, error) {
	return LookAtCheckpoint(dir, fsys, nil)
}

// LookAtCheckpoint is ReadCheckpoint that lets look read more of the copy; optional.
func LookAtCheckpoint(dir string, fsys vfs.FS, look func(*Snapshot) error) (info CheckpointInfo, err error) {
	if fsys == nil {
		fsys = vfs.Default
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("read checkpoint: %w", err)
		}
	}()
	l, err := openCopy(dir, fsys, SupportedLevel)
	if err != nil {
		return info, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	s, err := l.Read()
	if err != nil {
		return info, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	head, err := s.Head(SpineSlot)
	if err != nil {
		return info, err
	}
	info = CheckpointInfo{
		Cluster: s.Genesis().Cluster, LedgerID: s.LedgerID(), Index: s.meta.Applied, Term: s.meta.Term, Time: s.meta.Last, Epoch: s.meta.Epoch,
		Active: s.meta.Active, StateHash: s.meta.State, SpineRoot: head.Root,
	}
	info.Configurations, _, err = s.rows.Row(configurationsKey())
	if err == nil && head.Size != info.Epoch {
		err = store.Corrupt("spine of size %d after epoch %d", head.Size, info.Epoch)
	}
	if err == nil && look != nil {
		err = look(s)
	}
	return info, err
}

// openCopy opens a copy of a state store to read it, through a small cache of its own and without changing it.
func openCopy(dir string, fsys vfs.FS, level uint32) (l *Log, err error) {
	l = &Log{
		cfg:     Config{Dir: dir, FS: fsys, Logger: slog.New(slog.DiscardHandler), CacheBytes: 8 << 20, MemTableSize: 1 << 20, Level: level, Damaged: func(error) {}},
		tenants: make(map[uint32]*tenantState), open: make(map[uint64]int), watch: make(chan struct{}), erasures: make(chan struct{}, 1),
		tiles: store.NewTileCache(), failure: store.NewFailure(nil),
	}
	o := l.cfg.Store()
	o.ReadOnly = true
	// A damaged manifest makes the store panic.
	defer func() {
		if r := recover(); r != nil {
			l, err = nil, store.Corrupt("open state store: %v", r)
		}
	}()
	if l.db, err = store.Open(o); err != nil {
		return nil, err
	}
	if err := l.load(); err != nil {
		return nil, errors.Join(err, dbOf(l).Close())
	}
	return l, nil
}
