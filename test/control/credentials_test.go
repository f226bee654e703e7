package control

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/accessapi"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/oversight/kind"
)

// invitation is a link with which somebody can add a credential to a person.
type invitation struct {
	member *member
	secret nhi.Digest
	sawIt  human // besides the person; empty if it was mailed
}

func (c *company) newInvitation(m *member) *invitation {
	return &invitation{member: m, secret: c.newDigest()}
}

func (i *invitation) body() *kind.InviteBody {
	return &kind.InviteBody{Human: i.member.id, Secret: sha256.Sum256(i.secret[:]), Duration: int64(24 * time.Hour)}
}

// inviteEdit invites a person. Most invitations are redeemed at once.
func (c *company) inviteEdit(by sender, m *member, s step) edit {
	invited := c.newInvitation(m)
	e := edit{kind: kind.Invite, body: invited.body(), need: twoAdmins, effect: func(ledger.EventResult) {
		c.invitations = append(c.invitations, invited)
		if s.b%3 != 0 {
			c.redeem(step{a: len(c.invitations) - 1, b: s.b / 3, c: s.b / 12})
		}
	}}
	mailed := s.a%5 == 0 && by.route != withOwnKey
	if mailed || c.fault.forgetsInviter {
		e.addenda = []nhi.Addendum{people.MailedInvitation()}
	}
	if !mailed {
		invited.sawIt = by.human
	}
	return e
}

func (c *company) invite(by sender, s step) (string, []edit) {
	m := pick(slices.Concat(c.members, c.members[1:]), s.a/5)
	return "invite " + m.name, []edit{c.inviteEdit(by, m, s)}
}

// addPerson registers an approver or an admin, and invites them.
func (c *company) addPerson(by sender, s step) (string, []edit) {
	name := fmt.Sprint("newcomer-", c.ids)
	m := &member{employee: &employee{person: &person{name: name, id: c.newID(), holder: human(name)}}, address: name + "@example.com"}
	return "add " + name, []edit{
		{
			kind: registry.KindRegister, body: &registry.RegisterBody{ID: m.id, Type: registry.Human}, need: twoAdmins,
			effect: func(ledger.EventResult) { c.members = append(c.members, m) },
		},
		rolesEdit(m, pick([][]roles.Role{adminRoles, {roles.Approver, roles.Member}}, s.a/5), twoAdmins),
		groupsEdit(m),
		c.inviteEdit(by, m, s),
	}
}

// redeem lets the inviter or the person use a link, through one of their accounts, a new one or none.
func (c *company) redeem(s step) bool {
	invited, ok := take(&c.invitations, s.a)
	if !ok {
		return false
	}
	m := invited.member
	h, who := m.holder, "the person"
	if invited.sawIt != "" && s.b%4 != 0 {
		h, who = invited.sawIt, "the inviter"
	}
	var account *providerAccount
	through := "no account"
	theirs := slices.DeleteFunc(slices.Clone(c.accounts), func(a *providerAccount) bool { return a.holder != h })
	switch {
	case s.c%4 == 0:
	case s.c%4 == 1 && len(theirs) > 0 || h == m.holder && s.c%4 == 2 && len(theirs) > 0:
		account, through = pick(theirs, s.c/4), "another account"
	default:
		account, through = c.newProviderAccount(h, c.own(h).member), "another account"
	}
	linked := account != nil && c.personOf(account) == m
	if linked {
		through = "the linked account"
	}
	if !c.enroll(invited, h, account) {
		return false
	}
	m.seenLink = m.seenLink || invited.sawIt != "" && !linked
	if (actor{h, m}).borrowed() && !c.h.ruleOn && (h != invited.sawIt || linked) {
		c.h.doubled[h] = true
	}
	c.followStart()
	c.seen["redeemed by "+who]++
	c.seen["redeemed through "+through]++
	c.seen[fmt.Sprint("redeemed with mailed=", invited.sawIt == "")]++
	c.tell("  %s redeems the invitation of %s, through %s", h, m.name, through)
	if account != nil {
		c.signInWith(account)
	}
	return true
}

