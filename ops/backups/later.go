package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/replay"
	"github.com/creto-systems/creto/ledger/verify"
)

// Later is the last state of a cluster that wrote backups after the one that is restored.
type Later struct {
	Store ledger.Config // of a scratch store that is not open
	// Unreplayed are the commands that a voter has signed, but that follow a gap in the log.
	Unreplayed []*ledger.Command
}

// LaterConfig says which backup is restored.
type LaterConfig struct {
	URL      string
	Restored *backup.Backup
	Dir      string                         // exists, and gets the stores
	Store    func(dir string) ledger.Config // as for Download.Replay
	// Trusts have keys that can sign backups. So do those that a later state's own log leads to.
	Trusts []*verify.Trust
}

// ReplayLater returns a Later for each cluster of the ledger with later backups, the earliest cluster
// first. The problems say what it could not read. An error means that the bucket failed.
func ReplayLater(ctx context.Context, c LaterConfig) (all []Later, problems []string, _ error) {
	b, err := bucket.Open(c.URL)
	if err != nil {
		return nil, nil, err
	}
	entries, logs, err := list(ctx, b, c.Restored.LedgerID)
	if err != nil {
		return nil, nil, err
	}
	source := Download{bucket: b, all: slices.DeleteFunc(entries, func(e entry) bool { return !e.complete() }), logs: logs}
	for _, restore := range c.laterClusters(&source) {
		later, problem, err := c.replayCluster(ctx, source, restore)
		if err != nil {
			return nil, nil, err
		}
		if later != nil {
			all = append(all, *later)
		}
		if problem != "" {
			problems = append(problems, problem)
		}
	}
	return all, problems, nil
}

// laterClusters returns the restore IDs of the clusters that have an object from after the backup,
// the earliest first. It adds the last cluster unless the backup is its end, because a rollback leaves events
// of an earlier time.
func (c *LaterConfig) laterClusters(d *Download) (restores []string) {
	created := time.Unix(0, c.Restored.Created)
	add := func(restore string, at time.Time, index uint64) {
		// Names have whole seconds, and only indexes order the objects of one second.
		isLater := at.After(created) || at.Equal(created.Truncate(time.Second)) && index > c.Restored.Index
		if isLater && !slices.Contains(restores, restore) {
			restores = append(restores, restore)
		}
	}
	for _, e := range slices.Backward(d.all) {
		add(e.restore, e.at, e.index)
	}
	for _, s := range d.logs {
		add(s.restore, s.end, s.to)
	}
	if len(d.all) > 0 {
		last := d.all[newestOfLastRestore(d.all)]
		if end := d.logs.of(last.restore).reach(last.index).to; last.isBase() && end != c.Restored.Index && !slices.Contains(restores, last.restore) {
			restores = append(restores, last.restore)
		}
	}
	slices.SortStableFunc(restores, func(a, b string) int { return d.firstWrite(a).Compare(d.firstWrite(b)) })
	return restores
}

// firstWrite returns the time of a cluster's oldest backup.
func (d *Download) firstWrite(restore string) (first time.Time) {
	for _, e := range d.all {
		if e.restore == restore && (first.IsZero() || e.at.Before(first)) {
			first = e.at
		}
	}
	return first
}

// replayCluster replays a cluster's log from its newest usable base.
func (c *LaterConfig) replayCluster(ctx context.Context, source Download, restore string) (_ *Later, problem string, _ error) {
	problem = "a cluster has written later backups, but none of them is a base with a keyring"
	for _, e := range source.all {
		if e.restore != restore || !e.isBase() || !e.hasKeyring {
			continue
		}
		dir, err := os.MkdirTemp(c.Dir, "later-")
		if err != nil {
			return nil, "", err
		}
		d := source
		d.entry, d.cfg = e, FetchConfig{Ledger: c.Restored.LedgerID, Dir: dir}
		r := &replayer{Download: &d, dir: dir, store: c.Store(filepath.Join(dir, "store")), given: new(verify.Trust)}
		for _, trust := range c.Trusts {
			r.given.Receipts = append(r.given.Receipts, trust.Receipts...)
		}
		later, err := r.replayAll(ctx)
		switch {
		case err == nil:
			return later, r.describeLaterLoss(), nil
		case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, backup.ErrDamaged) && !errors.Is(err, errUnknownSigner):
			return nil, "", err
		}
		problem = fmt.Sprintf("the later backup %s cannot be used: %v", path.Base(e.state()), err)
		if err := os.RemoveAll(dir); err != nil {
			return nil, "", err
		}
	}
	return nil, problem, nil
}

// replayAll downloads the replayer's base, and applies all of its log.
func (r *replayer) replayAll(ctx context.Context) (_ *Later, err error) {
	if err := r.fetchEntry(ctx, []entry{r.entry}); err != nil {
		return nil, err
	}
	base, err := readBackup(r.State)
	if err != nil {
		return nil, err
	}
	key, err := base.Key()
	if err != nil {
		return nil, err
	}
	if r.objects, err = r.downloadLog(ctx, true); err != nil {
		return nil, err
	}
	if err := r.applyUsable(ctx); err != nil {
		return nil, err
	}
	if base.LedgerID != r.cfg.Ledger || !slices.Contains(r.keys, verify.TrustReceiptKey{Node: base.Node, Key: key}) {
		return nil, errUnknownSigner
	}
	later := &Later{Store: r.store}
	if later.Unreplayed, err = r.readUnreplayed(); err != nil {
		return nil, err
	}
	return later, errors.Join(remove(r.State), remove(r.Keyring))
}

// readUnreplayed returns the commands with events that follow the end of the replay.
func (r *replayer) readUnreplayed() (commands []*ledger.Command, _ error) {
	last := r.end.To
	visit := func(e ledger.Entry) error {
		if e.Index <= last {
			return nil
		}
		last = e.Index
		if c, err := ledger.DecodeCommand(slices.Clone(e.Data)); err == nil && c.Type == ledger.CommandEvents {
			commands = append(commands, c)
		}
		return nil
	}
	for _, o := range r.objects {
		if !r.wasCommittedLater(o) {
			continue
		}
		if err := withFile(o.path, func(in io.Reader) error { _, err := replay.Read(in, visit); return err }); err != nil {
			return nil, err
		}
	}
	return commands, nil
}

func (r *replayer) describeLaterLoss() string {
	if r.describeLoss() == "" {
		return ""
	}
	return fmt.Sprintf("the log cannot be replayed after %s, so later changes are unconfirmed, and later usage and invoices are not recorded",
		formatTime(time.Unix(0, r.end.Created)))
}
