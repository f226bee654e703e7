package changereview

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// staleness names a later change to something that the plan changes or relies on, or returns "".
func (p *Plan) staleness(state *approvalapi.State) string {
	var subjects []string
	for _, raw := range p.Events {
		e, err := decode(raw)
		if err != nil { // the node decoded each before it stored the plan
			continue
		}
		subjects = append(subjects, e.subject(state.Tenant().ID))
		// Amounts were converted with the meter's scale.
		for _, name := range metersOf(e) {
			definition := event{Event: change.Event{Kind: meterkind.MeterDefine}, body: &meterkind.MeterBody{Name: name}}
			subjects = append(subjects, definition.subject(state.Tenant().ID))
		}
		if b, ok := e.body.(*access.RulesBody); ok {
			if index, removed := budgetRemoved(state, b, p.Seen); removed {
				return fmt.Sprintf("event %d has since removed the budget that a new sign-in rule needs", index)
			}
		}
		if b, ok := e.body.(*meterkind.AccountBody); ok {
			if index, taken := pathTaken(state, b.Parent, e.name(), p.Seen); taken {
				return fmt.Sprintf("event %d has since given another account the same path", index)
			}
		}
	}
	var own []nhi.Digest
	for _, id := range p.Earlier {
		if r := request.Get(state.View, id); r != nil && r.Confirmation != 0 {
			own = append(own, nhi.ConfirmationToken(r.Confirmation))
		}
	}
	later := slices.Collect(maps.Values(lastChanges(state, subjects, p.Seen, own)))
	if len(later) == 0 {
		return ""
	}
	first := slices.MinFunc(later, func(a, b latest) int { return cmp.Compare(a.index, b.index) })
	return fmt.Sprintf("event %d (%s) has since changed the same thing", first.index, actionOf(first.event))
}

// budgetRemoved finds an event from an index on that makes the ledger refuse some sign-in rules.
func budgetRemoved(state *approvalapi.State, b *access.RulesBody, from uint64) (index uint64, _ bool) {
	var unlimited []nhi.ID
	for _, rule := range b.Rules {
		if signin.NeedsBudget(state.View, rule.Account) {
			unlimited = append(unlimited, rule.Account)
		}
	}
	if len(unlimited) == 0 {
		return 0, false
	}
	for _, index := range ledger.IndexesOfKind(state.View, meterkind.Set, from, math.MaxInt) {
		if e := logged(state, index); e != nil {
			if q := e.body.(*meterkind.QuotaBody); q.Mode != meterkind.Block && slices.Contains(unlimited, q.Account) {
				return index, true
			}
		}
	}
	return 0, false
}

// metersOf returns the meters in whose units an event has amounts.
func metersOf(e *event) (names []string) {
	switch b := e.body.(type) {
	case *meterkind.ImportBody:
		return slices.Collect(maps.Keys(b.Quantities))
	case *meterkind.PlanBody:
		for _, included := range b.Included {
			names = append(names, included.Meter)
		}
		return names
	}
	if f := reflect.ValueOf(e.body).Elem().FieldByName("Meter"); f.Kind() == reflect.String {
		return []string{f.String()}
	}
	return nil
}

// pathTaken finds an event from an index on that moved or renamed an account to a parent and a name.
func pathTaken(state *approvalapi.State, parent nhi.ID, name string, from uint64) (index uint64, _ bool) {
	tenant := state.Tenant().ID
	for _, kind := range []string{meterkind.MoveAccount, meterkind.RenameAccount} {
		for _, index := range ledger.IndexesOfKind(state.View, kind, from, math.MaxInt) {
			e := logged(state, index)
			if e == nil {
				continue
			}
			id := reflect.ValueOf(e.body).Elem().FieldByName("Account").Interface().(nhi.ID)
			if a, ok := meter.LookupAccount(state.View, id); ok && cmp.Or(a.Parent, tenant) == cmp.Or(parent, tenant) && state.AccountName(a) == name {
				return index, true
			}
		}
	}
	return 0, false
}
