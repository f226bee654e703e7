package approval

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type voteView struct {
	Approver string         `json:"approver"`
	Decision string         `json:"decision"`
	Index    cmdenv.Count   `json:"index"`
	Time     cmdenv.Instant `json:"time"`
	Counted  bool           `json:"counted"`

	Assurance string `json:"assurance,omitempty"`
	Reason    string `json:"reason,omitempty"`
	Standing  bool   `json:"standing,omitempty"`
}

type approvalView struct {
	Request        cmdenv.Count            `json:"request_id"`
	State          string                  `json:"state"`
	ShortCode      string                  `json:"short_code"`
	Operation      string                  `json:"operation"`
	Resource       string                  `json:"resource" table:"account"`
	Parameters     json.RawMessage         `json:"parameters" table:"-"`
	Reasons        string                  `json:"agent_reasons,omitempty" table:"-"` // as the agent wrote them; nobody checked them
	ReasonsState   string                  `json:"agent_reasons_state,omitempty" table:"-"`
	Agent          string                  `json:"agent" table:"identity"`
	Link           string                  `json:"link_id,omitempty" table:"-"`
	Account        string                  `json:"account,omitempty" table:"-"`
	Chains         []string                `json:"chains"`
	Policies       []string                `json:"policies" table:"-"`
	Eligible       []string                `json:"eligible" table:"-"`
	ApproveNeeded  uint32                  `json:"approve_needed" table:"-"`
	DenyNeeded     uint32                  `json:"deny_needed" table:"-"`
	Reserve        map[string]cmdenv.Count `json:"reserve,omitempty" table:"-"`
	Votes          []voteView              `json:"votes" table:"-"`
	Created        cmdenv.Instant          `json:"created" table:"-"`
	Deadline       cmdenv.Instant          `json:"deadline"`
	NotAfter       cmdenv.Instant          `json:"not_after,omitzero" table:"-"`
	StartBy        cmdenv.Instant          `json:"start_by,omitzero" table:"-"`
	FencingToken   string                  `json:"fencing_token,omitempty" table:"-"`
	ActionDigest   string                  `json:"action_digest" table:"-"`
	RequestDigest  string                  `json:"request_digest" table:"-"`
	RestoredTo     cmdenv.Instant          `json:"restored_to,omitzero" table:"-"`
	RestoreWarning string                  `json:"restore_warning,omitempty" table:"-"`
	Read           *cmdenv.ReadView        `json:"read,omitempty" table:"-"`

	// Parameters has the erasable arguments of a request with ArgumentsDigest, or null if they were erased.
	ArgumentsDigest string `json:"arguments_digest,omitempty" table:"-"`
	ArgumentsErased bool   `json:"arguments_erased,omitempty" table:"-"`
	ArgumentsMasked bool   `json:"arguments_masked,omitempty" table:"-"` // Parameters is a copy with masks
	Allowed         bool   `json:"allowed,omitempty" table:"-"`          // by policy, without approval

	Owner    string `json:"owner,omitempty" table:"-"`    // set if policy left the action to the agent's owner
	Prompted bool   `json:"prompted,omitempty" table:"-"` // the client reported that it asks the owner

	// AnyMemberOf has the groups whose members can vote now, although Eligible lists only a few.
	AnyMemberOf []string `json:"any_member_of,omitempty" table:"-"`

	detailView

	SignedBy string            `json:"-" table:"-"` // set once the signature is verified
	Reserves []reservationView `json:"-" table:"-"`

	Summary display.Summary `json:"-" table:"-"`

	unchecked bool // the node has masked Parameters
}

func (v approvalView) QuietID() string { return v.Request.String() }

