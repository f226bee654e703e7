package changereview

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	oversight "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/twoadmins"
)

// Step describes one event.
type Step struct {
	Number int    // in the request, from 1
	Action string // such as "set the limit"
	Body   any    // decoded; a pointer to a struct
	Rows   []Row
	HasOld bool // the event replaces earlier values
}

// Row is one field of an event. A value is empty if the field is not set.
type Row struct{ Field, Old, New string }

// KindError says why a request cannot have events of a kind.
type KindError struct{ Kind, Reason string }

func (e *KindError) Error() string { return e.Kind + " cannot be confirmed: " + e.Reason }

// CheckKind returns a *KindError unless an admin's login, or a proposer, can send events of a kind.
func CheckKind(kind string, proposer bool) error {
	flags := kinds.Of(kind).Flags
	switch {
	case !ledger.ConfirmableOnRequest(kind):
		return &KindError{kind, "it needs a signing key"}
	case flags&kinds.ConsoleOnly != 0:
		return &KindError{kind, "its sender would learn its secret; use the console's People page"}
	case proposer && flags&kinds.Proposable == 0:
		return &KindError{kind, "a proposer can send only the changes that `creto apply` makes"}
	}
	return nil
}

// maxListed is how many events a request's page lists with all their values.
const maxListed = 500

// Describe returns the steps of the events that a page lists. It fails if it could not show all of any
// event, listed or not. The kinds must have passed CheckKind.
func Describe(state *approvalapi.State, events []change.Event, now int64) ([]Step, error) {
	decoded, err := decodeAll(events)
	if err != nil {
		return nil, err
	}
	d := newDescriber(state, now, decoded)
	for i, e := range decoded {
		if err := d.check(e); err != nil {
			return nil, indescribable(i, e.Kind, err)
		}
	}
	return d.steps(decoded)
}

func indescribable(position int, kind string, cause error) error {
	return fmt.Errorf("event %d (%s) cannot be described: %w", position+1, kind, cause)
}

func decodeAll(events []change.Event) ([]*event, error) {
	decoded := make([]*event, len(events))
	for i, raw := range events {
		if kinds.Of(raw.Kind).Action == "" { // a newer node can have accepted it
			return nil, indescribable(i, raw.Kind, errors.New("unknown kind"))
		}
		e, err := decode(raw)
		if err != nil {
			return nil, indescribable(i, raw.Kind, err)
		}
		decoded[i] = e
	}
	return decoded, nil
}

// listed returns the positions of at most maxListed events. The kinds share that room, so that many
// events of one kind cannot push out another. A kind's last event is listed, because it can replace
// the others.
func listed(events []*event) (positions []int) {
	left := make(map[string]int)
	for _, e := range events {
		left[e.Kind]++
	}
	share, room := maxListed, maxListed
	for i, count := range slices.Sorted(maps.Values(left)) {
		share = room / (len(left) - i)
		if count > share {
			break
		}
		room -= count
	}
	taken := make(map[string]int)
	for i, e := range events {
		left[e.Kind]--
		if taken[e.Kind] < share-1 || left[e.Kind] == 0 {
			taken[e.Kind]++
			positions = append(positions, i)
		}
	}
	return positions
}

// steps describes the listed events, with the values that they replace.
func (d *describer) steps(events []*event) (steps []Step, _ error) {
	positions, tenant := listed(events), d.state.Tenant().ID
	current := make(map[int]*event)
	var fromLog []string
	for _, i := range positions {
		e := events[i]
		if body, known := inState(d.state.View, e, d.now); body != nil {
			current[i] = &event{Event: change.Event{Kind: e.Kind}, body: body}
		} else if !known && kinds.Of(e.Kind).Flags&kinds.Replaces != 0 {
			fromLog = append(fromLog, e.subject(tenant))
		}
	}
	earlier := lastChanges(d.state, fromLog, 0, nil)
	for _, i := range positions {
		e := events[i]
		rows, err := d.fields(e)
		if err != nil {
			return nil, indescribable(i, e.Kind, err)
		}
		step := Step{Number: i + 1, Action: actionOf(e), Body: e.body}
		old := cmp.Or(current[i], earlier[e.subject(tenant)].event)
		step.HasOld = old != nil && old.Kind == e.Kind
		var oldRows []field
		if step.HasOld {
			if oldRows, err = d.fields(old); err != nil {
				return nil, fmt.Errorf("the earlier value of %w", indescribable(i, e.Kind, err))
			}
		}
		step.Rows = sideBySide(oldRows, rows)
		steps = append(steps, step)
	}
	return steps, nil
}

// actionOf is Action for the kinds whose meaning depends on a field that can be absent.
func actionOf(e *event) string {
	switch b := e.body.(type) {
	case *oversight.StopBody:
		whom := either(b.Agent.IsZero(), "all agents", "the agent")
		return either(b.Resume, "clear the kill switch of "+whom, "stop "+whom+" with the kill switch")
	case *ledger.TenantTwoAdminsBody:
		return either(b.Enabled, "require two admins for every protected change", "stop requiring two admins, so that one is enough for any change")
	case *twoadmins.WantBody:
		return either(b.Wanted, "require two admins for every protected change, once two admins have passkeys",
			"cancel the start of the rule of two admins, so that one stays enough for any change")
	case *request.SettingsBody:
		return either(b.Enabled, Action(e.Kind), "forbid change requests, and set the proposers")
	case *meterkind.CloseAccountBody:
		return either(b.Reopen, "reopen the account", "close the account")
	case *meterkind.QuotaBody:
		return either(b.Mode == meterkind.Remove, "remove the limit", Action(e.Kind))
	case *meterkind.CreditBody:
		return either(b.Void != 0, "take back the credit", Action(e.Kind))
	case *meterkind.CallSettleBody:
		return either(b.Cost == 0 && len(b.Quantities) == 0, "resolve the call as not billed", Action(e.Kind))
	case *registry.StatusBody:
		return either(b.Key != nhi.Digest{}, "revoke a key of the identity", Action(e.Kind))
	case *upstream.Entry:
		return "serve the " + upstream.Noun(b.Type)
	case *upstream.RemoveBody:
		return "stop serving the " + upstream.Noun(b.Type)
	case *oversight.JoinBody:
		return either(b.Different, "state that two identities are different people", "state that two identities are one person")
	}
	return Action(e.Kind)
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

// sideBySide pairs fields by their names. It omits none, even if names repeat.
func sideBySide(old, next []field) (rows []Row) {
	for _, f := range next {
		row := Row{Field: f.name, New: f.value}
		if i := slices.IndexFunc(old, func(o field) bool { return o.name == f.name }); i >= 0 {
			row.Old = old[i].value
			old = slices.Delete(old, i, i+1)
		}
		rows = append(rows, row)
	}
	for _, f := range old {
		rows = append(rows, Row{Field: f.name, Old: f.value})
	}
	return rows
}

// Action says what an event of a confirmable kind does, such as "set the limit".
func Action(kind string) string { return cmp.Or(kinds.Of(kind).Action, kind) }
