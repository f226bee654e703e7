//go:build !js

package chaincost

import (
	"fmt"

	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// FromQuery returns the table for the result of a cost query.
func FromQuery(r *cretov1.QueryCostResponse) (*Table, error) {
	b := newBuilder()
	for _, row := range r.GetLinks() {
		var id nhi.LinkID
		var l link
		copy(id[:], row.GetLinkId())
		copy(l.parent[:], row.GetParent())
		copy(l.issuer[:], row.GetIssuer())
		copy(l.subject[:], row.GetSubject())
		b.links[id] = l
		for _, p := range row.GetProducts() {
			amount, err := price.ParseAmount(p.GetAmount())
			if err != nil {
				return nil, fmt.Errorf("read the cost of link %s: %w", id, err)
			}
			b.add(id, p.GetProduct(), amount)
		}
	}
	for _, p := range r.GetProducts() {
		for _, c := range p.GetCharges() {
			if c.GetCharge() == "" && c.GetUnits() != "0" && !c.GetSalesOnly() {
				b.unpriced[c.GetMeter()] = true
			}
		}
	}
	return b.table(r.GetCurrency())
}
