package backups

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/replay"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

const (
	// LogInterval is the longest time between uploads of the commands that were committed.
	LogInterval = time.Minute
	// logLevel keeps nodes that would not delete log objects by the erasure deadline from leading.
	logLevel    = level.V8
	maxLogRetry = 15 * time.Second
	// smallObject is the largest log object that is written with one request.
	smallObject = 16 << 20
	// maxUnusable is how many objects at the end of the log may be unusable before it starts again.
	maxUnusable = 16
)

// ErrNotRetained is the error of [LogSource.Commands] for entries that the node no longer has.
var ErrNotRetained = errors.New("the node no longer has the commands")

// LogSource is the leader's part in continuous backups.
type LogSource interface {
	// Snapshot returns a state with everything that the cluster had committed before the call.
	Snapshot(ctx context.Context) (*ledger.Snapshot, error)
	// Commands calls visit with each command in the entries from first through last, which are applied.
	Commands(first, last uint64, visit func(ledger.Entry) error) error
	// OpenBase is [Source.Open] for a keyring and a state from one snapshot.
	OpenBase(ctx context.Context) (*Base, error)
	Signer() (nhi.ID, nhi.Signer)
	// Skips returns the node's orders to skip commands.
	Skips() ([][]byte, error)
}

// Base streams a keyring and then a state. Close releases their snapshot.
type Base struct {
	io.Closer
	Index          uint64
	Keyring, State io.Reader
}

type logStatus struct {
	listed     time.Time
	covered    time.Time // a restore would have everything that was committed before it
	restorable uint64    // the last index that a restore would have
	overdue    bool      // a wait has timed out since restorable last grew
	broken     uint64    // number of the newest base, if the log after it has a gap
	damaged    []string  // names of objects
	err        error
	failures   uint64
	changed    chan struct{} // closed when another status replaces this one
	// These two outlast the leadership, so that agents stay refused while a bucket is unreachable.
	superseded error  // matches ErrRolledBack or ErrReplaced
	evidence   string // name of the object that shows a rollback
}

// logWriter uploads the commands that the leader has applied. The bucket is its only lasting state.
// It never holds back the Raft log: if commands are gone, it starts a new log, and asks for a base.
type logWriter struct {
	RemoteConfig
	needBase func()

	lister   lister
	proofs   proofs
	unusable unusableLogs

	turn chan struct{} // full while a flush runs; it guards head
	head *logHead      // the newest object that was verified

	wanted           atomic.Uint64 // the highest index of StartUpload and Await
	started, awaited chan struct{} // capacity 1: one of them was called

	mu     sync.Mutex                // serializes changes of status
	status atomic.Pointer[logStatus] // every event of an agent reads it
}

type logHead struct {
	logRange
	*replay.File
}

func newLogWriter(cfg RemoteConfig, needBase func()) *logWriter {
	w := &logWriter{
		RemoteConfig: cfg, needBase: needBase, lister: lister{bucket: cfg.Bucket}, proofs: proofs{bucket: cfg.Bucket, cluster: cfg.Cluster},
		turn: make(chan struct{}, 1), started: make(chan struct{}, 1), awaited: make(chan struct{}, 1),
	}
	w.unusable.clear()
	w.status.Store(&logStatus{changed: make(chan struct{})})
	return w
}

func (w *logWriter) current() logStatus { return *w.status.Load() }

func (w *logWriter) update(change func(*logStatus)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	st := w.current()
	defer close(st.changed)
	change(&st)
	st.changed = make(chan struct{})
	w.status.Store(&st)
}

// reset is called when the node no longer leads, and no flush runs.
func (w *logWriter) reset() {
	w.head = nil
	w.unusable.clear()
	w.lister.reset()
	w.update(func(st *logStatus) {
		*st = logStatus{failures: st.failures, superseded: st.superseded, evidence: st.evidence}
	})
}

