package setuprun

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// OperatorKind says which admin runs a process that signs with the authority's key. A node signs it
// for that admin's login. It grants nothing.
const OperatorKind = "setup.operator"

const (
	runLife       = 2 * time.Hour
	timerOperator = "setuprun.operator" // Ref is the row's key
)

// OperatorBody is the body of an OperatorKind event.
type OperatorBody struct {
	Human    nhi.ID  `cbor:"1,keyasint"`
	Instance [8]byte `cbor:"2,keyasint"` // in the nhi.Seq of the process's events
}

func decodeOperator(ev *nhi.Event) (*OperatorBody, error) {
	b := new(OperatorBody)
	if err := canon.Unmarshal(ev.Body, b); err != nil {
		return nil, err
	}
	if b.Human.IsZero() || b.Instance == [8]byte{} {
		return nil, errors.New("the person or the instance is missing")
	}
	return b, nil
}

func operatorKind() ledger.Kind {
	check := func(ev *nhi.Event) error {
		_, err := decodeOperator(ev)
		return err
	}
	return ledger.Kind{Name: OperatorKind, Since: level.SetupOperators, Handler: handler{}, Check: check, Nodes: true, DiscardRefused: true}
}

func decideOperator(v ledger.View, ev *ledger.Event, at int64) ledger.Decision {
	if !ev.SignerSystem || ev.Signer.Role != registry.RoleVoter {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a server can record who runs setup")
	}
	b, err := decodeOperator(ev.Event)
	if err != nil {
		return meter.Refuse(verify.OutcomeInvalid, "the body is invalid")
	}
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), b.Human, v.NextIndex())
	if err != nil || who.Status != registry.Active || !ledger.RolesOf(v, who).Has(roles.TenantAdmin) {
		return meter.Refuse(verify.OutcomeUnauthorized, "the operator is not an active tenant admin")
	}
	key := b.Instance[:]
	if row, taken := v.Get(tableRun, key); taken && nhi.ID(row) != b.Human {
		return meter.Refuse(verify.OutcomeConflict, "another admin has claimed this run")
	} else if taken {
		return ledger.Decision{}
	}
	until := at + int64(runLife)
	return ledger.Decision{
		Writes: []ledger.Write{{Table: tableRun, Key: key, Value: binary.BigEndian.AppendUint64(b.Human[:], uint64(until))}},
		Timers: []ledger.Timer{{Due: until, Name: timerOperator, Ref: key}},
	}
}

// OperatorOf returns the admin who has claimed the process that signed an event with the authority's key.
func OperatorOf(v ledger.View, ev *ledger.Event, at int64) (nhi.ID, bool) {
	if !byAuthority(ev) {
		return nhi.ID{}, false
	}
	row, ok := v.Get(tableRun, ev.Seq.Instance[:])
	if !ok || at >= int64(binary.BigEndian.Uint64(row[len(nhi.ID{}):])) {
		return nhi.ID{}, false
	}
	return nhi.ID(row), true
}
