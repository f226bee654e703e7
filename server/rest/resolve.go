package rest

import (
	"context"
	"errors"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Resolver knows what other people's names mean for the tenant of a token. Its errors are the caller's to read.
type Resolver interface {
	// Payer says who is charged for what a customer, subject or subscription has used.
	Payer(ctx context.Context, tenant nhi.ID, by *registry.Token, sort kind.Sort, external string) (Payer, error)
	// Codes returns what the codes of events mean now. A request asks once, so that all of its events are read alike.
	Codes(ctx context.Context, tenant nhi.ID, by *registry.Token) (Codes, error)
}

// Codes knows what events report.
type Codes interface {
	// Usage returns what an event of a code (a billable metric, an event type) has used, given its properties: strings, json.Numbers,
	// bools, nil, and lists and maps of them.
	Usage(code string, properties map[string]any) (Used, error)
}

// Payer is an account or, where the ledger is to find that, an id that another system uses.
type Payer struct {
	Account  nhi.ID // zero with External empty: the token's
	Sort     kind.Sort
	External string
}

// Used is what an event says in the ledger's terms.
type Used struct {
	Quantities []*cretov1.Quantity
	Dims       map[string]string
	Warnings   []string // for the sender; they do not reject the event
}

// check finds out before anything is recorded what the ledger would refuse in any case.
func (u *Used) check() error {
	var b kind.UsageBody
	for _, q := range u.Quantities {
		b.Quantities = append(b.Quantities, verify.Quantity{Meter: q.GetMeter(), N: q.GetN()})
	}
	for name, value := range u.Dims { // Encode sorts
		b.Dims = append(b.Dims, kind.Dim{Name: name, Value: value})
	}
	_, err := b.Encode()
	return err
}

// Errors of names that a token cannot charge.
var (
	ErrUnknownAccount = errors.New("is not a known account, and the token does not allow external IDs: create a token with --kind usage --kind usage.external")
	ErrOnlyExternal   = errors.New("is an account that this token cannot charge by ID: create a token with --kind usage --kind usage.external, without --account")
	ErrNoPayer        = errors.New("names no account")
)

// Plain resolves with what the ledger knows of itself. An account's id names that account. Under a token for usage.external the ledger finds out whom
// anything else names, and keeps what an unknown name has used. A token with subaccounts
// names one of its agent's customers. Any other token that charges one account only charges it under whatever
// name. A code is the name of a meter, whose quantity is the property "value", a whole number, or 1 without it.
type Plain struct {
	// AccountOf returns the account that an ID names, or false if it is known to name none: an external
	// ID may look like one. Optional.
	AccountOf func(tenant, id nhi.ID) (nhi.ID, bool)
}

// Payer implements Resolver.
func (p Plain) Payer(_ context.Context, tenant nhi.ID, by *registry.Token, sort kind.Sort, external string) (Payer, error) {
	id, err := nhi.ParseID(external)
	isAccount := err == nil
	if isAccount && p.AccountOf != nil {
		id, isAccount = p.AccountOf(tenant, id)
	}
	if by.Covers(kind.ExternalUsage) && (by.Account.IsZero() || by.Account == tenant) && external != "" {
		if !isAccount {
			return Payer{Sort: sort, External: external}, nil
		}
		if !by.Covers(kind.Usage) || !by.Account.IsZero() && by.Account != id {
			return Payer{}, ErrOnlyExternal
		}
	}
	switch {
	case by.HasSubaccounts() && isAccount:
		return Payer{Account: id}, nil
	case by.HasSubaccounts() && external != "":
		return Payer{Sort: sort, External: external}, nil
	case !by.Account.IsZero():
		return Payer{Account: by.Account}, nil
	case err == nil:
		return Payer{Account: id}, nil
	case external == "":
		return Payer{}, ErrNoPayer
	}
	return Payer{}, ErrUnknownAccount
}

// Codes implements Resolver.
func (p Plain) Codes(context.Context, nhi.ID, *registry.Token) (Codes, error) { return p, nil }

// Usage implements Codes.
func (Plain) Usage(code string, properties map[string]any) (Used, error) {
	return mapperCodes{ingest.NewMapper(ingest.Config{})}.Usage(code, properties)
}
