package console

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"

	evidence "github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/owned"
	"github.com/creto-systems/creto/oversight/tooldef"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/runapi"
)

// approvalPage is one request, read from one snapshot.
type approvalPage struct {
	*oversight.Approval
	Detail *cretov1.ApprovalDetail

	Status      statusBadge
	Summary     display.Summary
	Question    bool
	Orphaned    bool // see isOrphaned
	Arguments   display.Arguments
	Suggestion  []display.Parameter
	Reasons     []approvalapi.Reason
	Totals      []display.Total
	History     approvalapi.History
	Always      []*kind.StandingBody // what the owner can always allow
	Tool        *toolCard
	EditsPolicy bool
	Editable    string
	Ballot      string
	Options     options
	Progress    []chainProgress
	Timeline    []timelineEntry
	Spending    *spending
	Requested   *requestedBudget // of a person's budget request
	Evidence    bool             // the person can download it
	RunID       uint64           // of the run that made the request, if the person can open it

	uncounted map[nhi.ID]string // why a person's vote does not count

	PollURL string
	Revised bool // the agent commented after the page was loaded
}

// Name returns the name of an identity that the request mentions, or its ID.
func (p *approvalPage) Name(id string) string { return cmp.Or(p.Detail.GetNames()[id], id) }

// AgentName returns the requester's name.
func (p *approvalPage) AgentName() string { return p.Name(p.Agent.String()) }

// Person returns the ID of the person whom the agent acts for. It is empty if a person made the request,
// or if the name was erased.
func (p *approvalPage) Person() string {
	chain := p.Detail.GetDelegation()
	if p.Budget != nil || len(chain) == 0 || chain[0] == p.Agent.String() || p.Name(chain[0]) == chain[0] {
		return ""
	}
	return chain[0]
}

// Limit returns a deadline of the request, or that of its run if that is earlier.
func (p *approvalPage) Limit(deadline int64) int64 {
	return approvalapi.RunDeadline(p.Detail.GetRunDeadlineNs()).Limit(deadline)
}

// Pending reports whether the request is waiting for votes.
func (p *approvalPage) Pending() bool { return p.State == kind.StatePending }

// Erased reports whether the action's arguments were erased.
func (p *approvalPage) Erased() bool { return p.Detail.GetArgumentsErased() }

// References returns the agent's memory references, without those that declare units or an origin.
func (p *approvalPage) References() []string {
	_, others := origin.Split(p.Detail.GetMemory())
	if p.Tool != nil {
		_, others = tooldef.Split(others)
	}
	return slices.DeleteFunc(slices.Clone(others), func(s string) bool { return strings.HasPrefix(s, display.UnitReference) })
}

// Origin returns where a tool call runs.
func (p *approvalPage) Origin() origin.Origin {
	from, _ := origin.Split(p.Detail.GetMemory())
	return from
}

// Prose returns a sentence, with the parts between backquotes as code.
func (p *approvalPage) Prose(text string) (html template.HTML) {
	for i, part := range strings.Split(text, "`") {
		if i%2 == 1 {
			html += `<code class="code">` + display.Text(part) + "</code>"
		} else {
			html += display.Text(part)
		}
	}
	return html
}

// Confirmation says how the agent's owner confirmed the action, or is "".
func (p *approvalPage) Confirmation() string {
	switch {
	case p.Prompted:
		return "The client reported that it asked the agent's owner with its own prompt. This is unverified, and not a vote."
	case p.Owner.IsZero() || len(p.Votes) == 0 || p.Votes[0].Choice != kind.Approve || !p.Detail.GetVotes()[0].GetCounted():
		return ""
	case p.Votes[0].Standing:
		return "The agent's owner always allows this for their agents."
	case p.Votes[0].Assurance == kind.AssuranceKey:
		return "The agent's owner confirmed this with their own key."
	}
	return "The agent's owner confirmed this in the console."
}

