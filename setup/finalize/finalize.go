// Package finalize raises a cluster's feature level.
package finalize

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Raise takes the cluster from its active level to target, with one signed order for each level. It
// returns the leader's last answer. After an error, the levels that were reached stay active.
func Raise(ctx context.Context, leader *creto.Client, admin *creto.Agent, active, target uint32) (last *cretov1.FinalizeResponse, _ error) {
	for next := active + 1; next <= target; next++ {
		body, err := (&ledger.FinalizeBody{Level: next}).Encode()
		if err != nil {
			return nil, err
		}
		order, err := admin.Sign(ledger.KindFinalize, body)
		if err != nil {
			return nil, err
		}
		last, err = cretov1.NewMaintenanceServiceClient(leader).Finalize(ctx, &cretov1.FinalizeRequest{Envelope: order.Message()})
		if err != nil {
			return nil, err
		}
		result, err := creto.ResultOf(last.GetResult(), "")
		if err != nil {
			return nil, fmt.Errorf("invalid response: %w", err)
		}
		if err := result.Err(); err != nil {
			return nil, err
		}
	}
	return last, nil
}
