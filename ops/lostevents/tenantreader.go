package lostevents

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/restorereview"
)

// tenantReader follows the branches of one tenant's log after the backup.
type tenantReader struct {
	cfg      *Config
	view     ledger.View // of the backup
	start    history     // at the backup's head
	main     history     // the first branch; it has the problems of all
	later    []*laterLog
	changes  *changes
	recorder *lost.Recorder
	signIns  map[nhi.ID]bool // the newer identities that were recorded again only to be stopped

	// listed has the commit times of the events so far. Two branches share their first ones.
	listed      map[int64]bool
	through     time.Time
	readArchive bool         // to the end of the first branch
	summary     lost.Summary // of all branches
	failed      error        // of the new log
}

func newTenantReader(c *Config, view ledger.View, h history) *tenantReader {
	r := &tenantReader{
		cfg: c, view: view, start: h, main: h, listed: make(map[int64]bool), signIns: make(map[nhi.ID]bool),
		changes: newChanges(view, h.cutoff, c.Setup), recorder: lost.NewRecorder(c.Log, view),
	}
	r.changes.created = r.recorder.Created()
	return r
}

// read follows the archive and the later log that continues it, and then the other branches of each.
func (r *tenantReader) read(ctx context.Context) (err error) {
	if r.later, err = r.cfg.laterLogs(r.main.tenant); err != nil {
		return err
	}
	if r.main.store != nil {
		err := r.main.follow(ctx, r.add)
		r.readArchive = err == nil
		r.noteProblem(err)
	}
	others := slices.Clone(r.later)
	if i := slices.IndexFunc(others, func(l *laterLog) bool { return l.extends(r.main.size, r.main.root) }); i >= 0 {
		r.follow(others[i], r.main.size, r.add)
		others = slices.Delete(others, i, i+1)
	}
	r.finishBranch()
	for _, l := range others {
		r.readOther(l)
	}
	if r.main.store != nil {
		r.noteProblem(r.readBranches(ctx))
	}
	for _, c := range r.cfg.Unreplayed {
		if c.Tenant == r.main.tenant {
			r.readUnreplayed(c)
		}
	}
	return r.failed
}

func (r *tenantReader) noteProblem(err error) {
	if err != nil {
		r.main.problem("%v", err)
	}
}

// add takes the next event of a branch.
func (r *tenantReader) add(e *segment.Event) { r.addTo(r.recorder.Add, e) }

// addUnlinked takes an event of a log that has left the backup's before its head, or has a gap.
func (r *tenantReader) addUnlinked(e *segment.Event) { r.addTo(r.recorder.AddUnlinked, e) }

func (r *tenantReader) addTo(record func(*segment.Event, []nhi.Addendum) error, e *segment.Event) {
	if r.failed != nil {
		return
	}
	if r.failed = record(e, r.addendaOf(e)); r.listed[e.Leaf.Time] {
		return
	}
	r.listed[e.Leaf.Time] = true
	if at := time.Unix(0, e.Leaf.Time).UTC(); at.After(r.through) {
		r.through = at
	}
	if e.Leaf.Outcome.Code.Accepted() {
		if err := r.changes.add(e); err != nil {
			r.main.problem("cannot read event %d (%s): %v", e.Leaf.Index, e.Leaf.Kind, err)
		}
	}
}

func (r *tenantReader) addendaOf(e *segment.Event) []nhi.Addendum {
	if len(e.Leaf.Addenda) == 0 {
		return nil
	}
	for _, l := range r.later {
		if addenda := l.addendaOf(e); addenda != nil {
			return addenda
		}
	}
	return nil
}

func (r *tenantReader) follow(l *laterLog, from uint64, add func(*segment.Event)) {
	missing, _ := l.each(from, func(e *segment.Event) error { add(e); return r.failed })
	if missing > 0 {
		r.main.problem("%d later events were pruned, or are only in the archive", missing)
	}
}

func (r *tenantReader) finishBranch() {
	r.changes.setup.to = 0 // a run does not continue in another branch
	summary, err := r.recorder.Finish(len(r.main.problems) == 0)
	r.summary.Add(summary)
	r.failed = errors.Join(r.failed, err)
}

// readOther reads a later log that the first branch does not lead to.
func (r *tenantReader) readOther(l *laterLog) {
	if l.extends(r.start.size, r.start.root) {
		r.follow(l, r.start.size, r.add)
	} else if fork := l.fork(r.cfg.Backup, r.view.Tenant().Slot, r.start.size); fork < l.size {
		r.main.problem("the bucket has another history from event %d on, as after a rollback; its changes and invoices are listed, "+
			"but its senders must replay their usage", fork)
		r.changes.shared = fork
		r.follow(l, fork, r.addUnlinked)
		r.changes.shared = r.start.size
	}
	r.finishBranch()
}

// readBranches reads the segments that the first branch has left out.
func (r *tenantReader) readBranches(ctx context.Context) error {
	strays, err := r.main.strays(ctx)
	if err != nil {
		return err
	}
	for _, tip := range tips(strays) {
		branch, err := r.start.branchTo(ctx, tip)
		if err != nil {
			return err
		}
		if branch == nil {
			continue
		}
		err = branch.follow(ctx, r.add)
		if r.finishBranch(); err != nil {
			return err
		}
		for _, problem := range branch.problems {
			r.main.problem("%s", problem)
		}
		strays = slices.DeleteFunc(strays, func(m *segment.Manifest) bool { return m.To <= branch.size && slices.Contains(branch.names, m.Name) })
	}
	r.main.explain(strays)
	defer r.finishBranch()
	r.changes.shared = 0 // their indexes can be of another history
	for _, m := range strays {
		if err := r.main.visitStray(ctx, m, r.addUnlinked); err != nil {
			return err
		}
	}
	return nil
}

// readUnreplayed lists the changes that a command has asked for.
func (r *tenantReader) readUnreplayed(c *ledger.Command) {
	for _, raw := range c.Envelopes {
		envelope, err := nhi.DecodeEnvelope(raw)
		if err != nil { // the ledger has refused it
			continue
		}
		for _, payload := range envelope.Payloads {
			if ev, err := nhi.DecodeEvent(payload); err == nil {
				leaf := &verify.Leaf{Time: c.Time, Kind: ev.Kind, Agent: ev.Agent, Account: ev.Account, Addenda: ev.Addenda}
				r.changes.addUnconfirmed(&segment.Event{Leaf: leaf, Payload: payload})
			}
		}
	}
}

func (r *tenantReader) coverage() Coverage {
	c := r.cfg.coverage()
	if r.through.After(c.Through) {
		c.Through = r.through
	}
	c.Archive, c.HasGaps = r.readArchive, len(r.main.problems) > 0
	return c
}

// notes returns what was recorded again, and the warnings.
func (r *tenantReader) notes() (items []restorereview.Item) {
	items = describeSummary(r.view, &r.summary)
	for _, problem := range slices.Concat(r.main.problems, r.changes.omitted()) {
		items = append(items, warning(problem))
	}
	return items
}
