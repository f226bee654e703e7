package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/audit"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// auditFile keeps how far signatures have been verified.
const auditFile = datadir.LocalDir + "/audit.cbor"

func (s *Server) openAudit() (err error) {
	cfg := audit.Config{
		Log: s.ledger, Node: s.identity.ID, Key: s.identity.Key, Path: s.cfg.Path(auditFile), Published: func() uint64 { return s.publisher.Published().Epoch },
		Paused: s.busyLeading, Dispute: s.dispute, Now: s.clock.Now, Logger: s.log, Unpaced: s.cfg.Limits.AuditLag > 0,
	}
	if s.opt.editAudit != nil {
		s.opt.editAudit(&cfg)
	}
	s.audit, err = audit.New(cfg)
	return err
}

// busyLeading reports whether this node leads others, who audit what it admits. With a limit on the
// lag, a leader audits too: after an election, it may be the only follower left.
func (s *Server) busyLeading() bool {
	return s.cfg.Limits.AuditLag == 0 && s.raft.Leading() && len(s.raft.State().Servers) > 1
}

// dispute has a leaf voided: by the log if this node leads, otherwise by asking the leader.
func (s *Server) dispute(ctx context.Context, tenant nhi.ID, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, proposeWait)
	defer cancel()
	if void, err := s.isVoid(tenant, index); err != nil || void {
		return err
	}
	if s.raft.Leading() {
		_, err := s.proposeDispute(ctx, tenant, index)
		return err
	}
	c, err := s.leaderClient()
	if err != nil {
		return err
	}
	r, err := c.Dispute(ctx, &cretov1.DisputeRequest{Tenant: tenant[:], Index: index})
	if err == nil && !r.GetVoid() {
		err = errors.New("the leader did not have it voided")
	}
	return err
}

func (s *Server) isVoid(tenant nhi.ID, index uint64) (bool, error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return false, err
	}
	defer snap.Close()
	t, err := snap.Tenant(tenant)
	if err != nil {
		return false, err
	}
	_, void, err := snap.Voided(t.Slot, index)
	return void, err
}

// proposeDispute has every node verify the signature over a leaf.
func (s *Server) proposeDispute(ctx context.Context, tenant nhi.ID, index uint64) (uint64, error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return 0, err
	}
	level := snap.Active()
	if err := snap.Close(); err != nil {
		return 0, err
	}
	if level < audit.Level {
		return 0, fmt.Errorf("disputing a leaf requires feature level %d; the cluster is at level %d", audit.Level, level)
	}
	r, err := s.propose(ctx, &ledger.Command{Type: ledger.CommandDispute, Time: s.now(), Tenant: tenant, Index: index})
	if err != nil {
		return 0, err
	}
	d, ok := r.(ledger.DisputeResult)
	if !ok || !d.Void {
		return 0, fmt.Errorf("the leaf is not void: %w", d.Refused)
	}
	return d.Index, nil
}

// Dispute has a leaf voided whose signature does not hold. What the caller says is believed by nobody: every node verifies it.
func (n *nodeService) Dispute(ctx context.Context, req *cretov1.DisputeRequest) (*cretov1.DisputeResponse, error) {
	if !n.s.raft.Leading() {
		return nil, &Error{Kind: KindUnavailable, Message: "this node is not the leader"}
	}
	var tenant nhi.ID
	if len(req.GetTenant()) != 0 && len(req.GetTenant()) != len(tenant) {
		return nil, refuse(KindInvalid, "tenant id is malformed")
	}
	copy(tenant[:], req.GetTenant())
	i, err := n.s.proposeDispute(ctx, tenant, req.GetIndex())
	if err != nil {
		return nil, &Error{Kind: KindInvalid, Message: "leaf is not void", Cause: err}
	}
	return &cretov1.DisputeResponse{Void: true, Index: i}, nil
}

func (s *Server) auditStatus() *cretov1.AuditStatus {
	a := s.audit.Status()
	return &cretov1.AuditStatus{FromEpoch: a.From, ToEpoch: a.To, Leaves: a.Leaves, Bad: a.Bad + a.Void}
}
