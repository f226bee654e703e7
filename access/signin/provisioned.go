package signin

import (
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
)

// LinkProvisioned returns the writes that link a person whom SCIM created to their account. From
// then on the rules set their roles, as if sign-in had created them.
func LinkProvisioned(v ledger.View, human nhi.ID, subject nhi.Digest) []ledger.Write {
	entry, p := people.Get(v, human), GetPerson(v, human)
	entry.Subject, p.Created = subject, true
	return append(entry.Writes(v, human), setRow(personKey(human), p))
}

// EndAccess adds to d what ends the tokens and console sessions of a human's sign-ins for good.
func EndAccess(v ledger.View, ev *ledger.Event, at ledger.Stamp, human nhi.ID, d *ledger.Decision) {
	d.Writes = append(d.Writes, people.EndSessions(v, human))
	if p := GetPerson(v, human); !p.Agent.IsZero() {
		p.endTokens(v, at, ev.Agent, d)
		d.Writes = append(d.Writes, setRow(personKey(human), p))
	}
}

// RulesSetRoles reports whether a human has only the roles that a sign-in rule gave them.
func RulesSetRoles(v ledger.View, human nhi.ID) bool {
	return rulesSetRoles(v, human, GetPerson(v, human))
}

// ChangeGroups gives a linked person new groups and their rule, without a sign-in. It never refuses,
// because a removal must take effect: if the account cannot follow the rule, the tokens end.
func ChangeGroups(m *meter.Meter, v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.SCIMMemberBody) (d ledger.Decision) {
	if entry := people.Get(v, b.Human); !slices.Equal(entry.ClaimedGroups, b.Groups) {
		entry.ClaimedGroups, entry.ClaimIndex = b.Groups, v.NextIndex()
		d.Writes = entry.Writes(v, b.Human)
	}
	p := GetPerson(v, b.Human)
	old, rule := Rules(v).Find(p.Rule), Rules(v).Find(b.Rule)
	want, approverOnly := rolesOf(rule), b.Rule == "" && v.Active() >= level.ChainApprovers
	if approverOnly {
		want = memberIf(Approves(v, b.Groups))
	}
	if (p.Rule != b.Rule || approverOnly && p.Roles != want) && rulesSetRoles(v, b.Human, p) {
		p.Roles = want
		d.SetRoles, d.Bump = []ledger.RoleSetBody{{ID: b.Human, Roles: p.Roles.Roles()}}, ledger.BumpEntities
	}
	if p.Rule == b.Rule {
		if len(d.SetRoles) > 0 {
			d.Writes = append(d.Writes, setRow(personKey(b.Human), p))
		}
		return d
	}
	p.Rule = b.Rule
	followed := false
	if rule != nil && !p.Account.IsZero() && admitsMembers(v, rule.Account) {
		nextPerson, next := *p, d
		if followed = (handler{m}).followRule(v, ev, at, &nextPerson, rule, &next) == nil; followed {
			*p, d = nextPerson, next
		}
	}
	if !followed || old == nil || !slices.Equal(old.TokenActions(), rule.TokenActions()) {
		p.endTokens(v, at, ev.Agent, &d)
	}
	d.Writes = append(d.Writes, setRow(personKey(b.Human), p))
	return d
}
