package usageapi

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// withSubscriptionAccount returns a workload's usage with the account of the subscription that it names.
func (s *Service) withSubscriptionAccount(ctx context.Context, tenant nhi.ID, token *registry.Token, u *cretov1.Usage) (*cretov1.Usage, error) {
	var account nhi.ID
	var refused *subaccount.Error
	// The local state knows nearly every subscription. Only the leader's can show that one is unknown.
	for _, consistency := range []cretov1.Consistency{cretov1.Consistency_CONSISTENCY_STALE, cretov1.Consistency_CONSISTENCY_LINEARIZABLE} {
		err := s.View(ctx, tenant, consistency, func(v ledger.View, _ *cretov1.ReadInfo) error {
			account, refused = subaccount.ResolveSubscription(v, token, u.GetExternalSubscription())
			return nil
		})
		if err != nil {
			return nil, err
		}
		if refused == nil {
			u = proto.CloneOf(u)
			u.Account, u.External = account[:], nil
			return u, nil
		}
	}
	return nil, refused
}
