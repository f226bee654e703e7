package recall

import (
	"maps"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
)

const (
	readEvery    = 50 * time.Millisecond // a feed reads the log no more often
	maxRefusals  = 256                   // of one reading
	maxShortages = 1024
	shortageTime = int64(10 * time.Second) // of consensus time: so long is a shortage remembered
)

// causes are the kinds of events after which a lease may be wanted back. Lost authority shows in the revocation epoch instead.
var causes = []string{kind.Set, kind.MoveAccount, kind.CloseAccount, kind.WriteOff, kind.Release, kind.StripeEntitled}

// news is what a tenant's log says about recalls. Its map is replaced, never changed.
type news struct {
	size      uint64                    // of the log, as far as it was read
	latest    uint64                    // size of the log with the last leaf that may cause a recall
	shortages map[meter.Shortage]uint64 // index of the latest refusal
}

// feed reads a tenant's log for all of its followers.
type feed struct {
	causes    []string
	followers int // guarded by Hub.mu

	mu      sync.Mutex
	news    news                     // guarded by mu
	read    time.Time                // guarded by mu
	expires map[meter.Shortage]int64 // guarded by mu
}

// advance returns the news of a view's log, or those of a moment ago.
func (f *feed) advance(m *meter.Meter, snap *ledger.Snapshot, v ledger.View, slot uint32) (news, error) {
	size := v.NextIndex()
	f.mu.Lock()
	defer f.mu.Unlock()
	if size <= f.news.size || time.Since(f.read) < readEvery {
		return f.news, nil
	}
	n := news{size: size, latest: f.news.latest, shortages: make(map[meter.Shortage]uint64)}
	// Evicted events are older than every lease.
	archive, err := snap.ArchiveStatus(slot)
	if err != nil {
		return news{}, err
	}
	from := max(f.news.size, archive.EvictedTo)
	for _, name := range f.causes {
		p, err := snap.List(slot, ledger.Query{Kind: name, FromIndex: from, NewestFirst: true, Limit: 1})
		if err != nil {
			return news{}, err
		}
		if len(p.Events) > 0 {
			n.latest = max(n.latest, p.Events[0].Index+1)
		}
	}
	p, err := snap.List(slot, ledger.Query{Outcome: new(verify.OutcomeQuotaExhausted), FromIndex: from, NewestFirst: true, Limit: maxRefusals})
	if err != nil {
		return news{}, err
	}
	maps.DeleteFunc(f.expires, func(_ meter.Shortage, at int64) bool { return at <= snap.Time() })
	for s := range f.expires {
		n.shortages[s] = f.news.shortages[s]
	}
	for _, e := range p.Events {
		r, err := kind.DecodeRefusal(e.Detail)
		if err != nil {
			continue // another domain's, in its own words
		}
		for _, s := range m.Shortages(v, e.Leaf.Account, r) {
			if was, known := n.shortages[s]; e.Index > was && (known || len(n.shortages) < maxShortages) {
				n.shortages[s], f.expires[s] = e.Index, e.Leaf.Time+shortageTime
				n.latest = max(n.latest, e.Index+1)
			}
		}
	}
	f.news, f.read = n, time.Now()
	return n, nil
}