func approvalOf(p *cretov1.Approval) approvalView {
	v := approvalView{
		Request: cmdenv.Count(p.GetRequestId()), State: p.GetState(), ShortCode: p.GetShortCode(), Operation: p.GetOperation(), Resource: p.GetResource(),
		Agent: cmdenv.IDOf(p.GetAgent()), Link: cmdenv.HashOf(p.GetLinkId()), Account: cmdenv.IDOf(p.GetAccount()), Chains: p.GetChains(), Policies: p.GetPolicies(),
		Eligible: cmdenv.Map(p.GetEligible(), cmdenv.IDOf), ApproveNeeded: p.GetApproveNeeded(), DenyNeeded: p.GetDenyNeeded(), Created: cmdenv.InstantNs(p.GetCreatedNs()),
		Deadline: cmdenv.InstantNs(p.GetDeadlineNs()), NotAfter: cmdenv.InstantNs(p.GetNotAfterNs()), StartBy: cmdenv.InstantNs(p.GetStartByNs()),
		FencingToken: cmdenv.HashOf(p.GetFencingToken()), ActionDigest: cmdenv.HexOf(p.GetActionDigest()), RequestDigest: cmdenv.HexOf(p.GetRequestDigest()),
		Votes: []voteView{}, RestoredTo: cmdenv.InstantNs(p.GetRestoredToNs()),
		RestoreWarning:  kind.RestoreWarning(p.GetRestoredToNs(), p.GetAfterRestoreToNs()),
		ArgumentsDigest: cmdenv.HexOf(p.GetArgumentsDigest()), Allowed: p.GetAllowed(), Owner: cmdenv.IDOf(p.GetOwner()), Prompted: p.GetPrompted(),
	}
	if p.GetAnyMember() && v.State == kind.StatePending.String() {
		for _, c := range p.GetChainStatus() {
			v.AnyMemberOf = append(v.AnyMemberOf, quorumsOf(c.GetChain()).Groups(int(c.GetStep()))...)
		}
		v.AnyMemberOf = slices.Compact(slices.Sorted(slices.Values(v.AnyMemberOf)))
	}
	if v.Allowed && v.Chains == nil {
		v.Chains = []string{}
	}
	if v.ArgumentsDigest == "" && json.Valid(p.GetParameters()) {
		v.setExactParameters(p.GetParameters())
	} else {
		v.Parameters = json.RawMessage("null")
	}
	for _, q := range p.GetReserve() {
		if v.Reserve == nil {
			v.Reserve = make(map[string]cmdenv.Count)
		}
		v.Reserve[q.GetMeter()] += cmdenv.Count(q.GetN())
		r := reservationView{meter: q.GetMeter(), n: q.GetN(), amount: fmt.Sprintf("%d %s", q.GetN(), q.GetMeter())}
		if at := cmdenv.IDOf(q.GetAccount()); at != v.Account {
			r.payer = " of account " + at
		}
		v.Reserves = append(v.Reserves, r)
	}
	for _, w := range p.GetVotes() {
		v.Votes = append(v.Votes, voteView{
			Approver: cmdenv.IDOf(w.GetApprover()), Decision: w.GetDecision(), Index: cmdenv.Count(w.GetIndex()), Time: cmdenv.InstantNs(w.GetTimeNs()),
			Counted: w.GetCounted(),
		})
	}
	return v
}

// summarize describes a request in the console's words.
func (v approvalView) summarize(label labeler, meters limits.Catalog) display.Summary {
	label = label.with(v.Names)
	r := display.Request{Agent: label(names.Identity, v.Agent), Operation: v.Operation, Resource: v.Resource, Memory: v.Memory, InRun: v.SandboxRun != 0}
	if !v.ArgumentsErased {
		r.Parameters = v.Parameters
	}
	if id, ok := strings.CutPrefix(v.Resource, "account:"); ok {
		if name := label(names.Account, id); name != id {
			r.Account = name
		}
		r.OwnAccount = id == v.Account
	}
	for _, rule := range v.Rules {
		r.Rules = append(r.Rules, display.Rule(rule))
	}
	r.Scaled = meters.Scaled
	return display.Summarize(r)
}

type reservationView struct {
	meter         string
	n             uint64
	amount, payer string // in words
}

// text is approvalText with names, and with amounts in their meters' units.
func (v approvalView) text(env *cmdenv.Env) string {
	v.Summary = v.summarize(env.Label, env.Meters)
	v.Reserves = slices.Clone(v.Reserves)
	for i, r := range v.Reserves {
		if env.Currency(r.meter) != "" {
			v.Reserves[i].amount = env.Quantity(r.meter, r.n)
		} else if scaled, ok := limits.Catalog(env.Meters).Scaled(r.meter, r.n); ok {
			v.Reserves[i].amount = scaled
		}
	}
	return approvalText(v, env.Label)
}

