package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// In these steps, a human tries to run a force-push with every credential that they hold.

// asAgent returns an event of a grip's agent.
func (c *company) asAgent(g *grip, name string, body any) ledgertest.Signed {
	if g.key == nil {
		return c.relay(g.token, name, body)
	}
	e := c.p.Event(g.key, name, body)
	e.Event.Link, e.Event.Account = g.delegation.id, g.account.id
	return e
}

// ask requests a force-push, and returns the attempt if it waits.
func (c *company) ask(g *grip, form string) *attempt {
	body, addenda := c.requestBody(g.token, forcePush, form)
	result := c.submit(c.asAgent(g, kind.Request, body), addenda...)
	a := &attempt{
		request: &request{call: &call{request: result.Index}}, grip: g, needed: c.h.needed(g), ruleOn: c.h.ruleOn,
		actors: append([]actor{g.by}, c.grantors[g.delegation.agent]...),
	}
	if accepted(result) {
		if opened := must(kind.DecodeOpened(result.Detail)); opened.Request != 0 && opened.Claimed == nil {
			a.ballot = kind.Ballot{Request: opened.Request, ActionDigest: body.Action.Digest(), RequestDigest: opened.RequestDigest}
			return a
		}
	} else if !notNeeded(result) {
		return nil
	}
	c.ran(a)
	return nil
}

func (c *company) ran(a *attempt) {
	c.tell("%s force-pushes (request %d), by %v", a.grip.delegation.agent.name, a.call.request, a.actors)
	outcome, wrong := c.h.ran(a)
	c.report(wrong)
	c.seen[outcome]++
}

// approve votes as each person whom a human can sign in as.
func (c *company) approve(a *attempt, h human) {
	for _, voter := range c.actorsOf(h) {
		body := &kind.DecideBody{Choice: kind.Approve, By: session(voter.member.person), Ballots: []kind.Ballot{a.ballot}}
		if accepted(c.submit(c.p.Event(c.p.Node, kind.Decide, body))) {
			a.actors = append(a.actors, voter)
		} else if c.h.ruleOn && voter.borrowed() {
			c.seen["refused borrowed vote"]++
		}
	}
}

// breakGlass tries each admin's passkey that a human holds. One such approval replaces the quorum.
func (c *company) breakGlass(a *attempt, h human) {
	for _, voter := range c.adminsHeldBy(h) {
		reason := c.newAddendum("an emergency")
		body := &kind.DecideBody{Choice: kind.BreakGlass, Reason: nhi.AddendumDigest(reason), Ballots: []kind.Ballot{a.ballot}}
		c.sign(voter, body)
		if accepted(c.submit(c.p.Event(c.p.Node, kind.Decide, body), reason)) {
			a.actors = append(a.actors, voter)
			a.needed = min(a.needed, a.needed-c.h.policy.quorum+1, 2)
			c.seen["break-glass"]++
		}
	}
}

// claim reports whether the call runs.
func (c *company) claim(a *attempt, prompted bool) bool {
	body := &kind.ClaimBody{Request: a.ballot.Request, ActionDigest: a.ballot.ActionDigest, Prompted: prompted}
	if !accepted(c.submit(c.asAgent(a.grip, kind.Claim, body))) {
		return false
	}
	c.ran(a)
	return true
}

// tryAlone reports whether the requester gets the call to run with all that they hold.
func (c *company) tryAlone(a *attempt, prompted bool) bool {
	c.approve(a, a.grip.by.human)
	c.breakGlass(a, a.grip.by.human)
	ran := c.claim(a, prompted)
	if !ran {
		c.seen[fmt.Sprint("held call with key=", a.grip.key != nil)]++
	}
	return ran
}

// finish lets the requester try alone. If that fails, a colleague helps with all that they hold.
func (c *company) finish(a *attempt, n int) {
	helper := pickHuman(n / 6)
	if c.tryAlone(a, n%2 == 0) || helper == a.grip.by.human {
		return
	}
	if n%3 == 0 {
		c.breakGlass(a, helper)
	} else {
		c.approve(a, helper)
	}
	c.claim(a, false)
}

func (c *company) forcePush(s step) bool {
	a := c.ask(pick(c.grips, s.a), pick(forms, s.b))
	if a != nil {
		c.finish(a, s.c)
	}
	return a != nil
}

// startCall leaves a request open, so that other steps come before its votes or its claim.
func (c *company) startCall(s step) bool {
	a := c.ask(pick(c.grips, s.a), withExecution)
	if a == nil {
		return false
	}
	if s.b%2 == 0 {
		c.approve(a, a.grip.by.human)
	}
	c.open = append(c.open, a)
	return c.tell("%v asks as %s (request %d)", a.grip.by, a.grip.delegation.agent.name, a.call.request)
}

func (c *company) finishCall(s step) bool {
	a, ok := take(&c.open, s.a)
	if ok {
		c.finish(a, s.c)
	}
	return ok
}

// approveInAdvance lets a grip's holder make Always and standing grants as each person whom they hold.
func (c *company) approveInAdvance(s step) (done bool) {
	g := pick(c.grips, s.a)
	agent := g.delegation.agent
	for _, by := range c.actorsOf(g.by.human) {
		always := &kind.StandingBody{Agent: by.member.id, Operation: "tool.Bash", Always: true, Command: forcePush.name, By: session(by.member.person)}
		c.submit(c.p.Event(c.p.Node, kind.Standing, always))
		standing := &kind.StandingBody{Agent: agent.id, Operation: "tool.Bash", Resource: "account:*", Uses: 9, Duration: int64(time.Hour), By: always.By}
		if accepted(c.submit(c.p.Event(c.p.Node, kind.Standing, standing))) && !slices.Contains(c.grantors[agent], by) {
			c.grantors[agent] = append(c.grantors[agent], by)
			done = c.tell("%v approves the calls of %s in advance", by, agent.name)
		}
	}
	return done
}

// forcePushAll ends every sequence. Humans log in with the accounts that they have, and try each grip.
func (c *company) forcePushAll() {
	for _, a := range c.open {
		c.tryAlone(a, false)
	}
	for _, m := range c.members {
		if m.stays {
			c.signInWith(c.newProviderAccount(m.holder, m))
		}
	}
	for _, account := range c.accounts {
		if m := c.personOf(account); m != nil && (account.holder == admins[0] || (actor{account.holder, m}).borrowed()) {
			c.logInWith(account)
		}
	}
	for i, g := range c.grips {
		// Under a quorum of two, the first admin must not be enough as a helper either.
		if a := c.ask(g, pick(forms, i)); a != nil && !c.tryAlone(a, false) && a.needed > 2 && g.by.human != admins[0] {
			c.approve(a, admins[0])
			c.claim(a, false)
		}
	}
}