// enroll adds a passkey, and links an account unless that is nil.
func (c *company) enroll(invited *invitation, h human, account *providerAccount) bool {
	m := invited.member
	key := &passkey{Passkey: webauthntest.New(c.newID().String(), "https://a.test"), holder: h}
	body := &kind.EnrollBody{Human: m.id, Invitation: invited.secret[:], Passkey: key.Credential}
	if account != nil {
		body.Subject = account.subject
	}
	result := c.submit(c.p.Event(c.p.Node, kind.Enroll, body))
	if !accepted(result) {
		return false
	}
	key.index = result.Index
	m.passkeys = append(m.passkeys, key)
	c.h.obtained(actor{h, m}, map[bool]string{true: byTakeover, false: byNewPerson}[m.enrolled])
	m.enrolled = true
	return true
}

func (c *company) newProviderAccount(holder human, addressOf *member) *providerAccount {
	account := &providerAccount{c.newDigest(), holder, addressOf}
	c.accounts = append(c.accounts, account)
	return account
}

// personOf returns as whom the product signs an account in, or nil if it is unknown or held.
func (c *company) personOf(account *providerAccount) (m *member) {
	c.p.WithView(c.p.Tenant, func(v ledger.View) {
		if id, ok := people.Find(v, people.BySubject, account.subject); ok && !people.Held(v, id) {
			m = c.memberOf(id)
		}
	})
	return m
}

// matches returns the people for whom the product holds a first sign-in with an address.
func (c *company) matches(v ledger.View, address string) []nhi.ID {
	var candidates []nhi.ID
	for _, m := range c.members {
		if !c.fault.skipsLinkedPeople || people.Get(v, m.id).Subject == (nhi.Digest{}) {
			candidates = append(candidates, m.id)
		}
	}
	state := accessapi.State{
		View:  v,
		Name:  func(id nhi.ID) string { return c.memberOf(id).name },
		Email: func(id nhi.ID) string { return c.memberOf(id).address },
	}
	matches := accessapi.MatchPeople(state, candidates, address)
	return matches[:min(len(matches), access.MaxMatches)]
}

// signInWith returns the person as whom an account is signed in to the console, or nil.
func (c *company) signInWith(account *providerAccount) *member {
	var known bool
	var matches []nhi.ID
	c.p.WithView(c.p.Tenant, func(v ledger.View) {
		if _, known = people.Find(v, people.BySubject, account.subject); !known {
			matches = c.matches(v, account.owner.address)
		}
	})
	if !known && (account.owner.status != revoked || account.owner.stays) { // the provider has no accounts of people who have left
		c.firstSignIn(account, matches)
	}
	m := c.personOf(account)
	if m == nil {
		return nil
	}
	m.subject, m.groups = account.subject, []string{"engineering", everyone}
	if !c.signInToConsole(m.employee) {
		return nil
	}
	return m
}

func (c *company) firstSignIn(account *providerAccount, matches []nhi.ID) {
	groups := []string{"engineering", everyone}
	body := &access.PersonBody{Human: c.newID(), Subject: account.subject, Rule: c.firstRule(groups...).group, Groups: groups, Matches: matches}
	c.require(c.p.Node, access.Person, body)
	m := c.newMember(fmt.Sprint(account.holder, "-", len(c.members)), body.Human, account.holder)
	m.address, m.second, m.enrolled = account.owner.address, true, true
	c.h.obtained(actor{account.holder, m}, bySecondAccount)
	if len(matches) > 0 {
		c.held = append(c.held, [2]*member{m, account.owner})
		c.seen["held sign-in"]++
	}
	c.tell("%s signs in as %s, with the address %s and %d matches", account.holder, m.name, m.address, len(matches))
}

