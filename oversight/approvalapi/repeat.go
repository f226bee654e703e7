package approvalapi

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// maxSeries is the most erasable actions that a new one is compared with. They share its
	// idempotency key, operation, resource and run, and each must be decrypted.
	maxSeries = 10_000
	// retryDepth is how many of a series' latest requests a repeatable proposal searches for its own
	// execution. A retry that comes later is recorded again.
	retryDepth = 256
)

// findPlain returns the request that has a key, and a proposal's values as plain parameters.
func (s *State) findPlain(p *proposal, key nhi.Digest) (request uint64, ok bool) {
	_, ok = p.plain(func(a *kind.Action) (found bool) {
		request, found = oversight.FindRequest(s.View, a.Agent, key, a.Digest())
		return found
	})
	return request, ok
}

// FindRequest returns the request that an agent opened for an action with an idempotency key, or 0. It
// fails with a [Refusal] if the key cannot be used for the action.
func (s *State) FindRequest(agent nhi.ID, action *cretov1.ApprovalAction, key string) (uint64, error) {
	p, err := newProposal(agent, action)
	if err != nil {
		return 0, err
	}
	request, _, err := s.findRepeat(p, sha256.Sum256([]byte(key)), 0)
	return request, err
}

// findRepeat returns the request that has a proposal's key and values, or else the key's next slot.
func (s *State) findRepeat(p *proposal, key nhi.Digest, supersedes uint64) (request uint64, slot uint32, err error) {
	if key == (nhi.Digest{}) {
		return 0, 0, nil
	}
	if request, ok := s.findPlain(p, key); ok {
		return request, 0, nil
	}
	series, slot := oversight.Series(s.View, key, &p.bare)
	var unknown, other uint64
	var compared int
	for i, request := range slices.Backward(series) {
		if request == supersedes { // Apply cannot refuse an edit that changes nothing
			continue
		}
		if p.repeatable && !oversight.NeededApproval(s.View, request) && (i < len(series)-retryDepth || !s.hasExecution(request, p.execution)) {
			continue
		}
		compared++
		switch stored, erased, err := s.storedArguments(request); {
		case err != nil:
			return 0, 0, err
		case erased:
			if s.mayHaveRun(request) {
				unknown = request
			}
		case p.hasArguments(stored):
			return request, 0, nil
		case p.exclusive && supersedes == 0 && s.holdsKey(request):
			other = request
		}
	}
	switch { // the Python SDK's find_approval reads the request's ID from the first two messages
	case other != 0:
		return 0, 0, &Refusal{Outcome: verify.OutcomeConflict, Refusal: kind.Refusal{
			Reason: kind.Reason(verify.OutcomeConflict.String()), Index: other,
			Hint: fmt.Sprintf("request %d has this idempotency key with other arguments, and is open or may have run; if this is a different call, give it its own key", other),
		}}
	case unknown != 0:
		// Anything that could tell a repeat from another call would also confirm a guess of the arguments.
		return 0, 0, errErased(fmt.Sprintf(
			"request %d has this idempotency key and may have run, but its arguments were erased, so this call could be a repeat; "+
				"if it is a different call, send it with a new idempotency key, and give later calls a key each, such as JOB/STEP", unknown))
	case compared >= maxSeries:
		return 0, 0, &Refusal{Outcome: verify.OutcomeLimit, Refusal: kind.Refusal{
			Reason: kind.ReasonTooMany, Hint: fmt.Sprintf("%d different calls of this operation have this idempotency key; give each call its own key", maxSeries),
		}}
	}
	return 0, slot, nil
}

func (s *State) hasExecution(request uint64, execution nhi.Digest) bool {
	if execution == (nhi.Digest{}) {
		return false
	}
	a, ok := oversight.GetApproval(s.View, request)
	return ok && a.Execution == execution
}

// mayHaveRun reports whether an erased request's action, or an edit of it, has run or still can. An
// erased request cannot be claimed, but a restore may have lost its claim.
func (s *State) mayHaveRun(request uint64) bool {
	a, ok := oversight.GetApproval(s.View, request)
	return !ok || a.Claim != 0 || a.Outcome() == "edited" || len(a.Restores) > 0
}

// holdsKey reports whether a request's action, or one that replaces it, has run or still can.
func (s *State) holdsKey(request uint64) bool {
	a, ok := oversight.GetApproval(s.View, request)
	return s.mayHaveRun(request) || ok && (a.State == kind.StatePending || a.State == kind.StateApproved || a.Voided)
}
