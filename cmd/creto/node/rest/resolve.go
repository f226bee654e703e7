package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Resolver knows what other people's names mean for the tenant of a token. Its errors are the caller's to read.
type Resolver interface {
	// Payer says who is charged for what a customer, subject or subscription has used.
	Payer(ctx context.Context, tenant nhi.ID, by *registry.Token, sort kind.Sort, external string) (Payer, error)
	// Codes returns what the codes of events mean now. A request asks once, so that all of its events are read alike.
	Codes(ctx context.Context, tenant nhi.ID) (Codes, error)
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
// anything else names, and keeps what an unknown name has used. Any other token that charges one account only charges it under whatever
// name. A code is the name of a meter, whose quantity is the property "value", a whole number, or 1 without it. Other properties are
// recorded as dimensions.
type Plain struct {
	// NoAccount says that an id is known to be none of the tenant's accounts: an external id may look like one. Optional.
	NoAccount func(tenant, id nhi.ID) bool
}

// Payer implements Resolver.
func (p Plain) Payer(_ context.Context, tenant nhi.ID, by *registry.Token, sort kind.Sort, external string) (Payer, error) {
	id, err := nhi.ParseID(external)
	if by.Covers(kind.ExternalUsage) && (by.Account.IsZero() || by.Account == tenant) && external != "" {
		if err != nil || p.NoAccount != nil && p.NoAccount(tenant, id) {
			return Payer{Sort: sort, External: external}, nil
		}
		if !by.Covers(kind.Usage) || !by.Account.IsZero() && by.Account != id {
			return Payer{}, ErrOnlyExternal
		}
	}
	switch {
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
func (p Plain) Codes(context.Context, nhi.ID) (Codes, error) { return p, nil }

// Usage implements Codes.
func (Plain) Usage(code string, properties map[string]any) (Used, error) {
	u := Used{Quantities: []*cretov1.Quantity{{Meter: code, N: 1}}, Dims: dimensions(properties)}
	if value, given := properties[defaultProperty]; given {
		n, ok := quantity(value, 0)
		if !ok {
			return Used{}, fmt.Errorf("property %q is not a whole number", defaultProperty)
		}
		u.Quantities[0].N = n
		delete(u.Dims, defaultProperty)
	}
	return u, nil
}

// defaultProperty has the amount of an event where nothing else is said to have it.
const defaultProperty = "value"

// dimensions are the properties that are one text: strings, numbers as they were written, true and false.
func dimensions(properties map[string]any) map[string]string {
	dims := make(map[string]string, len(properties))
	for name, value := range properties {
		switch value := value.(type) {
		case string:
			dims[name] = value
		case json.Number:
			dims[name] = value.String()
		case bool:
			dims[name] = strconv.FormatBool(value)
		}
	}
	return dims
}

// quantity reads a number, or the text of one, as a whole number at a scale. It rounds nothing.
func quantity(value any, scale uint8) (n uint64, ok bool) {
	text, isText := value.(string)
	if number, isNumber := value.(json.Number); isNumber {
		text, isText = number.String(), true
	}
	d, err := price.Parse(text)
	if err != nil || !isText {
		return 0, false
	}
	n, err = strconv.ParseUint(d.Mul(price.MustParse("1e"+strconv.Itoa(int(scale)))).String(), 10, 63)
	return n, err == nil
}
