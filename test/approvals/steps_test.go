package approvals

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// step is something that can happen in a history. The ledger may refuse it.
type step struct {
	name   string
	weight int
	run    func()
}

func (h *history) steps() []step {
	pending, approved := kind.StatePending, kind.StateApproved
	on := func(do func(*oversight.Approval), states ...kind.State) func() {
		return func() {
			if found := h.in(states...); len(found) > 0 {
				do(pick(h, found...))
			}
		}
	}
	return []step{
		{"request", 13, h.request},
		{"vote", 26, on(h.anyVote, pending)},
		{"late vote", 2, on(h.anyVote, approved, kind.StateDenied, kind.StateExpired)},
		{"withdraw", 4, on(h.withdraw, pending, approved)},
		{"break-glass", 2, on(h.breakGlass, pending)},
		{"comment", 4, on(h.comment, pending)},
		{"cancel", 1, on(h.cancel, pending, approved)},
		{"claim", 8, on(h.tryClaim, approved)},
		{"report", 4, on(h.report, kind.StateClaimed, kind.StateUnknown)},
		{"review", 3, h.review},
		{"supersede", 2, on(h.supersede, kind.StateDenied)},
		{"time", 9, h.passTime},
		{"deliver", 6, h.deliver},
		{"outage", 2, h.outage},
		{"channel", 4, h.changeChannel},
		{"absence", 2, h.absence},
		{"suspension", 4, h.suspension},
		{"group", 1, h.changeGroup},
		{"standing grant", 2, h.standing},
		{"kill switch", 3, h.killSwitch},
		{"role", 2, h.changeRole},
		{"backup", 6, h.backup},
		{"restore", 1, h.disaster},
		{"export", 3, on(func(a *oversight.Approval) { h.checkEvidence(a.ID) }, pending, approved, kind.StateClaimed)},
	}
}

func (h *history) assurance() kind.Assurance {
	return pick(h, kind.AssuranceKey, kind.AssuranceKey, kind.AssuranceSession, kind.AssurancePasskey)
}

func (h *history) person(id nhi.ID) person {
	return h.people[slices.IndexFunc(h.people, func(p person) bool { return p.ID == id })]
}

func (h *history) open(amount int, supersedes uint64) {
	chains := []string{pick(h, chainNames...)}
	if h.oneIn(2) {
		chains = append(chains, pick(h, chainNames...))
	}
	if id := h.ask(amount, supersedes, pick(h, 0, 0, 0, h.minutes(60)), chains...); id != 0 {
		h.requests = append(h.requests, id)
	}
}

func (h *history) request() { h.open(pick(h, 100, 900), 0) }

func (h *history) supersede(a *oversight.Approval) { h.open(50, a.ID) }

// decide signs what the client has checked. The ledger must not find fault with those ballots.
func (h *history) decide(p person, how kind.Assurance, choice kind.Choice, ids ...uint64) {
	reason, digest := approvalapi.NewAddendum([]byte("my reason"))
	body := &kind.DecideBody{Choice: choice, Reason: digest}
	if choice == kind.Edit {
		body.Parameters = []byte(`{"amount":50}`)
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		q, err := h.question(id, h.oneIn(2))
		h.check(err)
		body.Ballots = append(body.Ballots, ballotOf(q))
	}
	r := h.act(p, how, body, reason)
	if why := refusal(r); why == kind.ReasonDigest || why == kind.ReasonRevised || why == kind.ReasonRestored {
		h.t.Fatalf("the ledger refuses the client's ballot on %v: %s", ids, why)
	}
}

func refusal(r ledger.EventResult) kind.Reason {
	if why, err := kind.DecodeRefusal(r.Detail); err == nil && !accepted(r) {
		return why.Reason
	}
	return ""
}

