package approval

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/evidence/ledgerbody"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// vote is a ballot or a standing grant on the request.
type vote struct {
	Vote
	record    *record
	human     nhi.ID
	person    nhi.ID // if set, the same in the votes of joined identities
	assurance kind.Assurance
	choice    kind.Choice
	time      int64              // for a standing grant, that of the request
	state     kind.State         // of the request after the vote; 0 for a standing grant
	standing  *kind.StandingBody // nil for a ballot
	overdue   bool               // cast after its step's deadline, while the request was pending
	withdrawn *record
	revoking  bool // the withdrawal ended the approved request
}

// checkVotes replays the thread, so that each ballot is checked against the revision of its time.
func (v *verifier) checkVotes() (string, error) {
	if err := v.checkRestores(); err != nil {
		return "", err
	}
	for _, r := range v.records {
		if b, ok := r.body.(*kind.StandingBody); ok {
			if r.Index > v.request.Index || !v.covers(r, b) {
				return "", fmt.Errorf("%s does not cover this request", r)
			}
			one := v.addVote(r, kind.Approve)
			one.time, one.standing, one.Standing, r.used = v.request.Time, b, standingOf(b, r.Time), true
		}
	}
	var revision nhi.Digest
	answers := 0
	for _, r := range v.takeWithRestores(kind.Comment, kind.Vote, kind.Decide, kind.Withdraw) {
		var err error
		switch b := r.body.(type) {
		case *kind.CommentBody:
			author, _ := r.actor()
			c := Comment{Act: v.act(r), Text: *v.text(r, b.Text), FromAgent: author == v.request.chain[len(v.request.chain)-1]}
			if v.summary.Comments = append(v.summary.Comments, c); c.FromAgent {
				revision, answers = kind.NextRevision(revision, b.Text), answers+1
				v.voidApprovals()
			}
		case *ledgerbody.Restore:
			revision = kind.NextRevision(revision, b.Statement)
			v.voidByRestore()
		case *kind.DecideBody:
			err = v.checkBallot(r, b, revision, answers)
		}
		if err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("votes that cite this action, request and revision, or match as standing grants: %d", len(v.votes)), nil
}

func (v *verifier) addVote(r *record, choice kind.Choice) *vote {
	one := &vote{Vote: Vote{Act: v.act(r), Decision: choice.String(), Counted: true}, record: r, choice: choice, time: r.Time}
	one.human, one.assurance = r.actor()
	v.votes = append(v.votes, one)
	return one
}

func (one *vote) discount(why string) {
	if one.Counted {
		one.Counted, one.NotCounted = false, why
	}
}

func (v *verifier) voidApprovals() {
	for _, one := range v.votes {
		if one.choice == kind.Approve {
			one.discount("the agent commented afterwards")
		}
	}
}

func (v *verifier) checkBallot(r *record, b *kind.DecideBody, revision nhi.Digest, answers int) error {
	i := ballotIndex(b, v.request.Index)
	result, err := ballotResult(r, i)
	if err != nil {
		return err
	}
	if b.Choice == kind.Retract {
		human, _ := r.actor()
		for _, one := range slices.Backward(v.votes) {
			if one.human == human {
				one.withdrawn, one.Withdrawn, one.revoking = r, new(v.act(r)), result.State == kind.StateWithdrawn
				return nil
			}
		}
		return fmt.Errorf("the file lacks the vote that %s withdraws", r)
	}
	switch ballot := b.Ballots[i]; {
	case ballot.ActionDigest != v.action.Digest() || ballot.RequestDigest != v.digest:
		return fmt.Errorf("%s cites another action or request", r)
	case ballot.Revision != revision:
		return fmt.Errorf("%s cites other comments by the agent, or other restores, than the file has", r)
	}
	one := v.addVote(r, b.Choice)
	one.state, one.Reason, one.Suggested, one.Requests = result.State, v.text(r, b.Reason), b.Parameters, len(b.Ballots)
	one.Answers = answers
	if b.Arguments != (nhi.Digest{}) {
		one.Suggested, one.SuggestedMissing = v.argumentsOf(r)
		one.MaskedSuggestion = r.MaskedArguments
	}
	// An overdue vote counts after all if its chain loses its quorum and moves to the next step.
	if one.overdue = !result.Counted && result.State == kind.StatePending; !result.Counted && !one.overdue {
		one.discount("it was late")
	}
	return nil
}

// ballotResult returns what the ledger recorded about one ballot of an event.
func ballotResult(r *record, i int) (kind.BallotResult, error) {
	if r.Kind != kind.Decide {
		voted, err := kind.DecodeVoted(r.Detail)
		if err != nil {
			return kind.BallotResult{}, err
		}
		return kind.BallotResult{Counted: voted.Counted, State: voted.State}, nil
	}
	decided, err := kind.DecodeDecided(r.Detail)
	if err != nil {
		return kind.BallotResult{}, err
	}
	if i >= len(decided.Results) || decided.Results[i].Refused != "" {
		return kind.BallotResult{}, fmt.Errorf("the ledger refused this request's ballot in %s", r)
	}
	return decided.Results[i], nil
}

// checkQuorum recomputes the approval or the denial from the votes.
func (v *verifier) checkQuorum() (string, error) {
	if err := v.checkSteps(); err != nil {
		return "", err
	}
	v.grant = v.takeOne(kind.Granted)
	if err := v.checkJoinedQuorum(); err != nil {
		return "", err
	}
	var cited []uint64
	if v.grant != nil {
		cited = v.grant.body.(*kind.Grant).Votes
	}
	for _, one := range v.votes {
		switch {
		case one.overdue && !slices.ContainsFunc(v.chains, func(c *chain) bool { return c.seats(one) }):
			one.discount("it was late")
		case one.withdrawn != nil && !one.revoking:
			one.discount("it was withdrawn")
		case slices.Contains(cited, one.Index):
		case v.grant != nil && one.choice == kind.Approve:
			one.discount("the grant does not cite it")
		case one.standing != nil:
			one.discount("only a grant shows that a standing grant was used")
		}
	}
	if v.grant != nil {
		return v.checkGrant(v.grant.body.(*kind.Grant))
	}
	if denial := v.takeOne(kind.Denied); denial != nil {
		return v.checkDenial(denial)
	}
	return "the file has no approval or denial to recompute", nil
}

// seats reports whether a vote can count in a chain.
func (c *chain) seats(one *vote) bool {
	step, member := c.admitted[one.Index]
	return one.Counted && one.time < c.deadline && (kind.HasID(c.Asked(c.step), one.human) || member && step <= c.step)
}

func (v *verifier) checkGrant(g *kind.Grant) (string, error) {
	if g.ActionDigest != v.action.Digest() || g.RequestDigest != v.digest {
		return "", errors.New("the grant is for another action or request")
	}
	var approvals []*vote
	for _, index := range g.Votes {
		i := slices.IndexFunc(v.votes, func(one *vote) bool { return one.Index == index })
		if i < 0 {
			return "", fmt.Errorf("the grant cites vote %d, which the file lacks", index)
		}
		one := v.votes[i]
		approves := one.choice == kind.Approve && !g.BreakGlass || one.choice == kind.BreakGlass && g.BreakGlass
		if !approves || !one.Counted || slices.ContainsFunc(approvals, func(other *vote) bool { return other.human == one.human }) {
			return "", fmt.Errorf("the grant cites vote %d, which is not a valid approval", index)
		}
		approvals = append(approvals, one)
	}
	s := &v.summary
	s.Outcome, s.Decided, s.BreakGlass = kind.StateApproved.String(), formatTime(v.grant.Time), g.BreakGlass
	s.DecidedBy = v.decider()
	if g.BreakGlass && len(approvals) == 1 {
		return "one break-glass approval replaces the quorum, as every chain allows", nil
	}
	if !hasQuorum(v.chains, approvals) {
		return "", errors.New("the votes that the grant cites do not reach the quorum of every chain")
	}
	return "the votes that the grant cites reach the quorum of every chain", nil
}

// hasQuorum reports whether every seat of every chain can be given to a different person. It
// finds a bipartite matching by augmenting paths.
func hasQuorum(chains []*chain, approvals []*vote) bool {
	seated := map[nhi.ID]*chain{}
	var fill func(c *chain, seen map[nhi.ID]bool) bool
	fill = func(c *chain, seen map[nhi.ID]bool) bool {
		for _, one := range approvals {
			person := cmp.Or(one.person, one.human)
			if seen[person] || seated[person] == c || !c.seats(one) {
				continue
			}
			seen[person] = true
			if other := seated[person]; other == nil || fill(other, seen) {
				seated[person] = c
				return true
			}
		}
		return false
	}
	for _, c := range chains {
		for range c.Steps[c.step].Approve {
			if !fill(c, map[nhi.ID]bool{}) {
				return false
			}
		}
	}
	return true
}

func (v *verifier) checkDenial(r *record) (string, error) {
	outcomes := map[kind.Choice]string{kind.Deny: kind.StateDenied.String(), kind.Edit: "edited", kind.Respond: "responded"}
	name, denials := r.body.(*kind.Resolution).Chain, uint32(0)
	i := slices.IndexFunc(v.chains, func(c *chain) bool { return c.Name == name })
	if i < 0 {
		return "", fmt.Errorf("%s names chain %q, which the request does not have", r, name)
	}
	c := v.chains[i]
	for _, one := range v.votes {
		if outcome, denies := outcomes[one.choice]; denies && one.Counted {
			if v.summary.Outcome = outcome; c.seats(one) {
				denials++
			}
		}
	}
	if need := c.Steps[c.step].Deny; denials < need {
		return "", fmt.Errorf("chain %q needs %d to deny, but the file has %d", name, need, denials)
	}
	v.summary.Decided, v.summary.DecidedBy = formatTime(r.Time), v.decider()
	return fmt.Sprintf("the denials reach the threshold of chain %q", name), nil
}

// checkOutcome follows the request from its decision to its end.
func (v *verifier) checkOutcome() (string, error) {
	s := &v.summary
	needsGrant := false
	for _, one := range v.votes {
		// The withdrawal's leaf precedes the grant's if that event applied the deadline that approved.
		if s.Votes = append(s.Votes, one.Vote); one.revoking {
			s.Outcome, needsGrant = kind.StateWithdrawn.String(), true
		}
	}
	if r := v.takeOne(kind.Expired); r != nil && !v.noteVoid(r) {
		s.Outcome, s.Decided = kind.StateExpired.String(), formatTime(r.body.(*kind.Resolution).Time)
	}
	if r := v.takeOne(kind.Cancel); r != nil {
		cancelled, err := kind.DecodeCancelled(r.Detail)
		if err != nil {
			return "", err
		}
		s.Outcome, s.Cancelled, needsGrant = kind.StateCancelled.String(), new(v.act(r)), cancelled.Was == kind.StateApproved
	}
	if r := v.takeOne(kind.Lapsed); r != nil {
		if needsGrant = true; !v.noteVoid(r) {
			s.Outcome = kind.StateLapsed.String()
		}
	}
	if err := cmp.Or(v.checkExecution(), v.checkClosed()); err != nil {
		return "", err
	}
	for _, r := range v.take(kind.Review) {
		s.Review = &Comment{Act: v.act(r), Text: *v.text(r, r.body.(*kind.ReviewBody).Note)}
	}
	decided := slices.ContainsFunc(v.votes, func(one *vote) bool { return one.state > kind.StatePending && one.Index > v.restored })
	switch {
	case v.grant == nil && (needsGrant || s.Review != nil && v.restored == 0):
		return "", errors.New("the file lacks the grant")
	case s.Outcome == "" && decided:
		return "", errors.New("a vote shows that the request was decided, but the file lacks the decision")
	case s.Outcome == "":
		s.Outcome = kind.StatePending.String()
	}
	return "the last state in the file is " + s.Outcome, nil
}

// noteVoid reports whether a policy change caused an expiry or a lapse, and then sets the outcome.
func (v *verifier) noteVoid(ending *record) bool {
	if !ending.body.(*kind.Resolution).Voided() {
		return false
	}
	v.summary.Outcome, v.summary.Voided = kind.StateCancelled.String(), true
	return true
}

func (v *verifier) checkExecution() error {
	claim, report, unknown := v.takeOne(kind.Claim), v.takeOne(kind.Report), v.takeOne(kind.Unknown)
	switch {
	case claim == nil && report == nil && unknown == nil:
		return nil
	case claim == nil:
		return errors.New("the file lacks the claim")
	}
	prompted := claim.body.(*kind.ClaimBody).Prompted
	claimed, err := kind.DecodeClaimed(claim.Detail)
	if err == nil && prompted {
		err = v.checkPrompted(claim, claimed)
	}
	switch {
	case err != nil:
		return err
	case v.grant == nil && prompted:
		return v.checkResult(claim, claimed, report, unknown)
	case v.grant == nil:
		return errors.New("the file lacks the grant")
	}
	switch g := v.grant.body.(*kind.Grant); {
	case claim.body.(*kind.ClaimBody).ActionDigest != g.ActionDigest || claim.Agent != g.Agent || claim.Link != g.Link:
		return fmt.Errorf("%s is for another action, agent or delegation than the grant", claim)
	case claim.Time < g.NotBefore || claim.Time >= g.NotAfter:
		return fmt.Errorf("%s is outside the grant's validity", claim)
	}
	return v.checkResult(claim, claimed, report, unknown)
}

// checkAllowedOutcome follows an action that policy allowed. Its request is also its claim.
func (v *verifier) checkAllowedOutcome() (string, error) {
	opened, err := kind.DecodeOpened(v.request.Detail)
	if err == nil {
		err = v.checkResult(v.request, opened.Claimed, v.takeOne(kind.Report), v.takeOne(kind.Unknown))
	}
	v.summary.Decided, v.summary.DecidedBy = v.summary.Requested, ByPolicy
	return "the last state in the file is " + v.summary.Outcome, err
}

// checkResult sets the outcome of a claim. report and unknown can be nil.
func (v *verifier) checkResult(claim *record, claimed *kind.Claimed, report, unknown *record) error {
	s, state := &v.summary, kind.StateClaimed
	s.Claim = &Execution{Index: claim.Index, Time: formatTime(claim.Time)}
	if report != nil {
		b := report.body.(*kind.ReportBody)
		if b.Token != claimed.Token || report.Agent != claim.Agent {
			return fmt.Errorf("%s does not belong to the claim", report)
		}
		state = resultState(b.Result)
		s.Report = &Execution{Index: report.Index, Time: formatTime(report.Time), Result: state.String()}
	} else if v.action.Operation == meterkind.Raise { // the ledger performs it with the claim
		state = kind.StateExecuted
	}
	if unknown != nil || report != nil && report.Time >= claimed.ReportBy {
		state = kind.StateUnknown
	}
	s.Outcome = state.String()
	return nil
}

func resultState(r kind.Result) kind.State {
	if r == kind.ResultExecuted {
		return kind.StateExecuted
	}
	return kind.StateFailed
}
