package agents

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/nhi"
)

// HandOverWorkload gives a workload's agent a delegation from another owner, on the terms of its current one, and a
// token under it. If the current one has expired, the new one lasts as long as it did. The earlier
// owner's delegations stay.
func (m *Manager) HandOverWorkload(ctx context.Context, to change.Submitter, info Info, owner nhi.ID) (*Issued, error) {
	if err := cmp.Or(info.CheckRenewable(), m.checkAssignable(ctx, owner)); err != nil {
		return nil, err
	}
	p, err := m.remoteProfile(ctx, info, "")
	if err != nil {
		return nil, err
	}
	old, _, err := m.link(ctx, p.Link)
	if err != nil {
		return nil, err
	}
	if err := m.checkDeputyScopes(old.Scopes); err != nil {
		return nil, fmt.Errorf("hand over %s: %w", info.Name, err)
	}
	now, err := m.now(ctx)
	if err != nil {
		return nil, err
	}
	terms := *old
	terms.Issuer = owner
	from := &issuer{Signer: Signer{ID: owner}, terms: &terms}
	link, err := m.newLink(ctx, old.Ledger, from, p, time.Duration(old.Expires-old.NotBefore)*time.Millisecond-time.Minute)
	if err != nil {
		return nil, err
	}
	if time.UnixMilli(old.Expires).After(time.Unix(0, now).Add(time.Hour)) {
		link.Expires = old.Expires
	}
	return m.assign(ctx, to, from, p, link)
}

// OwnerOf returns the person at the root of a delegation's chain.
func (m *Manager) OwnerOf(ctx context.Context, link []byte) (nhi.ID, error) {
	chain, err := m.chain(ctx, link)
	if err != nil {
		return nhi.ID{}, err
	}
	return nhi.ID(chain.GetLinks()[0].GetIssuer()), nil
}
