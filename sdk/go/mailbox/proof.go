package mailbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/disclosure"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// prove fetches and checks the proof of an event, and remembers its signer's key.
func (m *Mailbox) prove(ctx context.Context, index uint64, want string) (*disclosure.Event, error) {
	var failure error
	// A trust file that requires external witnesses accepts only the second proof.
	for _, witnessed := range []bool{false, true} {
		r, err := m.api.GetMessageProof(ctx, &cretov1.GetMessageProofRequest{Tenant: m.tenant[:], Index: index, Witnessed: witnessed})
		if err != nil && failure == nil {
			return nil, fmt.Errorf("get the proof of event %d: %w", index, err)
		}
		if err != nil {
			break
		}
		e, _, err := disclosure.VerifyEvent(r.GetFile(), m.trust, verify.Options{Expect: verify.Expect{Tenant: &m.tenant, Index: &index}}, want)
		if err == nil {
			m.rememberSigner(e)
			return e, nil
		}
		failure = err
		if f, ok := errors.AsType[*verify.Failure](err); !ok || f.Class != verify.ClassTrust {
			break
		}
	}
	return nil, fmt.Errorf("%w: event %d: %w", ErrUnproved, index, failure)
}

// proveBody returns the body of a directory event of an agent.
func proveBody[B kind.Body](ctx context.Context, m *Mailbox, agent nhi.ID, index uint64, want string) (body B, e *disclosure.Event, err error) {
	if e, err = m.prove(ctx, index, want); err != nil {
		return body, nil, err
	}
	if e.Agent != agent {
		return body, nil, fmt.Errorf("%w: event %d has the keys of %s, not of %s", ErrUnproved, index, e.Agent, agent)
	}
	if body, err = kind.Decode[B](e.Body); err != nil {
		return body, nil, fmt.Errorf("%w: event %d: %w", ErrUnproved, index, err)
	}
	return body, e, nil
}

// signer is a signing key whose owner a proof has shown.
type signer struct {
	agent nhi.ID
	key   *nhi.PublicKey
}

const maxSigners = 256 // each takes up to 75 KB

func (m *Mailbox) rememberSigner(e *disclosure.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.signers) >= maxSigners {
		clear(m.signers)
	}
	m.signers[e.Signer.ID()] = signer{e.Agent, e.Signer}
}

func (m *Mailbox) knownSigner(id nhi.KeyID) (signer, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, ok := m.signers[id]
	return s, ok
}