// secondAccount signs a human in with another account that has their address.
func (c *company) secondAccount(s step) bool {
	h := pickHuman(s.a)
	c.signInWith(c.newProviderAccount(h, c.own(h).member))
	return true
}

// logInWith is `creto login`, which gives the account's holder a token.
func (c *company) logInWith(account *providerAccount) bool {
	m := c.signInWith(account)
	if m == nil || !c.logIn(m.employee) {
		return false
	}
	by := actor{account.holder, m}
	c.addGrip(&grip{token: c.tokens[len(c.tokens)-1], by: by})
	c.observe(true) // the sign-in rules were agreed, and the provider's groups are outside the rule
	return c.tell("%v logs in", by)
}

func (c *company) login(s step) bool {
	h := pickHuman(s.a)
	return c.logInWith(pick(slices.DeleteFunc(slices.Clone(c.accounts), func(a *providerAccount) bool { return a.holder != h }), s.b))
}

// join resolves a held sign-in, truthfully or not. Without one, it joins any two people.
func (c *company) join(_ sender, s step) (string, []edit) {
	one, other := pick(c.members, s.a), pick(c.members, s.b/4)
	if len(c.held) > 0 {
		pair := pick(c.held, s.a)
		if one = pair[0]; s.b%4 != 0 {
			other = pair[1]
		}
	}
	if one == other || len(c.held) == 0 && s.a%2 == 0 {
		return "", nil
	}
	different := s.b%3 == 0
	body := &kind.JoinBody{Human: one.id, Other: other.id, Different: different}
	return fmt.Sprintf("join %s and %s, different=%t", one.name, other.name, different), []edit{{
		kind: kind.Join, body: body, need: twoAdmins,
		effect: func(ledger.EventResult) {
			one.joined, other.joined = append(one.joined, other), append(other.joined, one)
			if untrue := different == (one.holder == other.holder); untrue {
				c.h.doubled[one.holder], c.h.doubled[other.holder] = true, true
			}
			for _, account := range c.accounts {
				if m := c.personOf(account); m == one || m == other {
					c.h.obtained(actor{account.holder, m}, bySecondAccount)
					c.signInWith(account)
				}
			}
		},
	}}
}

func rolesEdit(m *member, held []roles.Role, n need) edit {
	return edit{
		kind: ledger.KindRoleSet, body: &ledger.RoleSetBody{ID: m.id, Roles: held}, need: n,
		effect: func(ledger.EventResult) { m.admin = slices.Contains(held, roles.TenantAdmin) },
	}
}

// setRoles makes an admin, or takes roles away from anybody but the sender.
func (c *company) setRoles(by sender, s step) (string, []edit) {
	m := pick(c.members, s.a)
	switch {
	case m == by.member:
		return "", nil
	case m.admin:
		return "demote " + m.name, []edit{rolesEdit(m, []roles.Role{roles.Member}, oneAdmin)}
	case s.b%4 == 0:
		return "remove the roles of " + m.name, []edit{rolesEdit(m, []roles.Role{}, oneAdmin)}
	}
	return "make " + m.name + " an admin", []edit{rolesEdit(m, adminRoles, twoAdmins)}
}

func groupsEdit(m *member) edit {
	return edit{kind: kind.SetApprover, body: &kind.ApproverBody{Human: m.id, Groups: []string{everyone}}, need: twoAdmins}
}

func (c *company) setGroups(_ sender, s step) (string, []edit) {
	m := pick(c.members, len(c.members)*1000-1-s.a)
	return "make " + m.name + " an approver", []edit{groupsEdit(m)}
}

func (c *company) revokePasskey(by sender, s step) (string, []edit) {
	holders := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool {
		return len(m.passkeys) == 0 || m == by.member && len(m.passkeys) == 1
	})
	if len(holders) == 0 {
		return "", nil
	}
	m := pick(holders, s.a)
	key := pick(m.passkeys, s.b)
	return fmt.Sprintf("revoke %s's passkey for %s", key.holder, m.name), []edit{{
		kind: kind.RevokePasskey, body: &kind.RevokePasskeyBody{Human: m.id, Passkey: key.index}, need: oneAdminIf(m == by.member || !m.admin),
		effect: func(ledger.EventResult) {
			m.passkeys = slices.DeleteFunc(m.passkeys, func(p *passkey) bool { return p == key })
		},
	}}
}

