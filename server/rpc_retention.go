package server

import (
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/admin/erasure"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/backupwait"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type retentionService struct {
	cretov1.UnsafeRetentionServiceServer
	s *Server
}

// GetRetention returns what a tenant keeps and how far it is pruned.
func (r *retentionService) GetRetention(ctx context.Context, req *cretov1.GetRetentionRequest) (*cretov1.GetRetentionResponse, error) {
	resp := new(cretov1.GetRetentionResponse)
	err := r.s.tenantRead(ctx, req.GetTenant(), req.GetConsistency(), func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		resp.Read = info
		classes, err := snap.Retention(t)
		if err != nil {
			return err
		}
		due, err := snap.PruneDue(t, r.s.now())
		if err != nil {
			return err
		}
		for _, c := range classes {
			class := &cretov1.RetentionClass{
				Name: c.Class.String(), Days: c.Days, FloorDays: c.Floor, Pruned: c.Pruned, PointIndex: c.Point, BeforeNs: c.Before, Open: uint32(c.Open),
			}
			if c.Hold.Reason != "" && slices.Contains(due, c.Class) {
				class.BillingSinceNs, class.BillingReason = c.Hold.Since, c.Hold.Reason
			}
			resp.Classes = append(resp.Classes, class)
		}
		holds, err := snap.Holds(t)
		if err != nil {
			return err
		}
		for _, h := range holds {
			resp.Holds = append(resp.Holds, &cretov1.LegalHold{Id: h.ID[:], Index: h.Index, TimeNs: h.Time, Reason: h.Reason, System: h.System})
		}
		if resp.WholeFromIndex, resp.PrunedByIndex, err = snap.WholeFrom(t.Slot); err != nil {
			return err
		}
		if resp.Closed, err = snap.Closed(t.Slot); err != nil {
			return err
		}
		if archived, err := tenantArchive(snap, t); err != nil {
			return err
		} else if archived.GetToIndex() > 0 || r.s.archiver != nil {
			resp.Archive = archived
		}
		terms, err := snap.Terms()
		resp.LogDays, resp.BackupDays = terms.LogDays, terms.BackupDays
		return err
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// ListErasures returns the erasures of subjects and of the tenant.
func (r *retentionService) ListErasures(ctx context.Context, req *cretov1.ListErasuresRequest) (*cretov1.ListErasuresResponse, error) {
	resp := new(cretov1.ListErasuresResponse)
	limit := int(req.GetPageSize())
	if limit == 0 {
		limit = 100
	}
	err := r.s.tenantRead(ctx, req.GetTenant(), req.GetConsistency(), func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		resp.Read = info
		jobs, err := snap.ErasureJobs(t.Slot, req.GetFromIndex(), limit+1)
		if err != nil {
			return err
		}
		if len(jobs) > limit {
			resp.NextIndex, jobs = jobs[limit].Act, jobs[:limit]
		}
		for i := range jobs {
			e, err := r.job(snap, t, &jobs[i])
			if err != nil {
				return err
			}
			if resp.Erasures = append(resp.Erasures, e); e.GetDone() {
				backupwait.Require(ctx)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// GetErasure returns how far one erasure is, by the leaf of the act or by one that it has erased.
func (r *retentionService) GetErasure(ctx context.Context, req *cretov1.GetErasureRequest) (*cretov1.GetErasureResponse, error) {
	resp := new(cretov1.GetErasureResponse)
	err := r.s.tenantRead(ctx, req.GetTenant(), req.GetConsistency(), func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) (err error) {
		resp.Read = info
		resp.Erasure, err = r.erasure(snap, t, req.GetIndex())
		if resp.Erasure.GetDone() {
			backupwait.Require(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func (r *retentionService) erasure(snap *ledger.Snapshot, t ledger.Tenant, index uint64) (*cretov1.Erasure, error) {
	at := index
	erased, err := snap.Erased(t.Slot, index)
	if err != nil {
		return nil, err
	}
	if erased != nil {
		at = erased.Index
	}
	jobs, err := snap.ErasureJobs(t.Slot, at, 1)
	if err != nil {
		return nil, err
	}
	if len(jobs) == 1 && jobs[0].Act == at {
		return r.job(snap, t, &jobs[0])
	}
	act, err := snap.Event(t.Slot, at)
	if err != nil {
		return nil, err
	}
	if act.Leaf.Kind != registry.KindErase || !act.Leaf.Outcome.Code.Accepted() {
		return nil, &Error{Kind: KindNotFound, Message: "not found", Hint: "use the index of the erasure's leaf, or of a leaf whose addenda it erased"}
	}
	ev, err := nhi.DecodeEvent(act.Payload)
	if err != nil {
		return nil, err
	}
	body := new(registry.EraseBody)
	if err := canon.Unmarshal(ev.Body, body); err != nil {
		return nil, err
	}
	if erased, err = snap.Erased(t.Slot, body.Index); err != nil {
		return nil, err
	}
	out := &cretov1.Erasure{Index: at, Kind: "leaf", TimeNs: act.Leaf.Time, Leaves: 1, Done: true}
	var d ledger.ErasureDetail
	if err := canon.Unmarshal(act.Detail, &d); err == nil { // none at level 1
		out.CompleteByNs = d.CompleteBy
	}
	if erased == nil {
		return out, nil
	}
	out.Purged = r.s.ledger.Purged(t.Slot, body.Index, *erased)
	out.LogClear, err = r.clear(erased.RaftIndex)
	return out, err
}

func (r *retentionService) job(snap *ledger.Snapshot, t ledger.Tenant, j *ledger.ErasureJob) (*cretov1.Erasure, error) {
	e := &cretov1.Erasure{
		Index: j.Act, Kind: "tenant", TimeNs: j.Time, CompleteByNs: j.CompleteBy, Leaves: j.Leaves, Done: j.Done, Purged: r.s.ledger.PurgedJob(t.Slot, j),
	}
	if !j.Subject.IsZero() {
		e.Kind, e.Subject = "subject", j.Subject[:]
	}
	if !j.Done {
		holds, err := snap.Holds(t)
		e.Held = len(holds) > 0
		return e, err
	}
	first, err := r.s.raft.Retained()
	e.LogClear = err == nil && j.Cleared(first)
	return e, err
}

// clear says whether this node's Raft log begins after an entry.
func (r *retentionService) clear(index uint64) (bool, error) {
	first, err := r.s.raft.Retained()
	return err == nil && first > index, err
}

// GetKeyEncryption returns which key-encryption keys this node holds and how far the last rotation is.
func (r *retentionService) GetKeyEncryption(ctx context.Context, _ *cretov1.GetKeyEncryptionRequest) (*cretov1.GetKeyEncryptionResponse, error) {
	s := r.s
	snap, err := s.snapshot(ctx, cretov1.Consistency_CONSISTENCY_STALE)
	if err != nil {
		return nil, err
	}
	resp := &cretov1.GetKeyEncryptionResponse{NodeId: s.identity.ID.String(), Current: s.keys.ID().String(), Slots: snap.Slots()}
	for _, id := range s.keys.Held() {
		resp.Held = append(resp.Held, id.String())
	}
	st, ok, err := snap.KEKStatus()
	if err == nil && ok {
		resp.Current, resp.Rotated, resp.ActIndex, resp.TimeNs = st.KEK.String(), true, st.Act, st.Time
		resp.Rewrapped, resp.Failed, resp.Slot, resp.Done = st.Rewrapped, st.Failed, st.Slot, st.Done
	}
	if err == nil {
		resp.Read, err = s.readInfo(snap, ledger.Tenant{Slot: ledger.SystemSlot}, cretov1.Consistency_CONSISTENCY_STALE)
	}
	if err := errors.Join(err, snap.Close()); err != nil {
		return nil, err
	}
	return resp, nil
}

func planErasure(ctx context.Context, state *approvalapi.State, subject nhi.ID) (erased, kept []string, err error) {
	plan, err := erasure.Describe(ctx, state.Log(), state.Tenant(), subject)
	return plan.Erased, plan.Kept, err
}
