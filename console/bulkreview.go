package console

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"

	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
)

var errNotReviewed = failure(http.StatusConflict, "These are not the requests that you reviewed. Select them in the queue, and choose Review.")

// reviewDigest identifies the review page that showed a person some ballots. It is no secret: it
// keeps every other form, and a page from an older release, from approving in bulk.
func reviewDigest(human nhi.ID, ballots []kind.Ballot) string {
	sum := sha256.New()
	fmt.Fprintln(sum, human)
	for _, b := range ballots {
		fmt.Fprintln(sum, formatBallot(b))
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// bulkObstacle returns why a person cannot decide a request together with others, or "".
func (s *session) bulkObstacle(a *oversight.Approval, unlisted string) string {
	switch {
	case a.State != kind.StatePending:
		return "It is " + a.State.String() + "."
	case !kind.HasID(a.Eligible, s.Human):
		return "It is not waiting for your vote."
	case requiredAssurance(a, s.Human) > s.assurance():
		return "It requires stronger authentication."
	case isQuestion(a):
		return "It is a question."
	}
	return unlisted
}

// unlisted returns why only a request's own page can show it, or "". omitted is State.Omitted.
func unlisted(parameters []byte, omitted int) string {
	switch size := max(len(parameters), omitted); {
	case size == 0:
		return "The arguments were erased."
	case size > kind.MaxParameters:
		return fmt.Sprintf("The arguments have %d bytes. Open the request to read them.", size)
	}
	return ""
}

type bulkReview struct {
	Requests []reviewedRequest
	Skipped  []bulkItem
	Digest   string
	Text     string
	Atomic   bool
}

type reviewedRequest struct {
	*oversight.Approval
	Summary        display.Summary
	Arguments      display.Arguments
	Ballot, Reason string
	Cost, Answers  []string
	Memory         []string
}

// reviewMany shows in full everything that an approval of the selected requests would cover now.
func (c *Console) reviewMany(r *request, selected *kind.DecideBody) error {
	p := &bulkReview{Text: r.PostForm.Get("text"), Atomic: selected.Atomic}
	var ballots []kind.Ballot
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		state.BeginList(r.Context(), r.Human)
		for _, b := range slices.CompactFunc(selected.Ballots, func(a, b kind.Ballot) bool { return a.Request == b.Request }) {
			a, ok := oversight.GetApproval(state.View, b.Request)
			if !ok {
				return errNotFound
			}
			shown := state.Displayed(a)
			_, references := origin.Split(shown.Memory)
			why := r.bulkObstacle(a, unlisted(shown.Parameters, state.Omitted()))
			if why == "" && state.Voided(a) {
				why = "A policy change voided it."
			}
			if why == "" && isOrphaned(state, a) {
				why = "Its requester can no longer act."
			}
			if why != "" {
				p.Skipped = append(p.Skipped, bulkItem{Request: a.ID, Message: why})
				continue
			}
			one := reviewedRequest{
				Approval: a, Summary: display.Summarize(shown), Arguments: display.ArgumentsOf(a.Action.Operation, shown.Parameters),
				Ballot: formatBallot(a.Ballot()), Reason: state.Reason(a), Cost: reservedBy(budgets.Meters(state.View), a), Memory: references,
			}
			for i := range one.Arguments.All {
				one.Arguments.All[i].Long = false // no scrolling boxes inside a long page
			}
			for _, comment := range oversight.Comments(state.View, a.ID) {
				if comment.Author == a.Agent {
					one.Answers = append(one.Answers, string(state.Addendum(comment.Index, comment.Text)))
				}
			}
			if state.Omitted() > 0 {
				p.Skipped = append(p.Skipped, bulkItem{Request: a.ID, Message: "Its reason and answers are too long for this page. Open the request to read them."})
				continue
			}
			p.Requests, ballots = append(p.Requests, one), append(ballots, a.Ballot())
		}
		return nil
	})
	if err != nil {
		return err
	}
	p.Digest = reviewDigest(r.Human, ballots)
	return c.render(r, "bulkreview", page{Title: "Review " + plural(len(ballots), "request"), Section: "approvals", Data: p})
}
