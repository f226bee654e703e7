package controls

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/control"
)

// stay is a time in which an agent was outside the rule.
type stay struct {
	control.Move
	from, to int64
	link     control.Link // that began it
}

// Unobserved names those whose tool calls did not have to reach the ledger for a part of the period.
type Unobserved struct {
	Agents []string `json:"agents"`
	Teams  []string `json:"teams"` // whose supervision was off, or that allowed programs without a hook

	*UnobservedCounts // nil for a period before level 9
}

// addState applies a link of the chain States.
func (n *newer) addState(e *control.Entry, s *control.State) {
	l := &e.Link
	if s.IsAboutReading() {
		n.addReading(l, s)
		return
	}
	switch s.Type {
	case control.OperatorState:
		n.operators[l.Index] = s.Subject
		return
	case control.ConfirmedState, control.KeyState:
		n.addAuthorization(e, s)
		return
	case control.StepState:
		if l.Time >= n.from {
			n.steps = append(n.steps, step{*l, s})
		}
		return
	case control.TwoAdminsState:
		n.addSwitch(l, s)
	case control.TakeoverState:
		if c, ok := n.changes[l.Index]; ok { // a join can name the person second
			c.subject = s.Subject
			n.changes[l.Index] = c
		}
	}
	if n.event != nil && !n.event.link.SameEvent(l) {
		n.settle()
	}
	if n.event == nil {
		n.event = &described{link: *l, actor: s.Actor}
	}
	n.event.subject = s.Subject
	switch {
	case s.Type != control.RenameState:
		if n.startOf(l) < n.to {
			n.coverage.Add(l, s)
		}
	case l.Time < n.to:
		n.event.Text = n.renameText(s.Subject, "renamed the team %s to %s", "kept the name of the team %s")
	default:
		n.summary.Page.LaterRenames = append(n.summary.Page.LaterRenames, visible(n.renameText(s.Subject, "%s to %s", "%s to the same name")))
	}
}

// startOf returns when a link's state began to hold.
func (n *newer) startOf(l *control.Link) int64 {
	if l.Kind == control.KindEarlier {
		return min(l.Time, n.statement.StatesFrom)
	}
	return l.Time
}

// renameText formats a team's old and new name. Setup records a name from the console by setting it again.
func (n *newer) renameText(team nhi.ID, changed, same string) string {
	names := cmp.Or(n.renamed, new(control.Renamed))
	n.renamed = nil
	before, after := cmp.Or(names.Old, team.String()), cmp.Or(names.New, n.name(team))
	if names.Old != "" && before == after {
		return fmt.Sprintf(same, after)
	}
	return fmt.Sprintf(changed, before, after)
}

// settle adds what the states of one event have changed.
func (n *newer) settle() {
	e := n.event
	if e == nil {
		return
	}
	n.event = nil
	change, moves := n.coverage.Settle()
	at := max(n.startOf(&e.link), n.from)
	for _, m := range moves {
		if open := n.outside[m.Agent]; open != nil {
			open.to = at
			if at > n.from {
				n.stays = append(n.stays, open)
			}
			delete(n.outside, m.Agent)
		}
		if _, ok := n.joined[m.To.Team]; m.To.Active && !ok {
			n.joined[m.To.Team] = at
		}
		if m.To.Reason != "" {
			n.outside[m.Agent] = &stay{Move: m, from: at, to: n.to, link: e.link}
		}
	}
	e.Change = e.With(change)
	if e.Text == "" || e.link.Time < n.from || e.link.Kind == control.KindEarlier {
		return
	}
	if c, ok := n.changes[e.link.Index]; ok {
		c.Change = c.With(e.Change)
		e = &c
	}
	n.changes[e.link.Index] = *e
}

func (n *newer) writeOutside() {
	s := n.summary
	n.stays = slices.AppendSeq(n.stays, maps.Values(n.outside))
	slices.SortFunc(n.stays, func(a, b *stay) int {
		return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(n.name(a.Agent), n.name(b.Agent)), slices.Compare(a.Agent[:], b.Agent[:]), cmp.Compare(a.link.Index, b.link.Index))
	})
	agents, unobserved, people := make(map[nhi.ID]bool), make(map[nhi.ID]bool), make(map[nhi.ID]bool)
	for _, x := range n.stays {
		var event string
		if x.link.Kind != control.KindEarlier {
			event = fmt.Sprint(x.link.Index)
		}
		s.Outside.add(Outside{
			Agent: n.name(x.Agent), Person: n.name(x.To.Person), Team: n.name(x.To.Team), Reason: x.To.Reason,
			From: startText(x.from), To: timeText(x.to), Duration: durationText(x.to - x.from), Event: event,
			AgentID: x.Agent.String(), PersonID: x.To.Person.String(), TeamID: idText(x.To.Team),
		})
		agents[x.Agent] = true
		if (x.To.Reason == control.Unsupervised || x.To.Reason == control.TeamOff) && !unobserved[x.Agent] {
			unobserved[x.Agent], people[x.To.Person] = true, true
			s.Unobserved.Agents = append(s.Unobserved.Agents, n.name(x.Agent))
		}
	}
	s.Page.OutsideAgents = len(agents)
	if c := s.Unobserved.UnobservedCounts; c != nil {
		c.PeopleOfAgents = len(people)
	}
	for _, p := range n.periods {
		if p.Supervision == callerteam.Off || p.OtherPrograms {
			s.Unobserved.Teams = append(s.Unobserved.Teams, p.Team)
		}
	}
	slices.Sort(s.Unobserved.Agents)
	s.Unobserved.Teams = slices.Compact(s.Unobserved.Teams) // the periods are sorted by team
}

// ReasonText says why the agent was outside the rule.
func (o Outside) ReasonText() string { return control.ReasonText(o.Reason, o.Team) }
