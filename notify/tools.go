package notify

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/mask"
	"github.com/creto-systems/creto/oversight/toolcatalog"
	"github.com/creto-systems/creto/oversight/tooldef"
)

// Limits of a mail about tools.
const (
	maxToolEvents       = 200
	maxToolDescriptions = 20
	maxToolDescription  = 300
)

// describeTools writes the mail about new and changed MCP tools to the admins and auditors.
func (n *notice) describeTools(state *approvalapi.State, e *endpoint) error {
	e.Settings.To = nil // the channel's fixed recipients need not be admins
	var batch toolsBatch
	if err := canon.Unmarshal(n.Message.Data, &batch); err != nil {
		return err
	}
	var lines, servers, changed, added []string
	var first time.Time
	counter.Changes(state.View, []string{toolcatalog.Kind}, func(l *control.Link, f *control.Facts) {
		if l.Index < batch.From || l.Index >= batch.To {
			return
		}
		at := time.Unix(0, l.Time).UTC()
		if len(lines) == 0 {
			first = at
		}
		lines = append(lines, fmt.Sprintf("- %s UTC, event %d: %s %s.", at.Format(time.DateTime), l.Index, control.Author(l.Kind, ""), display.Line(f.Parameters)))
		servers = append(servers, f.Name)
		if len(changed) < maxToolDescriptions {
			changed = append(changed, toolDescriptions(state, l.Index, toolcatalog.Changed, toolcatalog.LastChanged)...)
		}
		if len(added) < maxToolDescriptions {
			added = append(added, toolDescriptions(state, l.Index, toolcatalog.New)...)
		}
	})
	if len(lines) == 0 {
		return nil
	}
	if more := len(lines) - maxToolEvents; more > 0 {
		lines = append(lines[:maxToolEvents], fmt.Sprintf("- %d more", more))
	}
	slices.Sort(servers)
	n.people = reachable(state, overseers(state.View))
	n.title = "MCP tools are new or changed"
	n.subject = display.Excerpt(n.title+": "+strings.Join(slices.Compact(servers), ", "), 160)
	n.summary = "Clients of tenant " + n.Tenant.String() + " have received these definitions. An approval or a grant for an earlier definition does not cover them."
	n.details = []string{strings.Join(lines, "\n")}
	if all := slices.Concat(changed, added); len(all) > 0 {
		n.details = append(n.details, "The first descriptions (unverified, written by the servers):\n"+strings.Join(all[:min(len(all), maxToolDescriptions)], "\n"))
	}
	n.details = append(n.details, "For the control record, run:\ncreto audit controls --from "+first.Format(time.DateOnly)+" --out controls")
	return nil
}

// overseers returns the admins and auditors, also those who have the role through a group.
func overseers(v ledger.View) (people []nhi.ID) {
	for who := range humans(v) {
		if who.Status == registry.Active && signin.RolesOf(v, who)&overseerRoles != 0 {
			people = append(people, who.ID)
		}
	}
	return people
}

// toolDescriptions returns a line for each tool of an event that has one of some changes, and a description.
func toolDescriptions(state *approvalapi.State, index uint64, changes ...toolcatalog.Change) (lines []string) {
	leaf, ok := state.Leaf(index)
	var detail toolcatalog.Detail
	var definitions map[string]tooldef.Definition
	if !ok || len(leaf.Addenda) == 0 || canon.Unmarshal(leaf.Detail, &detail) != nil ||
		json.Unmarshal(state.Addendum(index, leaf.Addenda[0]), &definitions) != nil { // it can be erased
		return nil
	}
	body := eventBody[toolcatalog.Body](leaf.Event)
	for _, name := range detail.Names(body, changes...) {
		if text := definitions[name].Description; text != "" {
			lines = append(lines, fmt.Sprintf(`- %s%s: "%s"`, body.Prefix(), name, display.Excerpt(mask.Value("description", text), maxToolDescription)))
		}
	}
	return lines
}