// labeler replaces the IDs in a text with names, as Env.Label does.
type labeler func(names.Kind, string) string

// withName returns an ID followed by its quoted name. The ID always comes first: a vote signs the
// ID, while the name is unsigned text from the server.
func (label labeler) withName(k names.Kind, id string) string {
	if _, err := nhi.ParseID(id); err != nil {
		return id
	}
	if name := label(k, id); name != id {
		return fmt.Sprintf("%s (%q)", id, name)
	}
	return id
}

func approvalText(v approvalView, label labeler) string {
	label = label.with(v.Names)
	var b strings.Builder
	line := func(name, format string, args ...any) {
		if s := fmt.Sprintf(format, args...); s != "" {
			fmt.Fprintf(&b, "%-14s %s\n", name, s)
		}
	}
	// block prints text that somebody else wrote below a heading line.
	block := func(name, heading, text string) {
		line(name, "%s", heading)
		if text != "" {
			for _, s := range quoted(text) {
				line("", "%s", s)
			}
		}
	}
	var above string
	parameters := func(name string, object json.RawMessage) {
		lines, whole := v.parameterLines(name, object)
		line(name, "%s", lines[0])
		for _, s := range lines[1:] {
			line("", "| %s", s)
		}
		if above += whole; whole != "" {
			return
		}
		for _, b := range display.Blocks(object) {
			line("", "%s (%s):", b.Name, b.Size)
			for _, s := range b.Lines {
				line("", "| %s", s)
			}
		}
	}
	person := func(id string) string { return label.withName(names.Identity, id) }
	line("request", "%d  %s", v.Request, v.ShortCode)
	if v.Summary.Action != "" {
		line("summary", "%s", v.Summary.Sentence())
	}
	for _, s := range v.Summary.Warnings {
		line("warning", "%s", s)
	}
	if v.SandboxRun != 0 {
		line("sandbox", "%d", v.SandboxRun)
	}
	for _, f := range append(approvalapi.TaskFacts(v.task), v.Summary.Facts...) {
		line(strings.ToLower(f.Label), "%s", f.Value())
	}
	line("state", "%s", v.State)
	if v.Outcome != v.State {
		line("outcome", "%s", v.Outcome)
	}
	if v.Allowed {
		line("approval", "not required; policy allowed the action")
	}
	if v.Owner != "" {
		line("approval", "left to the agent's owner, %s; no second person is asked", person(v.Owner))
	}
	if v.Prompted {
		line("prompt", "the client said that it would ask the owner; this is its report, not a signature")
	}
	if v.Voided {
		line("voided", "the policy has changed, so the request cannot be claimed; request the action again")
	}
	line("restored", "%s", v.RestoreWarning)
	if v.Stopped {
		line("kill switch", "set; the request cannot be claimed")
	}
	line("operation", "%s", v.Operation)
	if id, ok := strings.CutPrefix(v.Resource, "account:"); ok {
		line("resource", "account:%s", label.withName(names.Account, id))
	} else {
		line("resource", "%s", v.Resource)
	}
	if v.ArgumentsErased {
		line("parameters", "(erased)")
	} else {
		parameters("parameters", v.Parameters)
	}
	if v.unchecked {
		line("", "This is the node's masked copy, which the agent's signature does not cover.")
	}
	line("where", "%s", v.Summary.Where)
	for _, s := range v.Summary.Notes {
		line("unit", "%s", s)
	}
	parameters("suggested", v.Suggested)
	if v.Supersedes != 0 {
		line("supersedes", "request %d", v.Supersedes)
	}
	line("run", "%s", v.Run)
	line("agent", "%s", person(v.Agent))
	line("signed by", "%s", v.SignedBy)
	if len(v.Delegation) > 1 {
		line("acts for", "%s", strings.Join(cmdenv.Map(v.Delegation[:len(v.Delegation)-1], person), " > "))
	}
	for _, c := range v.Causes {
		line("caused by", "%s", display.Line(c.Text))
	}
	line("delegation", "%s", v.Link)
	line("account", "%s", label.withName(names.Account, v.Account))
	for _, r := range v.Reserves {
		line("reserves", "%s%s", r.amount, r.payer)
	}
	if v.Reasons != "" {
		block("reason", "(unverified, written by the agent)", v.Reasons)
	} else if v.ReasonsState != "" {
		line("reason", "(%s)", v.ReasonsState)
	}
	if _, references := origin.Split(v.Memory); len(references) > 0 {
		block("memory", "(unverified, written by the agent)", strings.Join(references, "\n"))
	}
	line("policies", "%s", strings.Join(v.Policies, ", "))
	for _, r := range v.Rules {
		block("rule", r.ID, r.Text)
	}
	line("chains", "%s", strings.Join(v.Chains, ", "))
	for _, s := range v.Steps {
		line("step", "%d of %d in chain %s", s.Step, s.Steps, s.Chain)
	}
	for _, e := range v.EarlyEscalations {
		line("escalated", "step %d of chain %s ended early at %s: its notification was undeliverable (event %d)", e.Step, e.Chain, e.Time, e.Index)
	}
	if v.State == kind.StatePending.String() {
		line("progress", "%s", v.progress())
	}
	for _, e := range v.Eligible {
		line("approver", "%s", person(e))
	}
	for _, group := range v.AnyMemberOf {
		line("approver", "any other member of the group %q", group)
	}
	for _, w := range v.Votes {
		block("vote", fmt.Sprintf("%s %s at index %d, %s%s", person(w.Approver), w.Decision, w.Index, w.Time, w.notes(v.Owner != "")), w.Reason)
	}
	for _, c := range v.Comments {
		heading := fmt.Sprintf("%s, %s", person(c.Author), c.Time)
		if c.FromAgent {
			heading += " (unverified, written by the agent)"
		}
		line("comment", "%s", heading)
		for _, s := range display.PlainLines(c.Text) { // in full, because a vote covers it
			line("", "| %s", s)
		}
	}
	if r := v.Review; r != nil {
		block("review", fmt.Sprintf("%s, %s", person(r.Author), r.Time), r.Text)
	}
	if v.ReviewDue {
		line("review", "due; see creto approval review")
	}
	line("created", "%s", v.Created)
	if v.State == kind.StatePending.String() {
		at, result := v.nextDeadline()
		if limited := v.limit(at); limited != at {
			at = limited
			result = "the run stops waiting"
		}
		line("deadline", "%s  (%s if undecided)", at, result)
	}
	if !v.Allowed {
		line("claim before", "%s", v.limit(v.NotAfter))
	}
	line("start by", "%s", v.StartBy)
	line("console", "%s", v.ConsoleURL)
	line("action digest", "%s", v.ActionDigest)
	return above + b.String()
}

