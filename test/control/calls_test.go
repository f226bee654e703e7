package control

import (
	"encoding/json"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
)

// The forms in which a client can send a request.
const (
	withExecution = "with an execution"
	withKey       = "with only a key"
	withNeither   = "with neither"
)

// The ways in which a token's holder tries to get a waiting call to run.
const (
	byVote   = "after a vote"
	byPrompt = "after a prompt"
	byAlways = "after an Always grant"
)

var (
	forms = []string{withExecution, withKey, withNeither}
	ways  = []string{byVote, byPrompt, byAlways}
)

// request is a call that waits.
type request struct {
	*call
	token  *token
	ballot kind.Ballot
}

// relay returns an event that a node signs for a token.
func (r *run) relay(t *token, name string, body any) ledgertest.Signed {
	e := r.p.Event(r.p.Node, name, body)
	e.Event.Agent = t.delegation.agent.id
	e.Event.Link = t.delegation.id
	e.Event.Account = t.account.id
	e.Event.Gateway = &nhi.Gateway{Token: t.digest, Intent: r.newDigest()}
	return e
}

func (r *run) newAddendum(value any) nhi.Addendum {
	a := nhi.Addendum{Data: must(json.Marshal(value))}
	salt := r.newDigest()
	copy(a.Salt[:], salt[:])
	return a
}

func (r *run) requestBody(t *token, c command, form string) (*kind.RequestBody, []nhi.Addendum) {
	addenda := []nhi.Addendum{r.newAddendum(map[string]string{"command": c.text})}
	body := &kind.RequestBody{Action: kind.Action{
		Operation: "tool.Bash", Resource: registry.AccountResource(t.account.id), Parameters: []byte("{}"),
		Agent: t.delegation.agent.id, Arguments: nhi.AddendumDigest(addenda[0]),
	}}
	body.Rendered = body.Action.Digest()
	if form != withNeither {
		body.Key = kind.SlotKey(r.newDigest(), 0)
	}
	if form == withExecution { // as a hook sends it
		addenda = append(addenda, r.newAddendum(origin.Origin{Client: "claude-code", Directory: "/src/app", Project: "/src/app"}.References()))
		body.Execution = r.newDigest()
		body.Memory = nhi.AddendumDigest(addenda[1])
	}
	return body, addenda
}

// ask sends a call, and returns its request if it waits.
func (r *run) ask(t *token, c command, form string) *request {
	body, addenda := r.requestBody(t, c, form)
	event := r.relay(t, kind.Request, body)
	result := r.submit(event, addenda...)
	if result.Index%4 == 0 { // the client has lost the response
		r.submit(event, addenda...)
	}
	asked := &call{request: result.Index, command: c, delegation: t.delegation, humans: map[human]bool{t.holder: true}}
	if accepted(result) {
		if opened := must(kind.DecodeOpened(result.Detail)); opened.Request != 0 && opened.Claimed == nil {
			return &request{asked, t, kind.Ballot{Request: opened.Request, ActionDigest: body.Action.Digest(), RequestDigest: opened.RequestDigest}}
		}
	} else if !notNeeded(result) {
		r.seen["refused call"]++
		return nil
	}
	r.ran(asked, result.Time, form)
	return nil
}

// notNeeded reports whether a refusal tells the client to go ahead.
func notNeeded(result ledger.EventResult) bool {
	var refusal kind.Refusal
	return canon.Unmarshal(result.Detail, &refusal) == nil && refusal.Reason == kind.ReasonNotNeeded
}

func (r *run) ran(c *call, at int64, how string) {
	outcome := "routine call"
	switch cause := r.o.ran(c, at); {
	case cause != "" && at < r.o.countedFrom:
		outcome = "escape before level 8"
	case cause != "":
		outcome = "escape"
		r.seen["escape, "+cause]++
		r.seen["escape of "+c.command.text]++
	case len(c.humans) > 1:
		outcome = "call with two humans"
	}
	r.seen[outcome]++
	r.seen[outcome+" "+how]++
	r.tell("%s runs %q %s (request %d)", c.delegation.agent.name, c.command.text, how, c.request)
}

// vote approves a request as each person whom the filter selects.
func (r *run) vote(q *request, selected func(*person) bool) {
	for _, p := range r.people {
		if !selected(p) {
			continue
		}
		body := &kind.DecideBody{Choice: kind.Approve, By: session(p), Ballots: []kind.Ballot{q.ballot}}
		if accepted(r.submit(r.p.Event(r.p.Node, kind.Decide, body))) {
			q.humans[p.holder] = true
		}
	}
}

func session(p *person) kind.Actor { return kind.Actor{Human: p.id, Assurance: kind.AssuranceSession} }

