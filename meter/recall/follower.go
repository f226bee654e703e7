package recall

import (
	"fmt"
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/leaseid"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	maxLeases   = 1 << 19 // that one follower keeps
	maxExamined = 2048    // in one look
)

// Hub has the feeds of the tenants that somebody follows. It is safe for concurrent use.
type Hub struct {
	// KillSwitch recalls the leases of stopped holders. Set it before the first Follow, or leave it nil.
	KillSwitch *KillSwitch

	meter *meter.Meter

	mu    sync.Mutex
	feeds map[nhi.ID]*feed // guarded by mu
}

// KillSwitch connects the kill switches of another domain.
type KillSwitch struct {
	Kind  string // of the event that sets one
	Stops func(v ledger.View, holder nhi.ID, link nhi.LinkID) bool
}

// NewHub returns a hub that nobody follows yet.
func NewHub(m *meter.Meter) *Hub { return &Hub{meter: m, feeds: make(map[nhi.ID]*feed)} }

// Holder says whose leases are followed.
type Holder struct {
	Tenant, ID nhi.ID
	Key        nhi.KeyID // that it signs with; zero = keys are not looked at
	From       uint64    // its oldest lease
}

// Follower follows the leases of one holder. It belongs to one goroutine, which closes it.
type Follower struct {
	hub    *Hub
	feed   *feed
	holder Holder

	seen       uint64   // size of the log whose news were taken up
	revocation uint64   // epoch at the last look
	next       uint64   // index from which on the holder's leases have not been looked for
	searching  bool     // they are to be looked for
	leases     []uint64 // that were open when last examined, in the order in which they are examined next
	due        int      // how many of them, from the first on, are to be examined
}

// Follow begins to follow a holder's leases.
func (h *Hub) Follow(holder Holder) *Follower {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.feeds[holder.Tenant]
	if f == nil {
		f = &feed{causes: causes, expires: make(map[meter.Shortage]int64)}
		if h.KillSwitch != nil {
			f.causes = append([]string{h.KillSwitch.Kind}, causes...)
		}
		h.feeds[holder.Tenant] = f
	}
	f.followers++
	return &Follower{hub: h, feed: f, holder: holder, searching: true}
}

// Close ends the following.
func (f *Follower) Close() {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	if f.feed.followers--; f.feed.followers == 0 {
		delete(f.hub.feeds, f.holder.Tenant)
	}
}

// Sweep has all leases examined from the next look on, whether the log gives a cause or not.
func (f *Follower) Sweep() { f.searching, f.due = true, len(f.leases) }

// Look returns the leases that are recalled and were not returned before. more says that another look is needed even if the log stays as it is.
func (f *Follower) Look(snap *ledger.Snapshot) (recalls []kind.Recall, more bool, err error) {
	t, err := snap.Tenant(f.holder.Tenant)
	if err != nil {
		return nil, false, err
	}
	v, err := snap.View(t)
	if err != nil {
		return nil, false, err
	}
	size := v.NextIndex()
	n, err := f.feed.advance(f.hub.meter, snap, v, t.Slot)
	if err != nil {
		return nil, false, fmt.Errorf("look for causes of recalls: %w", err)
	}
	if n.latest > f.seen || v.Epochs().Revocation != f.revocation {
		f.Sweep()
	}
	// The feed may be ahead of this snapshot: then its news are taken up again with the next one.
	f.seen, f.revocation = min(n.size, size), v.Epochs().Revocation
	if f.searching && len(f.leases) < maxLeases {
		if err := f.search(snap, t.Slot, size, meter.LeaseIDs(v)); err != nil {
			return nil, false, fmt.Errorf("look for leases: %w", err)
		}
	}
	recalls = f.examine(v, snap.Time(), n.shortages)
	return recalls, f.searching || f.due > 0 || n.size != size, nil
}

// search finds one page of the leases that the holder has taken since the last search.
func (f *Follower) search(snap *ledger.Snapshot, slot uint32, size uint64, ids leaseid.Ranges) error {
	oldest := ids.Leaf(f.holder.From)
	if start, skipped := ids.SkippedBy(f.holder.From); skipped {
		oldest = start
	}
	f.next = max(f.next, oldest)
	q := ledger.Query{Kind: kind.Reserve, Agent: f.holder.ID, FromIndex: f.next, Limit: ledger.MaxPage}
	if f.next == oldest {
		q.FromTime = snap.Time() - int64(kind.MaxLeaseTTL)
	}
	p, err := snap.List(slot, q)
	if err != nil {
		return err
	}
	var found []uint64
	for _, e := range p.Events {
		if e.Leaf.Outcome.Code.Accepted() {
			found = append(found, ids.ID(e.Index, 0))
		}
	}
	f.leases, f.due = append(found, f.leases...), f.due+len(found)
	if f.searching = p.Next != ""; f.searching {
		f.next = p.From
	} else {
		f.next = max(f.next, size)
	}
	return nil
}

// examine goes through leases that are due. Those that are closed or recalled are forgotten, the others go to the back.
func (f *Follower) examine(v ledger.View, at int64, shortages map[meter.Shortage]uint64) (recalls []kind.Recall) {
	live := make(map[nhi.LinkID]bool)
	for range min(f.due, maxExamined) {
		l, ok := meter.LookupLease(v, f.leases[0])
		f.leases, f.due = f.leases[1:], f.due-1
		if !ok || l.State == meter.LeaseClosed {
			continue
		}
		if _, known := live[l.Link]; !known {
			k := f.hub.KillSwitch
			live[l.Link] = f.holder.live(v, l.Link, at) && (k == nil || !k.Stops(v, f.holder.ID, l.Link))
		}
		reason := kind.RecallRevoked
		if live[l.Link] {
			reason = f.hub.meter.Recall(v, l, at, shortages)
		}
		if reason == "" {
			f.leases = append(f.leases, l.ID)
		} else {
			recalls = append(recalls, kind.Recall{Lease: l.ID, Reason: reason})
		}
	}
	return recalls
}

// live says whether the holder still has its authority under a link, or for itself if that is zero. What cannot be resolved has none.
func (h *Holder) live(v ledger.View, link nhi.LinkID, at int64) bool {
	rv, index := ledger.RegistryView(v), v.NextIndex()
	if who, err := registry.ResolveIdentity(rv, h.ID, index); err != nil || who.Status != registry.Active {
		return false
	}
	if !h.Key.IsZero() {
		if s, err := registry.ResolveSigner(rv, h.Key, index); err != nil || s.Live(at) != nil {
			return false
		}
	}
	if link.IsZero() {
		return true
	}
	chain, err := registry.ResolveChain(rv, link, index)
	return err == nil && chain.Live(at) == nil
}
