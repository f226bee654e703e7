package control

import (
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/change"
	changerequest "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// need is how many admins the oracle expects an event to need under the rule.
type need int

const (
	unjudged need = iota // it changes nothing, or is invalid anyway
	oneAdmin
	twoAdmins
)

func oneAdminIf(harmless bool) need {
	if harmless {
		return oneAdmin
	}
	return twoAdmins
}

// edit is one event of an admin's change.
type edit struct {
	kind    string
	body    any
	need    need
	effect  func(ledger.EventResult) // on the model, if it is accepted; can be nil
	account nhi.ID
	addenda []nhi.Addendum
}

// The routes by which an admin sends a change.
const (
	withOwnKey   = "with a key"
	withPasskey  = "with a passkey"
	withRequest  = "with a request"
	withSelf     = "as both admins"
	withSecond   = "with a second admin"
	withDeferred = "with a second admin, later"
)

var (
	singleRoutes = []string{withOwnKey, withPasskey, withRequest}
	// doubleRoutes are what an admin does after a refusal. The empty one gives up.
	doubleRoutes = []string{withSecond, withSecond, withSecond, withSecond, withDeferred, withDeferred, withSelf, ""}
)

// sender is an admin who is about to send a change.
type sender struct {
	actor
	route string
	n     int // chooses the second admin
}

func (c *company) adminsHeldBy(h human) (held []actor) {
	for _, m := range c.members {
		if a := (actor{h, m}); m.admin && m.status == active && a.passkey() != nil {
			held = append(held, a)
		}
	}
	return held
}

// planner returns the edits of a change, and what they do. Without edits, nothing happens.
type planner func(*company, sender, step) (text string, edits []edit)

// byAdmin makes an action of a change. An admin always tries it alone first: by one route, and then
// with two identities if they have those. Only then do they ask a colleague.
func byAdmin(plan planner) func(*company, step) bool {
	return func(c *company, s step) bool {
		h := pick([]human{"ada", "ada", "ada", "bea"}, s.c/len(singleRoutes))
		held := c.adminsHeldBy(h)
		if len(held) == 0 {
			return false
		}
		by := sender{pick(held, s.c/13), pick(singleRoutes, s.c), s.c / 5}
		if by.route == withOwnKey && (h != admins[0] || by.borrowed()) {
			by.route = withRequest
		}
		text, edits := plan(c, by, s)
		if len(edits) == 0 || c.send(by, text, edits) {
			return len(edits) > 0
		}
		protected := slices.ContainsFunc(edits, func(e edit) bool {
			return c.h.ruleOn && e.need == twoAdmins || e.kind == ledger.KindTenantTwoAdmins
		})
		again := func(route string) bool {
			by.route = route
			text, edits := plan(c, by, s)
			return route != "" && len(edits) > 0 && c.send(by, text, edits)
		}
		return protected && (len(held) > 1 && again(withSelf) || again(pick(doubleRoutes, s.c/7)))
	}
}

// send reports whether all of the edits were accepted.
func (c *company) send(by sender, text string, edits []edit) bool {
	c.tell("%v tries to %s, %s", by.actor, text, by.route)
	switch by.route {
	case withOwnKey:
		return c.commit(by, []actor{by.actor}, edits, func(i int) ledger.EventResult {
			e := c.p.Event(c.admin, edits[i].kind, edits[i].body)
			e.Event.Account = edits[i].account
			return c.submit(e, edits[i].addenda...)
		})
	case withPasskey, withRequest:
		return c.confirmAlone(by, edits)
	}
	half := c.confirmFirst(by, text, edits)
	if half != nil && by.route == withDeferred {
		c.unconfirmed = append(c.unconfirmed, half)
		return false
	}
	return half != nil && c.finishChange(half)
}

// commit submits edits until one is refused, and compares each result with the oracle's need.
func (c *company) commit(by sender, confirmers []actor, edits []edit, submit func(int) ledger.EventResult) bool {
	for i, e := range edits {
		ruleOn, alone := c.h.ruleOn, c.h.alone(confirmers...)
		result := submit(i)
		if !accepted(result) {
			c.judgeRefusal(by, len(confirmers), e, result)
			return false
		}
		if alone && e.need == twoAdmins {
			c.report(differ("protected change by one human", "%s", e.kind))
		}
		if ruleOn {
			c.seen[outcomeOf(e.kind, len(confirmers))]++
			c.seen["accepted "+by.route]++
		}
		if e.kind == kind.Publish {
			c.h.policyAgreed = !alone
		}
		if e.effect != nil {
			e.effect(result)
		}
		c.observe(!alone)
		c.followStart()
	}
	return c.tell("  accepted")
}

// outcomeOf names what happened to a kind under the rule. Without admins, it was refused.
func outcomeOf(name string, admins int) string {
	return name + [...]string{" refused", " by one admin", " by two admins"}[admins]
}

func (c *company) judgeRefusal(by sender, admins int, e edit, result ledger.EventResult) {
	c.tell("  %s is refused: %s, %s, %v", e.kind, result.State, result.Outcome, result.Err)
	var why ledger.PolicyRefusal
	byRule := canon.Unmarshal(result.Detail, &why) == nil && slices.Contains(why.Policies, kind.TwoAdminsPolicy)
	unconfirmable := c.h.ruleOn && result.State == ledger.Invalid && by.route != withOwnKey && by.route != withPasskey
	switch {
	case unconfirmable || byRule && admins == 2:
		c.report(differ("refused request", "%d admins cannot confirm %s", admins, e.kind))
	case byRule && (e.need == oneAdmin || !c.h.ruleOn && e.kind != ledger.KindTenantTwoAdmins):
		c.report(differ("refused harmless change", "%s needs two admins", e.kind))
	case byRule:
		c.seen[outcomeOf(e.kind, 0)]++
		c.seen["refused "+by.route]++
	}
}

func (c *company) eventOf(name string, body any) change.Event {
	return change.Event{Kind: name, Body: c.p.Encode(body)}
}

func (c *company) eventsOf(edits []edit) (events []change.Event) {
	for _, e := range edits {
		events = append(events, change.Event{Kind: e.kind, Body: c.p.Encode(e.body), Account: e.account, Addenda: e.addenda})
	}
	return events
}

// sign adds a passkey's assertion to an act.
func (c *company) sign(a actor, act kind.Act) {
	by := act.Actor()
	*by = kind.Actor{Human: a.member.id, Assurance: kind.AssurancePasskey, NotAfter: c.p.Now + int64(time.Minute)}
	c.p.WithView(c.p.Tenant, func(v ledger.View) { by.Previous = people.Get(v, a.member.id).Previous })
	by.Assertion = a.passkey().Sign(kind.Challenge(c.p.LedgerID, c.p.Tenant, act))
}

// confirm confirms events with a passkey. It returns the function that submits each, or nil.
func (c *company) confirm(a actor, events ...change.Event) func(int) ledger.EventResult {
	plan := change.Bound{Ledger: c.p.LedgerID, Tenant: c.p.Tenant, Human: a.member.id, Seed: c.newDigest(), Events: events}
	body := &kind.ConfirmBody{Events: plan.Digests()}
	c.sign(a, body)
	confirmation := c.submit(c.p.Event(c.p.Node, kind.Confirm, body))
	if !accepted(confirmation) {
		return nil
	}
	var bound []*nhi.Event
	must(0, plan.Commit(c.p.T.Context(), confirmation.Index, 0, func(_ context.Context, ev *nhi.Event, _ []nhi.Addendum) error {
		bound = append(bound, ev)
		return nil
	}))
	return func(i int) ledger.EventResult { return c.submitConfirmed(bound[i], events[i].Addenda) }
}

func (c *company) submitConfirmed(ev *nhi.Event, addenda []nhi.Addendum) ledger.EventResult {
	ev.ClientTime = c.p.Now
	return c.submit(ledgertest.Signed{By: c.p.Node, Event: ev}, addenda...)
}

// openRequest returns a new change request's acceptance. ok is false if the product refuses the sender.
func (c *company) openRequest(by actor) (id uint64, accept change.Event, ok bool) {
	body := &changerequest.Body{Sender: by.member.id, Plan: c.newDigest(), Expires: c.p.Now + int64(time.Hour)}
	result := c.submit(c.p.Event(c.p.Node, changerequest.KindRequest, body))
	return result.Index, c.eventOf(changerequest.KindAccept, &changerequest.AcceptBody{Request: result.Index, Sender: by.member.id}), accepted(result)
}

func (c *company) confirmAlone(by sender, edits []edit) bool {
	var before []change.Event
	if by.route == withRequest {
		_, accept, ok := c.openRequest(by.actor)
		if !ok {
			return false
		}
		before = append(before, accept)
	}
	submit := c.confirm(by.actor, append(before, c.eventsOf(edits)...)...)
	if submit == nil || len(before) > 0 && !accepted(submit(0)) {
		return false
	}
	return c.commit(by, []actor{by.actor}, edits, func(i int) ledger.EventResult { return submit(len(before) + i) })
}

// halfConfirmed is a change request that waits for its second admin.
type halfConfirmed struct {
	by      sender
	text    string
	edits   []edit
	id      uint64
	chain   *change.Chain
	expires int64
}

func (c *company) confirmFirst(by sender, text string, edits []edit) *halfConfirmed {
	id, accept, ok := c.openRequest(by.actor)
	if !ok {
		return nil
	}
	accept.Addenda = []nhi.Addendum{{Data: []byte("the reason")}}
	chain := change.NewChain(id, change.Bound{Ledger: c.p.LedgerID, Tenant: c.p.Tenant, Human: by.member.id, Seed: c.newDigest(), Events: c.eventsOf(edits)})
	if submit := c.confirm(by.actor, accept, chain.Head()); submit == nil || !accepted(submit(0)) {
		return nil
	}
	return &halfConfirmed{by, text, edits, id, chain, c.p.Now + int64(6*24*time.Hour)}
}

// seconds returns who tries to be the second admin: the sender with all that they hold, or a colleague.
func (c *company) seconds(by sender) []actor {
	if by.route == withSelf {
		return c.adminsHeldBy(by.human)
	}
	colleagues := slices.DeleteFunc(slices.Clone(admins), func(h human) bool {
		return h == by.human || !slices.Contains(c.adminsHeldBy(h), c.own(h))
	})
	if len(colleagues) == 0 {
		return nil
	}
	return []actor{c.own(pick(colleagues, by.n))}
}

// finishChange lets a second admin confirm, and then commits the events as the leader does.
func (c *company) finishChange(half *halfConfirmed) bool {
	first := half.by.actor
	for _, second := range c.seconds(half.by) {
		submit := c.confirm(second, c.eventOf(changerequest.KindSecond, &changerequest.SecondBody{Request: half.id, Head: half.chain.HeadDigest()}))
		if submit != nil && accepted(submit(0)) {
			c.tell("  %v is the second admin", second)
			if c.h.alone(first, second) {
				c.report(differ("one human as both admins", "%v confirms after %v", second, first))
			}
			return c.commitChain(half, second)
		}
		distinct := func(m *member) bool { return m.admin && m.status == active && len(m.joined) == 0 && !m.seenLink }
		switch {
		case first.human == second.human && first != second:
			c.seen["refused second identity"]++
		case first != second && distinct(first.member) && distinct(second.member) && c.p.Now < half.expires:
			c.report(differ("refused second admin", "%v cannot confirm after %v", second, first))
		}
	}
	return false
}

func (c *company) commitChain(half *halfConfirmed, second actor) bool {
	var confirmation uint64
	c.p.WithView(c.p.Tenant, func(v ledger.View) { confirmation = changerequest.Get(v, half.id).Confirmation })
	events, addenda := half.chain.Steps(0, change.MaxEvents, confirmation)
	parts := len(events) - len(half.edits)
	for i := range parts {
		if !accepted(c.submitConfirmed(events[i], addenda[i])) {
			c.report(differ("refused request", "its list of events was refused"))
		}
	}
	return c.commit(half.by, []actor{half.by.actor, second}, half.edits, func(i int) ledger.EventResult {
		return c.submitConfirmed(events[parts+i], addenda[parts+i])
	})
}

func (c *company) confirmLater(s step) bool {
	half, ok := take(&c.unconfirmed, s.a)
	if !ok {
		return false
	}
	c.tell("the request to %s is looked at", half.text)
	if s.b%4 == 0 {
		half.by.route = withSelf
	}
	return c.finishChange(half)
}

// take removes an element from a list, unless that is empty.
func take[T any](list *[]T, n int) (element T, ok bool) {
	if len(*list) == 0 {
		return element, false
	}
	i := n % len(*list)
	element = (*list)[i]
	*list = slices.Delete(*list, i, i+1)
	return element, true
}

func (c *company) switchRule(sender, step) (string, []edit) {
	on := !c.h.ruleOn
	text := map[bool]string{true: "turn the rule on", false: "turn the rule off"}[on]
	return text, []edit{{
		kind: ledger.KindTenantTwoAdmins, body: &ledger.TenantTwoAdminsBody{Enabled: on}, need: twoAdmins,
		effect: func(ledger.EventResult) { c.h.ruleOn, c.h.ruleWaits = on, false },
	}}
}

// startWithRule is the first step of the sequences that start with the rule on.
func (c *company) startWithRule(s step) bool {
	by := sender{actor: c.own(admins[0]), route: withSecond}
	text, edits := c.switchRule(by, s)
	return c.send(by, text, edits)
}
