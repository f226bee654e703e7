// Package nameapi serves NameService from an index that each node keeps in memory.
//
// A tenant's index is built from the addenda at its first request and then follows the log. It is
// not replicated or stored, so it needs no feature level and adds nothing that an erasure must
// purge from disk.
package nameapi

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// refreshInterval is how long an erased name can stay in memory. No request returns it meanwhile.
	refreshInterval = 10 * time.Second
	// maxRecords is the number of names above which the least recently used indexes are dropped.
	maxRecords = 1_000_000
	maxMatches = 1000
)

var errNoNames = status.Error(codes.PermissionDenied, "cluster roles and inference gateways may not read a tenant's names; use a token of the tenant")

// Access says which names a caller may see.
type Access struct {
	Agents    bool // agents, services and accounts, except those below; without it, requests are denied
	People    bool // people, and the agents and accounts that sign-in creates for them
	Personal  bool // those agents and accounts without the people
	Customers bool // customers and their own accounts
	// PeopleByID is People for GetNames only: the caller cannot search for a name.
	PeopleByID bool
}

// Config connects the service to a node.
type Config struct {
	Log *ledger.Log
	// Sync returns when Log has every write that was acknowledged before the call.
	Sync         func(context.Context) error
	OpenAddendum func(ledgerID nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error)
	Access       func(context.Context) Access
	// Describe completes the profile of an identity.
	Describe func(*ledger.Snapshot, ledger.View, *names.Profile) error
	// Info describes a linearizable read of a snapshot.
	Info   func(*ledger.Snapshot, ledger.Tenant) (*cretov1.ReadInfo, error)
	Logger *slog.Logger
}

// Service implements NameService. It is safe for concurrent use.
type Service struct {
	cretov1.UnsafeNameServiceServer
	cfg Config

	mu      sync.Mutex
	tenants map[nhi.ID]*tenantIndex
	uses    uint64
}

type tenantIndex struct {
	id      nhi.ID
	busy    chan struct{} // a lock on index that a canceled request stops waiting for
	index   index
	size    atomic.Int64 // number of records
	lastUse uint64       // guarded by Service.mu
}

// New returns the service. The caller must also call Run.
func New(cfg Config) *Service { return &Service{cfg: cfg, tenants: make(map[nhi.ID]*tenantIndex)} }

// Run updates the indexes until ctx ends, so that erased names leave memory without a request.
func (s *Service) Run(ctx context.Context) error {
	ticker := time.NewTicker(refreshInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
			s.refresh(ctx)
		}
	}
}

func (s *Service) refresh(ctx context.Context) {
	s.mu.Lock()
	all := slices.SortedFunc(maps.Values(s.tenants), func(a, b *tenantIndex) int { return cmp.Compare(b.lastUse, a.lastUse) })
	var kept []*tenantIndex
	var total int64
	for _, t := range all {
		if total > maxRecords {
			delete(s.tenants, t.id)
			continue
		}
		kept, total = append(kept, t), total+t.size.Load()
	}
	s.mu.Unlock()
	for _, t := range kept {
		if err := s.withIndex(ctx, t, t.index.updateRoster); err != nil {
			s.cfg.Logger.DebugContext(ctx, "cannot update the name index", "tenant", t.id, "err", err)
		}
	}
}

