package controls

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
)

// Values of Exception.Type.
const (
	keyException    = "key"
	joinedException = "joined-identities"
)

// twoAdmins is what a record says about the rule of two admins.
type twoAdmins struct {
	switches   []ruleSwitch             // the first is from before the period
	authorized map[uint64]authorization // the period's protected events
	reasons    map[nhi.Digest]string
	checked    map[uint64]bool // the requests whose two admins have been compared
}

// ruleSwitch is an event that turned the rule on or off. The zero value is a tenant's start.
type ruleSwitch struct {
	link  control.Link
	actor nhi.ID
	on    bool
}

// authorization is a state that Authorizes an event.
type authorization struct {
	link control.Link
	*control.State
}

func newTwoAdmins() twoAdmins {
	return twoAdmins{
		switches: make([]ruleSwitch, 1), authorized: make(map[uint64]authorization),
		reasons: make(map[nhi.Digest]string), checked: make(map[uint64]bool),
	}
}

func (n *newer) addSwitch(l *control.Link, s *control.State) {
	t, next := &n.twoAdmins, ruleSwitch{*l, s.Actor, s.On}
	n.invitations.switches = append(n.invitations.switches, next)
	switch {
	case s.On == t.switches[len(t.switches)-1].on:
	case l.Time <= n.from:
		t.switches[0] = next
	default:
		t.switches = append(t.switches, next)
	}
}

// addAuthorization takes a reason from any entry that has it, because a request's entries share one.
func (n *newer) addAuthorization(e *control.Entry, s *control.State) {
	if e.Link.Time < n.from || e.Link.Time >= n.to {
		return
	}
	n.twoAdmins.authorized[e.Link.Index] = authorization{e.Link, s}
	for _, a := range e.Addenda {
		n.twoAdmins.reasons[s.Reason] = visible(string(a.Data))
	}
}

// addProtectedChanges gives a row to each protected event that has none.
func (n *newer) addProtectedChanges() {
	for index, a := range n.twoAdmins.authorized {
		if _, listed := n.changes[index]; !listed {
			text := control.ProtectedText(a.link.Kind, a.State, n.name)
			n.changes[index] = described{Change: control.Change{Text: text}, link: a.link, actor: a.Actor, subject: a.Subject}
		}
	}
}

// authorize adds to a change what let it pass the rule, and lists it if that is an exception.
func (n *newer) authorize(row *Change) {
	a, ok := n.twoAdmins.authorized[row.Event]
	if !ok {
		return
	}
	row.Reason = n.reason(a.Reason)
	exception := Exception{Event: row.Event, Time: row.Time, Reason: row.Reason}
	if a.Type == control.KeyState {
		operator := n.operators[row.Event]
		exception.Type, exception.Text = keyException, row.Text
		exception.Person, exception.PersonID = n.name(operator), idText(operator)
		n.summary.Exceptions.add(exception)
		n.summary.KeyUses.add(exception)
		return
	}
	row.SecondAdmin, row.SecondAdminID, row.Request = n.name(a.Second), a.Second.String(), fmt.Sprint(a.Request)
	if !n.twoAdmins.checked[a.Request] {
		n.twoAdmins.checked[a.Request] = true
		exception.Request = row.Request
		exception.Text = fmt.Sprintf("was the second admin of change request %d, which %s confirmed first", a.Request, n.name(a.Actor))
		n.addIfJoined(exception, a.Second, a.Actor)
	}
}

func (n *newer) reason(digest nhi.Digest) string {
	if digest == (nhi.Digest{}) {
		return control.NoReason
	}
	if text, ok := n.twoAdmins.reasons[digest]; ok {
		return text
	}
	return control.ErasedReason
}

// writeAdminPeriods starts, from level 9, at the tenant's first setting. It had no admin before that.
func (n *newer) writeAdminPeriods() {
	switches, start := n.twoAdmins.switches, n.from
	if n.statement.CountsUnobserved {
		if start = max(start, cmp.Or(n.firstSetting, n.to)); start >= n.to {
			return
		}
		n.summary.startsAtSetup = start > n.from
	}
	for i, s := range switches {
		from, to := max(s.link.Time, start), n.to
		if i+1 < len(switches) {
			to = switches[i+1].link.Time
		}
		row := AdminPeriod{From: startText(from), To: timeText(to), TwoAdmins: "off"}
		if from != 0 {
			row.Duration = durationText(to - from)
		}
		if s.link.Index != 0 {
			row.Event, row.SetBy = fmt.Sprint(s.link.Index), n.withOperator(s.link.Index, n.name(s.actor))
		}
		if s.on {
			row.TwoAdmins = "on"
		} else {
			n.summary.OneAdmin.add(row)
		}
		n.summary.AdminPeriods.add(row)
	}
}

// maxNamedTimes is how many times of one admin a sentence gives.
const maxNamedTimes = 3

// AdminText says whether one admin could weaken the control.
func (s *Summary) AdminText() string {
	switch {
	case s.AdminPeriods.Count == 0:
		return "the tenant was not set up yet in this period"
	case s.OneAdmin.Count == 0:
		return "a protected change needed two admins for the whole period"
	case s.OneAdmin.Count == s.AdminPeriods.Count && s.startsAtSetup:
		return "one admin was enough since the tenant was set up at " + secondsText(s.OneAdmin.Shown[0].From) + ": the rule of two admins was off"
	case s.OneAdmin.Count == s.AdminPeriods.Count:
		return "one admin was enough for the whole period: the rule of two admins was off"
	}
	var times []string
	for _, p := range s.OneAdmin.Shown[:min(s.OneAdmin.Count, maxNamedTimes)] {
		times = append(times, "from "+secondsText(p.From)+" to "+secondsText(p.To))
	}
	if more := s.OneAdmin.Count - len(times); more > 0 {
		times = append(times, "and "+counted(more, "more time", "more times"))
	}
	return "one admin was enough " + strings.Join(times, ", ") + "; otherwise a protected change needed two admins"
}

// ExceptionText counts the exceptions.
func (s *Summary) ExceptionText() string {
	return counted(s.KeyUses.Count, "use", "uses") + " of the authority's key in place of two admins, " +
		counted(s.JoinedApprovals.Count, "approval", "approvals") + " between identities that were joined later"
}

// Sentence says what happened, without the reason.
func (e Exception) Sentence() string {
	switch {
	case e.Type != keyException:
		return e.Person + " " + e.Text
	case e.Person == "":
		return "the authority's key " + e.Text
	}
	return control.WithOperator(e.Person, "the authority's key") + " " + e.Text
}

func (e Exception) line() string {
	line := fmt.Sprintf("%s %s", e.Time, shorten(e.Sentence(), ExceptionsFile))
	if e.Reason != "" {
		line += "; reason: " + shorten(e.Reason, ExceptionsFile)
	}
	return line
}
