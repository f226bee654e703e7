package approval

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/tooldef"
)

// lines builds aligned lines of text. Anything that a user wrote is quoted or is canonical JSON, so
// it cannot pass for another line.
type lines []string

func (l *lines) add(label, format string, args ...any) {
	*l = append(*l, fmt.Sprintf("%-11s ", label)+fmt.Sprintf(format, args...))
}

var missingText = map[string]string{
	ArgumentsErased: "erased", ArgumentsLost: "missing since a restore", ArgumentsWithheld: "not in this file",
	ArgumentsMasked: "withheld",
}

// maskedLabel precedes a masked copy.
const maskedLabel = "(masked, unproved) "

func (l *lines) addAction(a *Action) {
	l.add("action", "%s on %s", a.Operation, a.Resource)
	if a.ArgumentsMissing == "" {
		l.add("parameters", "%s", a.Parameters)
	} else if a.MaskedParameters != nil {
		l.add("parameters", "%s%s", maskedLabel, a.MaskedParameters)
	} else {
		l.add("parameters", "%s; their salted digest is %s", missingText[a.ArgumentsMissing], a.ArgumentsDigest)
	}
	if a.Run != "" {
		l.add("run", "%s", a.Run)
	}
}

// Headline says who decided which action, and whether it ran.
func (s *Summary) Headline() string {
	text := s.decisionText() + s.causesText()
	if n := len(s.Restores); n > 0 {
		text += " The cluster was restored to " + s.Restores[n-1].Cutoff + " while the request was open."
	}
	if i := slices.IndexFunc(s.Votes, func(v Vote) bool { return v.SamePersonAs != "" }); i >= 0 {
		text += " A voter is the same person as " + s.Votes[i].SamePersonAs + "."
		if !slices.ContainsFunc(s.Joins, func(j Join) bool { return !j.AfterClaim }) {
			text += " Their identities were joined after the claim."
		}
	}
	switch s.Action.ArgumentsMissing {
	case ArgumentsErased:
		text += " The arguments were erased."
	case ArgumentsLost:
		text += " The arguments are missing since a restore."
	}
	return text
}

// maxHeadlineCommand keeps a headline short. A longer command is not cut, because its end can matter most.
const maxHeadlineCommand = 120

func (s *Summary) decisionText() string {
	action := s.Action.Operation + " on " + s.Action.Resource
	if command, ok := s.Action.command(); ok && len(command) <= maxHeadlineCommand {
		action = "the command " + strconv.Quote(command)
	}
	if s.Raise != "" {
		action = "a raise of " + s.Raise + " for " + s.Action.Resource
	}
	if s.Allowed {
		return "Policy allowed " + action + " without approval. " + s.executionText()
	}
	if s.Voided {
		return "A policy change voided the request for " + action + "."
	}
	if s.Owner != nil {
		return s.ownerText(action)
	}
	switch s.Outcome {
	case kind.StatePending.String():
		return "The request for " + action + " is pending in this file."
	case kind.StateDenied.String():
		return s.Voters(kind.Deny, kind.Edit, kind.Respond) + " denied " + action + "."
	case "edited":
		return s.Voters(kind.Deny, kind.Edit, kind.Respond) + " denied " + action + ", with a suggested change."
	case "responded":
		return s.Voters(kind.Deny, kind.Edit, kind.Respond) + " responded to " + action + " without approving it."
	case kind.StateExpired.String():
		return "The request for " + action + " expired without a decision."
	case kind.StateCancelled.String():
		return "The request for " + action + " was cancelled."
	case kind.StateWithdrawn.String():
		return "The approval of " + action + " was withdrawn before it was used."
	}
	if s.BreakGlass {
		return s.Voters(kind.BreakGlass) + " approved " + action + " by break-glass. " + s.executionText()
	}
	return s.Voters(kind.Approve) + " approved " + action + ". " + s.executionText()
}