// withIndex updates a tenant's index and calls fn. It opens the snapshot under the lock, so the index
// never sees an older one than before.
func (s *Service) withIndex(ctx context.Context, t *tenantIndex, fn func(*state) error) error {
	select {
	case t.busy <- struct{}{}:
		defer func() { t.size.Store(int64(len(t.index.records))); <-t.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	return s.withState(t.id, func(st *state) error {
		if err := t.index.update(ctx, st); err != nil {
			return err
		}
		return fn(st)
	})
}

func (s *Service) withState(tenant nhi.ID, fn func(*state) error) error {
	snap, err := s.cfg.Log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	t, err := snap.Tenant(tenant)
	if err != nil {
		return err
	}
	v, err := snap.View(t)
	if err != nil {
		return err
	}
	return ledger.Guard(func() error { return fn(&state{v, snap, &s.cfg}) })
}

// query runs fn on the current state of a tenant.
func (s *Service) query(ctx context.Context, tenant nhi.ID, kind names.Kind, access Access, fn func(*query)) error {
	if err := s.cfg.Sync(ctx); err != nil {
		return err
	}
	// An unknown tenant must not get an index.
	if err := s.withState(tenant, func(*state) error { return nil }); err != nil {
		return err
	}
	s.mu.Lock()
	t := s.tenants[tenant]
	if t == nil {
		t = &tenantIndex{id: tenant, busy: make(chan struct{}, 1)}
		s.tenants[tenant] = t
	}
	s.uses++
	t.lastUse = s.uses
	s.mu.Unlock()
	return s.withIndex(ctx, t, func(st *state) error {
		info, err := s.cfg.Info(st.snap, st.Tenant())
		if err != nil {
			return err
		}
		q := &query{state: st, info: info, index: &t.index, kind: kind, access: access, entries: make(map[nhi.ID]names.Entry), searched: make(map[string]bool)}
		fn(q)
		return q.err
	})
}

// Taken returns the active and suspended identities that have the same name or a similar one. It is
// for the node's own use and checks no permission.
func (s *Service) Taken(ctx context.Context, tenant nhi.ID, name string) (by []names.Entry, err error) {
	err = s.query(ctx, tenant, names.Identity, Access{Agents: true, People: true}, func(q *query) {
		by = slices.DeleteFunc(q.matches(name, true), names.Entry.Revoked)
	})
	return by, err
}

// Accounts returns the accounts that have a name or path, among the names that access covers.
func (s *Service) Accounts(ctx context.Context, tenant nhi.ID, name string, access Access) (matches []names.Entry, err error) {
	if !access.Agents {
		return nil, errNoNames
	}
	err = s.query(ctx, tenant, names.Account, access, func(q *query) { matches = q.matches(name, false) })
	return matches, err
}

// authorize returns the caller's access, and whether it covers only some names of a kind.
func (s *Service) authorize(ctx context.Context, kind names.Kind, byID bool) (a Access, partial bool, err error) {
	a = s.cfg.Access(ctx)
	switch a.People = a.People || byID && a.PeopleByID; {
	case kind != names.Identity && kind != names.Account && kind != names.Customer:
		return a, false, status.Errorf(codes.InvalidArgument, "kind %q is unknown: use identity, account or customer", kind)
	case !a.Agents:
		return a, false, errNoNames
	case kind == names.Customer && !a.Customers:
		return a, false, status.Error(codes.PermissionDenied, "reading customers' names requires event.addenda, invoice.read or the finance role")
	}
	return a, kind != names.Customer && !a.People || kind == names.Account && !a.Customers, nil
}

// LookupName returns the objects that have a name.
func (s *Service) LookupName(ctx context.Context, req *cretov1.LookupNameRequest) (*cretov1.LookupNameResponse, error) {
	kind := names.Kind(req.GetKind())
	access, partial, err := s.authorize(ctx, kind, false)
	if err != nil {
		return nil, err
	}
	resp := &cretov1.LookupNameResponse{Partial: partial}
	err = s.query(ctx, nhi.ID(req.GetTenant()), kind, access, func(q *query) {
		resp.Read = q.info
		matches := q.matches(req.GetName(), req.GetSimilar())
		for _, e := range matches[:min(len(matches), maxMatches)] {
			resp.Matches = append(resp.Matches, message(e, ""))
		}
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// GetNames returns the names of objects.
func (s *Service) GetNames(ctx context.Context, req *cretov1.GetNamesRequest) (*cretov1.GetNamesResponse, error) {
	kind := names.Kind(req.GetKind())
	access, partial, err := s.authorize(ctx, kind, true)
	if err != nil {
		return nil, err
	}
	ids := make([]nhi.ID, len(req.GetIds()))
	for i, id := range req.GetIds() {
		copy(ids[i][:], id)
	}
	resp := &cretov1.GetNamesResponse{Partial: partial}
	err = s.query(ctx, nhi.ID(req.GetTenant()), kind, access, func(q *query) {
		resp.Read = q.info
		d := q.describe(ids)
		for _, id := range ids {
			if e, ok := d.Get(id); ok {
				resp.Objects = append(resp.Objects, message(e, d.Label(id)))
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func message(e names.Entry, label string) *cretov1.NamedObject {
	m := &cretov1.NamedObject{Id: e.ID[:], Name: e.Name, Type: e.Type, Status: e.Status, Path: e.Path, Label: label, Index: e.Index, OriginalName: e.OriginalName}
	if !e.Parent.IsZero() {
		m.Parent = e.Parent[:]
	}
	return m
}
