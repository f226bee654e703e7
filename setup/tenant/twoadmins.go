package tenant

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/setup/spec"
)

// twoAdminsItem is "on" in creto.state while the file asks for the rule, and otherwise empty.
const twoAdminsItem = "rule of two admins"

// twoAdminsPlanner plans the rule of two admins.
type twoAdminsPlanner struct {
	*session
	*merger
}

// planTwoAdmins leaves the rule alone unless the file has the key or has had it. The file always wins,
// because two admins confirm the change.
func (t *twoAdminsPlanner) planTwoAdmins(context.Context) ([]*planItem, error) {
	const on = "on"
	item := &planItem{name: twoAdminsItem, key: "two_admins", tightens: true}
	last, everNamed := t.state.Applied[item.name]
	if t.File.TwoAdmins == nil && last.File == "" && !(t.restored && everNamed) {
		if t.gate.twoAdmins {
			t.Warn("the rule of two admins is on, which " + t.File.Path + " does not say; write two_admins: true or false")
		}
		return nil, nil
	}
	want := t.File.WantsTwoAdmins()
	if want && t.restored && !t.gate.twoAdmins {
		t.Warn("the restored cluster lacks the rule of two admins, so one admin can make any change; turn it on before you let the agents run")
	}
	text := "turn off the rule of two admins; one admin can then make any change"
	if want {
		item.file = on
		text = "turn on the rule of two admins"
	}
	if want != t.gate.twoAdmins {
		item.add(func(ctx context.Context) error {
			return t.submit(ctx, ledger.KindTenantTwoAdmins, &ledger.TenantTwoAdminsBody{Enabled: want})
		}, "%s", text)
	}
	return []*planItem{item}, nil
}

// schedule divides a plan's items by who signs them.
type schedule struct {
	direct []*planItem // the authority's key, or else the operator's passkey
	// alone follows direct in a run without the recovery file or the rule. It takes another passkey.
	alone []*planItem
	// requests are sent in order, each after the one before is made. The rule itself has the last.
	requests [][]*planItem
	// exception means that direct has protected items.
	exception bool
}

// newSchedule takes the items in order. Under the rule, only those that their planner has exempted are direct.
func newSchedule(items []*planItem, twoAdmins, emergency bool) schedule {
	var s schedule
	var protected, rule []*planItem
	waits := map[string]bool{}
	for _, item := range items {
		switch {
		case item.name == twoAdminsItem && item.isProtected() && !(twoAdmins && emergency):
			rule = append(rule, item)
		case twoAdmins && !emergency && (item.isProtected() || waits[item.after]):
			protected = append(protected, item)
			waits[item.name] = true
		default:
			s.direct = append(s.direct, item)
			s.exception = s.exception || twoAdmins && item.isProtected()
		}
	}
	s.requests = slices.DeleteFunc([][]*planItem{protected, rule}, func(items []*planItem) bool { return len(items) == 0 })
	return s
}

// directTexts returns the plan's lines for the direct items.
func (s schedule) directTexts() (texts []string) {
	for _, item := range slices.Concat(s.direct, s.alone) {
		mark := ""
		if s.exception && item.isProtected() {
			mark = markEmergency
		}
		texts = append(texts, item.texts(mark)...)
	}
	return texts
}

// requestedTexts returns the plan's lines for the change requests.
func (s schedule) requestedTexts() (texts []string) {
	for _, item := range slices.Concat(s.requests...) {
		texts = append(texts, item.texts(markRequested)...)
	}
	return texts
}

// These end the lines of a plan.
const (
	markRequested = " [needs two admins]"
	markEmergency = " [emergency: without two admins]"
)

// onlyTightens reports whether the rule exempts a change of a team's record. See package twoadmins.
func onlyTightens(have, want team.Record) bool {
	order := []string{spec.SupervisionOff, spec.SupervisionRecord, spec.SupervisionEnforce}
	lowers := slices.Index(order, want.Supervision) < slices.Index(order, have.Supervision)
	addsApprovers := !isSubset(want.Groups, have.Groups) || !isSubset(want.People, have.People)
	allowsPrograms := want.OtherPrograms && !have.OtherPrograms
	allowsOwnLogin := want.OwnLogin && !have.OwnLogin
	return !lowers && !addsApprovers && !allowsPrograms && !allowsOwnLogin
}

func isSubset[T comparable](part, whole []T) bool {
	return !slices.ContainsFunc(part, func(x T) bool { return !slices.Contains(whole, x) })
}