// Voters names the people whose counted vote is one of some choices.
func (s *Summary) Voters(choices ...kind.Choice) string {
	var names []string
	for _, v := range s.Votes {
		if choice, _ := kind.ParseChoice(v.Decision); !v.Counted || !slices.Contains(choices, choice) {
			continue
		}
		name := v.By.shortName()
		if v.Standing != nil {
			name += " (standing grant)"
		}
		names = append(names, name)
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// executionText says whether an approved or allowed action ran.
func (s *Summary) executionText() string {
	switch s.Outcome {
	case kind.StateExecuted.String():
		if s.Report == nil {
			return "The ledger performed it."
		}
		return "The agent reported that it ran."
	case kind.StateFailed.String():
		if s.BudgetRequest != "" {
			return "The budget had changed, and could not be raised."
		}
		return "The agent reported that it failed."
	case kind.StateLapsed.String():
		return "The " + s.grantNoun() + " lapsed unused."
	case kind.StateUnknown.String():
		return "The agent did not report in time; it may have run."
	case kind.StateClaimed.String():
		if s.Allowed {
			return "This file has no report."
		}
		return "The agent claimed the " + s.grantNoun() + "; this file has no report."
	}
	return "This file does not show that it ran."
}

func (s *Summary) grantNoun() string {
	if s.Owner != nil {
		return "confirmation"
	}
	return "approval"
}

// Lines returns the summary as aligned lines of text.
func (s *Summary) Lines() []string {
	var l lines
	l.addLead(s)
	l.add("request", "%d (%s), opened at %s", s.Request, s.ShortCode, s.Requested)
	if _, ok := s.Action.command(); ok { // the lead has only the command
		l.addAction(&s.Action)
	}
	if s.Rendered != "" {
		l.add("rendering", "the agent named a rendering with digest %s, which is not in the file", s.Rendered)
	}
	if s.Supersedes != 0 {
		l.add("follows", "request %d, with the parameters suggested there", s.Supersedes)
	}
	if s.Root != nil {
		l.add("root", "%s", s.Root)
	}
	for _, c := range s.Causes {
		l.add("caused by", "%s", c)
	}
	if s.Reason != nil {
		l.add("reason", "(unverified) %s", s.Reason)
	}
	if s.Memory != nil {
		l.add("references", "(unverified) %s", s.Memory)
	}
	if s.Proposal != nil {
		l.add("proposed by", "%s", s.Proposal)
	}
	if s.BudgetRequest != "" {
		l.add("policy", "none: a person's budget request, from their %s, asks the team's managers and then the tenant admins", strings.Replace(s.BudgetRequest, "console", "console session", 1))
	} else if s.Policy.Default {
		l.add("policy", "the default, because the tenant had published none")
	} else {
		l.add("policy", "published by %s", s.Policy.describe())
	}
	for _, rule := range s.Policy.Rules {
		l.add("rule", "%q", rule.ID)
		for line := range strings.Lines(rule.Text) {
			l.add("", "  %s", strings.TrimRight(line, "\n"))
		}
	}
	for _, q := range s.Chains {
		if s.Owner != nil {
			l.add("owner", "%s, who alone is asked", s.Owner)
			continue
		}
		asked := fmt.Sprint(q.Asked)
		if len(q.AnyMemberOf) > 0 {
			asked = fmt.Sprintf("%d listed people or the members of %q", q.Asked, q.AnyMemberOf)
		}
		l.add("chain", "%s, step %d: %d of %s must approve, %d can deny; minimum assurance %s", q.Chain, q.Step, q.Approve, asked, q.Deny, q.MinAssurance)
	}
	if t := s.Team; t != nil {
		l.add("team", "account %s, whose approvers %s set in leaf %d", t.Account, t.By, t.Index)
	}
	for _, e := range s.Escalations {
		l.addEscalation(e)
	}
	for _, r := range s.Restores {
		how := "restored from a backup"
		if r.Recovered {
			how = "recovered from quorum loss"
		}
		l.add("restore", "the cluster was %s, leaf %d; earlier approvals are void", how, r.Index)
		l.add("", "what happened between %s and %s is unknown", r.Cutoff, r.Resumed)
	}
	for _, c := range s.Comments {
		l.add("comment", "%s", c.describe())
		if c.FromAgent {
			l.add("", "(unverified) %s", &c.Text)
		} else {
			l.add("", "%s", &c.Text)
		}
	}
	for i := range s.Votes {
		l.addVote(&s.Votes[i], s.Owner != nil)
	}
	for _, j := range s.Joins {
		l.add("same person", "%s and %s", j.Identities[0], j.Identities[1])
		l.add("", "joined by %s", j.describe())
		if j.AfterClaim {
			l.add("", "after the claim, which counted them as two people")
		}
	}
	if s.Voided {
		l.add("cancelled", "by the cluster, because a policy change voided the request")
	}
	if s.Cancelled != nil {
		l.add("cancelled", "by %s", s.Cancelled.describe())
	}
	l.addExecution(s)
	return l
}

func (s *Summary) outcomeText() string {
	decision := "approved"
	if s.Owner != nil {
		decision = "confirmed by the owner"
	}
	switch s.Outcome {
	case "edited", "responded":
		decision = "denied"
	case kind.StateDenied.String(), kind.StateExpired.String():
		decision = s.Outcome
	}
	if s.Allowed {
		decision = "allowed by policy"
	}
	text := decision
	if s.BreakGlass {
		text += " by break-glass"
	}
	switch text += " at " + s.Decided; {
	case s.Outcome == kind.StatePending.String():
		return "pending in this file; the request ends at " + s.Ends
	case s.DecidedBy == ByOwnerPrompt:
		return s.Outcome + "; left to the owner's prompt, by the client's report"
	case s.Decided == "":
		return s.Outcome
	case s.Outcome == decision, s.Outcome == kind.StateApproved.String() && s.Owner != nil:
		return text
	}
	return s.Outcome + "; " + text
}

func (l *lines) addEscalation(e Escalation) {
	u := e.Undeliverable
	if u == nil {
		l.add("escalation", "%s, step %d timed out at %s, leaf %d", e.Chain, e.Step, e.Time, e.Index)
		return
	}
	why := "its notification was undeliverable"
	if u.Pruned != 0 {
		why = fmt.Sprintf("CAUSE NOT PROVED; leaf %d pruned the cause, leaf %d", u.Pruned, u.Index)
	}
	l.add("escalation", "%s, step %d ended early at %s, leaf %d: %s", e.Chain, e.Step, e.Time, e.Index, why)
	l.add("  deadline", "%s", e.Deadline)
	for _, text := range u.Errors {
		l.add("  failure", "channel %q: %q, leaf %d; only a node vouches", u.Channel, text, u.Index)
	}
}

func (l *lines) addVote(v *Vote, byOwner bool) {
	detail := func(label, format string, args ...any) { l.add("  "+label, format, args...) }
	l.add("vote", "%s by %s", v.Decision, v.By)
	detail("time", "%s, leaf %d", v.Time, v.Index)
	detail("assurance", "%s", assuranceText(v.Assurance))
	if p := v.Passkey; p != nil {
		how := "without an invitation, on a test ledger"
		if p.Invitation != 0 {
			how = fmt.Sprintf("with the invitation in leaf %d", p.Invitation)
		} else if p.AddedWith != 0 {
			how = fmt.Sprintf("with the passkey of leaf %d", p.AddedWith)
		}
		detail("passkey", "for %s, enrolled in leaf %d %s", p.Origin, p.Enrollment, how)
	}
	if byOwner {
		detail("eligible", "as the agent's owner, not as a second person")
	} else {
		for _, b := range v.Eligible {
			detail("eligible", "%s", b)
		}
		if v.SamePersonAs != "" {
			detail("warning", "the same person as %s", v.SamePersonAs)
		} else {
			detail("", "not in the requester's delegation chain")
		}
	}
	switch g := v.Standing; {
	case g != nil:
		detail("saw", "a pattern, not this request: a standing grant for %s", g)
	case v.Answers > 0:
		detail("saw", "the request above, with the agent's comments up to number %d", v.Answers)
	default:
		detail("saw", "the request above, before any comment by the agent")
	}
	if v.Requests > 1 {
		detail("bulk", "one of %d requests under one signature", v.Requests)
	}
	if v.Reason != nil {
		detail("reason", "%s", v.Reason)
	}
	if v.Suggested != nil {
		detail("suggested", "%s", v.Suggested)
	} else if v.MaskedSuggestion != nil {
		detail("suggested", "%s%s", maskedLabel, v.MaskedSuggestion)
	} else if v.SuggestedMissing != "" {
		detail("suggested", "%s", missingText[v.SuggestedMissing])
	}
	if !v.Counted {
		detail("counted", "no: %s", v.NotCounted)
	}
	if v.Withdrawn != nil {
		detail("withdrawn", "by %s", v.Withdrawn.describe())
	}
}

func (l *lines) addExecution(s *Summary) {
	unknown := s.Outcome == kind.StateUnknown.String()
	if s.Claim == nil {
		l.add("execution", "no claim in this file")
	} else {
		l.add("execution", "claimed at %s, leaf %d", s.Claim.Time, s.Claim.Index)
	}
	switch {
	case s.Report != nil:
		l.add("", "the agent reported %q at %s, leaf %d", s.Report.Result, s.Report.Time, s.Report.Index)
	case s.Outcome == kind.StateExecuted.String():
		l.add("", "the ledger performed the action with the claim")
	case s.Claim != nil && !unknown:
		l.add("", "no report in this file")
	}
	if unknown {
		l.add("", "no report arrived in time, so the result is unknown")
	}
	if s.Review != nil {
		l.add("review", "%s", s.Review.describe())
		l.add("", "%s", &s.Review.Text)
	} else if s.BreakGlass || unknown && !s.Allowed && s.Owner == nil {
		l.add("review", "none in this file")
	}
}

func assuranceText(name string) string {
	switch name {
	case kind.AssuranceKey.String():
		return "own key"
	case kind.AssurancePasskey.String():
		return "passkey, verified"
	}
	return name + "; only a node vouches"
}

func (a *Act) describe() string {
	if a.Assurance == assuranceConfirmed {
		return fmt.Sprintf("%s at %s, leaf %d (confirmed with a passkey in leaf %d, which is not in this file)", a.By, a.Time, a.Index, a.ConfirmedBy)
	}
	return fmt.Sprintf("%s at %s, leaf %d (%s)", a.By, a.Time, a.Index, assuranceText(a.Assurance))
}

func (i Identity) shortName() string {
	if i.Name == "" {
		return i.String()
	}
	return strconv.Quote(i.Name)
}

func (i Identity) String() string {
	switch {
	case i.Name != "":
		return fmt.Sprintf("%q (%s %s)", i.Name, i.Type, i.ID)
	case i.NameState != "":
		return fmt.Sprintf("%s %s (name %s)", i.Type, i.ID, i.NameState)
	}
	return i.Type + " " + i.ID
}

func (t *Text) String() string {
	switch {
	case t.Erased:
		return "erased"
	case t.Lost:
		return "missing since a restore"
	case t.Masked:
		return maskedLabel + strconv.Quote(t.Text)
	}
	return strconv.Quote(t.Text)
}

func (g *Standing) String() string {
	if digest, ok := tooldef.OfGrantCommand(g.Command); ok {
		return fmt.Sprintf("%s with the definition %x, always, for the owner's agents", g.Operation, digest)
	}
	switch _, erasable := (&kind.StandingBody{Command: g.Command}).CommandDigest(); {
	case erasable:
		return "a command of " + g.Operation + " that is not in this file, always, for the owner's agents"
	case g.Command != "":
		return fmt.Sprintf("%q in %s, always, for the owner's agents", g.Command, g.Operation)
	case g.Always:
		return g.Operation + ", always, for the owner's agents"
	}
	text := g.Operation + " on " + g.Resource
	if g.Equal != nil {
		text += ", equal to " + string(g.Equal)
	}
	if g.AtMost != nil {
		text += ", at most " + string(g.AtMost)
	}
	return fmt.Sprintf("%s, up to %d uses until %s", text, g.Uses, g.Ends)
}

func (b Basis) String() string {
	why := "named by the policy"
	switch {
	case b.Role != "":
		why = "asked as a " + b.Role
	case b.BreakGlass:
		return "chain " + b.Chain + ": named for break-glass"
	case b.FromClaims:
		why = fmt.Sprintf("in group %q by the claims of the sign-in in leaf %d; only a node vouches", b.Group, b.GroupIndex)
	case b.Group != "":
		why = fmt.Sprintf("in group %q by leaf %d", b.Group, b.GroupIndex)
	}
	if b.SubstituteFor != nil {
		why = fmt.Sprintf("substitute (leaf %d, %s) for %s, who is %s", b.Absence.Index, assuranceText(b.Absence.Assurance), b.SubstituteFor, why)
	}
	return fmt.Sprintf("chain %s, step %d: %s", b.Chain, b.Step, why)
}
