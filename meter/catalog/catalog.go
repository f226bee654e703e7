package catalog

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// TableMeter holds the meters that tenants have defined: name ‖ 0 ‖ index → definition.
const TableMeter ledger.Table = 0x38

var meters = versions.Table[row](TableMeter)

// row is one version of a tenant's definition.
type row struct {
	Body    kind.MeterBody `cbor:"1,keyasint"`
	Retired bool           `cbor:"2,keyasint"`
}

// Catalog decides about definitions of meters. It holds nothing.
type Catalog struct{}

var _ ledger.Handler = Catalog{}

// New returns a Catalog.
func New() Catalog { return Catalog{} }

// Kinds returns the kinds it decides, for the ledger's table.
func (c Catalog) Kinds() []ledger.Kind {
	return []ledger.Kind{
		{Name: kind.MeterDefine, Right: ledger.AdminRight(), Since: level.MeterCatalog, Class: ledger.Ask, Handler: c, Cedar: true, InApply: true, Hold: checkLevel, Keeps: LevelChanges, Check: func(ev *nhi.Event) error {
			_, err := kind.DecodeMeterBody(ev.Body)
			return err
		}},
		{Name: kind.MeterRetire, Right: ledger.AdminRight(), Since: level.MeterCatalog, Class: ledger.Ask, Handler: c, Cedar: true, InApply: true, Check: func(ev *nhi.Event) error {
			_, err := kind.DecodeRetireBody(ev.Body)
			return err
		}},
	}
}

// Name is the handler's.
func (Catalog) Name() string { return "catalog" }

// Tables are those its decisions write.
func (Catalog) Tables() []ledger.Table { return []ledger.Table{TableMeter} }

// Expire is never called: nothing here has a time.
func (Catalog) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

// Decide decides about a definition, or the end of one.
func (c Catalog) Decide(v ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	if !meter.MayAdminister(v, ev, ev.Kind, v.Tenant().ID) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names "+ev.Kind+" on the tenant's root account, changes the catalogue")
	}
	switch ev.Kind {
	case kind.MeterDefine:
		return define(v, ev)
	case kind.MeterRetire:
		return retire(v, ev)
	}
	return meter.Refuse(verify.OutcomeUnsupported, "the catalogue does not know this kind")
}

// decodeDefinition parses a definition by the rules of the active level.
func decodeDefinition(v ledger.View, body []byte) (*kind.MeterBody, error) {
	if v.Active() < level.MeterOptions {
		return kind.DecodeLevel2MeterBody(body)
	}
	return kind.DecodeMeterBody(body)
}

// checkLevel explains before consensus why a valid definition would be refused.
func checkLevel(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
	if _, err := decodeDefinition(v, ev.Body); err != nil && v.Active() < level.MeterOptions {
		return fmt.Errorf("meter options and free-form property names require feature level %d, but level %d is active; finalize the upgrade first",
			level.MeterOptions, v.Active())
	}
	return nil
}

func define(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := decodeDefinition(v, ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	last, _, ok := meters.At(v, []byte(b.Name), versions.Latest)
	next := uint32(1)
	if ok {
		next = last.Body.Version + 1
	}
	if b.Version != next {
		return meter.Refuse(verify.OutcomeConflict, fmt.Sprintf("the next version of this meter is %d", next))
	}
	return ledger.Decision{Writes: []ledger.Write{meters.Put([]byte(b.Name), v.NextIndex(), &row{Body: *b})}}
}

func retire(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeRetireBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	last, _, ok := meters.At(v, []byte(b.Name), versions.Latest)
	switch {
	case !ok:
		return meter.Refuse(verify.OutcomeNotFound, "the tenant has defined no such meter")
	case last.Retired:
		return meter.Refuse(verify.OutcomeConflict, "the meter is retired")
	case last.Body.Version != b.Version:
		return meter.Refuse(verify.OutcomeConflict, fmt.Sprintf("the version in force is %d", last.Body.Version))
	}
	return ledger.Decision{Writes: []ledger.Write{meters.Put([]byte(b.Name), v.NextIndex(), &row{Body: last.Body, Retired: true})}}
}
