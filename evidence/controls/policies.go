package controls

import (
	"fmt"
	"reflect"
	"slices"
	"sort"
	"strings"

	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/rules"
)

// maxShownDifference is how many bytes of a policy's difference the page has.
const maxShownDifference = 16 << 10

// published is a policy, and when it came into force within the period.
type published struct {
	*rules.Policy
	previous *rules.Policy // nil for the default policy
	from     int64
	event    uint64
	author   string
	time     int64 // of the event
}

// addPolicy notes the history's current policy, and returns its difference for the page.
func (n *newer) addPolicy(l *control.Link, author string) string {
	p := published{
		Policy: n.history.Rules(), previous: n.policies[len(n.policies)-1].Policy, from: max(l.Time, n.from), event: l.Index,
		author: author, time: l.Time,
	}
	if l.Time <= n.from { // the last one was never in force in the period
		n.policies = n.policies[:0]
	}
	n.policies = append(n.policies, p)
	if l.Time < n.from {
		return ""
	}
	difference := n.difference(p)
	if len(difference) > maxShownDifference {
		return "The difference is too long for this page. " + PoliciesFile + " has it."
	}
	return difference
}

// policyAt returns the policy that decided a request, or else the first of the period.
func (n *newer) policyAt(request uint64) *rules.Policy {
	later := sort.Search(len(n.policies), func(i int) bool { return n.policies[i].event > request })
	return n.policies[max(later-1, 0)].Policy
}

func (n *newer) difference(p published) string {
	return visibleLines(rules.Diff(p.previous.Text(n.name), p.Text(n.name)))
}

func (n *newer) writePolicies() {
	for _, p := range n.policies {
		if p.previous == nil {
			fmt.Fprint(n.policyFile, "==== The default policy\n\n")
		} else {
			heading := fmt.Sprintf("The policy of event %d, which %s published at %s", p.event, n.withOperator(p.event, p.author), timeText(p.time))
			fmt.Fprintf(n.policyFile, "==== %s\n\n== Its difference from the one before\n\n%s\n== Its text\n\n", heading, n.difference(p))
		}
		fmt.Fprintf(n.policyFile, "%s\n", visibleLines(p.Text(n.name)))
	}
}

// span is a time in which each dangerous call needed the same in a team.
type span struct {
	*period
	from, to int64
	needs    []rules.Need
}

// writeNeeds evaluates the dangerous calls for each team, under each policy that it had.
func (n *newer) writeNeeds() {
	var spans []*span
	last := make(map[string]*span) // by team
	periods := slices.DeleteFunc(slices.Clone(n.periods), func(p *period) bool { return p.team.IsZero() })
	for _, p := range append(periods, &period{from: n.from, to: n.to}) { // the last is for agents without a team
		for i, policy := range n.policies {
			s := &span{period: p, from: max(p.from, policy.from), to: p.to}
			if i+1 < len(n.policies) {
				s.to = min(s.to, n.policies[i+1].from)
			}
			if s.from >= s.to {
				continue
			}
			s.needs = needsIn(policy.Policy, p)
			if before := last[p.TeamID]; before != nil && before.Supervision == p.Supervision && reflect.DeepEqual(before.needs, s.needs) {
				before.to = s.to
				continue
			}
			last[p.TeamID] = s
			spans = append(spans, s)
		}
	}
	for _, s := range spans {
		for _, need := range s.needs {
			n.summary.Needs.add(Need{
				Team: s.Team, From: startText(s.from), To: timeText(s.to), Call: need.Call, Command: need.Command, Needs: need.Needs,
				Rules: visible(strings.Join(need.Rules, ", ")), TeamID: s.TeamID,
			})
		}
		if n.hadNoAgent(s) {
			continue
		}
		n.summary.Page.addSpan(s)
		if s.Supervision == callerteam.Enforce && slices.ContainsFunc(s.needs, lacksSecondPerson) {
			n.summary.Page.WeakSpans++
		}
	}
}

// hadNoAgent reports whether a span is known to end before its team's first agent, as during setup.
func (n *newer) hadNoAgent(s *span) bool {
	joined, ok := n.joined[s.team]
	return s.from >= max(n.statement.EscapesFrom, n.statement.StatesFrom) && (!ok || joined >= s.to)
}

// needsIn returns what the calls need in a team. Without supervision, no call reaches the policy.
func needsIn(policy *rules.Policy, team *period) []rules.Need {
	needs := slices.Clone(policy.Needs(team.team, team.Supervision))
	if team.Supervision == callerteam.Off {
		for i := range needs {
			needs[i].Needs, needs[i].Rules = rules.Nobody, nil
		}
	}
	return needs
}

func lacksSecondPerson(need rules.Need) bool {
	return need.Needs != rules.SecondPerson && need.Needs != rules.Refused
}