func (w *logWriter) exclusively(ctx context.Context, do func() error) error {
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *logWriter) run(ctx context.Context) {
	for retry := firstRetry; ctx.Err() == nil; {
		start := time.Now()
		next, earliest := start.Add(LogInterval), start.Add(uploadSpacing)
		if err := w.flush(ctx, nil); err == nil {
			retry = firstRetry
		} else if ctx.Err() == nil {
			w.Logger.ErrorContext(ctx, "continuous backup failed", "err", err)
			w.update(func(st *logStatus) { st.failures++ })
			next, retry = time.Now().Add(retry), min(2*retry, maxLogRetry)
			earliest = next
		}
		w.pause(ctx, next, earliest)
	}
}

// flush uploads everything that was committed before the call. It then calls completeBase, if that
// is not nil, so that no other flush reports on a list without that base.
func (w *logWriter) flush(ctx context.Context, completeBase func() (entry, error)) error {
	return w.exclusively(ctx, func() error {
		base, logs, at, err := w.extend(ctx)
		if ctx.Err() == nil {
			w.update(func(st *logStatus) { st.err = err })
		}
		if err == nil && completeBase != nil {
			base, err = completeBase()
		}
		if err == nil {
			w.observe(base, logs, at)
		}
		return err
	})
}

// observe records how much a restore would have, if the log has everything before a time.
func (w *logWriter) observe(base entry, logs logRanges, at time.Time) {
	var broken uint64
	last := logs.reach(base.index)
	switch {
	case !base.isReplayable():
		at, last = base.at, logRange{}
	case w.head == nil:
		at = base.at
	case last.to < w.head.to:
		at, broken = cmp.Or(last.end, base.at), base.number
		defer w.needBase()
	}
	w.update(func(st *logStatus) {
		st.overdue = st.overdue && last.to <= st.restorable
		st.listed, st.covered, st.restorable, st.broken = time.Now(), at, last.to, broken
	})
}

// extend writes the next object. It returns the newest backup and the usable objects since the last
// restore, which have everything that was committed before a time.
func (w *logWriter) extend(ctx context.Context) (base entry, logs logRanges, at time.Time, err error) {
	l, err := w.Cluster.Ledger(ctx)
	if err != nil {
		return base, nil, at, err
	}
	listed, err := w.lister.listNew(ctx, l, w.head)
	if err == nil {
		err = w.checkReplaced(ctx, listed, l)
	}
	if err != nil {
		return base, nil, at, err
	}
	if logs = listed.logs.of(l.Restore); !slices.ContainsFunc(logs, w.isHead) {
		w.head = nil
	}
	if err := w.findHead(ctx, logs); err != nil {
		return base, nil, at, err
	}
	// The snapshot comes after the list. So it has whatever any leader had committed when it wrote
	// the head, even if this node has lost the leadership since.
	at = time.Now()
	next, err := w.describe(ctx, l)
	if err == nil && next != nil {
		next.Created = at.UnixNano()
		if err = checkLock(ctx, w.Bucket); err == nil {
			err = w.write(ctx, l, next)
		}
		if err == nil {
			logs = append(logs, w.head.logRange)
		}
	}
	return newestOf(listed.all, l.Restore), w.withoutDamaged(logs), at, err
}

// checkReplaced records in the status if a restore has replaced the cluster. checkRollback clears that.
func (w *logWriter) checkReplaced(ctx context.Context, listed *listing, l Ledger) error {
	err := w.proofs.checkReplaced(ctx, listed, l)
	if errors.Is(err, ErrReplaced) {
		w.update(func(st *logStatus) { st.superseded, st.evidence = err, "" })
	}
	return err
}

func (w *logWriter) isHead(s logRange) bool {
	return w.head != nil && s.to == w.head.to && s.name() == w.head.name()
}

// findHead finds the last object that a voter has signed. There may be none.
func (w *logWriter) findHead(ctx context.Context, logs logRanges) error {
	for _, s := range slices.Backward(logs[max(0, len(logs)-maxUnusable):]) {
		if w.isHead(s) {
			break
		}
		if w.unusable.why(s) != nil || s.cold {
			continue
		}
		err := w.adopt(ctx, s)
		if w.unusable.why(s) == nil {
			return err
		}
		w.Logger.WarnContext(ctx, "log object is ignored", "err", err)
	}
	return nil
}

