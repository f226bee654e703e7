package console

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxText is the longest reason, comment or note in bytes.
const maxText = 16 << 10

var errBallot = failure(http.StatusBadRequest, "The form does not identify the request. Reload the page and try again.")

// formatBallot encodes a ballot for a form. A decision takes its digests from the form and never
// from a fresh read, so it covers exactly what the page showed.
func formatBallot(b kind.Ballot) string {
	return fmt.Sprintf("%d.%x%x%x", b.Request, b.ActionDigest[:], b.RequestDigest[:], b.Revision[:])
}

func parseBallot(text string) (b kind.Ballot, err error) {
	const size = len(nhi.Digest{})
	id, rest, _ := strings.Cut(text, ".")
	digests, hexErr := hex.DecodeString(rest)
	if b.Request, err = strconv.ParseUint(id, 10, 63); err != nil || hexErr != nil || len(digests) != 3*size {
		return b, errBallot
	}
	b.ActionDigest, b.RequestDigest, b.Revision = nhi.Digest(digests), nhi.Digest(digests[size:]), nhi.Digest(digests[2*size:])
	return b, nil
}

// textAddendum returns the form field "text" as an addendum of the act.
func (r *request) textAddendum() ([]nhi.Addendum, nhi.Digest, error) {
	text := strings.TrimSpace(r.PostForm.Get("text"))
	if len(text) > maxText {
		return nil, nhi.Digest{}, failure(http.StatusBadRequest, "The text is %d bytes long; the limit is %d.", len(text), maxText)
	}
	addenda, digest := r.addendum(text)
	return addenda, digest, nil
}

func (r *request) pathID() (uint64, error) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 63)
	if err != nil {
		return 0, errNotFound
	}
	return id, nil
}

// decisionFromForm reads the fields ballot, choice and atomic.
func decisionFromForm(r *request) (*kind.DecideBody, error) {
	choice, ok := kind.ParseChoice(r.PostForm.Get("choice"))
	if !ok {
		return nil, failure(http.StatusBadRequest, "Choose a decision.")
	}
	body := &kind.DecideBody{Choice: choice, Atomic: r.PostForm.Has("atomic")}
	for _, text := range r.PostForm["ballot"] {
		ballot, err := parseBallot(text)
		if err != nil {
			return nil, err
		}
		body.Ballots = append(body.Ballots, ballot)
	}
	if n := len(body.Ballots); n == 0 || n > kind.MaxBallots {
		return nil, failure(http.StatusBadRequest, "Select 1 to %d requests.", kind.MaxBallots)
	}
	slices.SortFunc(body.Ballots, func(a, b kind.Ballot) int { return cmp.Compare(a.Request, b.Request) })
	return body, nil
}

// decide commits a decision with the form's text as its reason, and returns a result per ballot.
func (c *Console) decide(r *request, body *kind.DecideBody) ([]kind.BallotResult, error) {
	addenda, reason, err := r.textAddendum()
	if err != nil {
		return nil, err
	}
	if body.Reason = reason; body.Choice == kind.Edit {
		suggestion, err := c.suggest(r, body)
		if err != nil {
			return nil, err
		}
		addenda = append(addenda, suggestion...)
	}
	result, err := c.commit(r, body, addenda...)
	if err != nil {
		return nil, err
	}
	decided, err := kind.DecodeDecided(result.Detail)
	if err != nil {
		return nil, err
	}
	return decided.Results, nil
}

var decisionNotices = map[kind.Choice]string{
	kind.Approve:    "Your approval was recorded.",
	kind.Deny:       "Your denial was recorded.",
	kind.Abstain:    "Your abstention was recorded.",
	kind.Edit:       "Your suggestion was recorded.",
	kind.Respond:    "Your response was recorded.",
	kind.BreakGlass: "You approved by break-glass. Another person must review it.",
	kind.Retract:    "Your approval was withdrawn.",
}

func (c *Console) decideOne(r *request) error {
	id, err := r.pathID()
	if err != nil {
		return err
	}
	body, err := decisionFromForm(r)
	if err != nil {
		return err
	}
	if len(body.Ballots) != 1 || body.Ballots[0].Request != id {
		return errBallot
	}
	grants, err := c.alwaysFromForm(r, id, body.Choice)
	if err != nil {
		return err
	}
	results, err := c.decide(r, body)
	if err != nil {
		return err
	}
	if !results[0].Counted && body.Choice != kind.Abstain {
		return failure(http.StatusConflict, "%s", lateVote(results[0].State))
	}
	notice := decisionNotices[body.Choice]
	for _, grant := range grants {
		if _, err := c.commit(r, grant.body, grant.addenda...); err != nil {
			return failure(http.StatusConflict, "You confirmed this call, but it is not always allowed. %s", explain(err).Message)
		}
		notice = "You confirmed this call, and always allow it. You can revoke that under Agents, in Kill switches and grants."
	}
	return c.done(r, RequestPath(r.Tenant, id), notice)
}

// offeredGrant is an event that always allows a command or a tool.
type offeredGrant struct {
	command string // as the form names it
	body    *kind.StandingBody
	addenda []nhi.Addendum
}

