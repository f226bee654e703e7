// Package controlapi implements ControlService, which serves the frames of a control record.
package controlapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxStatementAge is how long an unchanged statement serves a period that ends now. It keeps a reader
// from filling the log with statements.
const maxStatementAge = time.Minute

// Service implements cretov1.ControlServiceServer.
type Service struct {
	cretov1.UnsafeControlServiceServer
	Approvals *approvalapi.Service
	Caller    func(ctx context.Context, tenant nhi.ID) nhi.ID
	// Submit commits an event that this node signs.
	Submit func(ctx context.Context, tenant nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error)
	Now    func() int64 // the ledger's clock, in Unix nanoseconds
}

// version is that of every new statement.
const version = control.V2

// StateControlRecord implements cretov1.ControlServiceServer.
func (s *Service) StateControlRecord(ctx context.Context, req *cretov1.StateControlRecordRequest) (*cretov1.StateControlRecordResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	resp, err := s.lastStatement(ctx, tenant, req)
	if resp != nil || err != nil {
		return resp, err
	}
	for {
		r, err := s.Submit(ctx, tenant, version.StatementKind(), canon.MustMarshal(struct{}{}), nil)
		if err != nil {
			return nil, err
		}
		var stated control.Statement
		if r.State != ledger.Sequenced && r.State != ledger.Duplicate || !r.Outcome.Accepted() || canon.Unmarshal(r.Detail, &stated) != nil {
			return nil, errors.Join(fmt.Errorf("%s was not recorded: %s, %s", version.StatementKind(), r.State, r.Outcome), r.Err)
		}
		if !stated.Partial {
			return &cretov1.StateControlRecordResponse{Index: r.Index, TimeNs: r.Time, Statement: r.Detail, Version: uint32(version)}, nil
		}
	}
}

// lastStatement returns the last statement if that is as good as a new one.
func (s *Service) lastStatement(ctx context.Context, tenant nhi.ID, req *cretov1.StateControlRecordRequest) (resp *cretov1.StateControlRecordResponse, err error) {
	err = s.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		query := ledger.Query{Kind: version.StatementKind(), Outcome: new(verify.OutcomeAccepted), NewestFirst: true, Limit: 1}
		page, err := state.Log().List(state.Tenant().Slot, query)
		if err != nil || len(page.Events) == 0 {
			return err
		}
		last, current := page.Events[0], counter.Current(state.View, version)
		needed := s.Now() - int64(maxStatementAge)
		if from := req.GetFromTimeNs(); from < s.Now() {
			needed = max(needed, from+1)
		}
		if to := req.GetToTimeNs(); to != 0 && to <= s.Now() {
			needed = to
		}
		if !current.Partial && last.Leaf.Time >= needed && bytes.Equal(last.Detail, canon.MustMarshal(current)) {
			resp = &cretov1.StateControlRecordResponse{Index: last.Index, TimeNs: last.Leaf.Time, Statement: last.Detail, Version: uint32(version)}
		}
		return nil
	})
	return resp, err
}

// ReadControlRecord implements cretov1.ControlServiceServer.
func (s *Service) ReadControlRecord(ctx context.Context, req *cretov1.ReadControlRecordRequest) (*cretov1.ReadControlRecordResponse, error) {
	tenant, resp := nhi.ID(req.GetTenant()), new(cretov1.ReadControlRecordResponse)
	caller := s.Caller(ctx, tenant)
	err := s.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		state.TakeTurns(ctx, caller)
		p, err := newPage(state, req)
		if err != nil {
			return err
		}
		resp.NextCursor, err = p.fill()
		resp.Frames = p.frames
		return err
	})
	return resp, err
}
