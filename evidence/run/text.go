package run

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Lines returns the summary as aligned lines of text. It starts with what the agent did.
func (s *Summary) Lines() []string {
	var out lines
	if s.Restored {
		out.add("warning", restoredText)
	}
	commands := s.SplitCommands()
	s.addWork(&out, commands.Shown)
	box := s.Sandbox
	out.add("agent", "%s", s.identity(box.Agent))
	out.add("for", "%s", s.identity(box.Chain[0]))
	out.add("starter", "%s", s.starterText())
	out.add("approvers", "%s", s.approverText())
	s.addDenials(&out)
	s.addCosts(&out)
	if len(commands.OwnGit) > 0 {
		names := map[string]int{}
		for _, a := range commands.OwnGit {
			names[a.command().Argv[1]]++
		}
		out.add("git", "%d with the form of Creto's own commands%s; -o json lists them", len(commands.OwnGit), breakdown(names))
	}
	out.add("image", "sha256:%s (template %s)", box.Receipt.Image, box.Receipt.Template)
	if box.Gap != nil {
		out.add("warning", "the sandbox ended with a gap in its measurements")
	}
	out = append(out, fmt.Sprintf("sandbox %d:", box.ID))
	for _, line := range box.DetailLines() {
		out = append(out, "  "+line)
	}
	return out
}

type lines []string

func (l *lines) add(label, format string, args ...any) {
	*l = append(*l, fmt.Sprintf("%-9s %s", label, escape(fmt.Sprintf(format, args...))))
}

func (l *lines) addAction(label string, a *Action, subject string) {
	l.add(label, "%s", subject)
	l.add("", "request %d: %s; %s", a.ID, a.DecisionText(), a.OutcomeText())
}

// addWork adds the task, the result, the tool calls and the pushes.
func (s *Summary) addWork(out *lines, commands []*Action) {
	addDelivery := func(operation string) {
		for _, a := range s.OtherActions {
			if a.Operation == operation {
				out.addAction(deliveryLabels[operation], a, a.Subject())
			}
		}
	}
	addDelivery(kind.ActionTask)
	for _, a := range commands {
		out.addAction("command", a, a.Subject())
	}
	out.add("ended", "%s", EndText(s.Sandbox.End, s.Sandbox.Message))
	addDelivery(kind.ActionResult)
	addDelivery(kind.ActionPullRequest)
	if s.MergeWarning != "" {
		out.add("warning", "%s", s.MergeWarning)
	}
	tools := map[string]int{}
	outcomes := map[string]int{}
	for _, a := range s.ToolCalls {
		tools[a.Operation]++
		outcomes[a.Outcome]++
	}
	out.add("tools", "%d reported%s", len(s.ToolCalls), breakdown(tools))
	if len(outcomes) > 0 {
		out.add("", "outcomes%s; -o json lists them", breakdown(outcomes))
	}
	routine := func(a *Action) bool { return a.Decision == Allowed || a.Decision == Denied }
	for _, a := range append(slices.DeleteFunc(slices.Clone(s.ToolCalls), routine), s.OtherActions...) {
		if deliveryLabels[a.Operation] == "" {
			out.addAction("action", a, a.Operation+" "+a.Subject())
		}
	}
	for _, a := range s.Pushes {
		out.addAction("push", a, a.Subject())
	}
	if len(s.Pushes) == 0 {
		out.add("push", "none")
	}
}

func (s *Summary) addDenials(out *lines) {
	for _, d := range s.Denials {
		out.add("denied", "%s %s", d.Operation, d.Subject)
		out.add("", "leaf %d: %s", d.ID, d.Reason)
	}
	if s.OmittedRefusals > 0 {
		out.add("denied", "%d more refusals, which the download only counted", s.OmittedRefusals)
	}
	*out = append(*out, s.Sandbox.DenialLines()...)
}

