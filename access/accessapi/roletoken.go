package accessapi

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// issueRoleToken returns a token with the role that a person asks for, or else with all their
// reading roles. Its grant has no Expires.
func (s *Service) issueRoleToken(ctx context.Context, tenant, human nhi.ID, p Person) (*Grant, error) {
	g := &Grant{Tenant: tenant, Person: human, Lifetime: signin.TokenLifetime}
	err := s.cfg.Read(ctx, tenant, func(state State) (err error) {
		g.PersonName = state.Name(human)
		g.Roles, err = s.chooseRoles(state, human, p)
		return err
	})
	if err != nil {
		return nil, err
	}
	if g.Token, err = registry.NewToken(rand.Reader, tenant); err != nil {
		return nil, err
	}
	digest := sha256.Sum256([]byte(g.Token))
	var body kind.Body = &kind.RoleTokenBody{Human: human, Token: digest, Roles: g.Roles.Roles()}
	if roles.Sending.Has(p.Role) {
		sender := &kind.SenderTokenBody{Human: human, Token: digest, Role: p.Role}
		body, g.Roles = sender, sender.Roles()
	}
	if _, err := s.submit(ctx, tenant, body); err != nil {
		return nil, err
	}
	return g, nil
}

func (s *Service) chooseRoles(state State, human nhi.ID, p Person) (roles.Set, error) {
	held := signin.LoginRoles(state.View, human)
	senderRoles := held & roles.Sending
	if p.Role == 0 { // a login that refreshes gets only reading roles
		held &= roles.Reading
	}
	switch {
	case p.Role == 0 && held == 0 && senderRoles != 0:
		return 0, &Refusal{fmt.Sprintf("you are in no team, so you have no agent to log in with; run `creto login --role %s` with the same URL",
			senderRoles.Roles()[0])}
	case p.Role == 0 && held == 0 && signin.Approves(state.View, p.Groups):
		return 0, &Refusal{"you are in no team, so you have no agent to log in with; " +
			"to decide requests, sign in to the console at " + s.cfg.ConsoleURL}
	case p.Role == 0 && held == 0:
		return 0, noRule(p)
	case p.Role == 0:
		return held, nil
	case p.Role == roles.Billing && state.View.Active() < level.BillingLogins:
		return 0, &Refusal{fmt.Sprintf("a billing login requires feature level %d; ask an operator to finalize the upgrade", level.BillingLogins)}
	case p.Role == roles.Billing && !held.Has(p.Role):
		return 0, &Refusal{"you do not have the billing role; a tenant admin grants it on the console's People page"}
	case !held.Has(p.Role) && roles.Sending.Has(p.Role):
		return 0, &Refusal{fmt.Sprintf("you do not have the %s role; the set-up file lists who has it, under admins and proposers", p.Role)}
	case !held.Has(p.Role):
		return 0, &Refusal{fmt.Sprintf("you do not have the %s role; ask to join a group that grants it", p.Role)}
	}
	return roles.SetOf(p.Role), nil
}
