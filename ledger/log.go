package ledger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Config configures a Log. The zero value of an optional field means its default.
type Config struct {
	Dir    string       // of the state store
	FS     vfs.FS       // optional: the default file system; tests give one in memory
	Kinds  []Kind       // of the domains; the ledger's own kinds are always there
	Logger *slog.Logger // optional: nothing is logged

	// Tree gives the accounts of a tenant, for chains whose scopes name accounts; optional: accounts have no descendants. It
	// must be a pure function of the view.
	Tree func(v View) registry.Tree

	// Stopped returns the refusal of a kill switch that stops any member of a delegation chain, or
	// nil. It must be a pure function of the view. Optional: there are no kill switches.
	Stopped func(v View, members []nhi.ID) *Decision

	// Damaged is told when the store reads something from its files that is not what was written, from any goroutine and perhaps more than
	// once: the node has to stop. Optional.
	Damaged func(error)

	// Copies deletes the copies of the store's files that are there when it is called, or waits until they are gone: they hold what was
	// erased, see Checkpoint. Optional: there are none.
	Copies func(ctx context.Context) error

	// Failed is told once when the store cannot write its files, for want of room or because the disk fails: the node has to stop, since the
	// store would try again without end. Everything that waits for the store ends with a *FatalError then. It is called from a goroutine
	// of the store and must not call the Log. Optional.
	Failed func(error)

	// Archive is where snapshots read the events that have left the nodes. Optional.
	Archive Archive

	// LazySignatures lets snapshots return an event without the bytes of a signature that only the
	// archive has. Callers that need them call Snapshot.LoadSignature. Optional.
	LazySignatures bool

	// Skips are signed orders to step over a command, see SignedSkip; optional.
	Skips [][]byte

	// Rehearsal accepts a continuation that no admin has signed yet. It is only for a scratch copy.
	Rehearsal bool

	// Level is the highest feature level that the kinds know; optional: SupportedLevel. Tests raise it to stand for a binary of
	// tomorrow.
	Level uint32

	CacheBytes   int64 // block cache of the store, out of which up to four memtables are taken; optional: 320 MiB
	MemTableSize int   // bytes of a memtable; optional: 64 MiB
	MaxTenants   int   // tenants whose growing edge is kept in memory, about 10 KiB each; optional: 4096
}

func (cfg *Config) setDefaults() {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.FS == nil {
		cfg.FS = vfs.Default
	}
	if cfg.CacheBytes == 0 {
		cfg.CacheBytes = 320 << 20
	}
	if cfg.MemTableSize == 0 {
		cfg.MemTableSize = 64 << 20
	}
	if cfg.MaxTenants == 0 {
		cfg.MaxTenants = 4096
	}
	if cfg.Level == 0 {
		cfg.Level = SupportedLevel
	}
}

// Store says which store a Log with this configuration opens: for the rooms of the ledger that fill one without it.
func (cfg Config) Store() store.Options {
	cfg.setDefaults()
	return store.Options{
		Dir: cfg.Dir, FS: cfg.FS, CacheBytes: cfg.CacheBytes, MemTableSize: cfg.MemTableSize, Logger: cfg.Logger, Damaged: cfg.Damaged,
	}
}

// dbOf returns the state store. No field or method of an exported type may name Pebble's types, or
// every package that uses it compiles Pebble's generic code again.
func dbOf(l *Log) *pebble.DB { return l.db.(*pebble.DB) }