// CauseSentences says who else had a part in the request.
func (p *approvalPage) CauseSentences() []string { return approvalapi.CauseSentences(p.Detail) }

// RuleText returns a rule with colors.
func (p *approvalPage) RuleText(text string) template.HTML { return display.Code(text, display.Cedar) }

// EvidenceFile returns the name of the evidence's download.
func (p *approvalPage) EvidenceFile() string { return evidenceFile(p.ID) }

func evidenceFile(request uint64) string {
	return "approval-" + strconv.FormatUint(request, 10) + evidence.Extension
}

// setParameters renders the parameters. The keyring has checked erasable ones against their digest.
func (p *approvalPage) setParameters() {
	if parameters := []byte(p.Detail.GetAction().GetParameters()); !p.Erased() {
		if p.Arguments = display.ArgumentsOf(p.Action.Operation, parameters); p.Options.Vote {
			p.Editable = editableJSON(parameters)
		}
	}
	if suggested := p.Detail.GetSuggestedParameters(); suggested != "" {
		p.Suggestion = display.Parameters([]byte(suggested))
	}
}

func (c *Console) showApproval(r *request) error {
	id, err := r.pathID()
	if err != nil {
		return err
	}
	p := &approvalPage{Evidence: r.Can(roles.LedgerProof), EditsPolicy: r.Roles.Has(roles.TenantAdmin)}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) (err error) {
		state.TakeTurns(r.Context(), r.Human)
		if p.Detail, err = state.Detail(id, r.Human); err != nil {
			return err
		}
		p.Approval, _ = oversight.GetApproval(state.View, id)
		// A node builds the evidence of a member's own request.
		p.Evidence = p.Evidence || r.Roles.Has(roles.Member) && (p.Agent == r.Human || owned.HasLink(state.View, r.Human, p.Link))
		p.uncounted = make(map[nhi.ID]string)
		for _, v := range p.Votes {
			p.uncounted[v.Human] = p.whyUncounted(state, v)
		}
		p.Options, p.Timeline = optionsOf(state.View, p.Approval, r.session), timelineOf(state, p)
		if p.Detail.GetVoided() {
			p.Options = options{}
		}
		if p.Orphaned = isOrphaned(state, p.Approval); p.Orphaned {
			p.Options.BreakGlass = false
		}
		if !r.scripted() {
			p.Summary, p.Reasons = state.Summary(p.Approval), state.Reasons(p.Approval)
			p.Totals = state.Totals(p.Approval)
			if p.Allowed {
				state.AddRun(p.Detail, p.Approval)
			}
			if runapi.Opens(state, runViewer(r), p.Detail.GetSandboxRun()) {
				p.RunID = p.Detail.GetSandboxRun()
			}
			if p.Options.Vote && !p.Orphaned {
				p.Always = state.AlwaysOffer(p.Approval)
			}
			if p.Budget != nil {
				p.Requested = c.readRequestedBudget(state, p.Approval)
				return nil
			}
			p.Tool = newToolCard(state.Tool(p.Approval, r.requestsOf()))
			p.History = state.History(p.Approval, r.requestsOf())
		}
		return nil
	})
	if err != nil {
		return err
	}
	p.Status, p.Question, p.Ballot = badgeOf(p.Approval), isQuestion(p.Approval), formatBallot(p.Approval.Ballot())
	if p.Detail.GetVoided() {
		p.Status = voidedBadge
	}
	if p.Orphaned {
		p.Status = orphanedBadge
	}
	if !r.scripted() { // a live update keeps the parameters, which can be large
		p.setParameters()
	}
	for i := range p.Chains {
		p.Progress = append(p.Progress, p.progressOf(&p.Chains[i]))
	}
	if reload := p.setPollURL(r); reload {
		return r.redirect(RequestPath(r.Tenant, id))
	}
	if p.Budget != nil {
		return c.render(r, "approval", page{Title: fmt.Sprintf("Budget request #%d", id), Section: "approvals", Data: p})
	}
	if !r.scripted() {
		p.Spending = c.spendingOf(r, p.Approval)
	}
	return c.render(r, "approval", page{Title: fmt.Sprintf("%s #%d", p.Action.Operation, id), Section: "approvals", Data: p})
}

