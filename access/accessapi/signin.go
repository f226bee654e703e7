package accessapi

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

const maxEmail = 254 // bytes

// Person is what an identity provider has just said about somebody.
type Person struct {
	Issuer, Subject string
	Name            string // only a label
	Email, UserName string // like Name, they can hold a first sign-in but grant nothing
	Groups          []string
	Device          bool // signed in with a device code
	// Agent is zero if the person is present. For a refresh it is the Grant.Agent of their sign-in, so
	// that revoking the agent ends the sign-in for good.
	Agent nhi.ID

	Role        roles.Role // asks for a role token with only this role
	RoleRefresh bool       // the person is not present, and their sign-in has a role token
	NeedsAgent  bool       // the client has no use for a role token

	Login  nhi.Digest // the ID of the login that gets the token
	Server string     // set if an MCP client signs in for one server; see BindsClients
}

// Enroll creates the person if their groups have a rule or a role, or updates the groups and roles
// of one who exists. It gives them no agent.
func (s *Service) Enroll(ctx context.Context, tenant nhi.ID, p Person) (nhi.ID, error) {
	b, err := retryConflict(func() (*kind.PersonBody, error) { return s.recordPerson(ctx, tenant, p) })
	if err != nil {
		return nhi.ID{}, err
	}
	return b.Human, nil
}

// SignIn returns a token of the person's personal agent. It creates the person and the agent if
// needed. A person who asks for a role, or who has reading roles and no rule, gets a role token.
func (s *Service) SignIn(ctx context.Context, tenant nhi.ID, p Person) (*Grant, error) {
	person, err := retryConflict(func() (*kind.PersonBody, error) { return s.recordPerson(ctx, tenant, p) })
	if err != nil {
		return nil, err
	}
	switch hasRule := person.Rule != ""; {
	case hasRule && p.RoleRefresh:
		// From now on an agent may run with this person's login.
		return nil, &Refusal{"you have joined a team, so your login no longer has your reading roles; run `creto login` again"}
	case !hasRule && (p.NeedsAgent || !p.Agent.IsZero()):
		return nil, noRule(p)
	case !hasRule || p.Role != 0:
		return s.issueRoleToken(ctx, tenant, person.Human, p)
	}
	return s.issueToken(ctx, tenant, person.Human, p)
}

