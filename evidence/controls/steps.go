package controls

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/oversight/control"
)

// kindAccept confirms a change request.
const kindAccept = "change.accept"

// step is an event of a change request.
type step struct {
	link control.Link
	*control.State
}

// describeRequests adds to each confirmation what its request changed. If the confirmation is from
// before the period, each step has a row instead.
func (n *newer) describeRequests() {
	if !n.statement.CountsUnobserved {
		return
	}
	texts := make(map[string][]string)       // by confirmed request
	rejections := make(map[string]described) // by request
	for _, c := range n.changes {
		if c.request != "" {
			texts[c.request] = nil
		} else if c.rejects != "" {
			rejections[c.rejects] = c
		}
	}
	for _, s := range n.steps {
		own, hasRow := n.changes[s.link.Index]
		text := shorten(own.Text, "the row of event "+strconv.FormatUint(s.link.Index, 10))
		if s.Unlisted > 0 {
			text = control.MoreStepsText(s.link.Kind)
		} else if !hasRow {
			text = control.StepText(s.link.Kind, s.State, n.name)
		}
		request := strconv.FormatUint(s.Request, 10)
		if earlier, confirmed := texts[request]; confirmed && !slices.Contains(earlier, text) {
			texts[request] = append(earlier, text)
		} else if !confirmed && !hasRow {
			text += ", in change request " + request
			n.changes[s.link.Index] = described{Change: control.Change{Text: text}, link: s.link, actor: s.Actor, subject: s.Subject}
		}
	}
	for index, c := range n.changes {
		switch steps := texts[c.request]; {
		case c.request == "":
			continue
		case len(steps) > 0:
			c.Text, c.listsSteps = c.Text+": "+strings.Join(steps, "; "), true
		case rejections[c.request].rejects != "":
			rejection := rejections[c.request]
			c.Text += fmt.Sprintf("; %s then rejected it, and the row of event %d has its steps", n.name(rejection.actor), rejection.link.Index)
			c.listsSteps = true
		case c.link.Time < n.statement.UnobservedFrom:
			c.Text += "; the record cannot list its steps before feature level 9"
		default:
			c.Text, c.listsSteps = c.Text+"; it changed nothing in this period", true
		}
		n.changes[index] = c
	}
}
