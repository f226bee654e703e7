package control

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
)

const (
	// maxDepth is above the depth of any account, and ends the walk through a forged cycle.
	maxDepth = 32
	// maxNamed is how many agents or groups a sentence names.
	maxNamed = 20
)

// Place says whether the rule covers an agent.
type Place struct {
	Active bool   // it has a delegation
	Reason string // why it is outside the rule, or ""
	Team   nhi.ID
	Person nhi.ID
}

// Move is a change of an agent's place.
type Move struct {
	Agent nhi.ID
	To    Place

	from Place // the last one in which it was active, if any
}

// ReasonOf returns why the rule does not cover a supervised agent of a team, or "".
func ReasonOf(team callerteam.Team) string {
	switch team.Supervision {
	case callerteam.Enforce:
		return ""
	case callerteam.Record:
		return TeamRecords
	case callerteam.Off:
		return TeamOff
	}
	return NoTeam
}

// Coverage follows the chain States, and works out whom the rule covers. Its texts are part of the
// record's format.
type Coverage struct {
	name   func(nhi.ID) string
	last   map[stateKey]*State
	places map[nhi.ID]Move     // each agent's last
	owners map[nhi.ID][]nhi.ID // all who have delegated to an agent; its owner comes first
	roster roster

	// Of the links since Settle.
	change   Change
	agents   []nhi.ID
	movedAll bool // a team or an account has changed
	rerouted bool // the sign-in rules have changed
}

type stateKey struct {
	stateType string
	subject   nhi.ID
	name      string
}

// NewCoverage returns the coverage of a new tenant. name returns the name of an identity or an account.
func NewCoverage(name func(nhi.ID) string) *Coverage {
	return &Coverage{name: name, last: make(map[stateKey]*State), places: make(map[nhi.ID]Move), owners: make(map[nhi.ID][]nhi.ID)}
}

// Add applies a link. Call Settle after the last link of each event.
func (c *Coverage) Add(l *Link, s *State) {
	if s.Authorizes() || s.Type == StepState {
		return
	}
	if s.IsAboutReading() {
		if s.NeedsMail() {
			c.change.add("", "%s", ReadingText(s, c.name))
		}
		return
	}
	c.roster.advance(l)
	key := stateKey{s.Type, s.Subject, s.Name}
	old := c.last[key]
	c.last[key] = s
	switch s.Type {
	case AccountState:
		c.movedAll = c.movedAll || old != nil
		if old != nil && !IsSignIn(l.Kind) {
			c.describeMove(old, s)
		}
	case TeamState:
		c.movedAll = true
		c.describeOwnLogin(old, s)
	case AgentState:
		c.agents = append(c.agents, s.Subject)
		c.describeOwners(s)
	case StartersState:
		c.describeStarters(old, s)
	case RetentionState:
		c.describeRetention(old, s)
	case SignInState:
		c.rerouted = true
		c.describeSignIn(old, s)
	case GroupRolesState:
		c.describeValues(old, s, "changed the reading roles of the group %s from %s to %s")
	case SwitchesState:
		c.describeValues(old, s, "turned %s from %s to %s")
	case TwoAdminsState:
		c.describeTwoAdmins(l, old, s)
	case WantedState:
		c.describeWanted(s)
	case BudgetState:
		c.describeBudget(s)
	case TakeoverState:
		c.describeTakeover(l, s)
	}
}

// Settle returns what the links of one event have changed.
func (c *Coverage) Settle() (change Change, moves []Move) {
	if c.movedAll {
		c.agents = slices.AppendSeq(c.agents, maps.Keys(c.places))
	}
	slices.SortFunc(c.agents, func(a, b nhi.ID) int { return bytes.Compare(a[:], b[:]) })
	for _, agent := range slices.Compact(c.agents) {
		last := c.places[agent]
		m := Move{Agent: agent, To: c.placeOf(agent), from: last.from}
		if last.To.Active {
			m.from = last.To
		}
		if m.To != last.To {
			c.places[agent] = m
			moves = append(moves, m)
		}
	}
	c.describeMoves(moves)
	c.describeApprovers(moves)
	change = c.change
	c.change, c.agents, c.movedAll, c.rerouted = Change{}, nil, false, false
	return change, moves
}

// placeOf returns the place of an agent's first delegation that is outside the rule, or else of its last.
func (c *Coverage) placeOf(agent nhi.ID) (p Place) {
	for _, d := range c.last[stateKey{AgentState, agent, ""}].Delegations {
		team := c.directory().Find(d.Accounts, nhi.ID{})
		p = Place{Active: true, Reason: ReasonOf(team), Team: team.Account, Person: d.Person}
		if !d.Supervised {
			p.Reason = Unsupervised
		}
		if p.Reason != "" {
			break
		}
	}
	return p
}

