package ledger

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// TableConfirmation maps a person and the index of the confirming event to a [Confirmation]. The
// handler that verifies passkeys creates and deletes its rows, and the ledger advances them.
const TableConfirmation Table = 0x95

// ErrNotConfirmed says that a node signed an event in the name of a person who did not confirm it.
var ErrNotConfirmed = errors.New("event is not the next one of a change that this person confirmed")

// Confirmation is a list of events that a person confirmed with a passkey. A node can sign them in
// the person's name, in order. A refused event ends the list.
type Confirmation struct {
	Human   nhi.ID       `cbor:"1,keyasint"`
	Index   uint64       `cbor:"2,keyasint"` // of the confirming event
	Events  []nhi.Digest `cbor:"3,keyasint"` // see nhi.Event.ConfirmationDigest
	Expires int64        `cbor:"4,keyasint"` // ns
	Done    int          `cbor:"5,keyasint"` // how many of Events were accepted
	// Requested is set once one of the events has accepted a change request.
	Requested bool `cbor:"6,keyasint,omitzero"`
	// Chained is set once a part of a large change request has replaced Events by its own list.
	Chained bool `cbor:"7,keyasint,omitzero"`
	// Second is the other admin who has confirmed the same events.
	Second nhi.ID `cbor:"8,keyasint,omitzero"`
}

func confirmationKey(human nhi.ID, index uint64) []byte {
	return binary.BigEndian.AppendUint64(human[:], index)
}

// Write returns the confirmation's row.
func (c *Confirmation) Write() Write {
	return Write{Table: TableConfirmation, Key: confirmationKey(c.Human, c.Index), Value: canon.MustMarshal(c)}
}

// GetConfirmation returns a person's stored confirmation by the index of its confirming event.
func GetConfirmation(v View, human nhi.ID, index uint64) (*Confirmation, bool) {
	return getRow[Confirmation](v, TableConfirmation, confirmationKey(human, index))
}

// FindConfirmation returns a person's stored confirmation of exactly these events.
func FindConfirmation(v View, human nhi.ID, events []nhi.Digest) (found *Confirmation, ok bool) {
	v.Scan(TableConfirmation, human[:], nil, false, func(_, value []byte) bool {
		c := new(Confirmation)
		if err := canon.Unmarshal(value, c); err != nil {
			store.Must(store.Corrupt("confirmation: %v", err))
		}
		if slices.Equal(c.Events, events) {
			found = c
		}
		return found == nil
	})
	return found, found != nil
}

// kindAcceptRequest is the first event of a change request's confirmation. Its handler refuses it
// unless the tenant's authority allows change requests.
const kindAcceptRequest = "change.accept"

// kindRequestPart lists the next events of a large change request. Its handler writes the confirmation's row.
const kindRequestPart = "change.part"

// ConfirmableUnderTwoAdmins reports whether a change request can have events of a kind only while
// [TwoAdmins] holds. [ConfirmableOnRequest] is false for those.
func ConfirmableUnderTwoAdmins(kind string) bool {
	row, _ := adminkinds.Of(kind)
	return row.Confirmed == adminkinds.UnderTwoAdmins
}

// ConfirmableOnRequest reports whether the confirmation of any change request can authorize events of
// a kind at the highest level.
func ConfirmableOnRequest(kind string) bool {
	return (&Confirmation{Requested: true}).covers(level.Supported, kind, false)
}

// covers reports whether the confirmation can authorize events of a kind.
func (c *Confirmation) covers(active uint32, kind string, twoAdmins bool) bool {
	row, _ := adminkinds.Of(kind)
	hasRoute := row.Confirmed == adminkinds.Directly || c.Requested && (row.Confirmed == adminkinds.OnRequest || twoAdmins)
	return row.Confirmable.At(active) && hasRoute
}

// confirmedBy returns the index of the confirming event that an event names.
func confirmedBy(v View, ev *nhi.Event) (uint64, bool) {
	if ev.Gateway == nil || v.Active() < level.Confirmations {
		return 0, false
	}
	return nhi.ConfirmationIndex(ev.Gateway.Token)
}

// throughConfirmation makes the person the signer of an event that a node signed. Events that are
// already done pass too, so that a retry gets its first result. Any other event leaves no trace,
// because a refusal's leaf would attribute it to the person.
func (a *Authority) throughConfirmation(v View, k *Kind, ev *nhi.Event, index uint64, at int64) error {
	if !a.System || !a.maySignForTokens(v, k) || a.Signer.Live(at) != nil {
		return ErrWrongSigner
	}
	c, ok := GetConfirmation(v, ev.Agent, index)
	if !ok || !c.covers(v.Active(), ev.Kind, TwoAdmins(v)) || !ev.Link.IsZero() || ev.Gateway.Intent != ev.ConfirmationDigest() {
		return ErrNotConfirmed
	}
	i := slices.Index(c.Events, ev.Gateway.Intent)
	if a.atEdge && c.Chained {
		c.Done = max(c.Done, i) // the events before it can be in the same batch; Apply checks the order
	}
	if i < 0 || i > c.Done {
		return ErrNotConfirmed
	}
	person, err := registry.ResolveIdentity(RegistryView(v), c.Human, v.NextIndex())
	if err != nil {
		return ErrWrongSigner
	}
	a.Signer, a.System, a.Confirmation = &registry.Signer{Key: a.Signer.Key, Identity: person}, false, c
	return nil
}

// allows reports whether an event is the next one, and in time.
func (c *Confirmation) allows(ev *nhi.Event, at int64) bool {
	return at < c.Expires && c.Done < len(c.Events) && c.Events[c.Done] == ev.Gateway.Intent
}

// advance records that a confirmation's next event was accepted.
func (a *apply) advance(ts *tenantState, c *Confirmation, kind string) {
	if kind == kindRequestPart {
		return
	}
	c.Done++
	c.Requested = c.Requested || kind == kindAcceptRequest
	w := c.Write()
	a.x.Set(store.RowKey(nil, byte(w.Table), ts.Slot, w.Key), w.Value)
}