// Log is the ledger of one node. Apply is called from one goroutine; everything else is safe for concurrent use.
type Log struct {
	cfg      Config
	db       any // a *pebble.DB; see dbOf
	failure  *store.Failure
	kinds    map[string]*kindEntry
	handlers map[string]*handlerEntry
	gates    []func(View, *Event) *Decision

	selectSubject func(View, nhi.ID) Selection // the one Kind.Select, or nil

	auth  authority
	skips map[uint64]*skipOrder // by Raft index; never changed

	finishing []*kindEntry // the kinds that have Finished
	observers []*kindEntry // the kinds that have Observe
	watchers  []*kindEntry // the kinds that have a Watcher

	keeping, billing []func(View) LeafFilter // each Kind.Keeps and Kind.Bills

	syncMu sync.Mutex // held by Sync, Durable and Close, before mu: a flush is not waited for while mu is held

	mu      sync.Mutex // held by Apply and Close
	meta    store.Meta // guarded by mu
	genesis *Genesis   // guarded by mu; nil before the genesis command
	id      nhi.Digest // guarded by mu
	tenants map[uint32]*tenantState
	spine   *store.Tree // guarded by mu
	time    timeState   // guarded by mu
	broken  error       // guarded by mu; the FatalError that ended this Log
	closed  bool        // guarded by mu

	// Apply reuses these. They are guarded by mu.
	txn     *store.Txn
	tokens  tokenCache
	opened  opened
	leaf    []byte
	row     []byte
	request []byte // key of the event's request row
	// eventLeaf is that of the event in sequence. Watchers get a pointer, so a local variable would be allocated.
	eventLeaf verify.Leaf

	applied atomic.Uint64
	synced  atomic.Uint64
	ident   atomic.Pointer[identity]
	kek     atomic.Pointer[keyring.ID] // that the ledger has rotated to
	limits  atomic.Uint64              // LimitsRevision

	openMu sync.Mutex
	open   map[uint64]int // guarded by openMu; open snapshots by the applied index they were opened at
	shut   bool           // guarded by openMu; no snapshot is opened any more

	erasures chan struct{} // capacity 1: something was erased
	purgeMu  sync.Mutex    // held by PurgeErased
	scrubMu  sync.Mutex    // held by Scrub
	purged   atomic.Pointer[store.PurgeMark]

	reclaimMu sync.Mutex
	reclaim   map[uint32]bool // guarded by reclaimMu; slots of which rows went
	recalled  bool            // guarded by reclaimMu; reclaim has what went before the log was opened
	prunes    chan struct{}   // capacity 1: reclaim has grown

	tiles    *store.TileCache
	rowCache *store.RowCache
	scans    store.ScanLimit
	parts    partCache

	reclaimedBytes atomic.Uint64

	watchMu sync.Mutex
	watch   chan struct{} // guarded by watchMu; closed by the next Apply
}

// identity is what never changes once genesis is applied.
type identity struct {
	genesis *Genesis
	raw     []byte
	ledger  nhi.Digest
}

type kindEntry struct {
	Kind
	term    store.Term // its posting
	handler *handlerEntry
}

type handlerEntry struct {
	Handler
	tables [256]bool
}

// tenantState is the growing edge of one tenant's log, used by Apply alone.
type tenantState struct {
	Tenant
	row      *tenantRow // nil in slot 0
	tree     *store.Tree
	epochs   verify.Epochs
	dirty    bool          // has a dirty row
	touched  uint64        // Raft index of the last command for it
	view     *view         // over the Apply that is running
	accounts registry.Tree // over the same
}

// Open opens the state store, or makes an empty one, and reads where it stands. It starts no goroutine but the store's own.
func Open(cfg Config) (*Log, error) {
	cfg.setDefaults()
	l := &Log{
		cfg: cfg, tenants: make(map[uint32]*tenantState), open: make(map[uint64]int), watch: make(chan struct{}), erasures: make(chan struct{}, 1),
		reclaim: make(map[uint32]bool), prunes: make(chan struct{}, 1), tiles: store.NewTileCache(),
		failure: store.NewFailure(cfg.Failed), rowCache: new(store.RowCache),
	}
	l.auth = newAuthority()
	var err error
	if l.skips, err = loadSkips(cfg.Skips); err != nil {
		return nil, fmt.Errorf("open ledger: %w", err)
	}
	if err := l.addKinds(slices.Concat(l.ownKinds(), cfg.Kinds)); err != nil {
		return nil, fmt.Errorf("open ledger: %w", err)
	}
	if err := store.CheckQuarantine(cfg.FS, cfg.Dir); err != nil {
		return nil, fmt.Errorf("open ledger: %w", err)
	}
	o := cfg.Store()
	o.Failure, o.Scans = l.failure, &l.scans
	db, err := store.Open(o)
	if err != nil {
		return nil, fmt.Errorf("open ledger: open state store: %w", err)
	}
	l.db, l.txn = db, store.NewTxn(db, l.rowCache, l.failure)
	if err := l.load(); err != nil {
		return nil, fmt.Errorf("open ledger: %w", errors.Join(err, db.Close()))
	}
	mark, err := store.ReadPurgeMark(cfg.FS, cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("open ledger: %w", errors.Join(err, db.Close()))
	}
	l.prunes <- struct{}{} // for what went before
	// A mark beyond the state is of another store's life: this one replays, and may erase, what the mark calls done.
	if mark != nil && mark.Raft() <= l.meta.Applied {
		l.purged.Store(mark)
	}
	return l, nil
}

