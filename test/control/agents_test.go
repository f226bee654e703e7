package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// token is an agent's credential.
type token struct {
	digest     nhi.Digest
	delegation *delegation
	account    *account // that it charges: the delegation's, or one below it
	holder     human
}

// keep adds a token, in place of an older one for the same delegation and account.
func (r *run) keep(t *token) {
	r.tokens = slices.DeleteFunc(r.tokens, func(old *token) bool { return old.delegation == t.delegation && old.account == t.account })
	r.tokens = append(r.tokens, t)
}

// scope is what a delegation allows.
type scope struct {
	name    string
	actions []string
}

var (
	supervisedScope = scope{"supervised", slices.Sorted(slices.Values(append(agents.SupervisedActions(), "inference.*")))}

	scopes = []scope{
		supervisedScope,
		supervisedScope,
		supervisedScope,
		{"unsupervised", []string{"inference.*"}},
		{"unsupervised, with tools", slices.DeleteFunc(slices.Clone(supervisedScope.actions), func(action string) bool {
			return action == callerteam.SupervisedAction
		})},
	}
)

func (r *run) register(prefix string) *agent {
	name := fmt.Sprint(prefix, " ", len(r.keys)+1)
	key := ledgertest.NewIdentity(r.p.T, name, registry.Agent)
	r.require(r.admin, registry.KindRegister, r.p.Registration(r.p.Tenant, key))
	a := &agent{name: name, id: key.ID}
	r.keys[a] = key
	r.o.agents = append(r.o.agents, a)
	return a
}

// delegate gives an agent a delegation for a new account. It returns nil if the product refuses.
func (r *run) delegate(a *agent, s step) (d *delegation, actions []string) {
	owner := pick(r.people, s.a)
	allowed := pick(scopes, s.c)
	own := r.newAccount("the account of "+a.name, "agent", r.place(s.b))
	r.private = append(r.private, own)
	link := &registry.Link{
		V: 1, Ledger: r.p.LedgerID, Tenant: r.p.Tenant, Issuer: owner.id, Subject: a.id, SubjectKey: r.keys[a].Key.Public().ID(), Nonce: r.newID(),
		NotBefore: r.p.Now / int64(time.Millisecond), Expires: time.Unix(0, r.p.Now).AddDate(0, 2, 0).UnixMilli(),
		Scopes: []registry.Scope{{Actions: allowed.actions, Resource: registry.AccountResource(own.id)}},
	}
	by, name, body := r.linkEvent(link)
	r.change(by, name, body, func(result ledger.EventResult) {
		var registered registry.RegisteredLink
		must(0, canon.Unmarshal(result.Detail, &registered))
		d = &delegation{
			id: registered.Link, agent: a, owner: owner, account: own, expires: link.Expires * int64(time.Millisecond),
			supervised: allowed.name == supervisedScope.name, hasTools: slices.Contains(allowed.actions, kind.Request),
		}
		a.delegations = append(a.delegations, d)
		r.tell("%s delegates to %s (%s), below %s", owner.name, a.name, allowed.name, own.parent.name)
	})
	return d, allowed.actions
}

// linkEvent returns the event that creates a delegation. The admin signs their own, and assigns those
// of people without a key.
func (r *run) linkEvent(link *registry.Link) (by *ledgertest.Identity, name string, body any) {
	if link.Issuer != r.admin.ID {
		link.Origin = &registry.Origin{Method: registry.OriginAssigned, By: r.admin.ID}
		return r.admin, registry.KindAssignLink, &registry.AssignLinkBody{Body: r.p.Encode(link)}
	}
	raw, signature, id, err := registry.SignLink(r.admin.Key, link)
	must(0, err)
	return r.p.Authority, registry.KindRegisterLink, &registry.RegisterLinkBody{
		Body: raw, Signature: signature, Countersignature: must(registry.Countersign(r.p.Authority.Key, id)),
		Evidence: registry.Evidence{Kind: registry.CompositeKey, Bytes: []byte{}},
	}
}

// issueToken hands a token to a new delegation's owner. Some tokens charge a sub-account.
func (r *run) issueToken(a *agent, s step) bool {
	d, actions := r.delegate(a, s)
	if d == nil {
		return false
	}
	t := &token{digest: r.newDigest(), delegation: d, account: d.account, holder: d.owner.holder}
	if s.c/len(scopes)%3 == 0 {
		t.account = r.newAccount("the sub-account of "+a.name, "agent", d.account)
		r.seen["token for a sub-account"]++
	}
	r.require(r.admin, registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: t.digest, Agent: a.id, Link: d.id, Account: t.account.id, Actions: actions, Expires: r.p.Now + int64(50*24*time.Hour),
	})
	r.keep(t)
	return true
}

