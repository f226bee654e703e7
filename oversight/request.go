package oversight

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Bounds and times of requests.
const (
	MaxRequestChains = 8   // chains that one request asks
	MaxApprovers     = 128 // humans that one request lists
	MaxPending       = 64  // requests of one agent that wait for their humans

	// ClaimGrace is how long after its last deadline, and its hold, a request that names no ttl can still be claimed.
	ClaimGrace = time.Hour
	// StartWindow is how long after the claim the action may begin, and ReportWindow how long after that its report is
	// waited for. The leases of the claim live as long as both.
	StartWindow  = time.Minute
	ReportWindow = 15 * time.Minute
)

func checkRequest(ev *nhi.Event) error {
	b, err := kind.DecodeRequestBody(ev.Body)
	if err != nil {
		return err
	}
	if b.Action.Agent != ev.Agent {
		return &kind.InvalidError{Field: "agent", Reason: "of the action is not the signer"}
	}
	if b.Action.Erasable() && !slices.Contains(ev.Addenda, b.Action.Arguments) {
		return errArgumentsMissing
	}
	return cmp.Or(checkAddendum(ev, b.Reasoning), checkAddendum(ev, b.Memory), checkAddendum(ev, b.Checkpoint))
}

// checkAddendum: a digest that a body names is one of the event's addenda, so that erasing them erases what it names.
func checkAddendum(ev *nhi.Event, d nhi.Digest) error {
	if d != (nhi.Digest{}) && !slices.Contains(ev.Addenda, d) {
		return &kind.InvalidError{Field: "reason", Reason: "is none of the event's addenda"}
	}
	return nil
}

