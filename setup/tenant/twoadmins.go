package tenant

import (
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/twoadmins"
	"github.com/creto-systems/creto/setup/spec"
)

const (
	// twoAdminsItem is the switch that two admins confirm. It is "on" in creto.state while the file asks
	// for the rule, and otherwise empty.
	twoAdminsItem = "rule of two admins"
	// ruleStartItem lets the rule start by itself. It is not stored.
	ruleStartItem = "start of the rule of two admins"
)

// twoAdminsPlanner plans the rule of two admins.
type twoAdminsPlanner struct {
	*session
	*merger
	waits bool // the rule was wanted and had not started when the plan was made
}

// planTwoAdmins lets the file win, because a change from elsewhere can only have weakened what it asks for.
func (t *twoAdminsPlanner) planTwoAdmins(ctx context.Context) ([]*planItem, error) {
	want, on := t.File.WantsTwoAdmins(), t.gate.twoAdmins
	if want && !on && t.restored && len(t.File.Admins) > 1 {
		t.Warn("the restored cluster lacks the rule of two admins, so one admin can make any change; have it on before you let the agents run")
	}
	switch {
	case !on && t.info.GetActiveLevel() >= level.DefaultTwoAdmins:
		return t.planStart(ctx, want)
	case !on && t.File.TwoAdmins == nil: // setup offers the start once the cluster is finalized
		return nil, nil
	}
	item := &planItem{name: twoAdminsItem, key: "two_admins", tightens: true}
	text := "turn off the rule of two admins; one admin can then make any change"
	if want {
		item.file, text = "on", "turn on the rule of two admins"
	}
	if want != on {
		item.add(func(ctx context.Context) error {
			return t.submit(ctx, ledger.KindTenantTwoAdmins, &ledger.TenantTwoAdminsBody{Enabled: want})
		}, "%s", text)
	}
	return []*planItem{item}, nil
}

// planStart must come last, because the rule can start at once.
func (t *twoAdminsPlanner) planStart(ctx context.Context, want bool) ([]*planItem, error) {
	check, err := approvers.CheckAdmins(ctx, t.conn, t.id)
	if t.waits = check.GetTwoAdminsWaits(); err != nil || t.waits == want {
		return nil, err
	}
	text := "cancel the start of the rule of two admins; one admin stays enough for any change"
	if want {
		text = "start the rule of two admins as soon as two admins have passkeys; to decline, write two_admins: false"
	}
	item := &planItem{name: ruleStartItem, key: "two_admins", always: true, exempt: adminkinds.Always}
	item.add(func(ctx context.Context) error {
		return t.submit(ctx, twoadmins.KindWant, &twoadmins.WantBody{Wanted: want})
	}, "%s", text)
	return []*planItem{item}, nil
}

// guardStart stops a run at its next protected item if the rule starts meanwhile. The authority's key
// would otherwise take the place of two admins, without a reason.
func (t *twoAdminsPlanner) guardStart(items []*planItem) {
	for _, item := range items {
		if !t.waits || !item.isProtected() {
			continue
		}
		first := item.steps[0].do
		item.steps[0].do = func(ctx context.Context) error {
			on, err := readTwoAdmins(ctx, t.conn, t.id)
			if err != nil {
				return err
			}
			if on {
				return errors.New("the rule of two admins has started during this run; run setup again")
			}
			return first(ctx)
		}
	}
}

// reportStart follows the changes. A rule that waits needs no other run, so the file counts as applied.
func (t *twoAdminsPlanner) reportStart(ctx context.Context) error {
	if t.gate.twoAdmins || !t.File.WantsTwoAdmins() {
		return nil
	}
	check, err := approvers.CheckAdmins(ctx, t.conn, t.id)
	switch {
	case check.GetTwoAdmins():
		t.printf("The rule of two admins is on.")
	case !check.GetTwoAdminsWaits():
	case len(t.File.Admins) < 2 && check.Admins < 2:
		t.printf("One admin can make any change. For the rule of two admins, add another to admins; otherwise write two_admins: false.")
	case check.Admins < 2:
		t.printf("The rule of two admins starts by itself once two admins have passkeys. Until then, one admin can make any change.")
	default:
		problem, fix := approvers.AdminProblem(check)
		t.warnAt("admins", problem+"; "+fix)
	}
	return err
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
