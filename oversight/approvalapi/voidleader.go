package approvalapi

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	voidCheckEvery = time.Second
	// voidRescanAfter bounds the delay of a void that has a second cause besides the policy change,
	// such as a later move of the agent. It is also the delay after a failure.
	voidRescanAfter = 30 * time.Second
	tenantsPerRead  = 256
)

// VoidLeader commits the voids of all tenants while its node leads.
type VoidLeader struct {
	Service *Service
	Log     *ledger.Log
	Leading func() bool
	Logger  *slog.Logger
}

// voidScan is the last search for a tenant's void requests.
type voidScan struct {
	policy uint64 // epoch
	at     time.Time
}

// Run returns when ctx ends.
func (l *VoidLeader) Run(ctx context.Context) error {
	scans := make(map[nhi.ID]voidScan)
	for ctxtime.Sleep(ctx, voidCheckEvery) == nil {
		if !l.Leading() {
			clear(scans)
			continue
		}
		due, err := l.dueTenants(scans)
		for _, tenant := range due {
			err = errors.Join(err, l.Service.commitVoids(ctx, tenant))
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, ledger.ErrNoLedger) {
			l.Logger.WarnContext(ctx, "some void approval requests are still open; retrying", "err", err)
		}
	}
	return ctx.Err()
}

// BeforePublish commits the voids of the policy that is about to be replaced, which Run may not have
// seen yet. A failure does not stop the publication.
func (l *VoidLeader) BeforePublish(ctx context.Context, tenant nhi.ID) {
	if err := l.Service.commitVoids(ctx, tenant); err != nil {
		l.Logger.WarnContext(ctx, "some void approval requests are still open, and the new policy can make them usable again", "err", err)
	}
}

// dueTenants returns the tenants whose requests need a search, and notes that search in scans.
func (l *VoidLeader) dueTenants(scans map[nhi.ID]voidScan) (due []nhi.ID, err error) {
	snap, err := l.Log.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for after := uint32(0); ; {
		tenants, err := snap.Tenants(after, tenantsPerRead)
		if err != nil || len(tenants) == 0 {
			return due, err
		}
		for _, t := range tenants {
			v, err := snap.View(t)
			if err != nil {
				return due, err
			}
			epoch := v.Epochs().Policy
			if last := scans[t.ID]; epoch != 0 && (epoch != last.policy || time.Since(last.at) >= voidRescanAfter) {
				scans[t.ID] = voidScan{epoch, time.Now()}
				due = append(due, t.ID)
			}
			after = t.Slot
		}
	}
}

// commitVoids ends a tenant's open requests whose claims the policy would refuse.
func (s *Service) commitVoids(ctx context.Context, tenant nhi.ID) error {
	var void []uint64
	err := s.Read(ctx, tenant, cretov1.Consistency_CONSISTENCY_STALE, func(state *State) error {
		for _, id := range oversight.RequestsUnderEarlierPolicies(state.View) {
			if a, ok := oversight.GetApproval(state.View, id); ok && state.Voided(a) {
				void = append(void, id)
			}
		}
		return nil
	})
	for _, id := range void {
		if failed := s.commitVoid(ctx, tenant, id); failed != nil && !hasEnded(failed) {
			return errors.Join(err, failed)
		}
	}
	return err
}

func (s *Service) commitVoid(ctx context.Context, tenant nhi.ID, request uint64) error {
	body, err := (&kind.RefBody{Request: request}).Encode()
	if err != nil {
		return err
	}
	r, err := s.cfg.SubmitAsNode(ctx, tenant, kind.Void, body, nil)
	if err != nil {
		return err
	}
	return ResultError(r)
}

// hasEnded reports whether a void was refused because its request was no longer open.
func hasEnded(err error) bool {
	refusal, ok := errors.AsType[*Refusal](err)
	return ok && (refusal.Reason == kind.ReasonOver || refusal.Reason == kind.ReasonAlreadyClaimed)
}