func (s *Summary) addCosts(out *lines) {
	out.add("calls", "%d accepted%s", len(s.ModelCalls), breakdown(s.Models))
	if n := count(s.ModelCalls, (*modelcall.Summary).NotSent); n > 0 {
		out.add("", "%d of them never sent to a provider", n)
	}
	for _, currency := range slices.Sorted(maps.Keys(s.Cost)) {
		c := s.Cost[currency]
		out.add("cost", "%s %s for settled model calls", c.Settled, currency)
		if c.OpenCalls > 0 {
			out.add("", "plus %s %s held for open calls (%d), whose cost is unknown", c.Held, currency, c.OpenCalls)
		}
	}
	if n := count(s.ModelCalls, func(c *modelcall.Summary) bool { return c.FallbackPrice }); n > 0 {
		out.add("", "an estimate: calls to models that the price book does not list (%d) have a fallback price", n)
	}
	if s.Budget == nil {
		return
	}
	label := "budget"
	for _, line := range s.Budget.lines() {
		out.add(label, "%s", line)
		label = ""
	}
}

// EndText says why a run ended, followed by the node's message. A client ends every normal run by
// killing its sandbox.
func EndText(end kind.End, message string) string {
	text := strings.ReplaceAll(string(end), "_", " ")
	if end == kind.EndKilled {
		text = "on request"
	}
	return strings.TrimSuffix(text+"; "+message, "; ")
}

func (s *Summary) identity(id string) string {
	if name, ok := s.Names[id]; ok {
		return fmt.Sprintf("%s (%q, name unverified)", id, excerpt(name))
	}
	return id
}

// DecisionText says who decided about the action.
func (a *Action) DecisionText() string {
	var voters string
	switch {
	case a.Decision == Allowed:
		return "allowed by policy"
	case a.Decision == Prompted:
		return "left to the client's prompt"
	case a.Approval == nil:
	case a.Decision == Denied:
		voters = a.Approval.Voters(approvalkind.Deny, approvalkind.Edit, approvalkind.Respond)
	case a.Decision == Approved && a.Approval.BreakGlass:
		voters = a.Approval.Voters(approvalkind.BreakGlass) + " (break-glass)"
	case a.Decision == Approved && a.Approval.Claim != nil: // an earlier download may lack votes
		voters = a.Approval.Voters(approvalkind.Approve)
	}
	if voters != "" && a.Decision == Approved && a.Approval.Owner != nil && !a.Approval.BreakGlass {
		return "confirmed by " + voters
	}
	if voters != "" {
		return a.Decision + " by " + voters
	}
	return strings.ReplaceAll(a.Decision, "_", " ")
}

// OutcomeText says how the action ended.
func (a *Action) OutcomeText() string {
	switch {
	case a.Outcome == Unknown:
		return "no report, so it may have happened"
	case a.Operation == kind.ActionCommand && a.Outcome == Executed: // the node reports only the start
		return "started"
	case a.Operation == kind.ActionCommand && a.Outcome == Failed:
		return "failed to start"
	}
	return strings.ReplaceAll(a.Outcome, "_", " ")
}

// breakdown returns counts in the form ": 2 a, 1 b", or "" if there are none.
func breakdown(counts map[string]int) string {
	var b strings.Builder
	separator := ":"
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&b, "%s %d %s", separator, counts[name], quote(name))
		separator = ","
	}
	return b.String()
}

var plainWord = regexp.MustCompile(`^[\w./:@=+-]+$`)

// quote joins words, and quotes those that could pass for the text around them.
func quote(words ...string) string {
	words = slices.Clone(words)
	for i, w := range words {
		if !plainWord.MatchString(w) {
			words[i] = strconv.Quote(w)
		}
	}
	return strings.Join(words, " ")
}

// escape makes line breaks, terminal controls and invisible characters visible.
func escape(text string) string {
	var b strings.Builder
	for _, r := range text {
		if strconv.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}

func excerpt(text string) string {
	if short := fmt.Sprintf("%.*s", maxExcerpt, text); short != text {
		return fmt.Sprintf("%s… (%d bytes)", short, len(text))
	}
	return text
}