// adopt reads and verifies an object, and makes it the head.
func (w *logWriter) adopt(ctx context.Context, s logRange) error {
	r, err := w.Bucket.Download(ctx, s.name())
	if err != nil {
		return err
	}
	defer r.Close()
	trust, err := w.Cluster.Trust()
	if err != nil {
		return err
	}
	f, err := replay.Read(r, nil)
	if err == nil {
		err = s.check(f)
	}
	if err == nil && !slices.Contains(trust.Receipts, verify.TrustReceiptKey{Node: f.Node, Key: f.Key}) {
		err = errUnknownSigner
	}
	if errors.Is(err, replay.ErrDamaged) || errors.Is(err, errUnknownSigner) {
		w.unusable.set(s, err)
	}
	if err != nil {
		return fmt.Errorf("verify %s: %w", s.name(), err)
	}
	w.head = &logHead{s, f}
	return nil
}

// describe returns the object that follows the head, or nil if none is needed.
func (w *logWriter) describe(ctx context.Context, l Ledger) (*replay.File, error) {
	if l.Level < logLevel && w.head == nil {
		w.update(func(st *logStatus) { st.superseded, st.evidence = nil, "" })
		return nil, nil
	}
	snap, err := w.Log.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	if err := w.checkRollback(snap); err != nil {
		return nil, err
	}
	if l.Level < logLevel || !l.HasTenant || w.head != nil && w.head.to == snap.Index() {
		return nil, nil
	}
	from := snap.Index()
	// Commands from long ago would soon expire, and might have keys that are overdue.
	if w.head != nil && time.Since(time.Unix(0, w.head.Created)) < l.KeyringLifetime/2 {
		from = w.head.to
	}
	skips, err := w.Log.Skips()
	if err != nil {
		return nil, err
	}
	f, err := replay.Describe(snap, from, skips)
	if err != nil {
		return nil, err
	}
	f.Restore = l.Restore
	f.Command, _, err = w.commandAt(f.To)
	return f, err
}

// commandAt returns the SHA-256 of an applied entry's command, or zero if the entry is of another type.
func (w *logWriter) commandAt(index uint64) (digest nhi.Digest, retained bool, _ error) {
	err := w.Log.Commands(index, index, func(e ledger.Entry) error {
		digest = sha256.Sum256(e.Data)
		return nil
	})
	if errors.Is(err, ErrNotRetained) {
		return digest, false, nil
	}
	return digest, true, err
}

// write uploads an object and reads it back. If its commands are gone, it starts a new log instead.
func (w *logWriter) write(ctx context.Context, l Ledger, f *replay.File) error {
	s := logRange{dir: ledgerDir(l.ID), from: f.From, to: f.To, end: time.Unix(0, f.Created), lifetime: l.KeyringLifetime, restore: l.Restore}
	if s.start = s.end; f.From < f.To {
		s.start = time.Unix(0, min(w.head.Created, f.Created))
	}
	var signer nhi.Signer
	f.Node, signer = w.Log.Signer()
	r, pipe := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := replay.Write(pipe, f, signer, func(add func(ledger.Entry) error) error { return w.Log.Commands(f.From+1, f.To, add) })
		pipe.CloseWithError(err)
		written <- err
	}()
	err := w.upload(ctx, s, r)
	_ = r.Close()
	if errors.Is(<-written, ErrNotRetained) && f.From < f.To {
		w.Logger.WarnContext(ctx, "the continuous backup has a gap, because this node lacks the commands; a new base follows", "from", f.From, "to", f.To)
		f.From, f.Skips, f.Erasures = f.To, nil, nil
		return w.write(ctx, l, f)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) { // it exists if a response was lost
		return err
	}
	return w.adopt(ctx, s)
}

func (w *logWriter) upload(ctx context.Context, s logRange, r io.Reader) error {
	if w.CheckSpace != nil {
		r = &spaceGuard{source: r, check: w.CheckSpace}
	}
	start, err := io.ReadAll(io.LimitReader(r, smallObject+1))
	switch {
	case err != nil:
		return err
	case len(start) <= smallObject:
		return w.Bucket.Create(ctx, s.name(), start, s.end)
	}
	return w.Bucket.Upload(ctx, s.name(), io.MultiReader(bytes.NewReader(start), r))
}
