package backups

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/replay"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/lineage"
)

var errUnknownSigner = errors.New("no voter of this ledger has signed it")

// Replayed is a backup with the log applied to it.
type Replayed struct {
	// State and Keyring are the paths of a backup. If the log has changed it, a temporary key has signed it.
	State, Keyring string
	Commands       uint64 // that were applied
	// Trust has the keys that the replayed system log leads to. It is nil if the log changed nothing.
	Trust *verify.Trust
	// Unconfirmed is set if only those keys, and not the given ones, verify the last object.
	Unconfirmed bool
	// Loss says why the restore stops before the end of the log, or before the requested time.
	Loss string
	// Erasures says which later erasures were repeated, if the restore stops before the end.
	Erasures string
}

// Replay applies the log to the downloaded backup, which the caller has verified. It stops before an
// object that is missing or unusable, and never skips one. A failure to download is an error, not a loss.
// store returns the configuration of a ledger in a directory.
func (d *Download) Replay(ctx context.Context, store func(dir string) ledger.Config, trust *verify.Trust) (*Replayed, error) {
	dir, err := os.MkdirTemp(d.cfg.Dir, "replay-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	r := &replayer{Download: d, dir: dir, store: store(filepath.Join(dir, "store")), given: trust, out: Replayed{State: d.State, Keyring: d.Keyring}}
	if err := r.run(ctx); err != nil {
		return nil, fmt.Errorf("replay the log after %s: %w", path.Base(d.entry.state()), err)
	}
	return &r.out, nil
}

type replayer struct {
	*Download
	dir     string
	store   ledger.Config
	given   *verify.Trust
	objects []*logObject
	keys    []verify.TrustReceiptKey // the given ones, and those of the replayed system log
	end     replay.Header            // of the last object that was applied, or else of the base
	out     Replayed
}

func (r *replayer) run(ctx context.Context) (err error) {
	r.end = replay.Header{To: r.entry.index, Created: r.entry.at.UnixNano()}
	replayable := r.entry.isBase() && r.Keyring != ""
	if r.objects, err = r.downloadLog(ctx, replayable); err != nil {
		return err
	}
	if !replayable || len(r.objects) == 0 && r.laterBase() == (entry{}) {
		r.out.Loss, r.out.Erasures = r.describeLoss(), r.describeErasures(r.end, false)
		return nil
	}
	if err := r.applyUsable(ctx); err != nil {
		return err
	}
	r.out.Loss = r.describeLoss()
	if err := r.repeatErasures(ctx); err != nil {
		return err
	}
	return r.writeBackup()
}

// applyUsable applies the log up to its first unusable object. One that fails may have changed the
// store, so the replay starts again without it.
func (r *replayer) applyUsable(ctx context.Context) error {
	for {
		if failed, err := r.applyLog(ctx); failed == nil || err != nil {
			return err
		}
	}
}

// plan returns the usable objects that follow the base without a gap.
func (r *replayer) plan() (objects []*logObject, skips [][]byte) {
	index, ordered := r.entry.index, map[uint64]bool{}
	for _, o := range r.objects {
		if o.err != nil || o.from > index || o.to <= index || r.tooLate(max(o.Time, o.Created)) {
			continue
		}
		objects, index = append(objects, o), o.to
		for _, raw := range o.Skips {
			if _, order, err := ledger.DecodeSignedSkip(raw); err == nil && !ordered[order.Index] {
				skips, ordered[order.Index] = append(skips, raw), true
			}
		}
	}
	return objects, skips
}

// applyLog makes a new store from the base and the log. It returns an object that has turned out to be unusable.
func (r *replayer) applyLog(ctx context.Context) (failed *logObject, err error) {
	if err := os.RemoveAll(r.store.Dir); err != nil {
		return nil, err
	}
	if err := r.loadBase(); err != nil {
		return nil, err
	}
	cfg := r.store
	var objects []*logObject
	objects, cfg.Skips = r.plan()
	log, err := ledger.Open(cfg)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if log.AppliedIndex() != r.entry.index {
		return nil, fmt.Errorf("its state is at index %d, but %s says otherwise", log.AppliedIndex(), r.entry.baseMarker())
	}
	r.keys, r.out.Commands, r.out.Unconfirmed = slices.Clone(r.given.Receipts), 0, false
	if err := r.followKeys(log); err != nil {
		return nil, err
	}
	for _, o := range objects {
		switch err := cmp.Or(ctx.Err(), r.apply(log, o)); {
		case errors.Is(err, replay.ErrDiverged), errors.Is(err, errUnknownSigner):
			o.err = err
			return o, nil
		case err != nil:
			return nil, err
		}
	}
	return nil, errors.Join(r.followKeys(log), log.Sync())
}

func (r *replayer) loadBase() error {
	k, err := readBackup(r.Keyring) // it has the header of the state, and is smaller
	if err != nil {
		return err
	}
	r.end = replay.Header{To: k.Index, Node: k.Node, Suite: k.Suite, Created: k.Created}
	return withFile(r.State, func(state io.Reader) error {
		return withFile(r.Keyring, func(keyring io.Reader) error { return replay.Load(r.store, state, keyring) })
	})
}

// apply applies an object. Its signer must be a voter before or after it.
func (r *replayer) apply(log *ledger.Log, o *logObject) error {
	before, err := isVoter(log, o.Node)
	if err != nil {
		return err
	}
	var commands uint64
	if err := withFile(o.path, func(in io.Reader) (err error) { commands, err = replay.Apply(log, in); return err }); err != nil {
		return err
	}
	after, err := isVoter(log, o.Node)
	if err == nil && !slices.Contains(r.keys, o.signer()) {
		err = r.followKeys(log)
	}
	if err == nil && (!before && !after || !slices.Contains(r.keys, o.signer())) {
		err = errUnknownSigner
	}
	r.end, r.out.Commands, r.out.Unconfirmed = o.Header, r.out.Commands+commands, !slices.Contains(r.given.Receipts, o.signer())
	return err
}

func isVoter(log *ledger.Log, node nhi.ID) (bool, error) {
	snap, err := log.Read()
	if err != nil {
		return false, err
	}
	members, err := snap.Members()
	return slices.ContainsFunc(members, func(m ledger.Member) bool { return m.ID == node && m.State == ledger.MemberVoter }), errors.Join(err, snap.Close())
}

// followKeys adds the voters' keys that the system log leads to. If it leads to none, the given ones remain.
func (r *replayer) followKeys(log *ledger.Log) error {
	snap, err := log.Read()
	if err != nil {
		return err
	}
	if r.out.Trust, err = lineage.Trust(snap, r.cfg.Ledger); err == nil {
		r.keys = append(r.keys, r.out.Trust.Receipts...)
	}
	return snap.Close()
}

// writeBackup writes the store as a backup, which every node of the new cluster then loads.
func (r *replayer) writeBackup() (err error) {
	key, err := r.end.Suite.GenerateKey(rand.Reader) // a restore keeps the suite of the backup's signer
	if err != nil {
		return err
	}
	log, err := ledger.Open(r.store)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	snap, err := log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	for content, path := range map[backup.Content]string{backup.State: r.State, backup.Keyring: r.Keyring} {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0) // the base is no longer needed
		if err != nil {
			return err
		}
		_, err = backup.Write(snap, f, backup.Options{Content: content, Node: r.end.Node, Signer: key, Created: r.end.Created})
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// describeLoss returns "" if nothing shows that the restore could have had more.
func (r *replayer) describeLoss() string {
	var cause string
	var until time.Time
	for _, o := range r.objects {
		next := o.from <= r.end.To && o.to > r.end.To
		switch {
		case o.to <= r.end.To:
			continue
		case next && o.err == nil && r.tooLate(max(o.Time, o.Created)):
			return ""
		case next && o.err != nil:
			cause = fmt.Sprintf("%s cannot be used: %v", o.name(), o.err)
		}
		until = o.end
	}
	for _, e := range r.all {
		if e.restore == r.entry.restore && e.number > r.entry.number && r.entry.isBase() && e.index > r.end.To && e.at.After(until) {
			until = e.at
		}
	}
	if !r.entry.isBase() || r.Keyring == "" {
		cause = "the log has no usable base"
	}
	for _, s := range r.logs {
		if s.restore != r.entry.restore && newestOf(r.all, s.restore) == (entry{}) && s.end.After(r.entry.at) && s.end.After(until) && !r.tooLate(s.end.UnixNano()) {
			cause, until = "a cluster that was restored or recovered later has a log, but no base", s.end
		}
	}
	if until.IsZero() {
		return ""
	}
	return fmt.Sprintf("The restore stops at %s, although the cluster wrote backups until %s: %s. The events between those times are lost.",
		formatTime(time.Unix(0, r.end.Created)), formatTime(until), cmp.Or(cause, fmt.Sprintf("the log object after index %d is missing", r.end.To)))
}

func withFile(path string, read func(io.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return read(bufio.NewReaderSize(f, 64<<10))
}
