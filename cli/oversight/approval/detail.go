package approval

import (
	"context"
	"encoding/json"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// detailView holds the fields of one request that a list does not have.
type detailView struct {
	Outcome    string            `json:"outcome,omitempty" table:"-"`
	Suggested  json.RawMessage   `json:"suggested_parameters,omitempty" table:"-"`
	Response   string            `json:"response,omitempty" table:"-"`
	Run        string            `json:"run,omitempty" table:"-"`
	Memory     []string          `json:"agent_memory,omitempty" table:"-"`
	Delegation []string          `json:"delegation,omitempty" table:"-"` // from the root to the agent
	Names      map[string]string `json:"names,omitempty" table:"-"`
	Rules      []ruleView        `json:"rules,omitempty" table:"-"`
	Comments   []commentView     `json:"comments,omitempty" table:"-"`
	Supersedes cmdenv.Count      `json:"supersedes,omitempty" table:"-"`
	ReviewDue  bool              `json:"review_due,omitempty" table:"-"`
	Review     *commentView      `json:"review,omitempty" table:"-"`
	Stopped    bool              `json:"stopped,omitempty" table:"-"`
	Voided     bool              `json:"voided,omitempty" table:"-"`
	ConsoleURL string            `json:"console_url,omitempty" table:"-"`

	Steps            []stepView       `json:"steps,omitempty" table:"-"`
	EarlyEscalations []escalationView `json:"early_escalations,omitempty" table:"-"`
	Causes           []causeView      `json:"causes,omitempty" table:"-"`

	SandboxRun cmdenv.Count `json:"sandbox_run,omitempty" table:"-"` // with whose token the request was made
	// RunDeadline is when that run stops waiting for a decision.
	RunDeadline cmdenv.Instant `json:"run_deadline,omitzero" table:"-"`
	task        *cretov1.RunTask
}

type causeView struct {
	Role   string `json:"role"`
	Person string `json:"person,omitempty"`
	Barred bool   `json:"barred"`
	Text   string `json:"text"`
}

type ruleView struct {
	ID   string `json:"id"`
	Text string `json:"text"`
}

type commentView struct {
	Author    string         `json:"author"`
	FromAgent bool           `json:"from_agent"`
	Text      string         `json:"text"`
	Index     cmdenv.Count   `json:"index"`
	Time      cmdenv.Instant `json:"time"`
}

func commentOf(c *cretov1.ApprovalComment) commentView {
	return commentView{c.GetAuthor(), c.GetFromAgent(), c.GetText(), cmdenv.Count(c.GetIndex()), cmdenv.InstantNs(c.GetTimeNs())}
}

// describe returns the full view of a request. signed is as in agentsReasons.
func describe(ctx context.Context, cl *creto.Client, tenant nhi.ID, d *cretov1.ApprovalDetail, signed *nhi.Digest) (approvalView, error) {
	v := approvalOf(d.GetApproval())
	if err := v.setArguments(d); err != nil {
		return v, err
	}
	v.detailView = detailView{
		Outcome: d.GetOutcome(), Response: d.GetResponse(), Run: d.GetAction().GetRun(), Memory: d.GetMemory(), Delegation: d.GetDelegation(),
		Names: d.GetNames(), Comments: cmdenv.Map(d.GetComments(), commentOf), Supersedes: cmdenv.Count(d.GetSupersedes()),
		Rules:     cmdenv.Map(d.GetRules(), func(r *cretov1.PolicyRule) ruleView { return ruleView{r.GetId(), r.GetText()} }),
		ReviewDue: d.GetReviewDue(), Stopped: d.GetStopped(), Voided: d.GetVoided(), ConsoleURL: d.GetConsoleUrl(),
		Steps: stepsOf(d.GetApproval()), EarlyEscalations: cmdenv.Map(d.GetEarlyEscalations(), escalationOf),
		SandboxRun: cmdenv.Count(d.GetSandboxRun()), task: d.GetRunTask(), RunDeadline: cmdenv.InstantNs(d.GetRunDeadlineNs()),
	}
	for i, text := range approvalapi.CauseSentences(d) {
		c := d.GetCauses()[i]
		v.Causes = append(v.Causes, causeView{c.GetRole(), c.GetPerson(), c.GetBarred(), text})
	}
	if suggested := []byte(d.GetSuggestedParameters()); json.Valid(suggested) {
		v.Suggested = suggested
	}
	if d.GetReview() != nil {
		v.Review = new(commentOf(d.GetReview()))
	}
	if len(d.GetVotes()) == len(v.Votes) {
		for i, w := range d.GetVotes() {
			v.Votes[i].Assurance, v.Votes[i].Reason, v.Votes[i].Standing = w.GetAssurance(), w.GetReason(), w.GetStanding()
		}
	}
	why, err := agentsReasons(ctx, cl, tenant, d.GetApproval(), signed)
	switch {
	case status.Code(err) == codes.OutOfRange && signed == nil: // a decided request outlives its event
		v.ReasonsState = "removed by retention"
	case status.Code(err) != codes.PermissionDenied:
		v.Reasons, v.ReasonsState = why.text, why.state
		return v, err
	case d.GetReason() != "": // the approver role reads the reason only here
		v.Reasons, v.ReasonsState = d.GetReason(), "present"
	case d.GetErased():
		v.ReasonsState = "erased"
	case d.GetAction() == nil:
		v.ReasonsState = "not readable with your role on this server"
	}
	return v, nil
}
