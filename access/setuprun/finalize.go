package setuprun

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// FinalizeKind allows the leader to raise the feature level when an admin's login asks for that. The
// leader reads it only in the tenant that setup has created. The rule of two admins protects it.
const FinalizeKind = "setup.finalize"

// FinalizeBody is the body of a FinalizeKind event.
type FinalizeBody struct {
	Level uint32 `cbor:"1,keyasint"` // the highest that is allowed
}

// Encode returns the canonical body.
func (b *FinalizeBody) Encode() ([]byte, error) { return canon.Marshal(b) }

func decodeFinalize(ev *nhi.Event) (*FinalizeBody, error) {
	b := new(FinalizeBody)
	if err := canon.Unmarshal(ev.Body, b); err != nil {
		return nil, err
	}
	if b.Level == 0 {
		return nil, errors.New("the level is missing")
	}
	return b, nil
}

func finalizeKind() ledger.Kind {
	check := func(ev *nhi.Event) error {
		_, err := decodeFinalize(ev)
		return err
	}
	return ledger.Kind{Name: FinalizeKind, Since: level.LoginSetup, Handler: handler{}, Check: check, InApply: true, DiscardRefused: true}
}

var finalizeKey = []byte("f")

func decideFinalize(v ledger.View, ev *ledger.Event) ledger.Decision {
	if !ledger.ByTenantAdmin(v, ev) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a tenant admin can allow a feature level")
	}
	b, err := decodeFinalize(ev.Event)
	if err != nil {
		return meter.Refuse(verify.OutcomeInvalid, "the body is invalid")
	}
	if b.Level <= v.Active() {
		return meter.Refuse(verify.OutcomeConflict, fmt.Sprintf("the cluster is already at feature level %d", v.Active()))
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: tableRun, Key: finalizeKey, Value: binary.BigEndian.AppendUint32(nil, b.Level)}}}
}

// ConfirmedLevel returns the level of the last accepted FinalizeKind event, or 0.
func ConfirmedLevel(v ledger.View) uint32 {
	if row, ok := v.Get(tableRun, finalizeKey); ok {
		return binary.BigEndian.Uint32(row)
	}
	return 0
}
