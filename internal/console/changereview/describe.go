package changereview

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// Step describes one event.
type Step struct {
	Kind    string
	Action  string // such as "set the limit"
	Body    any    // decoded; a pointer to a struct
	Rows    []Row
	HasOld  bool // the event replaces earlier values
	Warning string
}

// Row is one field of an event. A value is empty if the field is not set.
type Row struct{ Field, Old, New string }

// KindError says why a request cannot have events of a kind.
type KindError struct{ Kind, Reason string }

func (e *KindError) Error() string { return e.Kind + " cannot be confirmed: " + e.Reason }

// CheckKind returns a *KindError unless an admin's login, or a proposer, can send events of a kind.
func CheckKind(kind string, proposer bool) error {
	d, described := descriptions[kind]
	switch {
	case !described || !ledger.ConfirmableOnRequest(kind):
		return &KindError{kind, "it needs a signing key"}
	case d.flags&consoleOnly != 0:
		return &KindError{kind, "its sender would learn its secret; use the console's People page"}
	case proposer && d.flags&proposable == 0:
		return &KindError{kind, "a proposer can send only the changes that `creto apply` makes"}
	}
	return nil
}

// Describe returns a step for each event. It fails if it cannot show all of an event. The kinds must
// have passed CheckKind.
func Describe(state *approvalapi.State, events []change.Event, now int64) ([]Step, error) {
	d := &describer{state: state, created: make(map[nhi.ID]string), meters: make(map[string]*meterkind.MeterBody)}
	var decoded []*event
	var fromLog []string
	for i, raw := range events {
		e, err := decode(raw)
		if err != nil {
			return nil, fmt.Errorf("event %d (%s) cannot be described: %w", i+1, raw.Kind, err)
		}
		decoded = append(decoded, e)
		d.noteNew(e)
		if _, known := inState(state.View, e, now); !known && descriptions[e.Kind].flags&replaces != 0 {
			fromLog = append(fromLog, e.subject(state.Tenant().ID))
		}
	}
	earlier := lastChanges(state, fromLog, 0, nil)
	var steps []Step
	for i, e := range decoded {
		rows, err := d.fields(e)
		if err != nil {
			return nil, fmt.Errorf("event %d (%s) cannot be described: %w", i+1, e.Kind, err)
		}
		step := Step{Kind: e.Kind, Action: actionOf(e), Body: e.body, Warning: warning(e)}
		old := earlier[e.subject(state.Tenant().ID)].event
		if body, _ := inState(state.View, e, now); body != nil {
			old = &event{Event: change.Event{Kind: e.Kind}, body: body}
		}
		var oldRows []field
		if step.HasOld = old != nil && old.Kind == e.Kind; step.HasOld {
			if oldRows, err = d.fields(old); err != nil {
				return nil, fmt.Errorf("the earlier value of event %d (%s) cannot be described: %w", i+1, e.Kind, err)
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
	case *meterkind.CloseAccountBody:
		return either(b.Reopen, "reopen the account", "close the account")
	case *meterkind.QuotaBody:
		return either(b.Mode == meterkind.Remove, "remove the limit", Action(e.Kind))
	case *meterkind.CreditBody:
		return either(b.Void != 0, "take back the credit", Action(e.Kind))
	case *meterkind.CallSettleBody:
		return either(b.Cost == 0 && len(b.Quantities) == 0, "resolve the call as not billed", Action(e.Kind))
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

// warning says what the sender gains, beyond the change itself.
func warning(e *event) string {
	switch b := e.body.(type) {
	case *registry.TokenCreateBody:
		return "The sender gets this API key, and can use it until it expires."
	case *registry.RegisterBody:
		if len(b.Public) > 0 {
			return "The sender chose this identity's signing key, and can sign in its name."
		}
	case *outbox.SetBody:
		return "The sender chose this channel's secrets. Whoever controls a channel sees approval requests, and can decide those that accept it."
	}
	if e.Kind == ledger.KindReadTokenAdd {
		return "The sender gets this token, and can read the tenant with it until it expires."
	}
	return ""
}