// RunFacts returns the task of the request's run, and the commits of a push.
func (p *approvalPage) RunFacts() []display.Fact {
	return append(approvalapi.TaskFacts(p.Detail.GetRunTask()), p.Summary.Facts...)
}

// setPollURL records which ballot and forms the browser shows. Live updates never replace the forms:
// a new revision shows a notice, so that nobody signs it unread, and other forms need a reload.
func (p *approvalPage) setPollURL(r *request) (reload bool) {
	forms := sha256.Sum256(fmt.Append(nil, p.State, p.Options, p.SupersededBy, p.Erased(), p.Detail.GetVoided(), p.Orphaned))
	shown := url.Values{"ballot": {p.Ballot}, "forms": {fmt.Sprintf("%.8x", forms)}}
	if r.scripted() && r.Form.Has("forms") {
		p.Revised = p.Pending() && r.Form.Get("ballot") != p.Ballot
		reload = !p.Revised && r.Form.Get("forms") != shown.Get("forms")
		shown = r.Form
	}
	p.PollURL = RequestPath(r.Tenant, p.ID) + "?" + shown.Encode()
	return reload
}

// chainProgress is where one chain stands.
type chainProgress struct {
	*oversight.ChainStatus
	Number, Required uint32
	People           []askedPerson
	Due              int64  // when the current step ends
	RunEnds          bool   // Due is when the request's run stops waiting
	Escalation       string // whom the next step asks; "" if the request expires instead
	AnyMember        string // who else can vote, if the request lists only a few members
}

type askedPerson struct {
	Name, Why string
	Uncounted string
	Status    statusBadge
}

var voteBadges = map[kind.Choice]statusBadge{
	kind.Approve: {"Approved", "success"}, kind.Deny: {"Denied", "danger"}, kind.Abstain: {"Abstained", ""},
	kind.Edit: {"Suggested a change", "info"}, kind.Respond: {"Responded", "info"}, kind.BreakGlass: {"Break-glass", "danger"},
}

func (p *approvalPage) progressOf(c *oversight.ChainStatus) chainProgress {
	progress := chainProgress{ChainStatus: c, Number: uint32(c.Step) + 1, Required: c.Steps[c.Step].Approve, Due: min(c.Deadline, p.NotAfter)}
	if due := p.Limit(progress.Due); due < progress.Due {
		progress.Due = due
		progress.RunEnds = true
	}
	progress.AnyMember = p.anyMember(c, c.Step)
	shown, asked := c.Chain.Asked(c.Step), c.Asked(c.Step)
	for _, v := range p.Votes {
		if kind.HasID(asked, v.Human) {
			shown = kind.Union(shown, []nhi.ID{v.Human})
		}
	}
	for _, id := range shown {
		progress.People = append(progress.People, askedPerson{p.Name(id.String()), p.basisOf(c.Name, id), p.uncounted[id], p.seatOf(id)})
	}
	slices.SortFunc(progress.People, func(a, b askedPerson) int { return cmp.Compare(a.Name, b.Name) })
	if next, ok := c.Feasible(c.Step + 1); ok && c.Deadline < p.NotAfter {
		var names []string
		for _, id := range c.Chain.Asked(next) {
			names = append(names, p.Name(id.String()))
		}
		slices.Sort(names)
		progress.Escalation = plural(c.Steps[next].Approve, "approval") + " from " + strings.Join(names, ", ")
		if others := p.anyMember(c, next); others != "" {
			progress.Escalation += " or " + others
		}
	}
	return progress
}

// anyMember says who can vote at a step without being listed, or returns "".
func (p *approvalPage) anyMember(c *oversight.ChainStatus, step int) string {
	if !p.AnyMember || len(c.Groups(step)) == 0 {
		return ""
	}
	return "any other member of " + strings.Join(c.Groups(step), ", ")
}

