package changereview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/admin/changepreview"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/control"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

// previewTimeout leaves time to show the page, so that any request can be rejected there.
const previewTimeout = 8 * time.Second

// Review is what an admin reads before confirming a request.
type Review struct {
	Summary    []Line           // it covers every event
	Weakenings []control.Change // all of them, in the control record's words
	Recorded   Line             // the record's other entries; zero if there are none
	Stops      []Line
	Warnings   []string
	Erasures   []Erasure
	Job        *JobFacts // nil unless a CI job sent the request

	Steps    []Step
	Unlisted int                   // events that Steps lacks
	Books    map[nhi.Digest][]byte // the texts of price books in the request
}

// Reviewer is who reads a request, and when.
type Reviewer struct {
	Admin  nhi.ID                                // in whose name the events would be recorded
	Reader nhi.ID                                // zero means Admin
	Now    int64                                 // Unix nanoseconds
	Kind   func(name string) (ledger.Kind, bool) // as ledger.Log.Kind
}

// Review describes a waiting request. Its work is linear in the events.
func (p *Plan) Review(ctx context.Context, state *approvalapi.State, by Reviewer) (*Review, error) {
	events, err := decodeAll(p.Events)
	if err != nil {
		return nil, err
	}
	d := newDescriber(state, by.Now, events)
	r := &Review{Summary: d.summary(events), Warnings: d.gains(events), Job: d.jobFacts(p.Job, cmp.Or(by.Reader, by.Admin)), Books: bookTexts(events)}
	if r.Steps, err = d.steps(events); err != nil {
		return nil, err
	}
	r.Warnings = append(r.Warnings, reusedNameWarnings(state, events)...)
	r.Warnings = append(r.Warnings, d.mailWarnings(events)...)
	r.Warnings = append(r.Warnings, d.unsupervisedWarnings(events)...)
	r.Warnings = append(r.Warnings, bypassWarnings(state.View, events)...)
	r.addErasures(ctx, d, events)
	r.Unlisted = len(events) - len(r.Steps)

	effects, err := d.preview(ctx, p.Events, by)
	if err != nil {
		r.Warnings = append(r.Warnings, fmt.Sprintf("This request may weaken the control or stop agents in ways that are not shown: %v.", err))
	}
	if effects.LeavesOneAdmin {
		r.Warnings = append(r.Warnings, "This leaves one admin. Unless that is urgent, add the successor first: "+approvers.OneAdminLeft+".")
	}
	r.addChanges(either(cmp.Or(by.Reader, by.Admin) == by.Admin, "You", d.name(by.Admin)), effects.Changes)
	if err := r.addLeavers(d, events); err != nil {
		return nil, err
	}
	r.addStops("workload", len(effects.Workloads), func(i int) string { return quoted(effects.Workloads[i]) })
	r.addStops("agent", len(effects.Agents), func(i int) string { return d.name(effects.Agents[i]) })
	r.addBlocked(d, effects.Blocked)
	if slices.ContainsFunc(events, func(e *event) bool { return e.Kind == oversightkind.Publish }) {
		r.Stops = append(r.Stops, Line{Text: policyNotChecked})
	}
	r.addRefusals(effects.Refusals, events)
	return r, nil
}

func bookTexts(events []*event) map[nhi.Digest][]byte {
	texts := make(map[nhi.Digest][]byte)
	for _, e := range events {
		if part, ok := e.body.(*meterkind.BookTextBody); ok {
			texts[part.SHA256] = append(texts[part.SHA256], part.Text...)
		}
	}
	return texts
}

// addRefusals explains the first refusal, at which the request would end.
func (r *Review) addRefusals(refusals []changepreview.Refusal, events []*event) {
	if len(refusals) == 0 {
		return
	}
	first := refusals[0]
	text := fmt.Sprintf("The ledger would now refuse step %d (%s): %s. ", first.Position+1, actionOf(events[first.Position]), first.Reason)
	if len(refusals) > 1 {
		text += "It would also refuse " + counted(len(refusals)-1, "later step") + ". "
	}
	r.Warnings = append(r.Warnings, text+"What a refused step would weaken or stop is not shown.")
}
