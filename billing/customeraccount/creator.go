package customeraccount

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Creator creates a customer's account on a node, at the customer's first usage.
type Creator struct {
	Reads meter.Reads
	// Submit signs an event for a token's holder and commits it.
	Submit func(ctx context.Context, tenant nhi.ID, token *registry.Token, e edge.TokenEvent) (*cretov1.Result, error)
}

// Account returns the account that a token charges for one of its agent's customers, and
// creates it if the token may. Errors other than [*subaccount.Error] are temporary.
func (c Creator) Account(ctx context.Context, tenant nhi.ID, token *registry.Token, customerID string) (nhi.ID, error) {
	var account nhi.ID
	var refused *subaccount.Error
	// The local state knows nearly every customer. Only the leader's can show that one is unknown.
	for _, consistency := range []cretov1.Consistency{cretov1.Consistency_CONSISTENCY_STALE, cretov1.Consistency_CONSISTENCY_LINEARIZABLE} {
		err := c.Reads.View(ctx, tenant, consistency, func(v ledger.View, _ *cretov1.ReadInfo) error {
			account, refused = subaccount.Resolve(v, token, customerID)
			return nil
		})
		if err != nil || refused == nil {
			return account, err
		}
	}
	if !refused.Creatable {
		return nhi.ID{}, refused
	}
	body, err := kind.AccountBody{ID: account, Parent: token.Account, Type: subaccount.AccountType}.Encode()
	if err != nil {
		return nhi.ID{}, err
	}
	// The key is random, because a refusal must not be replayed after an admin has raised the limit.
	r, err := c.Submit(ctx, tenant, token, edge.TokenEvent{
		Key: rand.Text(), Kind: subaccount.KindCreate, Account: token.Account, Body: body, Intent: sha256.Sum256(body),
		Addenda: []nhi.Addendum{names.NewAddendum(subaccount.Prefix + customerID)},
	})
	if err != nil {
		return nhi.ID{}, err
	}
	switch outcome := verify.OutcomeCode(r.GetOutcomeCode()); {
	case r.GetState() != cretov1.Result_STATE_SEQUENCED && r.GetState() != cretov1.Result_STATE_DUPLICATE:
		return nhi.ID{}, status.Errorf(codes.Unavailable, "the account of customer %q was not created; try again", customerID)
	case outcome.Accepted() || outcome == verify.OutcomeExists: // a concurrent request may be first
		return account, nil
	default:
		why := refusal.Decode(subaccount.KindCreate, outcome, r.GetDetail()).Text()
		return nhi.ID{}, &subaccount.Error{Text: fmt.Sprintf("cannot create the account of customer %q: %s", customerID, why)}
	}
}
