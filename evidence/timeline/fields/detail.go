package fields

import (
	"reflect"

	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	logupdate "github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

var (
	// commonRefusals can be the detail of any kind. No encoding fits two of them.
	commonRefusals = []any{registry.Refusal{}, ledger.PolicyRefusal{}, meter.Refusal{}}
	// packageRefusals look alike, so each applies only to the kinds whose body is in its package.
	packageRefusals = []any{oversight.Refusal{}, sandbox.Refusal{}, message.Refusal{}, outbox.Refusal{}, logupdate.Refusal{}, ledger.HoldRefusal{}, ledger.FloorRefusal{}}
)

// detailTypes returns values of the types that an entry's detail can have.
func detailTypes(leaf *verify.Leaf, body reflect.Type) (types []any) {
	switch leaf.Outcome.Code {
	case verify.OutcomeAccepted:
		if v := kinds.Of(leaf.Kind).Result; v != nil {
			return []any{v}
		}
		return nil
	case verify.OutcomeAcceptedFlagged:
		return []any{ledger.FlaggedDetail{}}
	case verify.OutcomeTimeQuality:
		types = append(types, ledger.TimeQualityDetail{})
	}
	for _, v := range packageRefusals {
		if body != nil && reflect.TypeOf(v).PkgPath() == body.PkgPath() {
			types = append(types, v)
		}
	}
	return append(types, commonRefusals...)
}

// Detail returns nil unless the detail is exactly the encoding of one of its possible types.
func Detail(leaf *verify.Leaf, body reflect.Type, detail []byte) any {
	for _, v := range detailTypes(leaf, body) {
		if t := reflect.TypeOf(v); canon.Unmarshal(detail, reflect.New(t).Interface()) == nil {
			return Decode(detail, t)
		}
	}
	return nil
}
