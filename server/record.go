package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

// recordAct commits the leaf that says who asked this node for an administrative act. It returns when the leaf is in the log:
// what cannot be recorded is not done.
func (s *Server) recordAct(ctx context.Context, c caller, method string, req any) error {
	m, ok := req.(proto.Message)
	if !ok {
		return fmt.Errorf("record %s: the request is no message", method)
	}
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return fmt.Errorf("record %s: %w", method, err)
	}
	// The level only rises, and a node that is behind proposes a kind that the log does not know yet to nobody's harm but the call's.
	if err := s.barrier(ctx); err != nil {
		return err
	}
	snap, err := s.ledger.Read()
	if err != nil {
		return err
	}
	active := snap.Active()
	if err := snap.Close(); err != nil {
		return err
	}
	if active < level.AdminActs {
		return nil
	}
	return s.act(ctx, ledger.KindAct, &ledger.ActBody{Method: method, By: c.principal.ID, Request: sha256.Sum256(raw)})
}

// act commits an administrative act that this node signs, and refuses what the log refuses.
func (s *Server) act(ctx context.Context, kind string, body interface{ Encode() ([]byte, error) }) error {
	return s.actIn(ctx, nhi.ID{}, kind, body)
}

// actIn is act in the log of a tenant.
func (s *Server) actIn(ctx context.Context, tenant nhi.ID, kind string, body interface{ Encode() ([]byte, error) }) error {
	_, err := s.actInWithResult(ctx, tenant, kind, body)
	return err
}

func (s *Server) actInWithResult(ctx context.Context, tenant nhi.ID, kind string, body interface{ Encode() ([]byte, error) }) (*edge.Result, error) {
	raw, err := body.Encode()
	if err != nil {
		return nil, err
	}
	e, err := newEvent(rand.Reader, s.identity.LedgerID, tenant, kind, s.identity.ID, s.now(), raw)
	if err != nil {
		return nil, err
	}
	rs, err := s.commit(ctx, tenant, s.identity.Key, e)
	if err != nil {
		return nil, err
	}
	if r := rs[0]; r.State != ledger.Sequenced || !r.Outcome.Accepted() {
		return nil, &Error{Kind: KindConflict, Message: fmt.Sprintf("%s was refused: %s", kind, r.Outcome), Cause: r.Err}
	}
	return &rs[0], nil
}

// newEvent makes an event that a process signs on its own account.
func newEvent(random io.Reader, ledgerID nhi.Digest, tenant nhi.ID, kind string, agent nhi.ID, now int64, body []byte) (*nhi.Event, error) {
	e := &nhi.Event{V: 1, LedgerID: ledgerID, Tenant: tenant, Kind: kind, Agent: agent, ClientTime: now, Body: body}
	for _, b := range [][]byte{e.ID[:], e.Nonce[:], e.Seq.Instance[:]} {
		if _, err := io.ReadFull(random, b); err != nil {
			return nil, fmt.Errorf("draw event id: %w", err)
		}
	}
	return e, nil
}

// commit signs an event and commits it, here or through the leader.
func (s *Server) commit(ctx context.Context, tenant nhi.ID, signer nhi.Signer, e *nhi.Event) ([]edge.Result, error) {
	payload, err := e.Encode()
	if err != nil {
		return nil, err
	}
	env, err := nhi.SignEvent(signer, payload)
	if err != nil {
		return nil, err
	}
	return backupSource{s}.noting(s.edge.Submit)(ctx, tenant, []edge.Submission{{Envelope: env}})
}
