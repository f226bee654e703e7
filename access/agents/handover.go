package agents

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// rotationTTL is the lifetime of the delegation under which an agent rotates its key.
const rotationTTL = 10 * time.Minute

// secondAdminWait is how long a handover can wait for a second admin: as long as the sender's login lasts.
const secondAdminWait = time.Hour

// KeyReplacedError reports that an agent cannot change owners because its key was rotated elsewhere.
type KeyReplacedError struct{ Agent, KeyFile string }

func (e *KeyReplacedError) Error() string {
	return fmt.Sprintf("agent %q cannot change owners: its key was rotated elsewhere, so %s is out of date and the previous owner still has access",
		e.Agent, e.KeyFile)
}

// ownerChanges reports whether a delegation from the issuer has another root than the agent's current one.
func (m *Manager) ownerChanges(ctx context.Context, p *Profile, old *registry.Link, from *issuer) (bool, error) {
	if from.link == nil {
		return old.Issuer != from.ID, nil
	}
	before, err := m.chain(ctx, p.Link[:])
	if err != nil {
		return false, err
	}
	after, err := m.chain(ctx, from.profile.Link[:])
	if err != nil {
		return false, err
	}
	return !bytes.Equal(before.GetLinks()[0].GetIssuer(), after.GetLinks()[0].GetIssuer()), nil
}

// handOver delegates to an agent for a new owner, rotates its key, and revokes all its other
// delegations and tokens and those of its sub-agents.
//
// A registrar cannot replace a key, so the agent does, which takes a valid delegation. The previous
// owner can use that delegation until the rotation, so it is revoked too and a second one follows.
func (m *Manager) handOver(ctx context.Context, authority *creto.Agent, from *issuer, p *Profile, scopes []registry.Scope, ttl time.Duration) error {
	if err := m.checkKey(ctx, p); err != nil {
		return err
	}
	// The first delegation saves the profile, so the next renewal finishes an interrupted handover.
	p.Handover = true
	firstTTL := rotationTTL
	if m.Authority.BeforeSecondAdmin != nil {
		firstTTL += secondAdminWait
	}
	if err := m.delegate(ctx, authority, from, p, scopes, firstTTL); err != nil {
		return err
	}
	err := m.revokeOthers(ctx, authority, p) // first, so that a later failure leaves no old access
	if err == nil {
		err = m.rotateKey(ctx, p)
	}
	if err == nil {
		err = m.delegate(ctx, authority, from, p, scopes, ttl)
	}
	if err == nil {
		err = m.revokeOthers(ctx, authority, p)
	}
	if err != nil {
		return fmt.Errorf("the handover of agent %q did not finish; renew it again by name: %w", p.Name, err)
	}
	p.Handover = false
	return m.Store.save(p)
}

// checkKey returns an error unless the store has the agent's current key.
func (m *Manager) checkKey(ctx context.Context, p *Profile) error {
	signer, err := readSigner(m.Store.KeyFile(p.Name))
	if err != nil {
		return err
	}
	r, err := m.identity(ctx, p.ID)
	if key := signer.Key.Public().ID(); err != nil || bytes.Equal(r.GetIdentity().GetKeyId(), key[:]) {
		return err
	}
	// Without the current key, this only installs the key of an interrupted rotation.
	err = m.rotateKey(ctx, p)
	if _, refused := errors.AsType[*suites.RefusedError](err); refused {
		return &KeyReplacedError{p.Name, m.Store.KeyFile(p.Name)}
	}
	return err
}

// rotateKey replaces the agent's key without overlap.
func (m *Manager) rotateKey(ctx context.Context, p *Profile) error {
	agent, err := m.connectAgent(ctx, p)
	if err != nil {
		return err
	}
	r := &suites.Rotation{Path: m.Store.KeyFile(p.Name), InDir: func(_ string, write func() error) error { return write() }}
	if r.Key, _, err = keyfile.Read(r.Path, nil); err != nil {
		return err
	}
	rotated, err := r.Run(ctx, m.Client, agent)
	if err != nil {
		return err
	}
	return os.Remove(rotated.OldFile)
}

func (m *Manager) connectAgent(ctx context.Context, p *Profile) (*creto.Agent, error) {
	signer, err := readSigner(m.Store.KeyFile(p.Name))
	if err != nil {
		return nil, err
	}
	return m.connect(ctx, signer, p.Link)
}

// revokeOthers revokes what the agent and its sub-agents can act with, except the stored credentials.
func (m *Manager) revokeOthers(ctx context.Context, authority *creto.Agent, p *Profile) error {
	held, err := m.credentials(ctx, p.ID, true)
	if err != nil {
		return err
	}
	if err := revokeLinks(ctx, authority, p.Link, held.GetLinkIds()); err != nil {
		return err
	}
	others := slices.DeleteFunc(held.GetTokens(), func(t *cretov1.Token) bool { return bytes.Equal(t.GetLinkId(), p.Link[:]) })
	if err := m.revokeTokens(ctx, change.SignedBy(authority), others); err != nil || len(held.GetOverlappingKeyIds()) == 0 {
		return err
	}
	agent, err := m.connectAgent(ctx, p)
	if err != nil {
		return err
	}
	for _, key := range held.GetOverlappingKeyIds() {
		b := registry.StatusBody{ID: p.ID, Reason: "handover"}
		copy(b.Key[:], key)
		if err := submit(ctx, agent, registry.KindRevoke, &b); err != nil {
			return fmt.Errorf("revoke key %x: %w", key, err)
		}
	}
	return nil
}