// decideRequest opens a request. The edge has judged the action itself, not the asking: see ArgumentsAuthz.
func (o *Oversight) decideRequest(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeRequestBody(ev.Body)
	if err == nil {
		err = cmp.Or(level2Error(v, ev.Event), checkRequest(ev.Event))
	}
	if err != nil {
		return refuseInvalid(err)
	}
	switch ev.Verdict.Outcome {
	case ledger.VerdictNeedsOversight, ledger.VerdictAllow:
	case ledger.VerdictDeny:
		return refuse(verify.OutcomeDenied, kind.Refusal{Reason: kind.ReasonNotEligible, Hint: "the policy forbids this action, and no approval can help"})
	default:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNoVerdict, Hint: "agents, services and humans ask for approvals"})
	}
	r := &requestRow{
		Agent: ev.Agent, Key: executorKey(ev), Link: ev.Link, Account: ev.Account, Action: b.Action, Digest: b.Action.Digest(),
		Rendered: b.Rendered, Reason: b.Reasoning, Reserve: b.Reserve, Payload: ev.PayloadDigest, Policies: ev.Verdict.Policies,
		Members: members(ev), Created: at.Time, Nonce: ev.Nonce, Memory: b.Memory, Checkpoint: b.Checkpoint, Supersedes: b.Supersedes,
		Call: b.Call, Conversation: b.Conversation,
	}
	if refused := checkDuplicate(v, b); refused != nil {
		return *refused
	}
	if stop, ok := Stopped(v, r.Members); ok {
		return refuseStopped(stop)
	}
	writes, refused := supersede(v, r)
	if refused != nil {
		return *refused
	}
	for i := range r.Reserve {
		if r.Reserve[i].Account.IsZero() {
			r.Reserve[i].Account = ev.Account
		}
	}
	// That no policy holds an action back does not say that the chain lets this agent do it.
	allowed := ev.Verdict.Outcome == ledger.VerdictAllow
	if !allowed || v.Active() >= level.ApprovalChainCheck {
		if err := o.covered(v, ev, r, at.Time); err != nil {
			return refuse(ledger.OutcomeOf(registry.CodeOf(err)), kind.Refusal{
				Reason: kind.ReasonScope, Hint: "the delegation chain does not cover the action or what it reserves: " + err.Error(),
			})
		}
	}
	if allowed && o.performs(v, r.Action.Operation) {
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonOperation, Hint: nobodyDecides(r.Action.Operation)})
	}
	if allowed && b.Execution != (nhi.Digest{}) {
		if refused := r.recordCauses(v, ev, false); refused != nil {
			return *refused
		}
		return r.withCauses(v, o.recordAllowed(v, ev, at, b, r, writes))
	}
	if allowed && b.Key != (nhi.Digest{}) {
		return ledger.Decision{Detail: canon.MustMarshal(kind.Opened{}), Writes: writes}
	}
	if allowed {
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNotNeeded, Hint: "no policy wants this action approved: it is allowed as it is"})
	}
	if _, _, refused := o.perform(v, at, r, v.NextIndex()); refused != nil {
		return *refused
	}
	if pending(v, ev.Agent, at.Time) >= MaxPending {
		return refuse(verify.OutcomeLimit, kind.Refusal{
			Reason: kind.ReasonTooMany,
			Hint:   fmt.Sprintf("%d requests of this agent wait for humans already: wait for them, or cancel some", MaxPending),
		})
	}
	policy, index := currentPolicy(v)
	r.Epoch, r.Policy, r.Soft = policy.Epoch, policy.Digest, policy.SoftDigest
	defined := chainsNamed(policy.chains(index), ev.Verdict.Chains)
	forOwner := len(defined) == 0 && asksOwner(v, &ev.Verdict)
	switch {
	case forOwner && (ev.Chain == nil || ev.Chain.RootType != registry.Human):
		return refuse(verify.OutcomeNotFound, kind.Refusal{
			Reason: kind.ReasonNoApprovers, Hint: "the policy leaves this action to the agent's owner, but no person is at the root of its delegation chain",
		})
	case forOwner:
		r.Owner = ev.Chain.Root
	case len(defined) < len(ev.Verdict.Chains) || len(defined) == 0:
		return refuse(verify.OutcomeNotFound, kind.Refusal{
			Reason: kind.ReasonChainUndefined, Hint: fmt.Sprintf("the policy in force does not define all of the chains %q that are to approve this", ev.Verdict.Chains),
		})
	case len(defined) > MaxRequestChains:
		return refuse(verify.OutcomeLimit, kind.Refusal{
			Reason: kind.ReasonTooMany, Hint: fmt.Sprintf("%d chains would have to approve this, at most %d can", len(defined), MaxRequestChains),
		})
	}
	r.Defined = chainsDigest(defined)
	if refused := r.recordCauses(v, ev, !forOwner); refused != nil {
		return *refused
	}
	if refused := o.freezeChains(v, ev, r, defined); refused != nil {
		return *refused
	}
	if forOwner {
		r.Chains = []kind.Chain{kind.AskOwner(r.Owner)}
	}
	if v.Active() >= level.Oversight {
		r.PolicyIndex = index
	}
	writes = append(writes, r.bindKey(v, b, v.NextIndex())...)
	return r.withCauses(v, o.openRequest(v, r, writes, findingsOf(ev), b.TTL, at.Time))
}