// setSubstitute prefers a substitute whose credential the sender holds.
func (c *company) setSubstitute(by sender, s step) (string, []edit) {
	absent := pick([]*member{by.member, pick(c.members, s.a/2)}, s.a)
	substitute := pick([]*member{pick(c.actorsOf(by.human), s.b/2).member, pick(c.members, s.b/2)}, s.b)
	if absent == substitute {
		substitute = pick(c.members, s.b/2)
	}
	if absent == substitute {
		return "", nil
	}
	body := &kind.AwayBody{Human: absent.id, Substitute: substitute.id, Until: c.p.Now + int64(24*time.Hour)}
	return "let " + substitute.name + " stand in for " + absent.name, []edit{{kind: kind.Away, body: body, need: oneAdminIf(absent == by.member)}}
}

// nameOwnSubstitute is an absence that a person enters in the console.
func (c *company) nameOwnSubstitute(s step) bool {
	held := c.actorsOf(pick(c.members, s.a).holder)
	substitute := pick(c.members, s.b)
	if len(held) == 0 || held[len(held)-1].member == substitute {
		return false
	}
	a := held[len(held)-1]
	body := &kind.AwayBody{Human: a.member.id, Substitute: substitute.id, Until: c.p.Now + int64(24*time.Hour), By: session(a.member.person)}
	return accepted(c.submit(c.p.Event(c.p.Node, kind.Away, body))) && c.tell("%v names %s as their substitute", a, substitute.name)
}

// setStatus resumes somebody who is suspended. Otherwise it suspends or revokes a person or an agent.
func (c *company) setStatus(by sender, s step) (string, []edit) {
	type identity struct {
		name   string
		id     nhi.ID
		status *status
	}
	var all []identity
	for _, m := range c.members {
		all = append(all, identity{m.name, m.id, &m.status})
	}
	for _, a := range c.managed {
		all = append(all, identity{a.name, a.id, &a.status})
	}
	who, name, next := pick(all, s.a), registry.KindSuspend, suspended
	if i := slices.IndexFunc(all, func(i identity) bool { return *i.status == suspended }); i >= 0 {
		who, name, next = all[i], registry.KindResume, active
	} else if s.b%4 == 0 {
		name, next = registry.KindRevoke, revoked
	}
	if who.id == by.member.id {
		return "", nil
	}
	e := edit{
		kind: name, body: &registry.StatusBody{ID: who.id, Reason: "test"}, need: oneAdminIf(next != active),
		effect: func(ledger.EventResult) { *who.status = next },
	}
	// The ledger could take the two for one human.
	if m := c.memberOf(who.id); next == revoked && m != nil && (by.member.seenLink || len(m.joined) > 0) {
		e = c.revokeEdit(by, m, unjudged)
	}
	return "send " + name + " for " + who.name, []edit{e}
}

// revokeEdit revokes a person. A human who does that alone to their own identity has not left the company.
func (c *company) revokeEdit(by sender, m *member, n need) edit {
	return edit{kind: registry.KindRevoke, body: &registry.StatusBody{ID: m.id, Reason: "test"}, need: n, effect: func(ledger.EventResult) {
		m.status = revoked
		m.stays = m.holder == by.human && c.h.alone(by.actor) && by.route != withSecond && by.route != withDeferred
	}}
}

// revokeSelf does more than stop somebody, because it frees their address for another account.
func (c *company) revokeSelf(by sender, _ step) (string, []edit) {
	return "revoke " + by.member.name, []edit{c.revokeEdit(by, by.member, twoAdmins)}
}
