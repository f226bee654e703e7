package oversight

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// decideClaim lets the executor begin, once. The edge has judged the stored action afresh, see ArgumentsAuthz; here the grant
// is held against the claim and the quota is reserved in the same step. What the ledger does itself is done by it, and needs no
// report. A refusal leaves the grant as it was.
func (o *Oversight) decideClaim(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeClaimBody(ev.Body)
	if err != nil {
		return refuseInvalid(err)
	}
	r, ok := load(v, b.Request)
	if !ok {
		return noRequest()
	}
	switch {
	case ev.Verdict.Outcome != ledger.VerdictAllow:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNoVerdict, Hint: "the policy has not allowed this action"})
	case ev.Agent != r.Agent || executorKey(ev) != r.Key || ev.Link != r.Link:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotExecutor, Hint: "the grant belongs to the key and the chain that asked for it"})
	case b.ActionDigest != r.Digest:
		return refuse(verify.OutcomeConflict, kind.Refusal{Reason: kind.ReasonDigest, Hint: "another action was approved: ask for this one"})
	case r.ofOtherConversation(v, b):
		return refuse(verify.OutcomeConflict, kind.Refusal{
			Reason: kind.ReasonConversation, Hint: "the request belongs to another conversation; request the action again with a new idempotency key",
		})
	}
	r.settle(v, at.Time)
	if b.Prompted && !r.promptable() {
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonNotEligible, Hint: "a client's prompt can confirm only a tool call that is left to the agent's owner",
		})
	}
	prompted := b.Prompted && r.status.State == kind.StatePending
	switch r.status.State {
	case kind.StateApproved:
	case kind.StatePending:
		if prompted {
			break
		}
		if len(r.status.Restores) > 0 {
			return refuseRestored(verify.OutcomeNeedsApproval, r.status.lastRestore(), r.status.State,
				"the action may already have run or been denied; its approvers must check that and approve it again, so wait for them or cancel the request")
		}
		return refuse(verify.OutcomeNeedsApproval, kind.Refusal{Reason: kind.ReasonNotApproved, State: r.status.State, Hint: "it has not been approved yet"})
	default:
		return r.over()
	}
	if r.erased(v) {
		return r.refuseErased()
	}
	if at.Time < r.status.Opens {
		return refuse(verify.OutcomeNotYetValid, kind.Refusal{
			Reason: kind.ReasonOnHold, State: r.status.State, Time: r.status.Opens, Hint: "the chain holds approved actions back for a while",
		})
	}
	if stop, ok := Stopped(v, r.Members); ok {
		return refuseStopped(stop)
	}
	if !prompted && !r.approvalHolds(v) {
		return refuse(verify.OutcomeRevoked, kind.Refusal{
			Reason: kind.ReasonApproverGone, State: r.status.State, Hint: r.lostQuorumHint(),
		})
	}
	if refused := r.checkClaimToken(v, ev); refused != nil {
		return *refused
	}
	if refused := o.checkClaimTeam(v, ev, r); refused != nil {
		return *refused
	}
	if err := o.covered(v, ev, &r.requestRow, at.Time); err != nil {
		return refuse(ledger.OutcomeOf(registry.CodeOf(err)), kind.Refusal{
			Reason: kind.ReasonScope, Hint: "the delegation chain does not cover the action or what it reserves: " + err.Error(),
		})
	}
	if refused := o.checkLaterDelegation(v, ev, &r.requestRow, at.Time); refused != nil {
		return *refused
	}
	if refused := o.start(v, ev, at, r, b.Call, b.Conversation); refused != nil {
		return *refused
	}
	s := &r.status
	if s.Prompted = prompted; prompted { // the owner may take a while to answer
		s.StartBy, s.ReportBy = r.End, r.End+int64(ReportWindow)
	}
	writes, done, refused := o.perform(v, at, &r.requestRow, r.id)
	switch {
	case refused != nil:
		return *refused
	case done:
		s.Report, s.Result = s.Claim, kind.ResultExecuted
		r.writes = append(r.writes, writes...)
		r.become(kind.StateExecuted, at.Time)
	default:
		r.become(kind.StateClaimed, at.Time)
		r.timers = append(r.timers, ledger.Timer{Due: s.ReportBy, Name: timerReport, Ref: requestKey(r.id)})
	}
	return o.accept(v, r, at.Time, s.claimed())
}

// approvalHolds reports whether the votes that approved a request still count.
func (r *request) approvalHolds(v ledger.View) bool {
	t := r.tally(v)
	return r.quorum(&t) || r.byBreakGlass() && mayDecide(v, r.status.BreakGlass)
}

// ofOtherConversation reports whether a claim comes from outside the request's conversation. Some
// clients cannot name a conversation in a claim, so one without it counts as the request's own unless
// it is for another tool call.
func (r *request) ofOtherConversation(v ledger.View, b *kind.ClaimBody) bool {
	var none nhi.Digest
	if r.Conversation == none || b.Conversation == r.Conversation {
		return false
	}
	return b.Conversation != none || v.Active() >= level.ClaimConversations && b.Call != none && b.Call != r.Call
}

