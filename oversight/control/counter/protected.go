package counter

import (
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/twoadmins"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// These bound the links of a large request's events that the record would not list otherwise. Of each
// kind, the first maxListed have a link, and then one in sampleSize.
const (
	maxListed  = 256
	sampleSize = 1000
)

// mayBeProtected is false for nearly all events, and reads no state.
func mayBeProtected(ev *ledger.Event) bool {
	if ev.Second.IsZero() && (ev.Signer == nil || ev.Signer.Type != registry.Authority) {
		return false
	}
	row, administrative := adminkinds.Of(ev.Kind)
	return administrative && row.Exempt != adminkinds.Always
}

// authorizationOf returns what lets a protected event pass, or nil. The view must not show the event yet.
func authorizationOf(v ledger.View, ev *ledger.Event) *control.State {
	if ev.Lost { // a restore repeats what has passed the rule before
		return nil
	}
	if twoadmins.IsException(v, ev) {
		emergency, _ := setuprun.EmergencyOf(v, ev)
		return &control.State{Type: control.KeyState, ReasonAt: emergency.Index, Reason: emergency.Reason}
	}
	if ev.Second.IsZero() || !twoadmins.Protects(v, ev) {
		return nil
	}
	s := &control.State{Type: control.ConfirmedState, Second: ev.Second}
	if r := request.Of(v, ev); r != nil && r.First != nil {
		s.Request, s.ReasonAt, s.Reason = r.ID, r.First.Index, r.First.Reason
	}
	return s
}

// linkAuthorization links a result of authorizationOf, after the event's other states.
func (u *update) linkAuthorization(e ledger.Effect, s *control.State) {
	s.Actor = u.actor
	s.Subject, s.Name = subjectOf(e.Event)
	listed := u.advanced || e.Leaf.Kind == control.KindRename && oversight.TeamOf(u.view, s.Subject) != nil
	if control.IsConfiguration(e.Leaf.Kind) {
		if f := changeFacts(u.view, e.Leaf, e.Event.Payload); f != nil {
			s.Subject, s.Name, listed = f.Subject, f.Name, true
		}
	}
	if s.Type == control.ConfirmedState && !listed {
		if n := u.countInRequest(s.Request, e.Leaf.Kind); n >= maxListed {
			if (n-maxListed)%sampleSize != 0 {
				return
			}
			s.Unlisted = sampleSize - 1
		}
	}
	u.announce = u.announce || s.Type == control.KeyState
	u.append(control.States, 0, s)
}

// countInRequest counts an event, and returns how many of its kind and request were counted before.
func (u *update) countInRequest(id uint64, kind string) (n uint64) {
	key := slices.Concat([]byte{prefixCount}, binary.BigEndian.AppendUint64(nil, id), []byte(kind))
	if value, ok := u.get(key); ok {
		n = binary.BigEndian.Uint64(value)
	}
	u.set(key, binary.BigEndian.AppendUint64(nil, n+1))
	return n
}

// subjectOf returns what a protected event is about, for those that changeFacts does not describe.
func subjectOf(ev *ledger.Event) (subject nhi.ID, name string) {
	switch ev.Kind {
	case ledger.KindEraseSubject:
		subject = unmarshal[ledger.EraseSubjectBody](ev.Body).Subject
	case ledger.KindHoldRelease:
		name = unmarshal[ledger.HoldBody](ev.Body).ID.String()
	case registry.KindErase:
		name = strconv.FormatUint(unmarshal[registry.EraseBody](ev.Body).Index, 10)
	case registry.KindRegister:
		subject = unmarshal[registry.RegisterBody](ev.Body).ID
	case registry.KindConfirm:
		subject = unmarshal[registry.ConfirmBody](ev.Body).ID
	case registry.KindResume:
		subject = unmarshal[registry.StatusBody](ev.Body).ID
	case registry.KindRotate:
		subject = unmarshal[registry.RotateBody](ev.Body).ID
	case registry.KindTokenCreate:
		subject = unmarshal[registry.TokenCreateBody](ev.Body).Agent
	case registry.KindRegisterLink:
		subject = linkSubject(unmarshal[registry.RegisterLinkBody](ev.Body).Body)
	case registry.KindAssignLink:
		subject = linkSubject(unmarshal[registry.AssignLinkBody](ev.Body).Body)
	case control.KindRename:
		subject = unmarshal[meterkind.RenameAccountBody](ev.Body).Account
	case sandboxkind.SetTemplate:
		name = unmarshal[sandboxkind.TemplateBody](ev.Body).Name
	}
	return subject, name
}

func linkSubject(encoded []byte) nhi.ID {
	link, err := registry.DecodeLink(encoded)
	if err != nil {
		return nhi.ID{}
	}
	return link.Subject
}