func (h *history) anyVote(a *oversight.Approval) {
	p, choice, ids := pick(h, h.people...), kind.Approve, []uint64{a.ID}
	if len(a.Eligible) > 0 {
		p = h.person(pick(h, a.Eligible...))
	}
	if h.oneIn(4) {
		choice = pick(h, kind.Deny, kind.Edit, kind.Edit, kind.Respond, kind.Abstain)
	}
	if choice != kind.Edit && h.oneIn(4) {
		ids = append(ids, pick(h, h.requests...))
	}
	h.decide(p, h.assurance(), choice, ids...)
}

func (h *history) withdraw(a *oversight.Approval) {
	if len(a.Votes) > 0 {
		h.decide(h.person(pick(h, a.Votes...).Human), h.assurance(), kind.Retract, a.ID)
	}
}

func (h *history) breakGlass(a *oversight.Approval) {
	h.decide(pick(h, h.people[4:]...), pick(h, kind.AssuranceKey, kind.AssurancePasskey), kind.BreakGlass, a.ID)
}

func (h *history) comment(a *oversight.Approval) {
	text, digest := approvalapi.NewAddendum(fmt.Append(nil, "comment ", a.Comments))
	body := &kind.CommentBody{Request: a.ID, Text: digest}
	if h.oneIn(3) {
		h.act(pick(h, h.people...), h.assurance(), body, text)
	} else {
		h.sign(h.bot, body, text)
	}
}

func (h *history) cancel(a *oversight.Approval) {
	h.submit(pick(h, h.bot, h.Authority), kind.Cancel, &kind.RefBody{Request: a.ID})
}

func (h *history) tryClaim(a *oversight.Approval) {
	q, err := h.question(a.ID, false)
	h.check(err)
	switch why := refusal(h.submit(h.bot, kind.Claim, &kind.ClaimBody{Request: a.ID, ActionDigest: q.ActionDigest})); why {
	case "":
	case kind.ReasonOnHold, kind.ReasonStopped, kind.ReasonApproverGone, kind.ReasonOver:
		h.counts["claim refused: "+string(why)]++
	default:
		h.t.Fatalf("the ledger refuses the claim of approved request %d: %s", a.ID, why)
	}
}

func (h *history) report(a *oversight.Approval) {
	h.submit(h.bot, kind.Report, &kind.ReportBody{Request: a.ID, Token: a.Token, Result: pick(h, kind.ResultExecuted, kind.ResultFailed)})
}

func (h *history) review() {
	var due []uint64
	if h.WithView(h.Tenant, func(v ledger.View) { due = oversight.ReviewsDue(v, 10) }); len(due) > 0 {
		note, digest := approvalapi.NewAddendum([]byte("checked"))
		h.act(pick(h, h.people...), h.assurance(), &kind.ReviewBody{Request: pick(h, due...), Note: digest}, note)
	}
}

// passTime sometimes omits the tick, so that the next event finds deadlines that have passed.
func (h *history) passTime() {
	if h.Advance(h.minutes(12)); h.oneIn(2) {
		h.Tick()
	}
}

// outage lets the worker retry for a quarter of an hour.
func (h *history) outage() {
	if h.oneIn(2) {
		h.failures["mail"], h.failures["hook"] = errRefused, errRefused
	}
	for range 6 {
		h.deliver()
		h.Advance(150 * time.Second)
	}
}

var errRefused = errors.New("connection refused")

func (h *history) changeChannel() {
	switch name := pick(h, "chat", "mail", "hook"); {
	case name == "chat":
		limited := &outbox.SendError{
			Err: errors.New("too many requests"), RateLimited: true, RetryAfter: pick(h, 0, 10*time.Second, h.minutes(60)), Scope: pick(h, "", "post"),
		}
		h.failures[name] = pick[error](h, nil, limited, limited)
	case h.oneIn(6):
		h.submit(h.Authority, outbox.KindRemove, &outbox.RemoveBody{Name: name})
	default:
		h.setChannel(name)
		rejected := &outbox.SendError{Err: errors.New("rejected"), Permanent: true}
		h.failures[name] = pick[error](h, nil, errRefused, rejected, rejected)
	}
}

