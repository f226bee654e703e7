package control

import (
	"slices"
	"time"

	changerequest "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// company is a run with three admins, whose steps go through passkeys and change requests.
type company struct {
	*run
	h     humans
	fault fault

	members     []*member // the admins first
	accounts    []*providerAccount
	invitations []*invitation
	held        [][2]*member // a sign-in, and the person whom it matches

	managed     []*agent // that admins have registered
	keyHolders  map[*agent]actor
	links       map[*delegation]*registry.Link
	grips       []*grip
	pipelines   []*pipeline
	switches    map[nhi.ID]*member // who set each kill switch
	grantors    map[*agent][]actor // of standing grants
	open        []*attempt
	unconfirmed []*halfConfirmed
}

// admins are the humans who start as admins. Only the first has a key.
var admins = []human{"ada", "bea", "cy"}

var adminRoles = []roles.Role{roles.TenantAdmin, roles.Approver, roles.Member}

// newCompany sets up a company in which every admin is covered and has one identity.
func newCompany(p *product, f fault) *company {
	c := &company{
		run: newRun(p, level.Supported), fault: f,
		h:          humans{policy: approvalPolicy{quorum: 1}, how: map[actor]string{}, doubled: map[human]bool{}, agreed: map[exposable]bool{}},
		keyHolders: map[*agent]actor{}, links: map[*delegation]*registry.Link{}, switches: map[nhi.ID]*member{}, grantors: map[*agent][]actor{},
	}
	c.require(p.Authority, changerequest.KindSettings, &changerequest.SettingsBody{Enabled: true})
	for i, name := range admins {
		id := c.admin.ID
		if i > 0 {
			id = c.newID()
			c.require(p.Authority, registry.KindRegister, &registry.RegisterBody{ID: id, Type: registry.Human})
		}
		m := c.newMember(string(name), id, name)
		m.admin = true
		c.require(p.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: adminRoles})
		invited := c.newInvitation(m)
		c.require(p.Authority, kind.Invite, invited.body())
		own := c.newProviderAccount(name, m)
		if !c.enroll(invited, name, own) || !c.logInWith(own) {
			panic(string(name) + " cannot sign in")
		}
	}
	for _, e := range c.employees {
		m := &member{employee: e, address: e.name + "@example.com", enrolled: true}
		c.members = append(c.members, m)
		c.accounts = append(c.accounts, &providerAccount{e.subject, e.holder, m})
	}
	c.require(p.Authority, kind.Publish, c.policyBody(c.h.policy))
	clear(c.seen)
	c.story = nil
	return c
}

// newMember adds an identity that stands for a human.
func (c *company) newMember(name string, id nhi.ID, of human) *member {
	m := &member{
		employee: &employee{person: &person{name: name, id: id, holder: of}, groups: []string{"engineering", everyone}},
		address:  name + "@example.com",
	}
	c.members = append(c.members, m)
	return m
}

// memberOf returns the member with an ID, or nil.
func (c *company) memberOf(id nhi.ID) *member {
	if i := slices.IndexFunc(c.members, func(m *member) bool { return m.id == id }); i >= 0 {
		return c.members[i]
	}
	return nil
}

// own returns a human with their first identity.
func (c *company) own(h human) actor {
	return actor{h, c.members[slices.IndexFunc(c.members, func(m *member) bool { return m.holder == h })]}
}

// pickHuman prefers the first admin, so that one human's steps add up.
func pickHuman(n int) human {
	return pick([]human{"ada", "ada", "ada", "ada", "ada", "bea", "bea", "ines"}, n)
}

// actorsOf returns each person as whom a human can sign in.
func (c *company) actorsOf(h human) (actors []actor) {
	linked := map[*member]bool{}
	for _, account := range c.accounts {
		if account.holder == h {
			linked[c.personOf(account)] = true
		}
	}
	for _, m := range c.members {
		if a := (actor{h, m}); linked[m] || a.passkey() != nil {
			actors = append(actors, a)
		}
	}
	return actors
}

// report ends the sequence with a mismatch, unless a fault looks for another kind.
func (c *company) report(found *mismatch) {
	if found != nil && (c.fault.want == "" || c.fault.want == found.kind) {
		panic(found)
	}
}

// observe tells the oracle that the state has changed.
func (c *company) observe(agreed bool) {
	for _, g := range c.grips {
		c.h.observe(g, agreed)
	}
	for _, w := range c.pipelines {
		c.h.observe(w, agreed)
	}
}

// wait lets confirmations, logins or requests for a second admin expire.
func (c *company) wait(s step) bool {
	d := pick([]time.Duration{5 * time.Minute, 20 * time.Minute, 3 * time.Hour, 8 * 24 * time.Hour}, s.a)
	c.p.Advance(d)
	c.p.Certify()
	c.p.Tick()
	return c.tell("wait %s", d)
}
