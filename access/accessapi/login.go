package accessapi

import (
	"context"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

// Login is one `creto login` of a person, with all its refreshes.
type Login struct {
	ID              nhi.Digest
	Issuer, Subject string
}

// CheckLogin returns a Refusal if a login has ended.
func (s *Service) CheckLogin(ctx context.Context, tenant nhi.ID, l Login) error {
	return s.cfg.Read(ctx, tenant, func(state State) error {
		if signin.LoginEnded(state.View, l.ID) {
			return &Refusal{"this login was logged out, or the identity provider refused it"}
		}
		return nil
	})
}

// TokenEnded reports whether a personal agent's token has lost its delegation, as after a change of
// groups or a suspension, or a role token one of its roles. It also does if the team's supervision has
// been turned on or off. A refresh then gets a new token, or the reason why there is none.
func (s *Service) TokenEnded(ctx context.Context, token string) (ended bool, err error) {
	tenant, id, ok := registry.ParseToken(token)
	if !ok {
		return false, nil
	}
	err = s.cfg.Read(ctx, tenant, func(state State) error {
		v := ledger.RegistryView(state.View)
		t, err := registry.ResolveToken(v, id, state.NextIndex())
		switch {
		case err != nil || !t.Short:
		case authn.RoleTokenRoles(t) != 0:
			lost := authn.RoleTokenRoles(t) &^ signin.LoginRoles(state.View, t.Agent)
			ended = lost != 0 || people.RefusedByProvider(state.View, t.Agent) ||
				people.SessionEnded(state.View, t.Agent, t.Created)
		default:
			chain, err := registry.ResolveChain(v, t.Link, state.NextIndex())
			ended = err != nil || supervisionChanged(state.View, t.Agent, chain)
		}
		return nil
	})
	return ended, err
}

// supervisionChanged reports whether a personal agent's delegation and its person's sign-in rule
// disagree about supervision.
func supervisionChanged(v ledger.View, agent nhi.ID, chain *registry.Chain) bool {
	person := signin.GetPerson(v, chain.Root)
	rule := signin.Rules(v).Find(person.Rule)
	if person.Agent != agent || rule == nil {
		return false
	}
	return signinrule.Supervised(rule) != (len(callerteam.SupervisedAccounts(chain.Links...)) > 0)
}

// EndLogin ends a login. If the provider refused it, the person's tokens and console sessions end
// too, and their decisions do not count until the provider confirms them again. The ledger
// defers that while another of their logins is in use.
func (s *Service) EndLogin(ctx context.Context, tenant nhi.ID, l Login, refused bool) error {
	b := &kind.EndLoginBody{Login: l.ID, Refused: refused}
	var live bool
	err := s.cfg.Read(ctx, tenant, func(state State) error {
		if !signin.LoginEnded(state.View, l.ID) {
			b.Human, live = people.Find(state.View, people.BySubject, oversightkind.SubjectDigest(tenant, l.Issuer, l.Subject))
		}
		return nil
	})
	if err == nil && live {
		_, err = s.submit(ctx, tenant, b)
	}
	return err
}