func (h *history) absence() {
	p, substitute := pick(h, h.people...), pick(h, h.people...)
	body := &kind.AwayBody{Human: p.ID}
	if p.ID != substitute.ID {
		body.Substitute, body.Until = substitute.ID, h.Now+int64(h.minutes(120))
	}
	if h.oneIn(4) {
		h.sign(h.Authority, body)
	} else {
		h.act(p, h.assurance(), body)
	}
}

// suspension keeps at most one person suspended.
func (h *history) suspension() {
	if h.suspended != nil {
		h.Accepted(h.submit(h.Authority, registry.KindResume, &registry.StatusBody{ID: h.suspended.ID, Reason: "test"}))
		h.suspended = nil
		return
	}
	h.suspended = pick(h, h.people...).Identity
	h.Accepted(h.submit(h.Authority, registry.KindSuspend, &registry.StatusBody{ID: h.suspended.ID, Reason: "test"}))
}

func (h *history) changeGroup() {
	h.Accepted(h.sign(h.Authority, &kind.ApproverBody{Human: pick(h, h.people...).ID, Groups: pick(h, nil, []string{"finance"})}))
}

func (h *history) standing() {
	var grants []*oversight.StandingGrant
	if h.WithView(h.Tenant, func(v ledger.View) { grants = oversight.StandingGrants(v, h.bot.ID, 1) }); len(grants) > 0 && h.oneIn(3) {
		h.sign(h.Authority, &kind.RevokeStandingBody{Grant: grants[0].ID})
		return
	}
	h.act(pick(h, h.people...), h.assurance(), &kind.StandingBody{
		Agent: h.bot.ID, Operation: "pay", Resource: "invoice:*", AtMost: []byte(`{"amount":500}`), Uses: 3, Duration: int64(h.minutes(180)),
	})
}

// killSwitch stops the agent for one attempt to claim.
func (h *history) killSwitch() {
	agent := pick(h, h.bot.ID, nhi.ID{})
	h.Accepted(h.sign(h.Authority, &kind.StopBody{Agent: agent}))
	if approved := h.in(kind.StateApproved); len(approved) > 0 {
		h.tryClaim(approved[0])
		if state := h.get(approved[0].ID).State; state == kind.StateClaimed {
			h.t.Fatalf("request %d was claimed under a kill switch", approved[0].ID)
		}
	}
	h.Accepted(h.sign(h.Authority, &kind.StopBody{Agent: agent, Resume: true}))
}

// changeRole leaves at most one person without a role that may vote.
func (h *history) changeRole() {
	if h.level < level.Access {
		return
	}
	p, role := h.demoted, roles.Approver
	if h.demoted = nil; p == nil {
		p, role = pick(h, h.people...).Identity, roles.Inference
		h.demoted = p
	}
	if accepted(h.submit(h.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: p.ID, Roles: []roles.Role{role}})) {
		h.counts["role change"]++
	}
}

func (h *history) backup() {
	saved := *h
	h.saved, h.state = &saved, h.Backup()
}

// disaster goes back to the last backup without its keyring, or recovers from quorum loss. The operator's clock may be ahead.
func (h *history) disaster() {
	if h.level < level.Resilience {
		return
	}
	ahead := int64(pick(h, 0, time.Minute))
	prepare := func(c *ledger.Continuation) { c.Created += ahead }
	if h.saved == nil || h.oneIn(3) {
		h.Recover(prepare)
	} else {
		h.checkEvidence(h.requests[len(h.saved.requests):]...) // these are about to be lost
		h.restore(h.state, prepare)
		h.requests, h.suspended, h.demoted, h.saved = slices.Clone(h.saved.requests), h.saved.suspended, h.saved.demoted, nil
	}
	if approved := h.in(kind.StateApproved); len(approved) > 0 {
		h.t.Fatalf("request %d is still approved after a restore", approved[0].ID)
	}
	if h.oneIn(2) {
		h.Tick()
		h.deliver()
	}
	h.Advance(time.Duration(ahead))
}
