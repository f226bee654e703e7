package billing

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/customeraccount"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// resolveCustomer returns the billing customer that a text refers to. It tries an ID, a name, an
// external ID, [WORKLOAD/]customer:ID and customer: with Creto's own ID, in that order.
func resolveCustomer(ctx context.Context, env *cmdenv.Env, text string) (nhi.ID, error) {
	id, notNamed := env.ResolveCustomer(ctx, text)
	if status.Code(notNamed) == codes.PermissionDenied { // an ID needs no permission to read names
		return ownID(text, notNamed)
	}
	if !isUnknownName(notNamed) || text == "" {
		return id, notNamed
	}
	id, err := customerOfExternalID(ctx, env, text)
	if err == nil && id.IsZero() && strings.Contains("/"+text, "/"+subaccount.Prefix) {
		id, err = customerOfAccount(ctx, env, text)
	}
	if err == nil && id.IsZero() || status.Code(err) == codes.PermissionDenied {
		return ownID(text, notNamed)
	}
	return id, err
}

// ownID returns the ID in customer:ID, or notFound if the text has another form.
func ownID(text string, notFound error) (nhi.ID, error) {
	if id, err := nhi.ParseID(strings.TrimPrefix(text, subaccount.Prefix)); err == nil {
		return id, nil
	}
	return nhi.ID{}, notFound
}

func isUnknownName(err error) bool {
	_, unknown := errors.AsType[*names.NotFoundError](err)
	return unknown
}

// customerOfExternalID returns the zero ID if no customer has the external ID.
func customerOfExternalID(ctx context.Context, env *cmdenv.Env, external string) (nhi.ID, error) {
	payer, err := resolvePayer(ctx, env, &cretov1.ResolvePayerRequest{Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: external}})
	return names.ToID(payer.GetCustomer()), err
}

// customerOfAccount returns the billing customer of [WORKLOAD/]customer:ID, or the zero ID if that is
// unknown. It never returns one who pays for an ancestor, whose invoice would include others' usage.
func customerOfAccount(ctx context.Context, env *cmdenv.Env, text string) (nhi.ID, error) {
	account, err := customeraccount.Resolve(ctx, env, text)
	if external, ok := strings.CutPrefix(text, subaccount.Prefix); ok && external != "" && isUnknownName(err) {
		return customerOfExternalID(ctx, env, external)
	}
	if err != nil || !account.Exists {
		return nhi.ID{}, err
	}
	payer, err := resolvePayer(ctx, env, &cretov1.ResolvePayerRequest{Of: &cretov1.ResolvePayerRequest_Account{Account: account.ID[:]}})
	if err == nil && names.ToID(payer.GetAccount()) != account.ID {
		return nhi.ID{}, exit.LocalError(fmt.Errorf("account %q is not a billing customer", text), "create one with `creto customer create "+shellword.Quote(text)+" --currency CODE`")
	}
	return names.ToID(payer.GetCustomer()), err
}

// resolvePayer returns nil if nobody pays.
func resolvePayer(ctx context.Context, env *cmdenv.Env, req *cretov1.ResolvePayerRequest) (payer *cretov1.ResolvePayerResponse, _ error) {
	err := env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) (err error) {
		req.Tenant = tenant
		payer, err = cretov1.NewCustomerServiceClient(client).ResolvePayer(ctx, req)
		if creto.NotFound(err) {
			return nil
		}
		return err
	})
	return payer, err
}
