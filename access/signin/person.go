package signin

import (
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

const inactive = "your access is suspended or revoked; ask an administrator"

// IsCurrent reports whether an event with this body would change nothing about an existing person.
func IsCurrent(v ledger.View, b *kind.PersonBody) bool {
	p := GetPerson(v, b.Human)
	return p.Rule == b.Rule && slices.Equal(people.Get(v, b.Human).ClaimedGroups, b.Groups) &&
		(!rulesSetRoles(v, b.Human, p) || p.Roles == rolesOf(Rules(v).Find(b.Rule))|approverRoles(v, b))
}

// rulesSetRoles reports whether sign-in created the person, and no administrator has changed their
// roles since.
func rulesSetRoles(v ledger.View, human nhi.ID, p *Person) bool {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), human, v.NextIndex())
	return err == nil && p.Created && ledger.RolesOf(v, who) == p.Roles
}

func rolesOf(rule *kind.Rule) roles.Set {
	if rule == nil {
		return 0
	}
	return roles.SetOf(rule.Roles...)
}

// aboveLevel reports whether a body has a field that the active feature level lacks.
func aboveLevel(v ledger.View, body kind.Body) bool {
	if b, ok := body.(*kind.RulesBody); ok {
		hasAlerts := slices.ContainsFunc(b.Budgets, func(b kind.Budget) bool { return b.Alert })
		return hasAlerts && v.Active() < level.SelfService || b.Base != (nhi.Digest{}) && v.Active() < level.RulesBase
	}
	if b, ok := body.(*kind.TokenBody); ok {
		if b.Server != "" {
			return v.Active() < level.MCPAuthority
		}
		return b.Login != (nhi.Digest{}) && v.Active() < level.ExpiredLogins
	}
	if b, ok := body.(*kind.SenderTokenBody); ok {
		return b.Role == roles.Billing && v.Active() < level.BillingLogins
	}
	b, ok := body.(*kind.PersonBody)
	return ok && (len(b.Matches) > 0 && v.Active() < level.JoinedPeople || !b.Approves.IsZero() && v.Active() < level.Teams)
}

// checkLevel refuses such a body at the edge, as a binary without the field does.
func checkLevel(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
	if body, err := kind.Decode(ev.Kind, ev.Body); err == nil && aboveLevel(v, body) {
		return errors.New("held sign-ins, approvers without a rule, alerts on personal budgets, a base version of the rules, " +
			"billing logins and tokens for one MCP server or login require a higher feature level")
	}
	return nil
}

func setPerson(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.PersonBody) (d ledger.Decision) {
	rule := Rules(v).Find(b.Rule)
	known, exists := people.Find(v, people.BySubject, b.Subject)
	p := GetPerson(v, b.Human)
	holdsExisting := exists && len(b.Matches) > 0 && v.Active() >= level.OneVote
	switch {
	case exists && known != b.Human:
		return refuse(verify.OutcomeConflict, "this account at the identity provider is linked to another person")
	case exists && !people.Active(v, b.Human):
		return refuse(verify.OutcomeUnauthorized, inactive)
	case holdsExisting && !slices.Equal(HoldableFor(v, b.Human, b.Matches), b.Matches):
		return refuse(verify.OutcomeConflict, "a matching person was held or resolved in the meantime")
	case rule == nil && (b.Rule != "" || !exists && GroupRoles(v).Of(b.Groups)|approverRoles(v, b) == 0):
		return refuse(verify.OutcomeUnauthorized, noRule)
	case !exists:
		writes, err := registry.RegisterWithoutKey(ledger.RegistryEnv(v, at.Time), b.Human, registry.Human)
		if err != nil {
			return ledger.RegistryRefusal(err)
		}
		d.Writes, p.Created = ledger.RegistryWrites(writes...), true
	}
	entry := people.Get(v, b.Human)
	if holdsExisting {
		d.Writes = append(d.Writes, people.EndSessions(v, b.Human))
		if !p.Agent.IsZero() {
			p.endTokens(v, at, ev.Agent, &d)
		}
	}
	if holdsExisting || !exists && len(b.Matches) > 0 { // a held person gets nothing from the rule or the claims
		entry.HeldFor, rule, b = b.Matches, nil, &kind.PersonBody{Human: b.Human, Subject: b.Subject}
	}
	if !exists || rulesSetRoles(v, b.Human, p) {
		p.Roles = rolesOf(rule) | approverRoles(v, b)
		d.SetRoles = []ledger.RoleSetBody{{ID: b.Human, Roles: p.Roles.Roles()}}
		d.Bump = ledger.BumpEntities // policies can read roles
	}
	p.Rule = b.Rule
	entry.Subject = b.Subject
	if !slices.Equal(entry.ClaimedGroups, b.Groups) {
		entry.ClaimedGroups, entry.ClaimIndex = b.Groups, v.NextIndex()
	}
	d.Writes = slices.Concat(d.Writes, entry.Writes(v, b.Human), []ledger.Write{setRow(personKey(b.Human), p)})
	return d
}
