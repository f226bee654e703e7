package messagesidecar

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
)

// nameLifetime bounds how long an erased or reassigned name keeps resolving.
const nameLifetime = time.Minute

// recipients resolves names. It caches them, because reading them takes one request per identity.
type recipients struct {
	load    func(ctx context.Context) (*names.Directory, error)
	local   func(name string) (nhi.ID, bool)
	loading chan struct{} // held during load
	cached  atomic.Pointer[snapshot]
}

type snapshot struct {
	*names.Directory
	started time.Time // when loading began
}

func newRecipients(c Config) *recipients {
	return &recipients{load: c.Names, local: c.LocalAgent, loading: make(chan struct{}, 1)}
}

func (r *recipients) forget() { r.cached.Store(nil) }

// resolve returns the identity with a name or ID. It reloads the names before it reports one as unknown.
func (r *recipients) resolve(ctx context.Context, name string) (nhi.ID, error) {
	if id, err := nhi.ParseID(name); err == nil {
		return id, nil
	}
	now := time.Now()
	if s := r.cached.Load(); s != nil && now.Sub(s.started) < nameLifetime {
		if id, err := s.Resolve(name); err == nil {
			return id, nil
		}
	}
	s, err := r.loadAfter(ctx, now)
	if errors.Is(err, names.ErrTooMany) || status.Code(err) == codes.PermissionDenied {
		if id, ok := r.local(name); ok {
			return id, nil
		}
		return nhi.ID{}, newProblem("names_unavailable", "cannot look up %.100q: the agent may not read the tenant's names, or there are too many", name)
	}
	if err != nil {
		return nhi.ID{}, err
	}
	id, err := s.Resolve(name)
	if _, ok := errors.AsType[*names.AmbiguousError](err); ok {
		return id, newProblem("ambiguous_name", "several identities are named %.100q", name)
	}
	if err != nil {
		return id, newProblem("unknown_name", "no identity is named %.100q", name)
	}
	return id, nil
}

// loadAfter returns names that were read after a time. Concurrent callers share a load.
func (r *recipients) loadAfter(ctx context.Context, after time.Time) (*snapshot, error) {
	select {
	case r.loading <- struct{}{}:
		defer func() { <-r.loading }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s := r.cached.Load(); s != nil && s.started.After(after) {
		return s, nil
	}
	s := &snapshot{started: time.Now()}
	var err error
	if s.Directory, err = r.load(ctx); err != nil {
		return nil, err
	}
	r.cached.Store(s)
	return s, nil
}
