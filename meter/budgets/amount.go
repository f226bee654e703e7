package budgets

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/versions"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// APIMeter reads the amounts of one meter in API requests.
type APIMeter struct {
	limits.Meter
	needsUnit bool
}

// APIMeterOf returns a meter with its current unit and scale.
func APIMeterOf(v ledger.View, name string) APIMeter {
	m := APIMeter{Meter: limits.Meter{Name: name}, needsUnit: v.Active() >= level.AmountUnits}
	if currency, ok := catalog.Currency(v, name, versions.Latest); ok {
		m.Definition = &cretov1.Meter{Unit: currency, Scale: kind.MoneyScale}
	} else if d, ok := catalog.Lookup(v, name, versions.Latest); ok {
		m.Definition = &cretov1.Meter{Unit: d.Unit, Scale: uint32(d.Scale)}
	}
	return m
}

// Parse returns the integer that the ledger stores for an amount such as 1500 or 90s. Below
// level.AmountUnits, a whole number is that integer, so that clients can be upgraded after the nodes.
func (m APIMeter) Parse(text string) (uint64, error) {
	a, err := limits.ParseAmount("amount", text)
	if err != nil {
		return 0, err
	}
	return a.Stored(m.ReadAs(text))
}

// ReadAs returns the meter as a caller sees it who has written an amount, for the amounts of the answer.
func (m APIMeter) ReadAs(text string) limits.Meter {
	if m.needsUnit {
		return m.Meter
	}
	if a, err := limits.ParseAmount("amount", text); err == nil && a.Plain() {
		return limits.Meter{Name: m.Name}
	}
	return m.Meter
}

// Meters returns the Catalog of a tenant's state.
func Meters(v ledger.View) limits.Catalog {
	return func(name string) (limits.Meter, error) { return APIMeterOf(v, name).Meter, nil }
}