func (p *approvalPage) seatOf(human nhi.ID) statusBadge {
	if kind.HasID(p.Eligible, human) {
		return statusBadge{"Waiting", ""}
	}
	for _, v := range p.Votes {
		switch {
		case v.Human != human:
		case v.Withdrawn != 0:
			return statusBadge{"Withdrew", ""}
		case p.uncounted[human] == "":
			return voteBadges[v.Choice]
		default:
			return statusBadge{"Not counted", ""}
		}
	}
	return statusBadge{"No vote", ""}
}

// whyUncounted explains why a vote does not count. It returns "" for a vote that counts, and for an
// abstention.
func (p *approvalPage) whyUncounted(state *approvalapi.State, v oversight.Vote) string {
	const ineligible = "the person is no longer eligible"
	// Eligibility is checked again only until the agent claims the approval.
	open := p.Pending() || p.State == kind.StateApproved
	answered := slices.ContainsFunc(p.Detail.GetComments(), func(c *cretov1.ApprovalComment) bool {
		return c.GetFromAgent() && c.GetIndex() > v.Index
	})
	inTime := slices.ContainsFunc(p.Chains, func(c oversight.ChainStatus) bool {
		return v.Time < c.Deadline && kind.HasID(c.Asked(c.Step), v.Human)
	})
	switch {
	case v.Withdrawn != 0:
		return "it was withdrawn"
	case !v.Counted && len(p.Restores) > 0 && v.Index < p.Restores[len(p.Restores)-1].Index:
		return "the cluster was restored afterwards"
	case v.Choice == kind.Abstain || v.Choice == kind.BreakGlass:
		return ""
	case v.Counted:
		if person, ok := state.Approver(v.Human); open && ok && person.GetStatus() != "active" {
			return ineligible
		}
		return ""
	case v.Choice == kind.Approve && answered:
		return "the agent commented afterwards"
	case v.Standing:
		if grant, ok := oversight.GetStandingGrant(state.View, v.Index); !ok || grant.Revoked != 0 {
			return "the standing grant is no longer in force"
		}
	case !open || !inTime || !p.Pending() && v.Time > p.Since:
		return "it arrived too late"
	case barOf(state.View, p.Approval, v.Human) != "":
		return "the voter counts as one person with somebody behind the request"
	case rivalOf(state.View, p.Approval, v.Human) != "":
		return "the voter counts as one person with another voter"
	}
	return ineligible
}

// basisOf explains why a chain asks a human.
func (p *approvalPage) basisOf(chain string, human nhi.ID) string {
	for _, b := range p.Detail.GetBases() {
		switch {
		case b.GetChain() != chain || b.GetApprover() != human.String():
		case b.GetSubstituteFor() != "":
			return "Substitute for " + p.Name(b.GetSubstituteFor())
		default:
			return "Member of " + b.GetGroup()
		}
	}
	if p.Budget != nil && kind.HasID(p.Chains[0].Steps[0].Eligible, human) {
		return "Manager of the team"
	} else if p.Budget != nil {
		return "Tenant admin"
	}
	if human == p.Owner {
		return "The agent's owner"
	}
	return "Named in the chain"
}

func (c *Console) downloadEvidence(r *request) error {
	id, err := r.pathID()
	if err != nil {
		return err
	}
	return c.downloadApproval(r, id)
}

func (c *Console) downloadApproval(r *request, id uint64) error {
	file, err := evidence.FetchAsPerson(r.Context(), c.cfg.Conn, r.Tenant, id, evidence.FetchOptions{})
	if err != nil {
		return err
	}
	r.w.Header().Set("Content-Type", "application/octet-stream")
	r.w.Header().Set("Content-Disposition", `attachment; filename="`+evidenceFile(id)+`"`)
	_, _ = r.w.Write(file) // fails only if the browser has gone
	return nil
}
