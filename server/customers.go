package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// customerAccount returns the account that a token charges for one of its agent's customers, and
// creates it if the token may. Errors other than [*subaccount.Error] are temporary.
func (g *gatewayService) customerAccount(ctx context.Context, tenant nhi.ID, token *registry.Token, customerID string) (nhi.ID, error) {
	var account nhi.ID
	var refused *subaccount.Error
	// The local state knows nearly every customer. Only the leader's can show that one is unknown.
	for _, consistency := range []cretov1.Consistency{cretov1.Consistency_CONSISTENCY_STALE, cretov1.Consistency_CONSISTENCY_LINEARIZABLE} {
		err := g.s.View(ctx, tenant, consistency, func(v ledger.View, _ *cretov1.ReadInfo) error {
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
	r, err := g.submitForToken(ctx, tenant, token, tokenEvent{
		key: rand.Text(), kind: subaccount.KindCreate, account: token.Account, body: body, intent: sha256.Sum256(body),
		addenda: []nhi.Addendum{names.NewAddendum(subaccount.Prefix + customerID)},
	})
	if err != nil {
		return nhi.ID{}, err
	}
	switch outcome := verify.OutcomeCode(r.GetOutcomeCode()); {
	case r.GetState() != cretov1.Result_STATE_SEQUENCED && r.GetState() != cretov1.Result_STATE_DUPLICATE:
		return nhi.ID{}, refuse(KindUnavailable, "the account of customer %q was not created; try again", customerID)
	case outcome.Accepted() || outcome == verify.OutcomeExists: // a concurrent request may be first
		return account, nil
	default:
		why := refusal.Decode(subaccount.KindCreate, outcome, r.GetDetail()).Text()
		return nhi.ID{}, &subaccount.Error{Text: fmt.Sprintf("cannot create the account of customer %q: %s", customerID, why)}
	}
}

// withCustomerAccount returns usage that names its customer's account instead of the customer's ID.
// It leaves the usage of other tokens as it is.
func (g *gatewayService) withCustomerAccount(ctx context.Context, tenant nhi.ID, token *registry.Token, u *cretov1.Usage) (*cretov1.Usage, error) {
	if !token.HasSubaccounts() || u.GetExternalCustomer() == "" || len(u.GetAccount()) > 0 {
		return u, nil
	}
	account, err := g.customerAccount(ctx, tenant, token, u.GetExternalCustomer())
	if err != nil {
		return nil, err
	}
	u = proto.CloneOf(u)
	u.Account = account[:]
	u.External = nil
	return u, nil
}

// ownCustomer returns the account that a read means by a customer's ID. It creates none. With
// orDefault, if the token could, the rest of the call reads a preview of the account.
func (g *gatewayService) ownCustomer(ctx context.Context, c *call, tenant nhi.ID, token *registry.Token, customerID string, orDefault bool) (account nhi.ID, err error) {
	err = g.s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, _ *cretov1.ReadInfo) error {
		var refused *subaccount.Error
		account, refused = subaccount.Resolve(v, token, customerID)
		switch {
		case refused == nil:
		case refused.Creatable && orDefault:
			c.newCustomer = &subaccount.Planned{ID: account, Parent: token.Account}
		case refused.Creatable:
			return &Error{
				Kind: KindNotFound, Message: refused.Text,
				Hint: "for the limits that it would get, read " + subaccount.PrefixOrDefault + customerID + ", or use the SDK's option for the defaults",
			}
		default:
			return refuse(KindNotFound, "%s", refused.Text)
		}
		return nil
	})
	return account, err
}
