package approval

import (
	"encoding/json"

	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
)

// command returns the command of a shell call.
func (a *Action) command() (command string, ok bool) {
	var members map[string]any // a struct would also accept "Command"
	if a.Operation == "tool.Bash" && json.Unmarshal(a.Parameters, &members) == nil {
		command, ok = members["command"].(string)
	}
	return command, ok
}

// addLead adds what a reader looks for first: the command or amount, where it ran, and the people.
func (l *lines) addLead(s *Summary) {
	if s.Raise != "" {
		l.add("amount", "a raise of %s", s.Raise)
	}
	if command, ok := s.Action.command(); ok {
		l.add("command", "%q", command)
	} else {
		l.addAction(&s.Action)
	}
	for _, r := range s.Reserves {
		l.add("reserves", "%s", r)
	}
	if s.Memory != nil {
		from := origin.Decode([]byte(s.Memory.Text))
		if place := from.Place(); place != "" {
			l.add("where", "(unverified) %q", place)
		}
		if from.Client != "" {
			l.add("client", "(unverified) %q", from.ClientAndVersion())
		}
	}
	for i, who := range s.Delegation {
		if i == 0 {
			l.add("requester", "%s", who)
		} else {
			l.add("", "> %s", who)
		}
	}
	if s.WithToken {
		l.add("", "with a token; only a node vouches")
	}
	if who := s.decidersText(); who != "" {
		l.add("decided by", "%s", who)
	}
	l.add("outcome", "%s", s.outcomeText())
}

// decidersText says who decided. It is empty if nobody did.
func (s *Summary) decidersText() string {
	switch s.DecidedBy {
	case ByPolicy:
		return "the policy; nobody was asked"
	case ByOwnerPrompt:
		return "nobody in this file; the client said that it would ask the agent's owner"
	case ByOwner, ByOwnerAlways:
		return s.Owner.shortName() + ", the agent's owner; no second person was asked"
	case "":
		return ""
	}
	switch {
	case s.Outcome == kind.StateDenied.String(), s.Outcome == "edited", s.Outcome == "responded":
		return s.Voters(kind.Deny, kind.Edit, kind.Respond)
	case s.BreakGlass:
		return s.Voters(kind.BreakGlass)
	}
	return s.Voters(kind.Approve)
}
