package changereview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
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
	d := &describer{state: state, created: make(map[nhi.ID]string)}
	var decoded, fromLog []*event
	for i, raw := range events {
		e, err := decode(raw)
		if err != nil {
			return nil, fmt.Errorf("event %d (%s) cannot be described: %w", i+1, raw.Kind, err)
		}
		decoded = append(decoded, e)
		d.noteNewName(e)
		if _, known := inState(state.View, e, now); !known && descriptions[e.Kind].flags&replaces != 0 {
			fromLog = append(fromLog, e)
		}
	}
	earlier := lastChanges(state, fromLog, 0)
	var steps []Step
	for i, e := range decoded {
		rows, err := d.fields(e)
		if err != nil {
			return nil, fmt.Errorf("event %d (%s) cannot be described: %w", i+1, e.Kind, err)
		}
		step := Step{Kind: e.Kind, Action: Action(e.Kind), Body: e.body, Warning: warning(e)}
		old := earlier[e.subject(state.Tenant().ID)].event
		if body, _ := inState(state.View, e, now); body != nil {
			old = &event{change.Event{Kind: e.Kind}, body}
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

// describer names what events refer to.
type describer struct {
	state   *approvalapi.State
	created map[nhi.ID]string // the names of the identities, accounts and customers that the request creates
}

func (d *describer) noteNewName(e *event) {
	var id nhi.ID
	name := e.name()
	switch b := e.body.(type) {
	case *registry.RegisterBody:
		id = b.ID
	case *meterkind.AccountBody:
		id, name = b.ID, strings.TrimPrefix(d.accountPath(b.Parent)+"/"+name, "/")
	case *meterkind.CustomerBody:
		id = b.ID
	default:
		return
	}
	if _, taken := d.created[id]; !taken {
		d.created[id] = name
	}
}

// label returns the name of an ID and its first characters, because names need not be unique. What
// exists keeps its name, whatever the request calls it.
func (d *describer) label(id nhi.ID) string {
	v := d.state.View
	if id == v.Tenant().ID {
		return "the root account"
	}
	name := cmp.Or(d.state.Personal(id).Name, d.accountPath(id))
	if c, since, ok := customer.LookupCustomer(v, id, v.NextIndex()); ok {
		name = cmp.Or(d.state.PersonalAt(since).Name, d.accountPath(c.Account))
	}
	if name == "" {
		return id.String()
	}
	return fmt.Sprintf("%s (%.8s)", name, id)
}

// accountPath returns an account's path of names, or the name of something that the request creates.
func (d *describer) accountPath(id nhi.ID) string {
	account, ok := meter.LookupAccount(d.state.View, id)
	switch {
	case !ok:
		return d.created[id]
	case id == d.state.Tenant().ID:
		return ""
	}
	name := cmp.Or(d.state.AccountName(account), id.String())
	return strings.TrimPrefix(d.accountPath(account.Parent)+"/"+name, "/")
}
