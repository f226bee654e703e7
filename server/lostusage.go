package server

import (
	"context"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// submitLost signs and commits the first events of queued lost usage that fit into one envelope.
func (g signer) submitLost(ctx context.Context, tenant nhi.ID, payloads [][]byte) error {
	addenda := make([][]nhi.Addendum, len(payloads))
	n := batchLength(payloads, addenda)
	signed, err := g.sign(tenant, payloads[:n], addenda[:n])
	if err != nil {
		return err
	}
	signed[0].NoReceipt = true
	results, err := g.submitSigned(ctx, &nhi.Event{Tenant: tenant, Kind: lost.KindUsage}, signed)
	for i := range results {
		if results[i].State == ledger.Invalid {
			return results[i].Err
		}
	}
	return err
}
