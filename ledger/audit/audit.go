package audit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Bounds and defaults.
const (
	DefaultInterval = time.Second
	Level           = level.Disputes // feature level from which leaves can be disputed
	maxEpochs       = 1024           // epochs of one step
	maxUnpaced      = 16             // epochs of one step with Config.Unpaced, so that progress shows sooner
	chunk           = 64             // leaves that are read from one snapshot
)

// Config configures an Auditor. The zero value of an optional field means its default.
type Config struct {
	Log  *ledger.Log
	Node nhi.ID
	Key  nhi.Signer // with which the node signs receipts
	Path string     // file of how far it has come
	// Published returns the newest epoch that the node quorum has signed: what came after it can still be lost by nobody, and is
	// audited when it is published.
	Published func() uint64
	// Paused says that this node has better things to do: while it leads, others check what it let in.
	Paused func() bool
	// Dispute has a leaf voided, and returns nil once it is. tenant is zero for the system log.
	Dispute  func(ctx context.Context, tenant nhi.ID, index uint64) error
	Now      func() time.Time
	Logger   *slog.Logger
	Interval time.Duration // optional
	// Unpaced lets the audit use a whole processor on a busy machine, for when writes wait for it.
	Unpaced bool
}

// Auditor is one node's audit. Its methods are safe for concurrent use.
type Auditor struct {
	cfg  Config
	pace pace // of Run

	mu        sync.Mutex
	state     state  // guarded by mu; as it is on disk
	statement []byte // guarded by mu; nil before the first
}

// state is how far the audit has come: canonical CBOR in one file that is replaced whole.
type state struct {
	From   uint64              `cbor:"1,keyasint,omitempty"` // first epoch; 0 before the first look
	To     uint64              `cbor:"2,keyasint,omitempty"` // last epoch
	Leaves uint64              `cbor:"3,keyasint,omitempty"` // signed leaves
	Void   uint64              `cbor:"4,keyasint,omitempty"`
	Bad    []verify.AuditedBad `cbor:"5,keyasint,omitempty"` // not void yet
}

// Status is how far an audit has come.
type Status struct {
	From, To uint64 // epochs, both included; zero before the first
	Leaves   uint64 // signed leaves in them
	Void     uint64 // of them, those whose signature does not hold and that are void
	Bad      uint64 // of them, those whose signature does not hold and that are not void yet
}

// New reads how far the audit has come. It starts nothing.
func New(cfg Config) (*Auditor, error) {
	if cfg.Interval == 0 {
		cfg.Interval = DefaultInterval
	}
	a := &Auditor{cfg: cfg, pace: pace{machine: machineTicks}}
	b, err := os.ReadFile(cfg.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return a, nil
	case err != nil:
		return nil, fmt.Errorf("read audit's state: %w", err)
	}
	if err := canon.Unmarshal(b, &a.state); err != nil {
		return nil, fmt.Errorf("read audit's state: %w", err)
	}
	return a, nil
}

// Status says how far the audit has come.
func (a *Auditor) Status() Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.state
	if s.From == 0 || s.To < s.From {
		return Status{}
	}
	return Status{From: s.From, To: s.To, Leaves: s.Leaves, Void: s.Void, Bad: uint64(len(s.Bad))}
}

// Statement returns the file of the newest statement, for verify.VerifyAuditFile; nil before the first of this process.
func (a *Auditor) Statement() []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.statement
}

// Run audits until ctx ends. An error other than the context's means that the disk failed, or that the store is damaged.
func (a *Auditor) Run(ctx context.Context) error {
	tick := time.NewTicker(a.cfg.Interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		for more := true; more && !a.cfg.Paused(); {
			var err error
			if more, err = a.Step(ctx); errors.Is(err, ledger.ErrCorrupt) || errors.Is(err, ledger.ErrArchive) {
				// It is for the scrub to stop a node whose disk is damaged; what cannot be read is not vouched for.
				a.cfg.Logger.Error("audit waits", "err", err)
				break
			}
			if err != nil {
				return err
			}
		}
	}
}