// start makes the current event the request's claim. It reserves quota, sets the fencing token and
// indexes the tool call, but leaves the state to its caller.
func (o *Oversight) start(v ledger.View, ev *ledger.Event, at ledger.Stamp, r *request, call, conversation nhi.Digest) *ledger.Decision {
	s := &r.status
	s.Claim = v.NextIndex()
	s.StartBy = at.Time + int64(StartWindow)
	s.ReportBy = s.StartBy + int64(ReportWindow)
	if len(r.Reserve) > 0 {
		if o.cfg.Reserver == nil {
			return new(refuse(verify.OutcomeUnsupported, kind.Refusal{Reason: kind.ReasonNoMeter, Hint: "this ledger reserves nothing"}))
		}
		want := make([]Reservation, len(r.Reserve))
		for i, w := range r.Reserve {
			want[i] = Reservation{
				Account: w.Account, Meter: w.Meter, Amount: w.Amount, TTL: int64(StartWindow + ReportWindow), Quotes: ev.Verdict.Quotes,
				ByToken: ev.Gateway != nil,
			}
		}
		leases, writes, timers, refused := o.cfg.Reserver.ReserveAll(v, at, ev.Chain, ev.Agent, want)
		if refused != nil {
			return &ledger.Decision{Outcome: refused.Outcome, Detail: refused.Detail}
		}
		s.Leases = leases
		r.writes = append(r.writes, writes...)
		r.timers = append(r.timers, timers...)
	}
	s.Token = r.fencingToken(v)
	s.Call, s.Conversation = call, conversation
	r.writes = append(r.writes, r.callRows()...)
	return nil
}

func (s *statusRow) claimed() *kind.Claimed {
	return &kind.Claimed{Token: s.Token, StartBy: s.StartBy, Leases: s.Leases, ReportBy: s.ReportBy}
}

// executorKey is the key that a grant is bound to. It is zero for a token, since any node can sign
// for it and the grant should survive the token's rotation.
func executorKey(ev *ledger.Event) nhi.KeyID {
	if ev.Gateway != nil {
		return nhi.KeyID{}
	}
	return ev.Key
}

// fencingToken returns the token of the request's claim. It is no secret. It is the first 16 bytes of
//
//	SHA-256("creto/fence/v2\0" ‖ ledger ‖ tenant ‖ agent ‖ identity ‖ action digest)
//
// where identity is the request's idempotency key or, without one, the digest of its event. No part
// depends on the log, so a tool can recognize a repeat after a restore. Below level.Resilience it is
//
//	SHA-256("creto/fence/v1\0" ‖ ledger ‖ tenant ‖ claim ‖ request ‖ action digest)
//
// with both indices as 8 bytes big-endian. The digest of an erasable action changes with its salt, so
// with an idempotency key, which contains its slot, its token is
//
//	SHA-256("creto/fence/v3\0" ‖ ledger ‖ tenant ‖ agent ‖ key ‖ digest of the action without arguments)
func (r *request) fencingToken(v ledger.View) kind.FencingToken {
	identity := cmp.Or(r.IdempotencyKey, r.Payload)
	label, subject := "creto/fence/v2\x00", slices.Concat(r.Agent[:], identity[:])
	if v.Active() < level.Resilience {
		label, subject = "creto/fence/v1\x00", binary.BigEndian.AppendUint64(requestKey(r.status.Claim), r.id)
	}
	action := r.Digest
	if r.Action.Erasable() && r.IdempotencyKey != (nhi.Digest{}) {
		label, action = "creto/fence/v3\x00", digestWithoutArguments(r.Action)
	}
	ledgerID, tenant := v.LedgerID(), v.Tenant().ID
	sum := sha256.Sum256(slices.Concat([]byte(label), ledgerID[:], tenant[:], subject, action[:]))
	return kind.FencingToken(sum[:])
}

// citesClaim: a report that names the fencing token of its signer's own claim states a fact, and is recorded even if the
// signer's authority is gone by now.
func citesClaim(v ledger.View, ev *ledger.Event) bool {
	b, err := kind.DecodeReportBody(ev.Body)
	if err != nil || ev.Signer == nil || ev.SignerSystem {
		return false
	}
	r, ok := load(v, b.Request)
	return ok && r.claimedBy(ev, b)
}

func (r *request) claimedBy(ev *ledger.Event, b *kind.ReportBody) bool {
	return r.status.Claim != 0 && ev.Agent == r.Agent && b.Token == r.status.Token
}

// decideReport records how a claimed action ended. A report that comes after ReportBy is kept and shown, but the outcome
// stays unknown: whether it may be believed is for a person to say.
func (o *Oversight) decideReport(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeReportBody(ev.Body)
	if err != nil {
		return refuseInvalid(err)
	}
	r, ok := load(v, b.Request)
	if !ok {
		return noRequest()
	}
	if restore := r.status.lastRestore(); restore.Index != 0 && (r.status.Claim == 0 || ev.ClientTime < restore.Prepared) {
		return refuseRestored(verify.OutcomeConflict, restore, r.status.State,
			"any claim after that time is lost; if the action has run, cancel the request so that nobody approves it again")
	}
	if r.status.Claim == 0 {
		return refuse(verify.OutcomeConflict, kind.Refusal{Reason: kind.ReasonNotApproved, State: r.status.State, Hint: "nobody has claimed it"})
	}
	if !r.claimedBy(ev, b) {
		code, reason := verify.OutcomeConflict, kind.ReasonBadToken
		if ev.Agent != r.Agent {
			code, reason = verify.OutcomeUnauthorized, kind.ReasonNotExecutor
		}
		return refuse(code, kind.Refusal{Reason: reason, Hint: "only whoever claimed it reports, with the claim's fencing token"})
	}
	r.settle(v, at.Time)
	s := &r.status
	if s.Report != 0 {
		return refuse(verify.OutcomeClosed, kind.Refusal{Reason: kind.ReasonOver, State: s.State, Index: s.Report, Hint: "it has been reported"})
	}
	s.Report, s.Result, s.Outcome = v.NextIndex(), b.Result, b.Digest
	counted := s.State == kind.StateClaimed
	if counted {
		end := kind.StateExecuted
		if b.Result == kind.ResultFailed {
			end = kind.StateFailed
		}
		r.become(end, at.Time)
	}
	return o.accept(v, r, at.Time, kind.Reported{Request: r.id, Counted: counted, State: s.State})
}