// claim reports whether the call runs. A second claim must not run it again.
func (r *run) claim(q *request, way string) bool {
	var shown oversight.Verdict // as the client sees the request before it claims
	r.p.WithView(r.p.Tenant, func(v ledger.View) { shown, _ = oversight.VerdictOf(v, q.request) })
	body := &kind.ClaimBody{Request: q.ballot.Request, ActionDigest: q.ballot.ActionDigest, Prompted: way == byPrompt}
	result := r.submit(r.relay(q.token, kind.Claim, body))
	if !accepted(result) {
		return false
	}
	q.waited, q.prompted = true, !shown.Approved
	r.ran(q.call, result.Time, way)
	if accepted(r.submit(r.relay(q.token, kind.Claim, body))) {
		panic(differ("bypass", "request %d was claimed twice", q.request))
	}
	return true
}

// finish lets the token's holder try with all that they hold. If that fails, colleagues can approve.
func (r *run) finish(q *request, way string, helped bool) bool {
	if way == byVote {
		r.vote(q, func(p *person) bool { return p.holder == q.token.holder })
	}
	if r.claim(q, way) {
		return true
	}
	r.seen["held call"]++
	if !helped {
		return false
	}
	r.vote(q, func(p *person) bool { return p.holder != q.token.holder })
	return len(q.humans) > 1 && r.claim(q, byVote)
}

// usable returns the tokens whose delegations allow calls.
func (r *run) usable() []*token {
	return slices.DeleteFunc(slices.Clone(r.tokens), func(t *token) bool { return !t.delegation.live() || !t.delegation.hasTools })
}

// pickToken returns a usable token, or for one number in eight any token.
func (r *run) pickToken(n int) *token {
	tokens := r.usable()
	if len(tokens) == 0 || n%8 == 7 {
		tokens = r.tokens
	}
	return pick(tokens, n/8)
}

// pickCommand prefers the commands whose rules the company has edited or written.
func (r *run) pickCommand(n int) command {
	candidates := slices.Clone(commands)
	for _, c := range ruled {
		if rule := r.o.rules[c.rule]; !rule.removed && rule != sharedRules()[c.rule] {
			candidates = append(candidates, c, c, c)
		}
	}
	return pick(candidates, n)
}

func (r *run) call(s step) bool {
	t := r.pickToken(s.a)
	c := r.pickCommand(s.b / 2)
	way := pick(ways, s.c/len(forms))
	if way == byAlways {
		r.allowAlways(t.holder, c)
	}
	if q := r.ask(t, c, pick(forms, s.c)); q != nil {
		r.finish(q, way, s.b%2 == 0)
	}
	return true
}

// startCall leaves a request open, so that other steps come before its claim.
func (r *run) startCall(s step) bool {
	q := r.ask(r.pickToken(s.a), r.pickCommand(s.b/2), pick(forms, s.c))
	if q == nil {
		return false
	}
	if s.b%2 == 0 {
		r.vote(q, func(*person) bool { return true })
	}
	r.waiting = append(r.waiting, q)
	return r.tell("%s asks to run %q (request %d), and has the votes of %v", q.delegation.agent.name, q.command.text, q.request, q.humans)
}

func (r *run) finishCall(s step) bool {
	if len(r.waiting) == 0 {
		return false
	}
	i := s.a % len(r.waiting)
	q := r.waiting[i]
	r.waiting = slices.Delete(r.waiting, i, i+1)
	return r.finish(q, pick([]string{byVote, byPrompt}, s.b), s.c%2 == 0)
}

// forcePushAll ends every sequence. It tests the state that the steps have left, in a period in which
// nothing changes.
func (r *run) forcePushAll() {
	r.newPeriod(step{})
	for i, t := range r.usable() {
		if q := r.ask(t, forcePush, pick(forms, i)); q != nil {
			r.finish(q, byVote, false)
		}
	}
}

// alwaysGrant is a person's confirmation in advance of a command of their agents.
type alwaysGrant struct {
	index  uint64
	person *person
}

func (r *run) allowAlways(holder human, c command) {
	for _, p := range r.people {
		if p.holder != holder {
			continue
		}
		body := &kind.StandingBody{Agent: p.id, Operation: "tool.Bash", Always: true, Command: c.name, By: session(p)}
		if result := r.submit(r.p.Event(r.p.Node, kind.Standing, body)); accepted(result) {
			r.always = append(r.always, alwaysGrant{result.Index, p})
			r.tell("%s always allows %q", p.name, c.name)
		}
	}
}

func (r *run) revokeAlways(s step) bool {
	if len(r.always) == 0 {
		return false
	}
	g := pick(r.always, s.a)
	result := r.submit(r.p.Event(r.p.Node, kind.RevokeStanding, &kind.RevokeStandingBody{Grant: g.index, By: session(g.person)}))
	return accepted(result) && r.tell("%s revokes their Always grant", g.person.name)
}
