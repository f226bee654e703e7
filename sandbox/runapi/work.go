package runapi

import (
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/workstore"
)

// NewWorkKey returns the addendum of a run's sandbox.create. Erasing it makes the run's saved work
// unreadable.
func NewWorkKey() nhi.Addendum {
	a, _ := approvalapi.NewAddendum([]byte(`{"saved_work_seed":"` + rand.Text() + `"}`))
	return a
}

// workID returns false if a run has no key, or that is erased.
func workID(v ledger.View, claim uint64) (workstore.ID, bool) {
	leaf, ok := v.Leaf(claim)
	if !ok || len(leaf.Addenda) == 0 || ledger.AddendaErased(v, claim) {
		return workstore.ID{}, false
	}
	return workstore.ID{Tenant: v.Tenant().ID, Claim: claim, Key: leaf.Addenda[0]}, true
}

// WorkKey returns the key of a run's saved work. It also depends on the addendum's ciphertext, which no
// export has, so a copy of the addendum does not outlast an erasure as a key.
func WorkKey(state *approvalapi.State, claim uint64) (*workstore.Key, error) {
	errNoKey := status.Errorf(codes.FailedPrecondition, "run %d has no key for saved work: it was erased, or an older server created the run", claim)
	id, ok := workID(state.View, claim)
	if !ok {
		return nil, errNoKey
	}
	sealed, err := state.Log().Addendum(state.Tenant().Slot, claim, 0)
	if err != nil {
		return nil, err
	}
	seed := state.Addendum(claim, id.Key)
	if err := state.Err(); err != nil {
		return nil, err
	} else if sealed == nil || seed == nil {
		return nil, errNoKey
	}
	secret, err := hkdf.Key(sha256.New, seed, sealed.Ciphertext, "creto saved work 1", 32)
	if err != nil {
		return nil, err
	}
	key := &workstore.Key{ID: id, Secret: [32]byte(secret)}
	if run, ok := sandbox.Get(state.View, claim); ok {
		key.Owner = workstore.Owner{Agent: run.Agent, Person: sandbox.OwnerOf(state.View, run.Link)}
	}
	return key, nil
}

// WorkIsErased returns the function for [workstore.Store.Run]. It returns false if it cannot tell.
func WorkIsErased(approvals *approvalapi.Service) func(context.Context, workstore.ID) bool {
	return func(ctx context.Context, id workstore.ID) (erased bool) {
		_ = approvals.Read(ctx, id.Tenant, cretov1.Consistency_CONSISTENCY_STALE, func(state *approvalapi.State) error {
			erased = ledger.AddendaErased(state.View, id.Claim)
			return nil
		})
		return erased
	}
}

// mayReadWork reports whether the viewer is the run's person. No role permits it.
func (r *reader) mayReadWork(run *sandbox.Info) bool {
	owner := sandbox.OwnerOf(r.View, run.Link)
	if !r.Person.IsZero() && (r.Person == owner || slices.Contains(sandbox.Starters(r.View, run.Claim), r.Person)) {
		return true
	}
	if r.Token == nil {
		return false
	}
	// Everybody's jobs get the tokens of a workload. Any other agent's token stands for its owner.
	origin := registry.TokenProvenance(ledger.RegistryView(r.View), r.Token.ID)
	shared := origin.Job != 0 || origin.Workload || origin.Binding
	return !shared && r.Token.Agent == run.Agent && r.Token.Account == run.Account &&
		r.Token.Covers(kind.Create) && sandbox.OwnerOf(r.View, r.Token.Link) == owner
}

// ReadRunWork returns a part of a run's saved work.
func (s *Service) ReadRunWork(ctx context.Context, req *cretov1.ReadRunWorkRequest) (*cretov1.ReadRunWorkResponse, error) {
	var key *workstore.Key
	var hasEnded, hasExpired bool
	var expiry time.Time
	err := s.read(ctx, req.GetTenant(), func(r *reader) (err error) {
		run, ok := sandbox.Get(r.View, req.GetClaim())
		if !ok || !isRun(run) || !r.mayReadWork(run) {
			return status.Errorf(codes.PermissionDenied, "run %d does not exist, or you are neither its owner nor the starter of its CI job", req.GetClaim())
		}
		if hasEnded = run.State.Done(); hasEnded {
			expiry = time.Unix(0, run.Session.Ended).Add(workstore.Retention)
			hasExpired = r.Info.GetTimeNs() >= expiry.UnixNano()
		}
		key, err = WorkKey(r.State, run.Claim)
		return err
	})
	if err != nil {
		return nil, err
	}
	resp, err := s.Work.Read(ctx, key, req.GetSequence(), req.GetPart())
	if errors.Is(err, workstore.ErrNoWork) && !hasEnded {
		return nil, status.Errorf(codes.NotFound, "run %d has no saved work yet; try again when `creto sandbox show %[1]d` says that it has ended", req.GetClaim())
	} else if errors.Is(err, workstore.ErrNoWork) && hasExpired {
		return nil, status.Errorf(codes.NotFound,
			"run %d has no saved work: work is kept for a week, which ended on %s", req.GetClaim(), expiry.UTC().Format(time.DateOnly))
	} else if errors.Is(err, workstore.ErrNoWork) {
		return nil, status.Errorf(codes.NotFound,
			"run %d has no saved work: the git host has all of it, or its node was lost before the first save", req.GetClaim())
	}
	return resp, err
}
