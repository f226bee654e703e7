package controls

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Summary is the report of a valid record. Its JSON form is stable.
type Summary struct {
	Tenant    string `json:"tenant"`
	From      string `json:"from"`
	To        string `json:"to"`
	Statement uint64 `json:"statement,string"` // index of its leaf
	StatedAt  string `json:"stated_at"`

	// Complete is false if there are Warnings, each of which names something that the record lacks.
	Complete bool     `json:"complete"`
	Warnings []string `json:"warnings"`
	Limits   []string `json:"-"` // what no record proves

	startsAtSetup bool // AdminPeriods starts after From, because the tenant had no setting before

	Approvals        *Table[Approval] `json:"approvals"`
	Decisions        map[string]int   `json:"decisions"`
	WithoutArguments int              `json:"without_arguments"` // requests whose arguments were erased or withheld
	Masked           int              `json:"masked,omitempty"`  // requests with an unproved copy of their arguments
	Pruned           int              `json:"pruned"`            // requests that retention has removed

	Periods   *Table[Period] `json:"periods"`
	Changes   *Table[Change] `json:"changes"`
	Weakening *Table[Change] `json:"weakening_changes"`
	Gaps      *Table[Gap]    `json:"gaps"`

	Unenforced *Table[Period] `json:"unenforced_periods"` // in which a team's tool calls did not wait

	// Version 1 has none of these.

	Version      int             `json:"version,omitempty"`
	Escapes      *Table[Escape]  `json:"escapes,omitempty"`
	EscapeCauses map[string]int  `json:"escape_causes,omitempty"`
	Outside      *Table[Outside] `json:"outside,omitempty"`
	Needs        *Table[Need]    `json:"rules,omitempty"`
	Unobserved   *Unobserved     `json:"unobserved,omitempty"`
	Page         *pageV2         `json:"-"`
	// ApprovedWithoutStarter counts the approved requests of workloads whose starter was not identified.
	ApprovedWithoutStarter int `json:"approved_without_starter,omitempty"`

	Merges Merges `json:"merges,omitzero"`

	AdminPeriods    *Table[AdminPeriod] `json:"two_admins_periods,omitempty"`
	OneAdmin        *Table[AdminPeriod] `json:"one_admin_periods,omitempty"` // those in which the rule was off
	Exceptions      *Table[Exception]   `json:"exceptions,omitempty"`        // the next two together
	KeyUses         *Table[Exception]   `json:"key_uses,omitempty"`
	JoinedApprovals *Table[Exception]   `json:"joined_approvals,omitempty"`

	Access           *AccessSummary          `json:"access,omitempty"`            // from level 9
	OlderInvitations *Table[OlderInvitation] `json:"older_invitations,omitempty"` // nil if there are none

	Files map[string]string `json:"files"` // SHA-256 of each derived file
}

var limits = []string{
	"that a majority of the nodes counted honestly: only an evidence pack proves completeness against the operator",
	"the approvers' signatures: each request's evidence file has them",
	"which calls ran while a team did not enforce: a search of its activity lists those that were recorded",
	"anything that ran where Creto could not see it, such as a coding agent that was started without the hook and without the gateway",
	"that an action ran as it was approved, or where: its client reports both",
	"the members of groups that the identity provider has not reported",
	"names, which are erasable and stored outside the log; the CSV files also have IDs",
}

func (s *Summary) proved() []string {
	var exception string
	if !s.Complete {
		exception = ", apart from what is not proved below"
	}
	proved := []string{fmt.Sprintf("as counted by a quorum of the nodes, the record has every request for a second person, change to the rule and recorded gap from %s to %s%s",
		s.From, s.To, exception)}
	if s.Escapes != nil {
		proved = append(proved, "it also has every dangerous call that reached the ledger and was allowed without a second person, "+
			"and every agent that no enforcing team covered"+exception)
	}
	return proved
}

// Headline says whether the record is complete, and what it could not observe.
func (s *Summary) Headline() string {
	if s.Complete {
		return "the record is complete, as counted by a quorum of the nodes; " + s.SessionText()
	}
	return "the record is incomplete: it cannot show " + strings.Join(s.Warnings, "; ")
}

// DecisionText counts the requests by their decision.
func (s *Summary) DecisionText() string {
	text := fmt.Sprintf("%d approved, %d denied, %d without a decision", s.Decisions[approved], s.Decisions[denied], s.Decisions[undecided])
	if n := s.Decisions[breakGlass]; n > 0 {
		text += fmt.Sprintf(", %d by break-glass", n)
	}
	return text
}

// maxLines is how many rows of a table Lines shows.
const maxLines = 10