func (c *Coverage) directory() callerteam.Directory {
	return callerteam.Directory{Supervision: c.supervision, Ancestors: c.ancestors}
}

func (c *Coverage) supervision(account nhi.ID) string {
	if team := c.last[stateKey{TeamState, account, ""}]; team != nil {
		return team.Supervision
	}
	return ""
}

func (c *Coverage) ancestors(account nhi.ID) (above []nhi.ID) {
	for range maxDepth {
		s := c.last[stateKey{AccountState, account, ""}]
		if s == nil {
			break
		}
		account = s.Parent
		above = append(above, account)
	}
	return above
}

// ReasonText says why an agent is outside the rule, given the name of its team.
func ReasonText(reason, team string) string {
	switch reason {
	case TeamRecords:
		return "the team " + team + " only records"
	case TeamOff:
		return "the team " + team + " has supervision off"
	case NoTeam:
		return "no team"
	case Unsupervised:
		return "no supervision"
	}
	return reason
}

func (c *Coverage) describeMoves(moves []Move) {
	left := make(map[string][]string) // names by reason
	var teamless, returned []string
	for _, m := range moves {
		wasCovered := m.from.Active && m.from.Reason == ""
		switch name := c.name(m.Agent); {
		case !m.To.Active:
		case wasCovered && m.To.Reason != "":
			reason := ReasonText(m.To.Reason, c.name(m.To.Team))
			left[reason] = append(left[reason], name)
		case !m.from.Active && m.To.Reason == NoTeam:
			teamless = append(teamless, name)
		case !m.from.Active && m.To.Reason == Unsupervised && c.supervision(m.To.Team) == callerteam.Enforce:
			c.change.Replaces = true // not marked, because it is also how a team gets a service without tools
			c.change.add("", "added the agent %s without supervision to the team %s, which enforces", name, c.name(m.To.Team))
		case m.from.Reason != "" && m.To.Reason == "":
			returned = append(returned, name)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(left)) {
		c.change.add(LeftRule, "took %s out of the rule (%s)", agentList(left[reason]), reason)
	}
	if len(teamless) > 0 {
		c.change.add(LeftRule, "added %s without a team", agentList(teamless))
	}
	if len(returned) > 0 {
		c.change.add("", "brought %s under the rule", agentList(returned))
	}
}

func agentList(names []string) string {
	slices.Sort(names)
	if len(names) == 1 {
		return "the agent " + names[0]
	}
	return "the agents " + someOf(names)
}

func someOf(names []string) string {
	if len(names) > maxNamed {
		return fmt.Sprintf("%s and %d more", list(names[:maxNamed]), len(names)-maxNamed)
	}
	return list(names)
}

func (c *Coverage) describeOwnLogin(old, team *State) {
	switch {
	case old == nil || old.OwnLogin == team.OwnLogin:
	case team.OwnLogin:
		c.change.add(LoweredSupervision, "let %s use its own login at the model vendor, so the gateway no longer checks its hook", c.name(team.Subject))
	default:
		c.change.add("", "made %s call models through the gateway again", c.name(team.Subject))
	}
}

// describeOwners marks a new owner, because the old one can then approve the agent's calls.
// An earlier owner's delegation can outlast a hand-over, or become valid again.
func (c *Coverage) describeOwners(agent *State) {
	var people []nhi.ID
	for _, d := range agent.Delegations {
		people = append(people, d.Person)
	}
	people = slices.Compact(people)
	if len(people) == 0 {
		return
	}
	owner, earlier := cmp.Or(agent.Owner, people[0]), c.owners[agent.Subject]
	added := without(people, append(slices.Clone(earlier), owner))
	if len(earlier) > 0 {
		if owner != earlier[0] {
			added = append(added, owner)
		}
		if len(added) > 0 {
			c.change.add(ChangedCaller, "gave the agent %s of %s to %s", c.name(agent.Subject), c.name(earlier[0]), c.names(added))
		}
	}
	c.owners[agent.Subject] = append([]nhi.ID{owner}, without(slices.Concat(earlier, added), []nhi.ID{owner})...)
}

func (c *Coverage) names(ids []nhi.ID) string {
	var names []string
	for _, id := range ids {
		names = append(names, c.name(id))
	}
	return list(names)
}
