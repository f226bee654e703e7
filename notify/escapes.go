package notify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/gap"
)

// maxListedEscapes is how many escapes, and how many gaps, a mail lists.
const maxListedEscapes = 50

// findingList is the escapes or the gaps of a mail.
type findingList struct {
	lines  []string
	count  int
	people []nhi.ID
	first  int64
}

// add lists a finding. text is called only if there is room, because names must be decrypted.
func (f *findingList) add(l *control.Link, person nhi.ID, text func() string) {
	if f.count++; f.count == 1 {
		f.first = l.Time
	}
	if !slices.Contains(f.people, person) {
		f.people = append(f.people, person)
	}
	if f.count <= maxListedEscapes {
		f.lines = append(f.lines, fmt.Sprintf("- %s UTC, event %d: %s.", time.Unix(0, l.Time).UTC().Format(time.DateTime), l.Index, display.Line(text())))
	}
}

func (f *findingList) section(heading string) []string {
	if f.count == 0 {
		return nil
	}
	text := heading + "\n" + strings.Join(f.lines, "\n")
	if more := f.count - len(f.lines); more > 0 {
		text += fmt.Sprintf("\nThe control record has %d more.", more)
	}
	return []string{text}
}

// describeEscapes writes the mail about a batch's escapes and gaps. It has no commands, because a mail
// cannot be erased and an admin need not have the right to read them.
func (n *notice) describeEscapes(state *approvalapi.State, e *endpoint) error {
	m, err := n.openControlMail(state, e)
	if m == nil {
		return err
	}
	m.readSettings()
	escapes, gaps, err := m.findings()
	if err != nil || escapes.count+gaps.count == 0 {
		return err
	}
	lead, first := &escapes, escapes.first
	n.title, n.summary = "Control escaped", "A dangerous call was made without a second person in tenant "+n.Tenant.String()+"."
	if escapes.count == 0 {
		lead = &gaps
		n.title, n.summary = "Session not observed", "Tool calls were not checked in tenant "+n.Tenant.String()+"."
	}
	if escapes.count == 0 || gaps.count > 0 && gaps.first < first {
		first = gaps.first
	}
	if n.subject = n.title + ": " + display.Line(m.name(lead.people[0])); len(lead.people) > 1 {
		n.subject += fmt.Sprintf(" (and %d more)", len(lead.people)-1)
	}
	n.details = slices.Concat(escapes.section("Dangerous calls without a second person:"), gaps.section("Not observed:"), []string{
		"For the commands, read escapes.csv and gaps.csv after you run:\ncreto audit controls --from " + time.Unix(0, first).UTC().Format(time.DateOnly) + " --out controls",
	})
	var unreachable []string
	n.people, unreachable = m.recipients(e)
	n.addUnreachable(unreachable)
	return nil
}

func (m *controlMail) findings() (escapes, gaps findingList, _ error) {
	caller := func(person, agent nhi.ID) string { return m.name(person) + ", with the agent " + m.name(agent) }
	for row := range counter.Between(m.View, control.Escapes, m.From, m.To) {
		var f control.Escape
		if err := canon.Unmarshal(row.Facts, &f); err != nil {
			return escapes, gaps, err
		}
		escapes.add(&row.Link, f.Person, func() string {
			text := fmt.Sprintf("%s: %s. Rules: %s. Cause: %s", caller(f.Person, f.Agent), f.Operation, strings.Join(f.Rules, ", "), f.Cause)
			if f.Cause == control.PushUnobserved {
				text += ". No approval is known to cover what the push moved"
			}
			return text
		})
	}
	for row := range counter.Between(m.View, control.Requests, m.From, m.To) {
		if row.Link.Kind != control.KindGap && row.Link.Kind != control.KindUnchecked {
			continue
		}
		var f control.Facts
		if err := canon.Unmarshal(row.Facts, &f); err != nil {
			return escapes, gaps, err
		}
		if !isMailedGap(f.State) || len(f.Rules) > 0 { // the latter is listed as an escape
			continue
		}
		person := append(f.People, f.Subject)[0]
		gaps.add(&row.Link, person, func() string {
			if f.State == gap.CallsLost {
				return "the gateway " + m.name(f.Subject) + " may have lost tool calls before it checked them, as in a crash"
			}
			if f.Operation != "" {
				return fmt.Sprintf("%s: no hook checked a call of %s in %q", caller(person, f.Subject), f.Operation, f.Name)
			}
			return fmt.Sprintf("%s: a session of %q has the gap %s", caller(person, f.Subject), f.Name, f.State)
		})
	}
	return escapes, gaps, nil
}