// Lines returns the summary as aligned lines of text.
func (s *Summary) Lines() (lines []string) {
	add := func(label, format string, args ...any) {
		lines = append(lines, fmt.Sprintf("%-9s %s", label, fmt.Sprintf(format, args...)))
	}
	addRows := func(count int, file string, row func(i int) string) {
		for i := range min(count, maxLines) {
			add("", "%s", row(i))
		}
		if count > maxLines {
			add("", "%d more are in %s", count-maxLines, file)
		}
	}
	add("period", "%s to %s", s.From, s.To)
	if s.Escapes == nil {
		add("escapes", "not counted: that needs version 2 of the record, from feature level 8")
	} else {
		if text := s.RenameText(); text != "" {
			add("", "%s", text)
		}
		add("admins", "%s", s.AdminText())
		add("", "exceptions: %s", s.ExceptionText())
		addRows(s.Exceptions.Count, ExceptionsFile, func(i int) string { return s.Exceptions.Shown[i].line() })
		if text := s.InvitationText(); text != "" {
			add("", "%s", text)
		}
		add("escapes", "%s; %s", s.EscapeText(), s.SessionText())
		addRows(s.Escapes.Count, EscapesFile, func(i int) string { return s.Escapes.Shown[i].line() })
		add("", "%s", s.UnobservedText())
		if text := s.Merges.Text(); text != "" {
			add("merges", "%s", text)
		}
		add("outside", "%s", s.OutsideText())
		addRows(s.Outside.Count, OutsideFile, func(i int) string {
			o := s.Outside.Shown[i]
			return fmt.Sprintf("%s: %s for %s: %s", o.From, o.Agent, o.Duration, o.ReasonText())
		})
	}
	add("requests", "%d needed a second person: %s", s.Approvals.Count, s.DecisionText())
	addRows(s.Approvals.Count, ApprovalsFile, func(i int) string { return s.Approvals.Shown[i].line() })
	if s.ApprovedWithoutStarter > 0 {
		add("", "%s", s.StarterText())
	}
	if s.WithoutArguments > 0 {
		add("", "the arguments of %d were erased or withheld", s.WithoutArguments)
	}
	add("changes", "%d, of which %d can weaken the control", s.Changes.Count, s.Weakening.Count)
	addRows(s.Weakening.Count, ChangesFile, func(i int) string {
		c := s.Weakening.Shown[i]
		return fmt.Sprintf("%s %s %s", c.Time, c.Author, shorten(c.Text, ChangesFile))
	})
	add("gaps", "%d", s.Gaps.Count)
	addRows(s.Gaps.Count, GapsFile, func(i int) string {
		g := s.Gaps.Shown[i]
		if g.Agent != "" {
			g.Text += " Agent: " + g.Agent
		}
		if g.Person != "" {
			g.Text += "; for " + g.Person
		}
		if g.Call != nil {
			g.Text += "; " + g.Call.brief(GapsFile)
		}
		return g.From + ": " + g.Text
	})
	if s.Access != nil {
		add("access", "%s; see %s", s.Access.Text(), AccessFile)
	}
	if s.Unenforced.Count > 0 {
		add("rule off", "times in which a team's tool calls did not wait: %d", s.Unenforced.Count)
	}
	addRows(s.Unenforced.Count, PeriodsFile, func(i int) string {
		p := s.Unenforced.Shown[i]
		return fmt.Sprintf("%s: %s had the supervision %s for %s", p.From, p.Team, p.Supervision, p.Duration)
	})
	return lines
}

// FileLines lists the SHA-256 of each derived file, as sha256sum does.
func (s *Summary) FileLines() (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(s.Files)) {
		lines = append(lines, s.Files[name]+"  "+name)
	}
	return lines
}

func (a Approval) line() string {
	decision := a.Decision + " by " + a.DecidedBy
	if a.Decision == undecided {
		decision = "no decision"
	}
	if a.Outcome != a.Decision {
		decision += "; " + a.Outcome
	}
	return fmt.Sprintf("%d: %s; for %s; %s", a.Request, a.brief(ApprovalsFile), a.Person, decision)
}

func (e Escape) line() string {
	return fmt.Sprintf("%d: %s; for %s; %s", e.Request, e.brief(EscapesFile), e.Person, e.CauseText())
}

// maxLineText is how many characters of a call or a change a line has.
const maxLineText = 200

// brief shows a call's arguments whole or not at all, because their start can look harmless.
func (c Call) brief(file string) string {
	what := c.Arguments
	if c.Values != nil && c.Operation != "tool.Bash" {
		var values []string
		for _, v := range c.Values {
			values = append(values, strings.TrimPrefix(v.Name+": ", ": ")+strings.ReplaceAll(v.Text, "\n", `\n`))
		}
		what = strings.Join(values, ", ")
	}
	switch n := utf8.RuneCountInString(what); {
	case c.Arguments == "":
		what = "(" + c.ArgumentsState + ")"
	case n > maxLineText || c.ArgumentsState == argumentsShortened:
		what = fmt.Sprintf("(too long for this line; it matches %s; see %s)", cmp.Or(c.Rules, "no rule"), file)
	}
	if c.ArgumentsState == argumentsMasked {
		what = "(" + argumentsMasked + ") " + what
	}
	if c.Operation != "tool.Bash" {
		what = strings.TrimSuffix(c.Sentence+": "+what, ": ")
	}
	return what
}

// shorten cuts a text that a file has whole.
func shorten(text, file string) string {
	if utf8.RuneCountInString(text) <= maxLineText {
		return text
	}
	return fmt.Sprintf("%.*s... (the rest is in %s)", maxLineText, text, file)
}

func (s *Summary) countArguments(c *Call) {
	switch c.ArgumentsState {
	case argumentsPruned:
		s.Pruned++
	case argumentsAbsent:
		s.WithoutArguments++
	case argumentsMasked, argumentsMasked + ", " + argumentsInFile:
		s.Masked++
	}
}