func (l *Log) addKinds(kinds []Kind) error {
	l.kinds = make(map[string]*kindEntry, len(kinds))
	l.handlers = make(map[string]*handlerEntry)
	for _, k := range kinds {
		if k.Handler == nil || l.kinds[k.Name] != nil {
			return fmt.Errorf("kind %q has no handler, or is there twice", k.Name)
		}
		name := k.Handler.Name()
		if name == "" || strings.ContainsAny(name, ".\x00") {
			return fmt.Errorf("handler name %q of kind %q", name, k.Name)
		}
		h := l.handlers[name]
		if h == nil {
			h = &handlerEntry{Handler: k.Handler}
			l.handlers[name] = h
		}
		_, own := k.Handler.(ownHandler)
		for _, t := range k.Handler.Tables() {
			if t < store.FirstForeignTable && !own {
				return fmt.Errorf("handler %q of kind %q declares the ledger's table %#x", name, k.Name, byte(t))
			}
			h.tables[t] = true
		}
		if k.Select != nil {
			l.selectSubject = k.Select
		}
		if k.Gate != nil {
			l.gates = append(l.gates, k.Gate)
		}
		l.kinds[k.Name] = &kindEntry{Kind: k, term: store.TextTerm(k.Name), handler: h}
		if k.Observe != nil {
			l.observers = append(l.observers, l.kinds[k.Name])
		}
		if k.Watcher != nil {
			l.watchers = append(l.watchers, l.kinds[k.Name])
		}
		if k.Keeps != nil {
			l.keeping = append(l.keeping, k.Keeps)
		}
		if k.Bills != nil {
			l.billing = append(l.billing, k.Bills)
		}
		if k.Finished != nil {
			l.finishing = append(l.finishing, l.kinds[k.Name])
		}
	}
	return nil
}

// load reads where the store stands.
func (l *Log) load() (err error) {
	defer func() {
		if r := recover(); r != nil {
			p, ok := r.(store.Panic)
			if !ok {
				panic(r)
			}
			err = p.Err
		}
	}()
	s := l.snapshot()
	defer s.release()
	b, ok := s.rows.Get(store.MetaKey())
	if !ok {
		l.spine = store.NewTree(SpineSlot)
		l.time.quality.Code = verify.QualityCarried
		return nil
	}
	if err := l.meta.Decode(b); err != nil {
		return err
	}
	l.applied.Store(l.meta.Applied)
	l.synced.Store(l.meta.Applied)
	if raw, ok := s.rows.Get(store.GenesisKey()); ok {
		g, err := DecodeGenesis(raw)
		if err != nil {
			return store.Corrupt("genesis: %v", err)
		}
		l.found(g, raw)
	}
	if l.meta.Active > l.cfg.Level {
		return fmt.Errorf("the store's active level is %d, this binary knows %d", l.meta.Active, l.cfg.Level)
	}
	if l.time, err = loadTime(s.rows); err != nil {
		return err
	}
	if err := l.loadKEK(); err != nil {
		return err
	}
	l.spine, err = store.LoadTree(s.rows, SpineSlot)
	return err
}

// found records the genesis.
func (l *Log) found(g *Genesis, raw []byte) {
	l.genesis, l.id = g, LedgerID(raw)
	l.ident.Store(&identity{genesis: g, raw: raw, ledger: l.id})
}

// Close closes the store. What was applied since the last Sync may be gone; the Raft log replays it. A store that has failed may have to
// stay open until the process ends; the error says so.
func (l *Log) Close() error {
	l.syncMu.Lock() // a flush that somebody waits for comes to its end
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	l.openMu.Lock()
	l.shut = true
	l.openMu.Unlock()
	if err := l.failure.Close(dbOf(l)); err != nil {
		return fmt.Errorf("close state store: %w", err)
	}
	return nil
}

// Sync makes everything that was applied before the call durable in the state store; afterwards SyncedIndex is at least the applied
// index it found. Commands are applied meanwhile.
func (l *Log) Sync() error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	_, err := l.sync()
	return err
}