// alwaysFromForm returns the grants that the fields "always" name. They must be those that the request
// offers now. A session signs them, because a passkey would need a prompt for each.
func (c *Console) alwaysFromForm(r *request, id uint64, choice kind.Choice) (grants []offeredGrant, err error) {
	if !r.PostForm.Has("always") {
		return nil, nil
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		state.TakeTurns(r.Context(), r.Human)
		if a, ok := oversight.GetApproval(state.View, id); ok && a.Owner == r.Human {
			for _, body := range state.AlwaysOffer(a) {
				grant := offeredGrant{command: body.Command, body: body}
				grant.addenda = state.BindAlways(a, body)
				grants = append(grants, grant)
			}
		}
		return nil
	})
	shown := slices.EqualFunc(grants, r.PostForm["always"], func(g offeredGrant, command string) bool { return g.command == command })
	if err == nil && (!shown || choice != kind.Approve || r.PostForm.Has(passkeyField)) {
		err = failure(http.StatusConflict, "What you can always allow has changed. Reload the page.")
	}
	return grants, err
}

func lateVote(state kind.State) string {
	return "Your vote came too late to count. The request is " + state.String() + "."
}

// bulkResult is the outcome of a decision on several requests.
type bulkResult struct {
	Verb    string
	Counted int
	Items   []bulkItem
}

type bulkItem struct {
	Request uint64
	Counted bool
	Message string
}

var ballotRefusals = map[kind.Reason]string{
	kind.ReasonRevised:      "The agent added a comment after you selected it. Read it again.",
	kind.ReasonRestored:     "The cluster was restored after you selected it. Read it again.",
	kind.ReasonDigest:       "It is not the request that the page showed.",
	kind.ReasonAlreadyVoted: "You have already voted on it.",
	kind.ReasonNotEligible:  "It does not ask you.",
	kind.ReasonSelfApproval: "The agent acts on your behalf.",
	kind.ReasonAssurance:    "It requires stronger authentication.",
	kind.ReasonErased:       "Its arguments were erased, so it cannot be approved.",
	kind.ReasonNoRequest:    "It does not exist.",
}

func (c *Console) decideMany(r *request) error {
	body, err := decisionFromForm(r)
	if err != nil {
		return err
	}
	verb, ok := map[kind.Choice]string{kind.Approve: "approved", kind.Deny: "denied"}[body.Choice]
	if !ok {
		return failure(http.StatusBadRequest, "Several requests can only be approved or denied together.")
	}
	var requests []uint64
	for _, ballot := range body.Ballots {
		requests = append(requests, ballot.Request)
	}
	if err := c.checkRequests(r, requests...); err != nil {
		return err
	}
	if body.Choice == kind.Approve && r.PostForm.Get("reviewed") != reviewDigest(r.Human, body.Ballots) {
		if r.scripted() || r.PostForm.Has(passkeyField) {
			return errNotReviewed
		}
		return c.reviewMany(r, body)
	}
	results, err := c.decide(r, body)
	if refusal, ok := errors.AsType[*approvalapi.Refusal](err); ok {
		return failure(http.StatusConflict, "No decision was recorded. %s", sentence(refusal.Hint))
	}
	if err != nil {
		return err
	}
	bulk := bulkResult{Verb: verb}
	for i, result := range results {
		item := bulkItem{Request: body.Ballots[i].Request, Counted: result.Counted}
		switch {
		case result.Refused != "":
			item.Message = cmp.Or(ballotRefusals[result.Refused], "The ledger refused it: "+string(result.Refused)+".")
		case !result.Counted:
			item.Message = lateVote(result.State)
		case result.State == kind.StatePending:
			item.Message = "It is waiting for other approvers."
		default:
			item.Message = "It is now " + result.State.String() + "."
		}
		if item.Counted {
			bulk.Counted++
		}
		bulk.Items = append(bulk.Items, item)
	}
	// Failures come first, where they are seen.
	slices.SortStableFunc(bulk.Items, func(a, b bulkItem) int {
		return strings.Compare(strconv.FormatBool(a.Counted), strconv.FormatBool(b.Counted))
	})
	name := "decided"
	if r.scripted() {
		name += "#results"
	}
	return c.render(r, name, page{Title: "Decision results", Section: "approvals", Data: bulk})
}

func (c *Console) commentOnApproval(r *request) error {
	return c.annotate(r, "Your question was sent to the agent.", func(id uint64, text nhi.Digest) kind.Act {
		return &kind.CommentBody{Request: id, Text: text}
	})
}

func (c *Console) reviewApproval(r *request) error {
	return c.annotate(r, "Your review was recorded.", func(id uint64, note nhi.Digest) kind.Act {
		return &kind.ReviewBody{Request: id, Note: note}
	})
}

// annotate commits an act that attaches the form's text to a request.
func (c *Console) annotate(r *request, notice string, act func(request uint64, text nhi.Digest) kind.Act) error {
	id, err := r.pathID()
	if err != nil {
		return err
	}
	addenda, text, err := r.textAddendum()
	if err != nil {
		return err
	}
	if _, err := c.commit(r, act(id, text), addenda...); err != nil {
		return err
	}
	return c.done(r, RequestPath(r.Tenant, id), notice)
}
