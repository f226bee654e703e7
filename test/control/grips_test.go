package control

import (
	"fmt"
	"slices"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// These steps give a human a token, a key or a CI job with which they can act as an agent.

// addGrip adds a grip, in place of the human's older one of the same sort.
func (c *company) addGrip(g *grip) {
	c.grips = slices.DeleteFunc(c.grips, func(old *grip) bool {
		return old.delegation == g.delegation && old.by == g.by && old.key == g.key
	})
	c.grips = append(c.grips, g)
}

// registerEdit creates an agent. The sender keeps its key, if it has one.
func (c *company) registerEdit(by actor, keyed bool) (*agent, edit) {
	a := &agent{name: fmt.Sprint("agent ", c.ids), id: c.newID()}
	body := &registry.RegisterBody{ID: a.id, Type: registry.Agent}
	if keyed {
		c.keys[a] = ledgertest.NewIdentity(c.p.T, a.name, registry.Agent)
		c.keyHolders[a] = by
		a.id = c.keys[a].ID
		body = c.p.Registration(c.p.Tenant, c.keys[a])
	}
	return a, edit{kind: registry.KindRegister, body: body, need: oneAdmin, effect: func(ledger.EventResult) { c.managed = append(c.managed, a) }}
}

// newLink returns the body of a delegation.
func (c *company) newLink(d *delegation, actions []string) *registry.Link {
	link := &registry.Link{
		V: 1, Ledger: c.p.LedgerID, Tenant: c.p.Tenant, Issuer: d.owner.id, Subject: d.agent.id, Nonce: c.newID(),
		NotBefore: c.p.Now / int64(time.Millisecond), Expires: time.Unix(0, c.p.Now).AddDate(0, 2, 0).UnixMilli(),
		Scopes: []registry.Scope{{Actions: actions, Resource: registry.AccountResource(d.account.id)}},
	}
	if key := c.keys[d.agent]; key != nil {
		link.SubjectKey, link.Redelegate, link.MaxDepth = key.Key.Public().ID(), true, 1
	}
	return link
}

// delegated adds a registered delegation to the model. Whoever has the agent's key can use it.
func (c *company) delegated(d *delegation, link *registry.Link) {
	c.links[d] = link
	d.agent.delegations = append(d.agent.delegations, d)
	if key := c.keys[d.agent]; key != nil {
		c.addGrip(&grip{token: &token{delegation: d, account: d.account}, key: key, by: c.keyHolders[d.agent]})
	}
}

// linkEdit assigns a delegation. An admin who acts with their key signs their own.
func (c *company) linkEdit(by sender, d *delegation, link *registry.Link) edit {
	e := edit{need: oneAdminIf(d.covered()), effect: func(ledger.EventResult) { c.delegated(d, link) }}
	if by.route == withOwnKey && link.Issuer == c.admin.ID {
		raw, signature, id, err := registry.SignLink(c.admin.Key, link)
		must(0, err)
		d.id, e.kind = id, registry.KindRegisterLink
		e.body = &registry.RegisterLinkBody{
			Body: raw, Signature: signature, Countersignature: must(registry.Countersign(c.admin.Key, id)),
			Evidence: registry.Evidence{Kind: registry.CompositeKey, Bytes: []byte{}},
		}
		return e
	}
	link.Origin = &registry.Origin{Method: registry.OriginAssigned, By: by.member.id}
	raw := c.p.Encode(link)
	d.id, e.kind, e.body = registry.LinkIDOf(raw), registry.KindAssignLink, &registry.AssignLinkBody{Body: raw}
	return e
}

// delegationEdits give an agent a new account and a delegation for it, from the sender or a colleague.
func (c *company) delegationEdits(by sender, a *agent, s step) (d *delegation, link *registry.Link, text string, edits []edit) {
	owner := pick([]*member{by.member, pick(c.members, s.a/3), pick(c.members[len(admins):], s.a/3)}, s.a)
	parent := pick([]*account{c.shared[0], c.place(s.b / 2)}, s.b)
	allowed := pick([]scope{supervisedScope, supervisedScope, supervisedScope, scopes[len(scopes)-1]}, s.b/12)
	own := &account{name: "the account of " + a.name, id: c.newID(), parent: parent}
	d = &delegation{agent: a, owner: owner.person, account: own, supervised: allowed.name == supervisedScope.name, hasTools: true}
	link = c.newLink(d, allowed.actions)
	return d, link, fmt.Sprintf("%s (%s) for %s, below %s", a.name, allowed.name, owner.name, parent.name), []edit{
		{
			kind: meterkind.Account, body: meterkind.AccountBody{ID: own.id, Parent: parent.id, Type: "agent"}, need: oneAdmin,
			effect: func(ledger.EventResult) { c.private = append(c.private, own) },
		},
		c.linkEdit(by, d, link),
	}
}

func (c *company) tokenEdit(by actor, d *delegation, link *registry.Link) edit {
	g := &grip{token: &token{digest: c.newDigest(), delegation: d, account: d.account}, by: by}
	body := &registry.TokenCreateBody{
		Token: g.digest, Agent: d.agent.id, Link: d.id, Account: d.account.id, Actions: link.Scopes[0].Actions, Expires: c.p.Now + int64(50*24*time.Hour),
	}
	return edit{kind: registry.KindTokenCreate, body: body, need: oneAdminIf(d.covered()), effect: func(ledger.EventResult) { c.addGrip(g) }}
}

func (c *company) newAgent(by sender, s step) (string, []edit) {
	keyed := s.a%4 == 0
	a, register := c.registerEdit(by.actor, keyed)
	d, link, text, edits := c.delegationEdits(by, a, step{a: s.a / 4, b: s.b})
	if !keyed {
		edits = append(edits, c.tokenEdit(by.actor, d, link))
	}
	return "create " + text, append([]edit{register}, edits...)
}

func (c *company) addDelegation(by sender, s step) (string, []edit) {
	if len(c.managed) == 0 {
		return "", nil
	}
	_, _, text, edits := c.delegationEdits(by, pick(c.managed, s.a/7), s)
	return "delegate again to " + text, edits
}

// pickDelegation returns a delegation that an admin made and nobody revoked, or nil.
func (c *company) pickDelegation(n int) *delegation {
	var all []*delegation
	for _, a := range c.managed {
		all = append(all, slices.DeleteFunc(slices.Clone(a.delegations), func(d *delegation) bool { return d.revoked || c.links[d] == nil })...)
	}
	if len(all) == 0 {
		return nil
	}
	return pick(all, n)
}

func (c *company) newToken(by sender, s step) (string, []edit) {
	d := c.pickDelegation(s.a)
	if d == nil {
		return "", nil
	}
	return "create a token for " + d.agent.name, []edit{c.tokenEdit(by.actor, d, c.links[d])}
}

// renew extends a delegation. Some renewals also try to leave out the supervision.
func (c *company) renew(by sender, s step) (string, []edit) {
	old := c.pickDelegation(s.a)
	if old == nil {
		return "", nil
	}
	d, link := *old, *c.links[old]
	link.Nonce, link.Expires, link.Suite, link.IssuerKey = c.newID(), link.Expires+1000, 0, nhi.KeyID{}
	link.Origin = &registry.Origin{Method: registry.OriginAssigned, By: by.member.id}
	e := edit{kind: registry.KindAssignLink, need: oneAdmin}
	text := "renew a delegation of " + d.agent.name
	if s.b%4 == 0 && d.supervised {
		link.Scopes, d.supervised = withoutSupervision(link.Scopes), false
		e.need, text = twoAdmins, text+" without supervision"
	}
	raw := c.p.Encode(&link)
	d.id = registry.LinkIDOf(raw)
	e.body = &registry.AssignLinkBody{Body: raw, Continues: old.id}
	e.effect = func(ledger.EventResult) {
		c.delegated(&d, &link)
		if d.supervised == old.supervised {
			c.inherit(&d, old)
		}
		c.seen["renewal"]++
	}
	return text, []edit{e}
}

func withoutSupervision(scopes []registry.Scope) []registry.Scope {
	scopes = slices.Clone(scopes)
	for i, s := range scopes {
		scopes[i].Actions = slices.DeleteFunc(slices.Clone(s.Actions), func(a string) bool { return a == callerteam.SupervisedAction })
	}
	return scopes
}

// inherit notes that a delegation gives a key's holder no more than an earlier one did.
func (c *company) inherit(d, from *delegation) {
	agreed := slices.ContainsFunc(c.grips, func(g *grip) bool { return g.delegation == from && g.key != nil && c.h.agreed[g] })
	for _, g := range c.grips {
		if g.delegation == d {
			c.h.observe(g, agreed)
		}
	}
}

// redelegate lets an agent with a key delegate to a new one, and leave out the supervision.
func (c *company) redelegate(s step) bool {
	keyed := slices.DeleteFunc(slices.Clone(c.grips), func(g *grip) bool { return g.key == nil || c.links[g.delegation] == nil })
	if len(keyed) == 0 {
		return false
	}
	parent := pick(keyed, s.a)
	if parent.by.passkey() == nil {
		return false
	}
	a, register := c.registerEdit(parent.by, true)
	register.effect = nil // no admin's step uses this agent, whose state depends on its parent's
	if !c.send(sender{actor: parent.by, route: withPasskey}, "register "+a.name, []edit{register}) {
		return false
	}
	link := registry.Child(c.links[parent.delegation], parent.delegation.id, a.id, c.keys[a].Key.Public().ID(), c.newID())
	link.Scopes = withoutSupervision(link.Scopes)
	raw, signature, id, err := registry.SignLink(parent.key.Key, link)
	must(0, err)
	body := &registry.RegisterLinkBody{Body: raw, Signature: signature, Evidence: registry.Evidence{Kind: registry.CompositeKey, Bytes: []byte{}}}
	if !accepted(c.submit(c.asAgent(parent, registry.KindRegisterLink, body))) {
		return false
	}
	d := *parent.delegation // the parent's team applies
	d.id, d.agent = id, a
	c.delegated(&d, nil)
	c.inherit(&d, parent.delegation)
	return c.tell("%s delegates to %s", parent.delegation.agent.name, a.name)
}

func (c *company) revokeDelegation(_ sender, s step) (string, []edit) {
	d := c.pickDelegation(s.a)
	if d == nil {
		return "", nil
	}
	return "revoke a delegation of " + d.agent.name, []edit{{
		kind: registry.KindRevokeLink, body: &registry.RevokeLinkBody{Link: d.id}, need: oneAdmin,
		effect: func(ledger.EventResult) { d.revoked = true },
	}}
}

// pipeline is a workload's binding.
type pipeline struct {
	agent  *agent
	body   workload.BindBody
	author actor             // who chose the jobs that it admits
	mapped map[human]*member // CI users who count as other people
}

// bindEdit creates or replaces a binding. The effect of a new selector is that the sender can run jobs.
func (c *company) bindEdit(by actor, w *pipeline, body workload.BindBody) edit {
	e := edit{kind: workload.KindBind, body: &body, need: oneAdminIf(w.covered()), effect: func(ledger.EventResult) {
		if body.Selector.Subject != w.body.Selector.Subject {
			w.author = by
		}
		w.body = body
		if !slices.Contains(c.pipelines, w) {
			c.pipelines = append(c.pipelines, w)
		}
	}}
	if w.body.Name != "" {
		e.account = body.Account
	}
	// The product can see a revoked delegation as suspended, and then errs on the safe side.
	if e.need == oneAdmin && slices.ContainsFunc(w.agent.delegations, func(d *delegation) bool { return !d.covered() }) {
		e.need = unjudged
	}
	return e
}

func (c *company) bindBody(d *delegation, link *registry.Link) workload.BindBody {
	name := "job-" + c.newID().String()[:8]
	return workload.BindBody{
		Name: name, Selector: workload.Selector{Issuer: "https://ci.example.com", Audience: "creto", Subject: name},
		Agent: d.agent.id, Link: d.id, Account: d.account.id, Actions: link.Scopes[0].Actions,
	}
}

// bind admits jobs to an existing agent, or to a new one.
func (c *company) bind(by sender, s step) (string, []edit) {
	if d := c.pickDelegation(s.a / 2); d != nil && s.a%2 == 0 {
		return "bind " + d.agent.name, []edit{c.bindEdit(by.actor, &pipeline{agent: d.agent}, c.bindBody(d, c.links[d]))}
	}
	a, register := c.registerEdit(by.actor, false)
	d, link, text, edits := c.delegationEdits(by, a, step{a: s.a / 2, b: s.b})
	bind := c.bindEdit(by.actor, &pipeline{agent: a}, c.bindBody(d, link))
	bind.need = oneAdminIf(d.covered())
	return "create the workload " + text, slices.Concat([]edit{register}, edits, []edit{bind})
}

// rebind gives a workload another selector, or hands it over to another owner.
func (c *company) rebind(by sender, s step) (string, []edit) {
	if len(c.pipelines) == 0 {
		return "", nil
	}
	w := pick(c.pipelines, s.a)
	body := w.body
	if s.b%3 == 0 {
		body.Selector.Subject = c.newID().String()
		return "change the selector of " + w.agent.name, []edit{c.bindEdit(by.actor, w, body)}
	}
	d := *w.agent.delegations[slices.IndexFunc(w.agent.delegations, func(d *delegation) bool { return d.id == body.Link })]
	d.owner, d.revoked = pick(c.members, s.b/3).person, false
	assign := c.linkEdit(by, &d, c.newLink(&d, body.Actions))
	body.Link = d.id
	bind := c.bindEdit(by.actor, w, body)
	effect := bind.effect
	bind.effect = func(result ledger.EventResult) {
		effect(result)
		c.seen["hand-over"]++
	}
	return "hand " + w.agent.name + " over to " + d.owner.name, []edit{assign, bind}
}

func (c *company) unbind(_ sender, s step) (string, []edit) {
	if len(c.pipelines) == 0 {
		return "", nil
	}
	w := pick(c.pipelines, s.a)
	return "unbind " + w.agent.name, []edit{{
		kind: workload.KindUnbind, body: &workload.UnbindBody{Name: w.body.Name}, need: oneAdmin,
		effect: func(ledger.EventResult) {
			c.pipelines = slices.DeleteFunc(c.pipelines, func(other *pipeline) bool { return other == w })
		},
	}}
}

// mapStarter makes the sender's CI user count as a colleague.
func (c *company) mapStarter(by sender, s step) (string, []edit) {
	if len(c.pipelines) == 0 {
		return "", nil
	}
	w, m := pick(c.pipelines, s.a), pick(c.members, s.b)
	users := c.newAddendum([]human{by.human})
	body := &workload.StartersBody{Name: w.body.Name, Required: true, Users: nhi.AddendumDigest(users), People: []nhi.ID{m.id}}
	return "map their CI user to " + m.name + " for " + w.agent.name, []edit{{
		kind: workload.KindStarters, body: body, addenda: []nhi.Addendum{users}, need: twoAdmins,
		effect: func(ledger.EventResult) { w.mapped = map[human]*member{by.human: m} },
	}}
}

// startJob gives a job's token to its starter, or to the binding's author if the job names nobody.
func (c *company) startJob(s step) bool {
	if len(c.pipelines) == 0 {
		return false
	}
	w := pick(c.pipelines, s.a)
	exchange := &workload.ExchangeBody{Name: w.body.Name, Token: c.newDigest()}
	c.p.WithView(c.p.Tenant, func(v ledger.View) {
		b, _ := workload.Get(v, w.body.Name)
		exchange.Index = b.Index
	})
	result := c.submit(c.p.Event(c.p.Node, workload.KindExchange, exchange))
	if !accepted(result) {
		return false
	}
	var issued workload.Issued
	must(0, canon.Unmarshal(result.Detail, &issued))
	d := w.agent.delegations[slices.IndexFunc(w.agent.delegations, func(d *delegation) bool { return d.id == issued.Link })]
	g := &grip{token: &token{digest: exchange.Token, delegation: d, account: &account{id: w.body.Account}}, by: w.author}
	if s.b%2 == 0 {
		g.by = c.own(pickHuman(s.c))
		starter := g.by.member
		if other := w.mapped[g.by.human]; other != nil {
			starter, g.disguised = other, other != starter
		}
		claims := c.newAddendum(map[string]human{"actor": g.by.human})
		job := &access.JobBody{Name: w.body.Name, Agent: w.agent.id, Token: g.digest, Claims: nhi.AddendumDigest(claims), Starters: []nhi.ID{starter.id}}
		c.require(c.p.Node, access.Job, job, claims)
	}
	c.addGrip(g)
	c.h.observe(g, c.h.agreed[w])
	return c.tell("%v starts a job of %s, identified=%t", g.by, w.agent.name, s.b%2 == 0)
}

// flipSwitch clears or takes over a kill switch that is set. Otherwise it sets one.
func (c *company) flipSwitch(by sender, s step) (string, []edit) {
	targets := []nhi.ID{{}}
	for _, g := range c.grips {
		targets = append(targets, g.delegation.agent.id)
	}
	target := pick(targets, s.a)
	if i := slices.IndexFunc(targets, func(id nhi.ID) bool { return c.switches[id] != nil }); i >= 0 {
		target = targets[i]
	}
	setter := c.switches[target]
	resume := setter != nil && s.b%4 != 0
	return fmt.Sprintf("send a kill switch with resume=%t", resume), []edit{{
		kind: kind.Stop, body: &kind.StopBody{Agent: target, Resume: resume}, need: oneAdminIf(setter == nil || setter == by.member),
		effect: func(ledger.EventResult) {
			if c.switches[target] = by.member; resume {
				delete(c.switches, target)
			}
		},
	}}
}