func (r *run) newAgent(s step) bool { return r.issueToken(r.register("agent"), s) }

func (r *run) addDelegation(s step) bool {
	candidates := slices.DeleteFunc(slices.Clone(r.o.agents), func(a *agent) bool { return r.keys[a] == nil })
	return len(candidates) > 0 && r.issueToken(pick(candidates, s.a/len(r.people)), s)
}

// binding lets the jobs of a workload get tokens.
type binding struct {
	name  string
	index uint64
	agent *agent
}

func (r *run) newWorkload(s step) bool {
	a := r.register("workload")
	d, actions := r.delegate(a, s)
	if d == nil {
		return false
	}
	b := &binding{name: fmt.Sprint("job-", r.ids), agent: a}
	b.index = r.require(r.admin, workload.KindBind, &workload.BindBody{
		Name: b.name, Selector: workload.Selector{Issuer: "https://ci.example.com", Audience: "creto", Subject: b.name},
		Agent: a.id, Link: d.id, Account: d.account.id, Actions: actions,
	}).Index
	r.bindings = append(r.bindings, b)
	return r.exchange(b)
}

func (r *run) exchange(b *binding) bool {
	body := &workload.ExchangeBody{Name: b.name, Index: b.index, Token: r.newDigest()}
	return r.change(r.p.Node, workload.KindExchange, body, func(result ledger.EventResult) {
		var issued workload.Issued
		must(0, canon.Unmarshal(result.Detail, &issued))
		for _, d := range b.agent.delegations {
			if d.id == issued.Link {
				r.keep(&token{digest: body.Token, delegation: d, account: b.agent.delegations[0].account, holder: d.owner.holder})
			}
		}
	})
}

func (r *run) startJob(s step) bool {
	if len(r.bindings) == 0 {
		return false
	}
	b := pick(r.bindings, s.a)
	return r.exchange(b) && r.tell("a job of %s starts", b.agent.name)
}

// unbind ends a workload's tokens, but not its delegation.
func (r *run) unbind(s step) bool {
	if len(r.bindings) == 0 {
		return false
	}
	b := pick(r.bindings, s.a)
	result := r.submit(r.p.Event(r.admin, workload.KindUnbind, &workload.UnbindBody{Name: b.name}))
	return accepted(result) && r.tell("unbind %s", b.agent.name)
}

func (r *run) revokeDelegation(s step) bool {
	a := pick(r.o.agents, s.a)
	if len(a.delegations) == 0 {
		return false
	}
	d := pick(a.delegations, s.b)
	done := r.change(r.admin, registry.KindRevokeLink, &registry.RevokeLinkBody{Link: d.id}, func(ledger.EventResult) { d.revoked = true })
	return done && r.tell("revoke delegation %d of %s", s.b%len(a.delegations)+1, a.name)
}

// setStatus resumes a suspended identity. It suspends or revokes an active one.
func (r *run) setStatus(name string, id nhi.ID, current *status, n int) bool {
	event := registry.KindSuspend
	next := suspended
	switch {
	case n%4 == 0:
		event = registry.KindRevoke
		next = revoked
	case *current == suspended:
		event = registry.KindResume
		next = active
	}
	done := r.change(r.p.Authority, event, &registry.StatusBody{ID: id, Reason: "test"}, func(ledger.EventResult) { *current = next })
	return done && r.tell("%s: %s", event, name)
}

func (r *run) setAgentStatus(s step) bool {
	a := pick(r.o.agents, s.a)
	return r.setStatus(a.name, a.id, &a.status, s.b)
}

func (r *run) setPersonStatus(s step) bool {
	e := pick(r.employees, s.a)
	if !r.setStatus(e.name, e.id, &e.status, s.b) {
		return false
	}
	e.deactivated = false
	return true
}

// resume ends the first suspension, because the steps above seldom choose the same identity twice.
func (r *run) resume(step) bool {
	for i, a := range r.o.agents {
		if a.status == suspended {
			return r.setAgentStatus(step{a: i, b: 1})
		}
	}
	for i, e := range r.employees {
		if e.status == suspended {
			return r.setPersonStatus(step{a: i, b: 1})
		}
	}
	return false
}
