package server

import (
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/nhi"
)

// maxFreeViews bounds the views of one tenant that are kept for the next check.
const maxFreeViews = 16

// views shares one snapshot, and the views made from it, among the checks and queries that fall between two commands: each would
// otherwise read tenant, head and epochs from the store. The snapshot is dropped when a command has been
// applied, so that an idle node holds none of an older state.
type views struct {
	log *ledger.Log

	mu     sync.Mutex
	now    *shared // guarded by mu; nil: the next check opens one
	closed bool    // guarded by mu
}

// shared is a snapshot with its users.
type shared struct {
	snap    *ledger.Snapshot
	index   uint64
	quality func() (verify.Quality, error)  // of its time, read once
	members func() ([]ledger.Member, error) // read once; not to be modified
	sources sync.Map                        // meterSources by tenant ID
	users   int                             // guarded by views.mu; checks under way, and views.now
	free    map[nhi.ID][]ledger.View        // guarded by views.mu
}

var errViewsClosed = edge.Unavailable("the node is stopping", nil)

// tenantView is a view in use, and the snapshot that it is of.
type tenantView struct {
	ledger.View
	of *shared
}

// open returns a view of a tenant, whose use ends with put. Errors match ledger.ErrNotFound and ledger.ErrNoLedger.
func (p *views) open(tenant nhi.ID) (tenantView, error) {
	s, v, err := p.take(tenant)
	if err != nil {
		return tenantView{}, err
	}
	if v == nil {
		if v, err = viewOf(s.snap, tenant); err != nil {
			p.drop(s)
			return tenantView{}, err
		}
	}
	return tenantView{v, s}, nil
}

func viewOf(snap *ledger.Snapshot, tenant nhi.ID) (ledger.View, error) {
	t, err := snap.Tenant(tenant)
	if err != nil {
		return nil, err
	}
	return snap.View(t)
}

// take returns the snapshot of now, and a view that nobody else uses if there is one.
func (p *views) take(tenant nhi.ID) (*shared, ledger.View, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, err := p.useLocked()
	if err != nil {
		return nil, nil, err
	}
	if free := s.free[tenant]; len(free) > 0 {
		v := free[len(free)-1]
		s.free[tenant] = free[:len(free)-1]
		return s, v, nil
	}
	return s, nil, nil
}

// members returns the cluster's nodes, which every call from another node is checked against.
func (p *views) members() ([]ledger.Member, error) {
	p.mu.Lock()
	s, err := p.useLocked()
	p.mu.Unlock()
	if err != nil {
		return nil, err
	}
	defer p.drop(s)
	return s.members()
}

// meterSources lists a tenant's meters by the event type that feeds them.
type meterSources = map[string][]catalog.Definition

// meterSources returns the result of read, which is kept until the next command. It must not be modified.
func (p *views) meterSources(tenant nhi.ID, read func(*ledger.Snapshot, ledger.Tenant) (meterSources, error)) (sources meterSources, err error) {
	v, err := p.open(tenant)
	if err != nil {
		return nil, err
	}
	defer p.put(v)
	if cached, ok := v.of.sources.Load(tenant); ok {
		return cached.(meterSources), nil
	}
	err = ledger.Guard(func() (err error) {
		sources, err = read(v.of.snap, v.Tenant())
		return err
	})
	if err == nil {
		v.of.sources.Store(tenant, sources)
	}
	return sources, err
}

// useLocked returns the current snapshot, whose use ends with drop.
func (p *views) useLocked() (*shared, error) {
	if p.closed {
		return nil, errViewsClosed
	}
	if p.now != nil && p.now.index != p.log.AppliedIndex() {
		p.replaceLocked(nil)
	}
	if p.now == nil {
		// The index is read first: a command applied in between makes the snapshot newer than it says, and it is soon replaced.
		index := p.log.AppliedIndex()
		snap, err := p.log.Read()
		if err != nil {
			return nil, err
		}
		p.replaceLocked(&shared{
			snap: snap, index: index, quality: sync.OnceValues(snap.Quality), members: sync.OnceValues(snap.Members),
			free: make(map[nhi.ID][]ledger.View),
		})
	}
	p.now.users++
	return p.now, nil
}

func (p *views) put(v tenantView) {
	s, tenant := v.of, v.Tenant().ID
	p.mu.Lock()
	if s == p.now && len(s.free[tenant]) < maxFreeViews {
		s.free[tenant] = append(s.free[tenant], v.View)
	}
	p.mu.Unlock()
	p.drop(s)
}

func (p *views) drop(s *shared) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropLocked(s)
}

func (p *views) dropLocked(s *shared) {
	if s.users--; s.users == 0 {
		_ = s.snap.Close() // it only reads
	}
}

func (p *views) replaceLocked(s *shared) {
	if p.now != nil {
		p.dropLocked(p.now)
	}
	if p.now = s; s != nil {
		s.users++
	}
}

// applied is told after every batch of commands.
func (p *views) applied() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replaceLocked(nil)
}

// close ends sharing. Checks under way end with their own.
func (p *views) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.replaceLocked(nil)
}
