package agents

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Bulk describes the renewal of many agents. Without names or filters it selects all agents. The
// sub-agents of a selected agent are renewed too, because they end with its old delegation.
type Bulk struct {
	Names          []string      // names or IDs
	ExpiringWithin time.Duration // if not zero, only agents that have expired or expire within this time
	OwnedBy        nhi.ID        // if not zero, only this owner's agents

	// Renewal applies to every agent. Without ChangeOwner, its Owner signs only for their own agents.
	Renewal
	// OpenKey reads an owner's key file from the store. Calls are sequential, so it can prompt.
	OpenKey func(path string) (Signer, error)
	Timeout time.Duration // for each agent and each read
	DryRun  bool
	// IncludeRemote renews selected agents whose files are not in the store. Names implies it.
	IncludeRemote bool
}

// Result says what RenewMany did with an agent.
type Result string

// The results.
const (
	ResultRenewed    Result = "renewed"
	ResultHandedOver Result = "handed-over"
	ResultPlanned    Result = "planned" // in a dry run
	ResultSkipped    Result = "skipped" // it must not or need not be renewed
	ResultFailed     Result = "failed"
)

// Outcome is the result for one agent.
type Outcome struct {
	ID      nhi.ID // zero for an unknown name
	Name    string
	Result  Result
	Expires int64 // of its newest delegation, in Unix milliseconds
	Err     error // why it was skipped or failed
}

// task is one agent of a bulk renewal.
type task struct {
	Outcome
	info   Info
	parent *task // nil unless the parent is selected too
	owner  Signer
	remote bool

	noSecrets bool // it has neither a key nor a static token, so no machine has files to update
}

// RenewMany renews agents, parents before sub-agents, and continues after a failure. It returns an
// error only if it could not start.
func (m *Manager) RenewMany(ctx context.Context, b Bulk) ([]Outcome, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	readCtx, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	list, err := m.List(readCtx, "", 0)
	if err != nil {
		return nil, fmt.Errorf("list agents: %w", err)
	}
	now, err := m.now(readCtx)
	if err != nil {
		return nil, err
	}
	bound, err := m.boundAgents(readCtx)
	if err != nil {
		return nil, err
	}
	tasks := b.plan(list, time.Unix(0, now), m.Store)
	for _, t := range tasks {
		t.noSecrets = !t.info.HasKey && t.info.dropped && bound[t.ID]
	}
	owners := make(map[nhi.ID]ownerKey)
	for depth := 0; depth <= registry.MaxLinks; depth++ {
		var g errgroup.Group
		g.SetLimit(parallelRequests)
		if m.Authority.Requests != nil { // it sends one change request at a time
			g.SetLimit(1)
		}
		for _, t := range tasks {
			if len(t.info.Chain) != depth || t.Result != "" {
				continue
			}
			if m.prepare(ctx, &b, t, owners); t.Result == ResultPlanned && !b.DryRun {
				g.Go(func() error {
					m.run(ctx, &b, t)
					return nil
				})
			}
		}
		_ = g.Wait() // errors are in the tasks
	}
	outcomes := make([]Outcome, len(tasks))
	for i, t := range tasks {
		outcomes[i] = t.Outcome
	}
	return outcomes, nil
}

// plan returns the selected agents and their sub-agents, parents first. Tasks that are already decided
// have a result.
func (b *Bulk) plan(list []Info, now time.Time, store Store) (tasks []*task) {
	list = slices.DeleteFunc(list, func(info Info) bool { return info.Revoked })
	slices.SortStableFunc(list, func(a, b Info) int { return cmp.Compare(len(a.Chain), len(b.Chain)) })
	named := make(map[nhi.ID]bool)
	for _, name := range b.Names {
		id, err := findAgent(list, store, name)
		if err != nil {
			tasks = append(tasks, &task{Outcome: Outcome{Name: name, Result: ResultFailed, Err: err}})
			continue
		}
		named[id] = true
	}
	selected := make(map[nhi.ID]*task)
	for _, info := range list {
		t := &task{Outcome: Outcome{ID: info.ID, Name: info.Name}, info: info}
		var last *cretov1.Link
		if n := len(info.Chain); n > 0 {
			last = info.Chain[n-1]
			t.Expires = last.GetExpiresMs()
			if p := selected[names.ToID(last.GetIssuer())]; p != nil && len(p.info.Chain) < n {
				t.parent = p
			}
		}
		matches := len(b.Names) == 0 && last != nil && !info.Personal &&
			(b.ExpiringWithin == 0 || t.Expires <= now.Add(b.ExpiringWithin).UnixMilli()) &&
			(b.OwnedBy.IsZero() || bytes.Equal(info.Chain[0].GetIssuer(), b.OwnedBy[:]))
		if !named[info.ID] && !matches && t.parent == nil {
			continue
		}
		switch {
		case info.Personal:
			t.Result, t.Err = ResultSkipped, errPersonal
		case last == nil:
			t.Result, t.Err = ResultFailed, errors.New("it has no delegation; finish it with `creto agent create`")
		case last.GetRevokedIndex() != 0 && !named[info.ID]:
			t.Result, t.Err = ResultSkipped, errors.New("its delegation was revoked; renew it by name to restore it")
		case info.suspended && !named[info.ID]:
			t.Result, t.Err = ResultSkipped, errors.New("it is suspended; resume it with `creto identity resume`")
		case lifetime(info.Chain) < min(b.ExpiringWithin, authn.ShortLifetime):
			t.Result, t.Err = ResultSkipped, errors.New("it was created to be short-lived; renew it by name to extend it")
		}
		tasks, selected[info.ID] = append(tasks, t), t
	}
	return tasks
}

