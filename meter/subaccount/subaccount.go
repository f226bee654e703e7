// Package subaccount lets an agent's token meter the agent's own customers. Each customer has an
// account below the agent's, which the application names by its own ID of the customer.
//
// The ledger checks in Apply that a token with [registry.ActionSubaccounts] charges only accounts
// below its own. This package maps an ID to such an account, and creates a limited number of them.
package subaccount

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	// Prefix and a customer's ID are the name of the customer's account. It keeps an application from
	// taking the name of a team.
	Prefix = "customer:"
	// PrefixOrDefault replaces Prefix in a quota or budget read that accepts a customer without an
	// account, and then gets the limits that the account would have.
	PrefixOrDefault = "customer-or-default:"
	// MaxID is the length in bytes of the longest customer ID.
	MaxID = 200
)

// Error says why a token cannot use a customer's ID.
type Error struct {
	Text string
	// Creatable means that the ID is unknown, and the token may create its account.
	Creatable bool
}

func (e *Error) Error() string { return e.Text }

func refuse(format string, args ...any) *Error { return &Error{Text: fmt.Sprintf(format, args...)} }

// ID returns the account that a token of parent creates for a customer. Two agents that use the same
// ID therefore get different accounts.
func ID(parent nhi.ID, customerID string) nhi.ID {
	sum := sha256.Sum256(slices.Concat([]byte("creto/subaccount/v1\x00"), parent[:], []byte(customerID)))
	return nhi.ID(sum[:])
}

// IDOfName is ID for an account's name. It returns false unless the name is Prefix and a customer's ID.
func IDOfName(parent nhi.ID, name string) (nhi.ID, bool) {
	customerID, ok := strings.CutPrefix(name, Prefix)
	return ID(parent, customerID), ok && CheckID(customerID) == nil
}

// CheckID returns an error if an application cannot use a text as a customer's ID.
func CheckID(customerID string) error {
	if customerID == "" || len(customerID) > MaxID || strings.ContainsFunc(customerID, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return fmt.Errorf("invalid customer ID %.80q: use 1 to %d ASCII characters without spaces", customerID, MaxID)
	}
	return nil
}

// Resolve returns the account that a token means by a customer's ID. A billing customer with that
// external ID comes first if its account is below the token's, because an admin made that choice.
func Resolve(v ledger.View, token *registry.Token, customerID string) (nhi.ID, *Error) {
	if !token.HasSubaccounts() {
		return nhi.ID{}, refuse("the token cannot name a customer: it lacks %s, which the key customers gives a workload in the set-up file, and a sub-agent must ask for", registry.ActionSubaccounts)
	}
	if err := CheckID(customerID); err != nil {
		return nhi.ID{}, refuse("%v", err)
	}
	tree := meter.Tree{View: v}
	payer, ok := customer.Resolve(v, kind.External(v.Tenant().ID, kind.ExternalCustomer, customerID), versions.Latest)
	if ok && tree.IsDescendant(payer.Account, token.Account) {
		return payer.Account, nil
	}
	account := ID(token.Account, customerID)
	if tree.IsDescendant(account, token.Account) {
		return account, nil
	}
	if _, exists := meter.LookupAccount(v, account); exists {
		return nhi.ID{}, refuse("the account of customer %q is no longer below the agent's; ask an admin to move it back", customerID)
	}
	chain, err := registry.ResolveChain(ledger.RegistryView(v), token.Link, v.NextIndex())
	if err != nil {
		return nhi.ID{}, refuse("customer %q is unknown, and the token's delegation is not valid: %v", customerID, err)
	}
	if why := checkCreation(v, token, chain); why != "" {
		return nhi.ID{}, refuse("customer %q is unknown, and %s", customerID, why)
	}
	return account, &Error{Text: fmt.Sprintf("customer %q has no account yet; its first usage creates one", customerID), Creatable: true}
}

// ResolveSubscription returns the account of the subscription with an external ID, if that is below the token's.
func ResolveSubscription(v ledger.View, token *registry.Token, externalID string) (nhi.ID, *Error) {
	payer, ok := customer.Resolve(v, kind.External(v.Tenant().ID, kind.ExternalSubscription, externalID), versions.Latest)
	if !ok || !(meter.Tree{View: v}).IsDescendant(payer.Account, token.Account) {
		return nhi.ID{}, refuse("none of the workload's customers has the subscription %.80q; create it first", externalID)
	}
	return payer.Account, nil
}
