package changereview

import (
	"reflect"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// Rejection returns the body with which an admin rejects a request. It lists the request's first steps
// for the control record, unless they are no longer stored.
func Rejection(state *approvalapi.State, id uint64, admin nhi.ID) *request.CloseBody {
	b := &request.CloseBody{Request: id, State: request.Rejected, By: admin}
	r := request.Get(state.View, id)
	if r == nil || state.Active() < level.Unobserved {
		return b
	}
	plan, err := Open(state, r)
	if err != nil {
		return b
	}
	for _, raw := range plan.Events {
		e, err := decode(raw)
		if err != nil {
			b.Unlisted++
			continue
		}
		switch s := stepOf(e); {
		case slices.Contains(b.Steps, s):
		case len(b.Steps) < request.MaxSteps:
			b.Steps = append(b.Steps, s)
		default:
			b.Unlisted++
		}
	}
	return b
}

// stepOf reads only the event's body, which would have been permanent.
func stepOf(e *event) request.Step {
	s, body := request.Step{Kind: e.Kind}, reflect.ValueOf(e.body).Elem()
	for _, name := range []string{"Subject", "Human", "ID", "Agent", "Account"} {
		if field := body.FieldByName(name); s.Subject.IsZero() && field.IsValid() {
			s.Subject, _ = field.Interface().(nhi.ID)
		}
	}
	if field := body.FieldByName("Name"); field.Kind() == reflect.String {
		s.Name = field.String()
	}
	switch b := e.body.(type) {
	case *upstream.Entry:
		s.Name = upstream.Label(b.Type, b.Name) + " to " + b.Describe()
	case *upstream.RemoveBody:
		s.Name = upstream.Label(b.Type, b.Name)
	case *outbox.SetBody:
		if b.Relay != "" {
			s.Name += " to send mail through " + b.Relay
		}
	case *oversight.TeamBody:
		s.Name = b.Supervision
	case *ledger.TenantTwoAdminsBody:
		s.Name = either(b.Enabled, "on", "off")
	case *ledger.RoleSetBody:
		var names []string
		for _, role := range b.Roles {
			names = append(names, role.String())
		}
		s.Name = either(len(names) > 0, strings.Join(names, ", "), "none")
	case *registry.AssignLinkBody:
		if link, err := registry.DecodeLink(b.Body); err == nil {
			s.Subject = link.Subject
		}
	}
	s.Name = strings.ToValidUTF8(s.Name[:min(len(s.Name), request.MaxStepName)], "")
	return s
}

// Outline says what a request does, in a few sentences that cover all of its events. It returns nil if
// they are no longer stored.
func Outline(state *approvalapi.State, r *request.Request) (sentences []string) {
	plan, err := Open(state, r)
	if err != nil {
		return nil
	}
	events, err := decodeAll(plan.Events)
	if err != nil {
		return nil
	}
	for _, line := range newDescriber(state, state.Info.GetTimeNs(), events).summary(events) {
		sentences = append(sentences, line.Text)
	}
	return sentences
}
