package messageapi

import (
	"context"
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// leavesPerFetch is roughly how many leaves the watcher can scan for the cost of one empty fetch.
const leavesPerFetch = 32

// watcher wakes the fetches that wait for a mailbox. It reads each new leaf once for all of them,
// so the cost of a command does not depend on the number of idle mailboxes.
type watcher struct {
	log   Log
	added chan struct{} // tells run that a tenant has its first waiter

	mu      sync.Mutex
	tenants map[uint32]*waiters // by slot; guarded by mu, as are the values
}

// waiters are the waiting fetches of one tenant.
type waiters struct {
	next      uint64 // first leaf that has not been scanned
	mailboxes map[nhi.ID]map[chan struct{}]bool
}

func newWatcher(log Log) *watcher {
	return &watcher{log: log, added: make(chan struct{}, 1), tenants: make(map[uint32]*waiters)}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// subscribe returns a channel that receives when a leaf at or after the index from may have made a
// message deliverable. It can also receive when none has.
func (w *watcher) subscribe(slot uint32, owner nhi.ID, from uint64) (wake <-chan struct{}, cancel func()) {
	c := make(chan struct{}, 1)
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.tenants[slot]
	if t == nil {
		t = &waiters{next: from, mailboxes: make(map[nhi.ID]map[chan struct{}]bool)}
		w.tenants[slot] = t
		signal(w.added)
	}
	if t.next > from {
		signal(c)
	}
	if t.mailboxes[owner] == nil {
		t.mailboxes[owner] = make(map[chan struct{}]bool)
	}
	t.mailboxes[owner][c] = true
	return c, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(t.mailboxes[owner], c); len(t.mailboxes[owner]) == 0 {
			delete(t.mailboxes, owner)
		}
		if len(t.mailboxes) == 0 {
			delete(w.tenants, slot)
		}
	}
}

func (w *watcher) count() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.tenants {
		for _, fetches := range t.mailboxes {
			n += len(fetches)
		}
	}
	return n
}

func (w *watcher) run(ctx context.Context) error {
	for {
		applied := w.log.Applied()
		if scans := w.scans(); len(scans) > 0 {
			w.scanAll(scans)
		} else {
			applied = nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.added:
		case <-applied:
		}
	}
}

// scan is one pass over a tenant's new leaves.
type scan struct {
	tenant    *waiters
	slot      uint32
	from, to  uint64
	mailboxes int

	recipients []nhi.ID
	wakeAll    bool
}

func (w *watcher) scans() []scan {
	w.mu.Lock()
	defer w.mu.Unlock()
	scans := make([]scan, 0, len(w.tenants))
	for slot, t := range w.tenants {
		scans = append(scans, scan{tenant: t, slot: slot, from: t.next, to: t.next, mailboxes: len(t.mailboxes)})
	}
	return scans
}

func (w *watcher) scanAll(scans []scan) {
	snap, err := w.log.Read()
	if err == nil {
		defer snap.Close()
	}
	for _, s := range scans {
		// After an error, each fetch reads its own mailbox and reports what it finds.
		if err != nil || ledger.Guard(func() error { return s.read(snap) }) != nil {
			s.wakeAll = true
		}
		if s.wakeAll || s.to > s.from {
			w.wake(s)
		}
	}
}

func (s *scan) read(snap *ledger.Snapshot) error {
	head, err := snap.Head(s.slot)
	if err != nil || head.Size <= s.from {
		return err
	}
	s.to = head.Size
	if s.wakeAll = s.to-s.from > uint64(s.mailboxes)*leavesPerFetch; s.wakeAll {
		return nil
	}
	isMessage := func(l *verify.Leaf) bool { return l.Kind == kind.Send && l.Outcome.Code.Accepted() }
	return snap.Walk(s.slot, s.from, s.to, isMessage, func(l *verify.Leaf, payload, _ []byte) error {
		if !isMessage(l) {
			// These events can release withheld messages.
			s.wakeAll = s.wakeAll || l.Outcome.Code.Accepted() && (l.Kind == registry.KindResume || l.Kind == oversight.Stop)
			return nil
		}
		ev, err := nhi.DecodeEvent(payload)
		if err != nil {
			return err
		}
		body, err := kind.Decode[kind.SendBody](ev.Body)
		s.recipients = append(s.recipients, body.To)
		return err
	})
}

func (w *watcher) wake(s scan) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.tenant.next = s.to
	if s.wakeAll {
		for owner := range s.tenant.mailboxes {
			s.recipients = append(s.recipients, owner)
		}
	}
	for _, owner := range s.recipients {
		for c := range s.tenant.mailboxes[owner] {
			signal(c)
		}
	}
}
