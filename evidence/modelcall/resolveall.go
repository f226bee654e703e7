//go:build !js

package modelcall

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// batchSize keeps one batch of resolutions from delaying other events for long.
const batchSize = 256

// Planned is the resolution of one call.
type Planned struct {
	Call *cretov1.OpenCall
	Held uint64 // at kind.MoneyScale
	Body *kind.CallSettleBody
	// Result is nil until the ledger has answered.
	Result *creto.Result
}

// Ended reports whether someone else settled or resolved the call first.
func (p *Planned) Ended() bool {
	return p.Result != nil && p.Result.Outcome == verify.OutcomeNotFound
}

// Skipped counts the selected calls that a plan leaves out.
type Skipped struct {
	Silent      int // their gateway may only be cut off, and would lose its settlement
	NotReported int
}

// Plan returns a resolution for each unresolved call that f selects, and none for a running call.
// Without r.Force, it also skips the calls whose gateway fell silent only recently.
func Plan(ctx context.Context, client *creto.Client, tenant nhi.ID, f Filter, r Resolution) (plan []*Planned, skipped Skipped, _ error) {
	f.Unresolved = true
	for call, err := range ListOpen(ctx, client, tenant, f) {
		if err != nil {
			return nil, skipped, err
		}
		if silent := call.GetSilentNs(); silent > 0 && silent < int64(kind.CallAbandoned) && !r.Force {
			skipped.Silent++
			continue
		}
		switch p, err := PlanCall(ctx, client, tenant, call, r); {
		case errors.Is(err, ErrNotReported):
			skipped.NotReported++
		case err != nil:
			return nil, skipped, err
		default:
			plan = append(plan, p)
		}
	}
	return plan, skipped, nil
}

// PlanCall returns the resolution of one open call.
func PlanCall(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, call *cretov1.OpenCall, r Resolution) (p *Planned, err error) {
	p = &Planned{Call: call}
	if p.Body, err = Resolve(ctx, conn, tenant, call, r); err != nil {
		return nil, err
	}
	if p.Held, err = money.ParseUnits(call.GetMaxCost()); err != nil {
		return nil, err
	}
	return p, nil
}

// Account returns the account that the resolution's event must name.
func (p *Planned) Account() (account nhi.ID) {
	copy(account[:], p.Call.GetAccount())
	return account
}

// SubmitEach submits one event for each resolution, and stops at the first error.
func SubmitEach(ctx context.Context, to change.Submitter, plan []*Planned) error {
	for _, p := range plan {
		if err := change.Submit(ctx, to, kind.CallResolve, p.Account(), p.Body); err != nil {
			return fmt.Errorf("resolve call %d: %w", p.Body.Call, err)
		}
	}
	return nil
}

// Submit sends resolutions in batches and sets their results. A refused resolution is not an error.
func Submit(ctx context.Context, signer *creto.Agent, plan []*Planned) error {
	for len(plan) > 0 {
		batch := signer.NewBatch()
		for _, p := range plan[:min(len(plan), batchSize)] {
			raw, err := p.Body.Encode()
			if err == nil {
				err = batch.Add(kind.CallResolve, raw, creto.WithAccount(p.Account()))
			}
			if errors.Is(err, creto.ErrBatchFull) && batch.Len() > 0 {
				break
			}
			if err != nil {
				return fmt.Errorf("resolve call %d: %w", p.Body.Call, err)
			}
		}
		sent := batch.Len()
		results, err := batch.Send(ctx)
		if err != nil {
			return err
		}
		for i, r := range results {
			plan[i].Result = r
		}
		plan = plan[sent:]
	}
	return nil
}