// Extend refreshes a login while the provider is unreachable. The person keeps the groups that were
// recorded last, so p has none.
func (s *Service) Extend(ctx context.Context, tenant nhi.ID, p Person) (*Grant, error) {
	var human nhi.ID
	err := s.cfg.Read(ctx, tenant, func(state State) error {
		var linked bool
		human, linked = people.Find(state.View, people.BySubject, oversightkind.SubjectDigest(tenant, p.Issuer, p.Subject))
		// A token would clear the refusal of another login.
		if !linked || people.RefusedByProvider(state.View, human) {
			return &Refusal{"the identity provider is unreachable, and has refused you before; try again when it is back"}
		}
		if people.RefusalDue(state.View, human) != 0 {
			return ErrUnconfirmed
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.issueToken(ctx, tenant, human, p)
}

// issueToken returns a token of a person's agent. The ledger refuses a person who has lost their access.
func (s *Service) issueToken(ctx context.Context, tenant, human nhi.ID, p Person) (*Grant, error) {
	g, err := retryConflict(func() (*Grant, error) { return s.ensureAgent(ctx, tenant, human, p) })
	if err != nil {
		return nil, err
	}
	if g.Token, err = registry.NewToken(rand.Reader, tenant); err != nil {
		return nil, err
	}
	detail, err := s.submit(ctx, tenant, &kind.TokenBody{
		Human: g.Person, Agent: g.Agent, Token: sha256.Sum256([]byte(g.Token)), Provider: p.Issuer, Device: p.Device, Refresh: !p.Agent.IsZero(),
		Login: p.Login, Server: p.Server,
	})
	if err != nil {
		return nil, err
	}
	var issued kind.Issued
	if err := canon.Unmarshal(detail, &issued); err != nil {
		return nil, fmt.Errorf("read the result of %s: %w", kind.Token, err)
	}
	g.Account, g.Link, g.Expires, g.Lifetime = issued.Account, issued.Link, time.Unix(0, issued.Expires), signin.TokenLifetime
	return g, nil
}

// retryConflict repeats a step that lost a race. The second attempt finds what the winner created.
func retryConflict[T any](step func() (T, error)) (T, error) {
	result, err := step()
	if errors.Is(err, errConflict) {
		return step()
	}
	return result, err
}

func noRule(p Person) error {
	if len(p.Groups) == 0 {
		return &Refusal{"the identity provider sent no groups for you, so no sign-in rule matches; ask a tenant admin to check the groups claim, or your groups in SCIM, or to invite you"}
	}
	const shown = 6 // the CLI prints 500 characters
	groups := fmt.Sprintf("%.48q", p.Groups[:min(len(p.Groups), shown)])
	if more := len(p.Groups) - shown; more > 0 {
		groups += fmt.Sprintf(" and %d more", more)
	}
	return &Refusal{"none of your groups has a sign-in rule: the identity provider sent " + groups + "; ask a tenant admin to add one, or to invite you"}
}

// recordPerson commits the provider's claims, unless the ledger has them already. It refuses without
// an event where it can, so that people without access cannot grow the log.
func (s *Service) recordPerson(ctx context.Context, tenant nhi.ID, p Person) (*kind.PersonBody, error) {
	b := &kind.PersonBody{Subject: oversightkind.SubjectDigest(tenant, p.Issuer, p.Subject)}
	var exists, current bool
	err := s.cfg.Read(ctx, tenant, func(state State) (err error) {
		v := state.View
		if rule := signin.Rules(v).Match(p.Groups); rule != nil {
			b.Rule = rule.Group
		} else {
			b.Approves = signin.TeamApprovedBy(v, p.Groups)
		}
		b.Human, exists = people.Find(v, people.BySubject, b.Subject)
		switch {
		case !exists && !signin.Admits(v, p.Groups):
			return noRule(p)
		case !exists:
		case people.Movable(v, b.Human):
			return heldRefusal(b.Human, people.Get(v, b.Human).HeldFor)
		case !people.Active(v, b.Human):
			return &Refusal{"your access is suspended or revoked; ask an administrator"}
		}
		if b.Groups, err = ChainGroups(v, p.Groups); err != nil {
			return err
		}
		current = exists && signin.IsCurrent(v, b)
		return nil
	})
	if err != nil || current {
		return b, err
	}
	var addenda []nhi.Addendum
	if !exists { // a first sign-in that matches nobody becomes a new person
		matches, err := s.SimilarPeople(ctx, tenant, p.UserName, p.Email, p.Name)
		if err != nil {
			return nil, err
		}
		b.Matches = matches[:min(len(matches), kind.MaxMatches)]
		if b.Human, err = nhi.NewID(rand.Reader); err != nil {
			return nil, err
		}
		name, err := s.freeName(ctx, tenant, personName(p.Name), b.Human)
		if err != nil {
			return nil, err
		}
		// Readers take the first addendum. Evidence takes the one with only the name.
		if p.Email != "" && len(p.Email) <= maxEmail {
			addenda = nameAddendum(names.Personal{Name: name, SignInEmail: p.Email})
		}
		addenda = append(addenda, nameAddendum(names.Personal{Name: name})...)

		// The person can be committed after the client has left, and must still be checked
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), holdTimeout)
		defer cancel()
	}
	switch _, err = s.submit(ctx, tenant, b, addenda...); {
	case err != nil:
	case len(b.Matches) > 0:
		return nil, heldRefusal(b.Human, b.Matches)
	case !exists:
		err = s.holdAfterRace(ctx, tenant, b.Subject, names.OnlyAddresses(p.Email, p.UserName))
	}
	return b, err
}

// ChainGroups returns the groups to record for approval chains: all that a chain could name, or, if
// those are too many, the ones that the policy or a team does name.
func ChainGroups(v ledger.View, claimed []string) ([]string, error) {
	groups := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(claimed))), func(g string) bool {
		return oversightkind.CheckGroups([]string{g}) != nil
	})
	if len(groups) <= oversightkind.MaxGroups {
		return groups, nil
	}
	named := make(map[string]bool)
	for _, g := range signin.GroupRoles(v).Groups {
		named[g.Group] = true
	}
	for _, rule := range signin.Rules(v).Rules { // so that doctor finds people with several teams
		named[rule.Group] = true
	}
	for _, chain := range oversight.CurrentPolicy(v).Chains {
		for _, step := range chain.Steps {
			for _, group := range step.Groups {
				named[group] = true
			}
		}
	}
	for _, account := range oversight.TeamAccounts(v) {
		if team := oversight.TeamOf(v, account); team != nil {
			for _, group := range team.Groups {
				named[group] = true
			}
		}
	}
	if groups = slices.DeleteFunc(groups, func(g string) bool { return !named[g] }); len(groups) > oversightkind.MaxGroups {
		return nil, &Refusal{fmt.Sprintf("you are in %d of the policy's groups; the limit is %d", len(groups), oversightkind.MaxGroups)}
	}
	return groups, nil
}

