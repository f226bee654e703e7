// Package setuprun defines the events by which runs of `creto setup` learn of each other, name their
// operator, and get the admins' consent to a new feature level.
package setuprun

import (
	"encoding/binary"
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// Kind starts or ends a run. The authority or a tenant admin signs it. From level.LoginSetup, a
// node can sign it for an admin's login.
const Kind = "setup.run"

// tableRun has the index of the last accepted Kind event under an empty key, followed by a time limit
// while that run lasts. Under an instance, it has the operator's ID ‖ the end of their claim.
// Under "e" ‖ an instance, it has an Emergency. Under "f", it has the level that admins have confirmed.
const tableRun ledger.Table = 0x97

// Body is the body of a Kind event.
type Body struct {
	// Seen is the size of the log that the run has read. The event is refused if another has followed.
	Seen uint64 `cbor:"1,keyasint"`
	// Record is the addendum with what the run applies.
	Record nhi.Digest `cbor:"2,keyasint"`
	// Running is set when a run starts, and not when it ends.
	Running bool `cbor:"3,keyasint,omitzero"`
}

// Encode returns the canonical body.
func (b *Body) Encode() ([]byte, error) { return canon.Marshal(b) }

// Decode parses and checks an event's body.
func Decode(ev *nhi.Event) (*Body, error) {
	b := new(Body)
	if err := canon.Unmarshal(ev.Body, b); err != nil {
		return nil, err
	}
	if b.Record == (nhi.Digest{}) {
		return nil, errors.New("the record is missing")
	}
	return b, nil
}

// Kinds returns the event kinds of this package.
func Kinds() []ledger.Kind {
	check := func(ev *nhi.Event) error {
		_, err := Decode(ev)
		return err
	}
	run := ledger.Kind{Name: Kind, Since: level.SetupRuns, Handler: handler{}, Check: check, InApply: true, DiscardRefused: true}
	run.Nodes, run.NodesSince = true, level.LoginSetup
	return []ledger.Kind{run, finalizeKind(), operatorKind(), emergencyKind()}
}

// Last returns the index of the last accepted Kind event, or 0.
func Last(v ledger.View) uint64 {
	if row, ok := v.Get(tableRun, nil); ok {
		return binary.BigEndian.Uint64(row)
	}
	return 0
}

type handler struct{}

func (handler) Name() string { return "setuprun" }

func (handler) Tables() []ledger.Table { return []ledger.Table{tableRun} }

// Expire deletes an operator's claim or an emergency.
func (handler) Expire(_ ledger.View, t ledger.Timer, _ ledger.Stamp) ledger.Decision {
	return ledger.Decision{Writes: []ledger.Write{{Table: tableRun, Key: t.Ref, Delete: true}}}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	switch ev.Kind {
	case OperatorKind:
		return decideOperator(v, ev, at.Time)
	case FinalizeKind:
		return decideFinalize(v, ev)
	case EmergencyKind:
		return decideEmergency(v, ev, at.Time)
	}
	if byVoter := ev.SignerSystem && ev.Signer.Role == registry.RoleVoter; !byVoter && !ledger.ByTenantAdmin(v, ev) {
		return ledger.Decision{Outcome: verify.OutcomeUnauthorized}
	}
	b, err := Decode(ev.Event)
	if err != nil {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	if last, ok := v.Get(tableRun, nil); ok && binary.BigEndian.Uint64(last) >= b.Seen {
		return ledger.Decision{Outcome: verify.OutcomeConflict}
	}
	row := binary.BigEndian.AppendUint64(nil, v.NextIndex())
	if b.Running && v.Active() >= level.SetupOperators {
		row = binary.BigEndian.AppendUint64(row, uint64(at.Time+int64(runLife)))
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: tableRun, Value: row}}}
}

// Running reports whether a run has begun at level 8, and has neither ended nor lasted two hours.
func Running(v ledger.View, at int64) bool {
	row, _ := v.Get(tableRun, nil)
	return len(row) > 8 && at < int64(binary.BigEndian.Uint64(row[8:]))
}
