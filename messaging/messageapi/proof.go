package messageapi

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging"
	"github.com/creto-systems/creto/messaging/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// InDirectory reports whether an event published messaging keys or one-time prekeys.
func InDirectory(v ledger.View, index uint64) bool {
	leaf, ok := v.Leaf(index)
	return ok && leaf.Outcome.Code.Accepted() && (leaf.Kind == kind.Keys || leaf.Kind == kind.Prekeys)
}

// GetMessageProof returns the proof of a directory entry or of a message.
func (s *Service) GetMessageProof(ctx context.Context, req *cretov1.GetMessageProofRequest) (*cretov1.GetMessageProofResponse, error) {
	var directory bool
	err := s.read(ctx, req.GetTenant(), linearizable, func(st state) error {
		if directory = InDirectory(st, req.GetIndex()); directory {
			return nil
		}
		from, to, ok := messaging.Parties(st, req.GetIndex())
		if !ok {
			return st.missing(req.GetIndex(), "an accepted mailbox.keys, message.prekeys or message.send event")
		}
		if !s.cfg.MayProve(ctx, st, from, to) {
			return status.Error(codes.PermissionDenied, "only the sender, the recipient and roles with ledger.proof can get the proof of a message")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	proof, err := s.cfg.Prover.GetProof(ctx, &cretov1.GetProofRequest{
		Tenant: req.GetTenant(), Index: req.GetIndex(), Witnessed: req.GetWitnessed(), Wait: true,
	})
	if err != nil {
		return nil, err
	}
	file := proof.GetFile()
	if directory {
		if file, err = withoutChain(file); err != nil {
			return nil, fmt.Errorf("proof of event %d: %w", req.GetIndex(), err)
		}
	}
	return &cretov1.GetMessageProofResponse{File: file, Read: proof.GetRead()}, nil
}

// withoutChain removes the delegations from a proof, because every agent can read the directory
// but not the scopes of other agents.
func withoutChain(file []byte) ([]byte, error) {
	proof, err := verify.DecodeEventProof(file)
	if err != nil {
		return nil, err
	}
	proof.Links = nil
	return proof.Encode()
}
