package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/names/nameapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/internal/owndata"
	"github.com/creto-systems/creto/server/internal/textid"
)

// maxCandidates is how many accounts the error for an ambiguous name lists.
const maxCandidates = 5

// accountNames resolves the account names in requests.
type accountNames struct{ s *Server }

// resolve returns the account that a name or path means to the caller of a quota or budget
// read. The guard has allowed the request. An account that the caller may not read does not match,
// so it gets the same error as a missing one and makes no name ambiguous.
func (n accountNames) resolve(ctx context.Context, c *call, tenant nhi.ID, method string, req any, name string) (nhi.ID, error) {
	customerID, orDefault := strings.CutPrefix(name, subaccount.PrefixOrDefault)
	isCustomer := orDefault
	if !orDefault {
		customerID, isCustomer = strings.CutPrefix(name, subaccount.Prefix)
	}
	if isCustomer {
		if token, err := signer(n).token(ctx, tenant); err == nil && token.HasSubaccounts() {
			return n.ownCustomer(ctx, c, tenant, token, customerID, orDefault)
		}
	}
	access := nameAccess(ctx)
	if c.held.ownOnly {
		access = nameapi.Access{Agents: true, Personal: true, Customers: true} // ownAccounts limits the matches
	}
	matches, err := n.s.names.Accounts(ctx, tenant, name, access)
	if err == nil && c.held.ownOnly {
		matches, err = n.ownAccounts(ctx, c, tenant, method, req, matches)
	}
	if err != nil {
		return nhi.ID{}, err
	}
	switch len(matches) {
	case 0:
		return nhi.ID{}, &Error{
			Kind: KindNotFound, Message: fmt.Sprintf("no account that you can read is named %.80q", name),
			Hint: "pass the account's ID, its name, or a path such as support/refunds",
		}
	case 1:
		return matches[0].ID, nil
	}
	var candidates []string
	for _, e := range matches[:min(len(matches), maxCandidates)] {
		candidates = append(candidates, e.String())
	}
	return nhi.ID{}, &Error{
		Kind: KindInvalid, Message: fmt.Sprintf("account name %.80q is ambiguous: %d matches", name, len(matches)),
		Hint: "pass a longer path or an ID: " + strings.Join(candidates, ", "),
	}
}

// ownAccounts keeps the accounts for which the agent or member role permits the request. It drops
// their paths, which name other accounts.
func (n accountNames) ownAccounts(ctx context.Context, c *call, tenant nhi.ID, method string, req any, matches []names.Entry) (own []names.Entry, err error) {
	// The search for the name has caught up with the leader.
	err = n.s.tenantRead(ctx, tenant[:], cretov1.Consistency_CONSISTENCY_STALE, func(snap *ledger.Snapshot, t ledger.Tenant, _ *cretov1.ReadInfo) error {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		state := owndata.State{View: v, Snapshot: snap, Now: max(snap.Time(), n.s.now())}
		// An agent that is bound to no account may charge any whose ID it knows, so it must not learn IDs.
		viewers := slices.DeleteFunc(c.viewersIn(state), func(viewer owndata.Viewer) bool {
			owner, ok := viewer.(owndata.Owner)
			return ok && owner.Account.IsZero()
		})
		for _, e := range matches {
			for _, viewer := range viewers {
				trial := proto.Clone(req.(proto.Message)) // Authorize can change it
				textid.SetAccount(trial, e.ID)
				ok, err := viewer.Authorize(state, method, trial)
				if err != nil {
					return err
				}
				if ok {
					own = append(own, names.Entry{ID: e.ID, Type: e.Type})
					break
				}
			}
		}
		return nil
	})
	return own, err
}

// ownCustomer returns the account that a read means by a customer's ID. It creates none. With
// orDefault, if the token could, the rest of the call reads a preview of the account.
func (n accountNames) ownCustomer(ctx context.Context, c *call, tenant nhi.ID, token *registry.Token, customerID string, orDefault bool) (account nhi.ID, err error) {
	err = n.s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, _ *cretov1.ReadInfo) error {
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