// openRequest stores a request whose chains are frozen, and asks its approvers. A ttl of 0 lets the
// chains decide its lifetime.
func (o *Oversight) openRequest(v ledger.View, r *requestRow, writes []ledger.Write, f findings, ttl, at int64) ledger.Decision {
	id := v.NextIndex()
	s := &statusRow{State: kind.StatePending, Since: at, Steps: make([]stepRow, len(r.Chains)), Leases: []uint64{}}
	var end int64
	for i := range r.Chains {
		c := &r.Chains[i]
		step, ok := c.Feasible(0)
		if !ok {
			hint := fmt.Sprintf("chain %q has too few active humans outside the requester's own delegation chain", c.Name)
			if !r.Team.IsZero() && r.Budget == nil { // only from level.Teams on
				hint = "nobody else can approve for this team; its approvers must sign in once, or a tenant admin must name `approvers` for it"
			} else if v.Active() >= level.Oversight {
				hint += "; a group may be empty or an approver out of office: see creto policy explain"
			}
			if did := r.firstBarringCause(); did != "" {
				hint = "the person who " + did + " cannot approve it, and " + hint
			}
			return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNoApprovers, Hint: hint})
		}
		s.Steps[i] = stepRow{Step: uint64(step), Deadline: at + c.Steps[step].Timeout}
		last := at + c.Hold + int64(ClaimGrace)
		for j := step; j < len(c.Steps); j++ {
			last += c.Steps[j].Timeout
		}
		end = max(end, last)
	}
	if ttl != 0 {
		end = at + ttl
	}
	r.End = end
	humans := r.humans()
	if len(humans) > MaxApprovers {
		return refuse(verify.OutcomeLimit, kind.Refusal{
			Reason: kind.ReasonTooMany, Hint: fmt.Sprintf("%d humans would be asked, at most %d can be", len(humans), MaxApprovers),
		})
	}

	r.Request = r.statementDigest(v, id)
	req := &request{id: id, requestRow: *r, status: *s, was: *s, definition: f.Definition}
	req.writes = append(writes,
		ledger.Write{Table: TableRequest, Key: requestKey(id), Value: canon.MustMarshal(r)},
		ledger.Write{Table: TableStatus, Key: requestKey(id), Value: canon.MustMarshal(s)},
		ledger.Write{Table: TableByState, Key: stateKey(s.State, id)},
		ledger.Write{Table: TableByAgent, Key: agentKey(r.Agent, id)},
		ledger.Write{Table: TablePending, Key: agentKey(r.Agent, id)})
	req.timers = []ledger.Timer{{Due: r.End, Name: timerEnd, Ref: requestKey(id)}}
	for _, h := range req.queues() {
		req.writes = append(req.writes, ledger.Write{Table: TableByHuman, Key: humanKey(h, phasePending, id)})
	}
	opened := kind.Opened{Request: id, ShortCode: kind.ShortCode(r.Request), Deadline: r.End, RequestDigest: r.Request, End: r.End}
	for i := range s.Steps {
		opened.Deadline = min(opened.Deadline, s.Steps[i].Deadline)
		req.timers = append(req.timers, stepTimer(id, i, s.Steps[i].Deadline))
	}
	if v.Active() >= level.Oversight {
		if req.applyStandingGrants(v, f.Grants, at); req.status.State == kind.StatePending {
			req.askAll(v, at)
		}
	}
	return o.accept(v, req, at, opened)
}

func (r *requestRow) statementDigest(v ledger.View, id uint64) nhi.Digest {
	statement := kind.RequestStatement{
		V: 1, Ledger: v.LedgerID(), Tenant: v.Tenant().ID, Request: id, Payload: r.Payload, Action: r.Digest, Rendered: r.Rendered,
		Policy: r.Policy, Chains: r.Chains, End: r.End, Policies: r.Policies, Created: r.Created,
	}
	return statement.Digest()
}

// supersede links a new request to the one whose suggested parameters it uses. A suggestion can be
// used once, also if it needs no approval, so that a replay does not run it again.
func supersede(v ledger.View, r *requestRow) ([]ledger.Write, *ledger.Decision) {
	if r.Supersedes == 0 {
		return nil, nil
	}
	old, ok := load(v, r.Supersedes)
	if !ok || old.Agent != r.Agent {
		return nil, new(noRequest())
	}
	suggested := old.Action
	if one := old.denial(); one != nil && one.Choice == kind.Edit {
		suggested = one.edited(old.Action)
	}
	restore, _ := ledger.LastRestore(v)
	switch digest := suggested.Digest(); {
	case digest == old.Digest || digest != r.Digest:
		return nil, new(refuse(verify.OutcomeConflict, kind.Refusal{Reason: kind.ReasonDigest, Hint: "the action is not the one that an approver suggested"}))
	case old.status.SupersededBy != 0:
		return nil, new(refuse(verify.OutcomeClosed, kind.Refusal{
			Reason: kind.ReasonAlreadyClaimed, Index: old.status.SupersededBy, Hint: "the suggested action was already requested",
		}))
	case old.status.Since < restore.Time:
		return nil, new(refuseRestored(verify.OutcomeConflict, restore, 0,
			"the suggested action may already have run; check that, then request it without supersedes"))
	}
	old.status.SupersededBy = v.NextIndex()
	return []ledger.Write{{Table: TableStatus, Key: requestKey(old.id), Value: canon.MustMarshal(old.status)}}, nil
}