// lifetime returns for how long a chain was issued. A link that ends with its parent has the parent's.
func lifetime(chain []*cretov1.Link) time.Duration {
	end := chain[len(chain)-1].GetExpiresMs()
	first := chain[slices.IndexFunc(chain, func(l *cretov1.Link) bool { return l.GetExpiresMs() == end })]
	return time.Duration(end-first.GetNotBeforeMs()) * time.Millisecond
}

// findAgent returns the agent with a name or ID. The stored profile decides between agents with one name.
func findAgent(list []Info, store Store, name string) (nhi.ID, error) {
	id, err := nhi.ParseID(name)
	if p, loadErr := store.read(name); err != nil && loadErr == nil {
		id = p.ID
	}
	i := slices.IndexFunc(list, func(info Info) bool { return info.ID == id })
	if i < 0 {
		i = slices.IndexFunc(list, func(info Info) bool { return info.Name == name && name != "" })
	}
	if i < 0 {
		return nhi.ID{}, errors.New("no such agent, or it is revoked; see `creto agent list`")
	}
	return list[i].ID, nil
}

type ownerKey struct {
	signer Signer
	err    error
}

// prepare finds what a task needs, after its parent's task has ended, and sets its result.
func (m *Manager) prepare(ctx context.Context, b *Bulk, t *task, owners map[nhi.ID]ownerKey) {
	if p := t.parent; p != nil && p.Err != nil {
		t.Result, t.Err = p.Result, fmt.Errorf("its parent %s was not renewed", cmp.Or(p.Name, p.ID.String()))
		return
	}
	switch p := m.Store.Find(t.ID, t.Name); {
	case p != nil && !p.Link.IsZero() && m.Store.HasKey(p.Name):
		t.Name = p.Name
	case p == nil && !t.noSecrets && !b.IncludeRemote && len(b.Names) == 0 && len(t.info.Chain) == 1:
		t.Err = fmt.Errorf("%w in %s", ErrRemote, m.Store.Dir)
	default:
		t.remote, t.Err = true, m.checkRemote(t.info)
	}
	switch owner := names.ToID(t.info.Chain[0].GetIssuer()); {
	case t.Err != nil || len(t.info.Chain) > 1:
	case b.ChangeOwner && t.remote && b.Owner.ID != owner:
		t.Err = ErrRemoteHandover
	case b.ChangeOwner:
		t.owner = b.Owner
	default:
		key, known := owners[owner]
		if !known {
			key.signer, key.err = m.findOwnerKey(ctx, b, owner)
			owners[owner] = key
		}
		t.owner, t.Err = key.signer, key.err
	}
	if t.Result = ResultPlanned; t.Err != nil {
		t.Result = ResultFailed
	}
}

// ErrNoOwnerKey reports that an agent's owner has a key that the caller lacks.
var ErrNoOwnerKey = errors.New("the key of its owner is missing")

var errPersonal = errors.New("a personal agent is renewed when its owner signs in")

// findOwnerKey returns an owner's signer: the given one, or the stored key with the owner's name.
func (m *Manager) findOwnerKey(ctx context.Context, b *Bulk, id nhi.ID) (Signer, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	r, err := m.identity(ctx, id)
	if err != nil {
		return Signer{}, err
	}
	owner := []names.Entry{{ID: id, Index: r.GetIdentity().GetRegisteredIndex()}}
	if _, err := names.Fill(ctx, m.conn(), m.Tenant, names.Identity, owner); err != nil {
		return Signer{}, err
	}
	name := cmp.Or(owner[0].Name, id.String())
	switch status := r.GetIdentity().GetStatus(); {
	case status != registry.Active.String():
		return Signer{}, fmt.Errorf("its owner %s is %s; hand it over with --owner %s --as NEW_OWNER", name, status, id)
	case b.WithoutOwner:
		return Signer{}, checkExtendable(r.GetIdentity())
	case b.Owner.ID == id:
		return b.Owner, nil
	case !hasKey(r.GetIdentity()):
		return Signer{ID: id}, nil
	}
	if path := m.Store.KeyFile(name); CheckName(name) == nil {
		if _, err := os.Stat(path); err == nil {
			if signer, err := b.OpenKey(path); err != nil || signer.ID == id {
				return signer, err
			}
		}
	}
	return Signer{}, fmt.Errorf("%w: %s has none for %s", ErrNoOwnerKey, m.Store.Dir, name)
}

func (m *Manager) run(ctx context.Context, b *Bulk, t *task) {
	ctx, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	r := b.Renewal
	r.Owner = t.owner
	var renewed *Renewed
	var err error
	if t.remote {
		renewed, err = m.RenewRemote(ctx, t.ID, r)
	} else {
		renewed, err = m.Renew(ctx, t.Name, r)
	}
	if err != nil {
		t.Result, t.Err = ResultFailed, err
		return
	}
	if t.Result = ResultRenewed; renewed.HandedOver {
		t.Result = ResultHandedOver
	}
	t.Expires = 0
	if link, _, err := m.link(ctx, renewed.Link); err == nil { // a failed read does not undo the renewal
		t.Expires = link.Expires
	}
}