// sync is Sync for a caller that holds syncMu. It returns where the ledger stood when the flush began, all of which is durable.
func (l *Log) sync() (store.Meta, error) {
	m, flushed, err := l.beginFlush()
	if err != nil {
		return store.Meta{}, err
	}
	if err := l.failure.Wait(flushed); err != nil {
		return store.Meta{}, &FatalError{Op: "flush state store", Err: err, Store: true}
	}
	l.raiseSynced(m.Applied)
	return m, nil
}

// beginFlush lets the next command go into a new memtable, and returns where the ledger stands and what is closed once all of that is
// in files.
func (l *Log) beginFlush() (store.Meta, <-chan struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return store.Meta{}, nil, err
	}
	flushed, err := l.failure.AsyncFlush(dbOf(l))
	if err != nil {
		return store.Meta{}, nil, l.breakDown(&FatalError{Op: "flush state store", Err: err, Store: true})
	}
	return l.meta, flushed, nil
}

// flush is Sync for a caller that holds mu: nothing is applied meanwhile.
func (l *Log) flush() error {
	if err := l.failure.Flush(dbOf(l)); err != nil {
		return l.breakDown(&FatalError{Op: "flush state store", Err: err, Store: true})
	}
	l.raiseSynced(l.meta.Applied)
	return nil
}

func (l *Log) raiseSynced(index uint64) {
	for {
		old := l.synced.Load()
		if old >= index || l.synced.CompareAndSwap(old, index) {
			return
		}
	}
}

func (l *Log) usable() error {
	if l.broken != nil {
		return l.broken
	}
	if l.closed {
		return ErrClosed
	}
	if err := l.failure.Err(); err != nil {
		return l.breakDown(&FatalError{Op: "use state store", Err: err, Store: true})
	}
	return nil
}

func (l *Log) breakDown(err *FatalError) error {
	l.broken = err
	return err
}

// AppliedIndex is the Raft index of the last command in the state, 0 before the first.
func (l *Log) AppliedIndex() uint64 { return l.applied.Load() }

// SyncedIndex is the Raft index through which the state survives a crash of the machine.
func (l *Log) SyncedIndex() uint64 { return l.synced.Load() }

// LedgerID names the ledger; the error is ErrNoLedger before genesis.
func (l *Log) LedgerID() (nhi.Digest, error) {
	i := l.ident.Load()
	if i == nil {
		return nhi.Digest{}, ErrNoLedger
	}
	return i.ledger, nil
}

// Genesis returns the genesis, decoded and as bytes; the error is ErrNoLedger before it is applied.
func (l *Log) Genesis() (*Genesis, []byte, error) {
	i := l.ident.Load()
	if i == nil {
		return nil, nil, ErrNoLedger
	}
	return i.genesis, i.raw, nil
}

// Kind returns the description of a kind.
func (l *Log) Kind(name string) (Kind, bool) {
	k, ok := l.kinds[name]
	if !ok {
		return Kind{}, false
	}
	return k.Kind, true
}

// Kinds returns all kinds of events, ascending by name.
func (l *Log) Kinds() []Kind {
	out := make([]Kind, 0, len(l.kinds))
	for _, name := range slices.Sorted(maps.Keys(l.kinds)) {
		out = append(out, l.kinds[name].Kind)
	}
	return out
}

// Applied returns a channel that is closed by the first Apply that commits after the call.
func (l *Log) Applied() <-chan struct{} {
	l.watchMu.Lock()
	defer l.watchMu.Unlock()
	return l.watch
}

func (l *Log) notify() {
	l.watchMu.Lock()
	defer l.watchMu.Unlock()
	close(l.watch)
	l.watch = make(chan struct{})
}

// Spine returns where the spine stands: the last epoch, which is its size, and its root, as this node computed them.
func (l *Log) Spine() (epoch uint64, root nhi.Digest, err error) {
	s, err := l.Read()
	if err != nil {
		return 0, nhi.Digest{}, err
	}
	h, err := s.Head(SpineSlot)
	return h.Size, h.Root, errors.Join(err, s.Close())
}

// SpineRoot returns the root of the spine at a size that this node has applied.
func (l *Log) SpineRoot(size uint64) (nhi.Digest, error) {
	s, err := l.Read()
	if err != nil {
		return nhi.Digest{}, err
	}
	root, err := s.RootAt(SpineSlot, size)
	return root, errors.Join(err, s.Close())
}