// pending counts the requests of an agent that wait for humans at a stamp. Near the bound it looks at each: some may have expired
// before a tick has said so.
func pending(v ledger.View, agent nhi.ID, at int64) (n int) {
	var ids []uint64
	v.Scan(TablePending, agent[:], nil, false, func(key, _ []byte) bool {
		ids = append(ids, keyIndex(key))
		return true
	})
	if len(ids) < MaxPending {
		return len(ids)
	}
	for _, id := range ids {
		if r, ok := load(v, id); ok {
			if r.settle(v, at); r.status.State == kind.StatePending {
				n++
			}
		}
	}
	return n
}

// members returns who stands in the requester's chain, the requester included, sorted.
func members(ev *ledger.Event) []nhi.ID {
	m := []nhi.ID{ev.Agent}
	if ev.Chain != nil {
		for _, id := range ev.Chain.Members() {
			m = kind.Union(m, []nhi.ID{id})
		}
	}
	return m
}

// covered holds the action, not only the asking, against the requester's chain: nobody is asked to approve what the chain
// would not let happen.
func (o *Oversight) covered(v ledger.View, ev *ledger.Event, r *requestRow, at int64) error {
	// The right to create a sandbox covers a run's actions, but an MCP tool acts outside the sandbox.
	inRun := o.inRun(v, ev.Event)
	if ev.Chain == nil || inRun && !strings.HasPrefix(r.Action.Operation, "mcp.") {
		return nil
	}
	req := registry.RequestOf(ev.Event, ev.Agent, at, o.tree(v))
	if inRun { // so that right does not cover the asking either
		if err := ev.Chain.Allows(req); err != nil {
			return err
		}
	}
	req.Action, req.Resource = r.Action.Operation, r.Action.Resource
	if id, ok := ResourceAccount(r.Action.Resource); ok {
		req.Account = id
	}
	sums := amounts(r.Reserve)
	req.Amounts = sums
	if err := ev.Chain.Allows(req); err != nil {
		return err
	}
	// What is reserved is charged by the claim, so every account that pays must be one where the chain may claim.
	for i := range r.Reserve {
		req := registry.RequestOf(ev.Event, ev.Agent, at, req.Tree)
		req.Action, req.Account, req.Amounts = kind.Claim, r.Reserve[i].Account, sums
		if err := ev.Chain.Allows(req); err != nil {
			return err
		}
	}
	return nil
}

func size(list []string) (n int) {
	for _, s := range list {
		n += len(s)
	}
	return n
}

// amounts adds up what is reserved of each meter, ascending by meter. A sum that does not fit is the largest that does, which
// no cap allows.
func amounts(rs []kind.Reservation) []registry.Amount {
	var out []registry.Amount
	for i := range rs {
		j := slices.IndexFunc(out, func(a registry.Amount) bool { return a.Meter == rs[i].Meter })
		if j < 0 {
			out = append(out, registry.Amount{Meter: rs[i].Meter, N: rs[i].Amount})
			continue
		}
		if sum := out[j].N + rs[i].Amount; sum >= out[j].N {
			out[j].N = sum
		} else {
			out[j].N = 1<<64 - 1
		}
	}
	slices.SortFunc(out, func(a, b registry.Amount) int {
		switch {
		case a.Meter < b.Meter:
			return -1
		case a.Meter > b.Meter:
			return 1
		}
		return 0
	})
	return out
}

func (o *Oversight) tree(v ledger.View) registry.Tree {
	if o.cfg.Tree == nil {
		return nil
	}
	return o.cfg.Tree(v)
}

// chainsNamed returns the chains of a policy with the given names; both ascend.
func chainsNamed(chains []kind.Chain, names []string) []kind.Chain {
	var out []kind.Chain
	for i := range chains {
		if slices.Contains(names, chains[i].Name) {
			out = append(out, chains[i])
		}
	}
	return out
}

// chainsDigest identifies what a policy says about some of its chains.
func chainsDigest(chains []kind.Chain) nhi.Digest {
	if chains == nil {
		chains = []kind.Chain{}
	}
	return sha256.Sum256(canon.MustMarshal(chains))
}

// humans returns everybody whom a request may come to ask, sorted.
func (r *requestRow) humans() []nhi.ID {
	var all []nhi.ID
	for i := range r.Chains {
		all = kind.Union(all, r.Chains[i].Asked(len(r.Chains[i].Steps)-1))
	}
	return all
}