// Step audits the next epochs, as many as are published and fit into one step, and says whether there are more. It disputes what it
// has found before.
func (a *Auditor) Step(ctx context.Context) (more bool, err error) {
	if err := a.disputes(ctx); err != nil {
		return false, err
	}
	from, to, slots, err := a.next()
	if err != nil || to < from || to == 0 { // 0: there is nothing yet, or not again: a node that was killed applies the log anew
		return false, err
	}
	if to == from {
		return false, a.restate()
	}
	a.mu.Lock()
	next := a.state
	next.Bad = slices.Clone(next.Bad)
	a.mu.Unlock()
	next.To = to
	gap := false
	for slot := uint32(0); slot < slots; slot++ {
		err := a.slot(ctx, &next, slot, from, to, &gap)
		if errors.Is(err, errTooMany) {
			a.cfg.Logger.Error("audit waits", "err", err)
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	if gap {
		// Nobody can verify what is gone: what is said from here on is about what comes after it.
		next = state{From: to + 1, To: to, Bad: next.Bad}
	}
	if err := a.keep(next); err != nil {
		return false, err
	}
	return to < a.cfg.Published(), nil
}

// errTooMany: until some of them are void, nothing more is looked at, because a statement must name them all.
var errTooMany = errors.New("too many leaves whose signatures do not hold are not void yet")

// next says which epochs come next: those after from, to and with to. The first look begins at the beginning.
func (a *Auditor) next() (from, to uint64, slots uint32, err error) {
	snap, err := a.cfg.Log.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return 0, 0, 0, nil
	}
	if err != nil {
		return 0, 0, 0, err
	}
	defer snap.Close()
	if snap.Active() < Level {
		return 0, 0, 0, nil
	}
	published := min(a.cfg.Published(), snap.Epoch())
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state.From == 0 {
		a.state.From = 1
	}
	from = a.state.To
	if a.cfg.Unpaced {
		published = min(published, from+maxUnpaced)
	}
	return from, min(published, from+maxEpochs), snap.Slots(), nil
}

// slot verifies what one log has got in the epochs after from, to and with to.
func (a *Auditor) slot(ctx context.Context, st *state, slot uint32, from, to uint64, gap *bool) error {
	lo, hi, evicted, err := a.sizes(slot, from, to)
	if err != nil {
		return err
	}
	if lo < min(hi, evicted) { // or a new node would download the whole archive
		lo, *gap = evicted, true
	}
	var last checked
	applied := a.cfg.Log.AppliedIndex() // when the last rest ended
	for lo < hi {
		n := min(chunk, hi-lo)
		rest, err := a.timed(func() error { return a.chunk(st, slot, lo, lo+n, &last, gap) })
		if err != nil {
			return err
		}
		lo += n
		a.dispute(ctx, st)
		if len(st.Bad)+chunk > verify.MaxAuditBad {
			return errTooMany
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if rest == 0 || a.cfg.Log.AppliedIndex() == applied {
			continue // the stint goes on, or the log stands still
		}
		timer := time.NewTimer(rest)
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-timer.C:
		}
		applied = a.cfg.Log.AppliedIndex()
	}
	return nil
}

// timed does a piece of work, and says for how long to rest after it while the log grows.
func (a *Auditor) timed(work func() error) (rest time.Duration, err error) {
	if a.cfg.Unpaced {
		return 0, work()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cpu, known := threadTime()
	began := time.Now()
	err = work()
	wall := time.Since(began)
	spent, still := threadTime()
	return a.pace.rest(wall, spent-cpu, known && still), err
}

// sizes are those of a log that two epochs sealed, and the index before which its signatures are evicted.
func (a *Auditor) sizes(slot uint32, from, to uint64) (lo, hi, evicted uint64, err error) {
	snap, err := a.cfg.Log.Read()
	if err != nil {
		return 0, 0, 0, err
	}
	defer snap.Close()
	for _, e := range []struct {
		epoch uint64
		size  *uint64
	}{{from, &lo}, {to, &hi}} {
		if e.epoch == 0 {
			continue
		}
		_, head, err := snap.SealedHead(slot, e.epoch)
		if errors.Is(err, ledger.ErrNotFound) {
			continue // the log begins later
		}
		if err != nil {
			return 0, 0, 0, err
		}
		*e.size = head.Size
	}
	if lo == hi {
		return lo, hi, 0, nil
	}
	archive, err := snap.ArchiveStatus(slot)
	return lo, hi, archive.SignaturesTo, err
}

// checked remembers the last signature, since the leaves of a batch follow one another.
type checked struct {
	digest nhi.Digest
	err    error
}

func (a *Auditor) chunk(st *state, slot uint32, lo, hi uint64, last *checked, gap *bool) error {
	snap, err := a.cfg.Log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	t, err := snap.TenantAt(slot)
	if err != nil {
		return err
	}
	v, err := snap.View(t)
	if err != nil {
		return err
	}
	return snap.ScanEvents(slot, func(event func(uint64) (*ledger.StoredEvent, error)) error {
		for i := lo; i < hi; i++ {
			e, err := event(i)
			if err == nil {
				err = snap.LoadSignature(e) // it can have left the nodes since the step began
			}
			if errors.Is(err, ledger.ErrNotFound) || errors.Is(err, ledger.ErrPruned) || errors.Is(err, ledger.ErrLost) {
				*gap = true // pruned since, or lost
				continue
			}
			if err != nil {
				return err
			}
			if e.Signature == nil {
				continue
			}
			st.Leaves++
			if err := a.verify(v, t.ID, e, last); err == nil {
				continue
			} else if errors.Is(err, fips.ErrUnavailable) {
				return err // the signature is neither confirmed nor disputed
			}
			bad := verify.AuditedBad{Tenant: t.ID, Index: i}
			st.Bad = append(st.Bad, bad)
			a.cfg.Logger.Error("a signature does not hold", "tenant", t.ID.String(), "index", i, "kind", e.Leaf.Kind, "err", last.err)
		}
		return nil
	})
}

// verify verifies the signature over one stored event; that of a batch once for its leaves in a row.
func (a *Auditor) verify(v ledger.View, tenant nhi.ID, e *ledger.StoredEvent, last *checked) error {
	if e.Signature.Batch && last.digest == e.Leaf.Signature {
		return last.err
	}
	last.digest = e.Leaf.Signature
	last.err = ledger.Guard(func() error {
		pk, err := a.cfg.Log.PublicKey(v, e.Signature.Key)
		if err != nil {
			return err
		}
		return ledger.VerifyStored(pk, v.LedgerID(), tenant, e)
	})
	return last.err
}

// disputes has what does not hold voided, and takes off the list what is.
func (a *Auditor) disputes(ctx context.Context) error {
	a.mu.Lock()
	st := a.state
	a.mu.Unlock()
	before := len(st.Bad)
	if a.dispute(ctx, &st); len(st.Bad) == before {
		return nil
	}
	return a.keep(st)
}

// dispute has the leaves of a list voided, as far as that is possible now.
func (a *Auditor) dispute(ctx context.Context, st *state) {
	var left []verify.AuditedBad
	for _, b := range st.Bad {
		err := a.cfg.Dispute(ctx, b.Tenant, b.Index)
		if err == nil {
			st.Void++
			continue
		}
		a.cfg.Logger.Warn("a leaf whose signature does not hold is not void yet", "tenant", b.Tenant.String(), "index", b.Index, "err", err)
		left = append(left, b)
	}
	st.Bad = left
}

// keep writes down how far the audit has come, and makes the statement about it. A crash in between repeats the step.
func (a *Auditor) keep(st state) error {
	b, err := canon.Marshal(&st)
	if err != nil {
		return fmt.Errorf("keep audit's state: %w", err)
	}
	if err := durable.Replace(a.cfg.Path, b, durable.Private); err != nil {
		return fmt.Errorf("keep audit's state: %w", err)
	}
	file, err := a.sign(&st)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state, a.statement = st, file
	return nil
}

// restate makes the statement about what an earlier process has audited: on a quiet ledger nothing may be added to it for long.
func (a *Auditor) restate() error {
	a.mu.Lock()
	st, said := a.state, a.statement != nil
	a.mu.Unlock()
	if said {
		return nil
	}
	file, err := a.sign(&st)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.statement = file
	return nil
}

// sign makes the statement about a state; nil: there is nothing to say yet.
func (a *Auditor) sign(st *state) ([]byte, error) {
	if st.To == 0 || st.To < st.From {
		return nil, nil
	}
	snap, err := a.cfg.Log.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	root, err := snap.RootAt(ledger.SpineSlot, st.To)
	if err != nil {
		return nil, err
	}
	return verify.SignAudit(a.cfg.Key, &verify.AuditStatement{
		V: 1, LedgerID: snap.LedgerID(), Node: a.cfg.Node, From: st.From, To: st.To, Root: root, Leaves: st.Leaves, Void: st.Void, Bad: st.Bad,
		Time: a.cfg.Now().UnixNano(),
	})
}