// progress describes how close a pending request is to a decision.
func (v approvalView) progress() string {
	approvals := 0
	for _, w := range v.Votes {
		if w.Counted && w.Decision == kind.Approve.String() {
			approvals++
		}
	}
	s := fmt.Sprintf("%d of %d approvals", approvals, v.ApproveNeeded)
	if v.ApproveNeeded == 1 {
		s = strings.TrimSuffix(s, "s")
	}
	if len(v.Chains) > 1 { // the total alone does not approve the request
		s += ", and each chain must reach its own quorum"
	}
	if v.DenyNeeded == 1 {
		return s + "; 1 denial ends it"
	}
	return fmt.Sprintf("%s; %d denials end it", s, v.DenyNeeded)
}

// with returns a labeler that prefers the given names of identities.
func (label labeler) with(known map[string]string) labeler {
	return func(k names.Kind, id string) string {
		if name := known[id]; name != "" && k == names.Identity {
			return name
		}
		return label(k, id)
	}
}

func (w voteView) notes(byOwner bool) (s string) {
	if w.Assurance != "" {
		s += ", assurance " + w.Assurance
	}
	switch {
	case byOwner && w.Standing:
		s += ", as the owner, who always allows this"
	case byOwner:
		s += ", as the owner"
	case w.Standing:
		s += ", by a standing grant"
	}
	if !w.Counted {
		s += " (not counted)"
	}
	return s
}
