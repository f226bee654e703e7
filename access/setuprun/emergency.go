package setuprun

import (
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// EmergencyKind gives the reason why a process signs protected changes with the authority's key. That
// process signs it first. It grants nothing.
const EmergencyKind = "setup.emergency"

// EmergencyBody is the body of an EmergencyKind event.
type EmergencyBody struct {
	Reason nhi.Digest `cbor:"1,keyasint"` // of the event's only addendum
}

// Encode returns the canonical body.
func (b *EmergencyBody) Encode() ([]byte, error) { return canon.Marshal(b) }

// Emergency says where the reason of a process is stored.
type Emergency struct {
	Index  uint64     `cbor:"1,keyasint"`
	Reason nhi.Digest `cbor:"2,keyasint"`
}

func checkEmergency(ev *nhi.Event) error {
	var b EmergencyBody
	if err := canon.Unmarshal(ev.Body, &b); err != nil {
		return err
	}
	if len(ev.Addenda) != 1 || ev.Addenda[0] != b.Reason || ev.Seq.Instance == [8]byte{} {
		return errors.New("the reason or the instance is missing")
	}
	return nil
}

func emergencyKind() ledger.Kind {
	return ledger.Kind{Name: EmergencyKind, Since: level.TwoAdmins, Handler: handler{}, Check: checkEmergency, InApply: true, DiscardRefused: true}
}

func emergencyKey(ev *ledger.Event) []byte { return append([]byte{'e'}, ev.Seq.Instance[:]...) }

func byAuthority(ev *ledger.Event) bool {
	return ev.Signer != nil && !ev.SignerSystem && ev.Signer.Type == registry.Authority
}

func decideEmergency(v ledger.View, ev *ledger.Event, at int64) ledger.Decision {
	if !byAuthority(ev) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only the tenant's authority can declare an emergency")
	}
	if checkEmergency(ev.Event) != nil {
		return meter.Refuse(verify.OutcomeInvalid, "the body is invalid")
	}
	key := emergencyKey(ev)
	return ledger.Decision{
		Writes: []ledger.Write{{Table: tableRun, Key: key, Value: canon.MustMarshal(Emergency{Index: v.NextIndex(), Reason: ev.Addenda[0]})}},
		Timers: []ledger.Timer{{Due: at + int64(runLife), Name: timerOperator, Ref: key}},
	}
}

// EmergencyOf returns the reason of the process that signed an event with the authority's key.
func EmergencyOf(v ledger.View, ev *ledger.Event) (e Emergency, ok bool) {
	if !byAuthority(ev) {
		return e, false
	}
	row, ok := v.Get(tableRun, emergencyKey(ev))
	return e, ok && canon.Unmarshal(row, &e) == nil
}