// ensureAgent returns a grant without its token.
func (s *Service) ensureAgent(ctx context.Context, tenant, human nhi.ID, p Person) (*Grant, error) {
	g := &Grant{Tenant: tenant, Person: human}
	var create bool
	err := s.cfg.Read(ctx, tenant, func(state State) error {
		person := signin.GetPerson(state.View, human)
		g.Agent, g.Account, create = person.Agent, person.Account, person.NeedsAgent(state.View)
		rules := signin.Rules(state.View)
		g.PersonName, g.AgentName, g.InferenceURL = state.Name(human), state.Name(person.Agent), rules.InferenceURL
		var notices []string
		if overlap := overlapNotice(state.View, rules, p.Groups); overlap != "" {
			notices = append(notices, overlap)
		}
		if rule := rules.Find(person.Rule); rule != nil {
			_, g.OwnLogin = oversight.OwnLoginTeam(state.View, rule.Account, meter.Ancestors)
			notices = append(notices, state.Limits(rule.Account)...)
		}
		g.Notice = strings.Join(notices, "; ")
		if !p.Agent.IsZero() && (create || p.Agent != person.Agent) {
			return &Refusal{"the personal agent of this sign-in is revoked; run `creto login` again"}
		}
		return checkClient(state, person, p)
	})
	if err != nil || !create {
		return g, err
	}
	if g.Agent, err = nhi.NewID(rand.Reader); err != nil {
		return nil, err
	}
	if g.Account.IsZero() {
		if g.Account, err = nhi.NewID(rand.Reader); err != nil {
			return nil, err
		}
	}
	if g.AgentName, err = s.freeName(ctx, tenant, agentName(g.PersonName), g.Agent); err != nil {
		return nil, err
	}
	_, err = s.submit(ctx, tenant, &kind.AgentBody{Human: human, Agent: g.Agent, Account: g.Account}, nameAddendum(names.Personal{Name: g.AgentName})...)
	return g, err
}

// overlapNotice tells a person with several teams that theirs is not the strictest. It is usually empty.
func overlapNotice(v ledger.View, rules *kind.RulesBody, groups []string) string {
	o, found := signinrule.FindOverlap(rules, groups, func(account nhi.ID) bool {
		team := oversight.TeamOf(v, account)
		return team != nil && team.Supervision == callerteam.Enforce
	})
	if !found {
		return ""
	}
	return fmt.Sprintf("your team is that of the group %.64q, whose supervision is %s, although your group %.64q has %s; "+
		"the first team in the list applies, so ask a tenant admin if that is wrong", o.Group, o.Supervision, o.StricterGroup, o.StricterSupervision)
}
