package changereview

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

func TestBriefKeepsEveryMark(t *testing.T) {
	like := control.Change{Text: "added an agent", Weakens: []string{"outside"}}
	r := &Review{Weakenings: slices.Repeat([]control.Change{like}, maxWeakenings)}
	if brief := r.Brief(); brief != nil {
		t.Errorf("got %+v, want a few short weakenings in full", brief)
	}

	r.Weakenings = append(slices.Repeat([]control.Change{like}, 40), control.Change{Text: "made an admin", Weakens: []string{"role"}})
	brief := r.Brief()
	wantTexts(t, "count", []string{brief.Count}, "41 changes")
	wantTexts(t, "first", brief.First, "added an agent.", "made an admin.", "added an agent.")
	wantTexts(t, "marks", brief.Marks, "outside (40)", "role (1)")

	r.Weakenings = []control.Change{{Text: strings.Repeat("é", 5000), Weakens: []string{"policy"}}}
	wantTexts(t, "a long one", r.Brief().First, strings.Repeat("é", maxWeakeningText)+"…")
}

func TestStopsFitALine(t *testing.T) {
	for _, tt := range []struct {
		n, length int
		want      string
	}{
		{2, 1, "This stops the workloads 0 and 1."},
		{200, 2, "This stops 200 workloads: 00, 01, 02, 03, 04 and 195 more."},
		{3, 40, "This stops 3 workloads: " + strings.Repeat("0", 40) + " and 2 more."},
		{1, 61, "This stops 1 workload."},
	} {
		r := new(Review)
		r.addStops("workload", tt.n, func(i int) string { return fmt.Sprintf("%0*d", tt.length, i) })
		wantTexts(t, "stops", texts(r.Stops), tt.want)
	}
}

func TestExhaustedLimits(t *testing.T) {
	w := newTenant(t, level.Supported)
	w.commit(w.createAgent("refunds", "ada", "treasury")...)
	w.bind("refunds", w.link("ada", "refunds"))
	w.commit(w.createAgent("helper", "ada", "general")...)
	w.commit(w.createAgent("other", "ben", "treasury")...)
	w.commit(w.account("idle"), w.account("frozen"), w.limit("frozen", 0), w.limit("general", 10))
	usage := w.Event(w.keyOf("helper"), meterkind.Usage, meterkind.UsageBody{Quantities: []verify.Quantity{{Meter: "calls", N: 6}}})
	usage.Event.Link = registry.LinkIDOf(w.link("ada", "helper"))
	usage.Event.Account = idOf("helper's account")
	w.Accepted(w.Submit(usage)...)

	var none uint64
	quota := func(edit func(*meterkind.QuotaBody)) change.Event {
		b := meterkind.QuotaBody{Account: idOf("general"), Meter: "calls", Period: meterkind.Day, Mode: meterkind.Block}
		edit(&b)
		return w.event(meterkind.Set, b)
	}
	move := func(parent string) change.Event {
		return w.event(meterkind.MoveAccount, meterkind.MoveAccountBody{Account: idOf("helper's account"), Parent: idOf(parent)})
	}
	const helper = "A limit with nothing left will block 1 agent: helper."
	for name, c := range map[string]struct {
		events []change.Event
		want   []string // each line, and then what it folds
	}{
		"zero": {[]change.Event{w.limit("treasury", 0)}, []string{
			"A limit with nothing left will block 1 workload and 1 agent: refunds and other.",
			"The workload refunds: the limit of treasury will be 0 calls a day.",
			"The agent other: the limit of treasury will be 0 calls a day.",
		}},
		"below what is used": {[]change.Event{w.limit("general", 5)},
			[]string{helper, "The agent helper: the limit of general will be 5 calls a day, which is already used."}},
		"zero for each below": {[]change.Event{quota(func(b *meterkind.QuotaBody) { b.Limit, b.Each = 10, &none })},
			[]string{helper, `The agent helper: the limit of general/helper will be 0 calls a day.`}},
		"moved below zero": {[]change.Event{move("frozen")},
			[]string{helper, "The agent helper: the limit of frozen will be 0 calls a day."}},
		"moved below a new zero": {[]change.Event{w.account("new"), w.limit("new", 0), move("new")},
			[]string{helper, "The agent helper: the limit of new will be 0 calls a day."}},
		"with room":      {[]change.Event{w.limit("general", 7)}, nil},
		"not blocking":   {[]change.Event{quota(func(b *meterkind.QuotaBody) { b.Mode = meterkind.Notify })}, nil},
		"without agents": {[]change.Event{w.limit("idle", 0)}, nil},
		"undone":         {[]change.Event{w.limit("general", 0), w.limit("general", 20)}, nil},
	} {
		r := w.review(c.events...)
		var got []string
		for _, line := range r.Stops {
			got = append(append(got, line.Text), line.Folded...)
		}
		wantTexts(t, name, got, c.want...)
		wantTexts(t, name+": warnings", r.Warnings)
	}

	w.commit(w.limit("general", 0))
	wantTexts(t, "blocked already", texts(w.review(w.limit("idle", 0)).Stops))
}

func TestPolicyIsNotSaidToStopNothing(t *testing.T) {
	w := newTenant(t, level.Supported)
	r := w.review(w.event(oversight.Publish, oversight.PublishBody{Hard: `@id("none") forbid (principal, action, resource);`}))
	wantTexts(t, "stops", texts(r.Stops), policyNotChecked)
}
