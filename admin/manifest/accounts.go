package manifest

import (
	"bytes"
	"context"
	"crypto/rand"
	"maps"
	"path"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func planAccounts(tenant nhi.ID, spec *Manifest, ids map[string]nhi.ID, current map[nhi.ID]*cretov1.Account) (plan []Change, err error) {
	for _, name := range slices.Sorted(maps.Keys(spec.Accounts)) { // parents come before those below them
		id := ids[name]
		parent := func() nhi.ID {
			if up := path.Dir(name); up != "." {
				return ids[up]
			}
			return tenant
		}
		// A customer's usage can have created the account under a name that the caller cannot read.
		if charged, ok := subaccount.IDOfName(parent(), path.Base(name)); ok && id.IsZero() && idString(current[charged].GetParent()) == parent().String() {
			id, ids[name] = charged, charged
		}
		if a := current[id]; !id.IsZero() && a != nil {
			if a.GetType() != spec.Accounts[name].Type {
				plan = append(plan, Change{Diff: Diff{Extra, "account type", name, a.GetType(), spec.Accounts[name].Type + " (an account keeps its type)"}})
			}
			if up := parent(); !bytes.Equal(a.GetParent(), up[:]) {
				plan = append(plan, Change{Diff: Diff{Update, "account", name, "below " + idString(a.GetParent()), "below " + path.Dir("/"+name)}, kind: kind.MoveAccount, body: func() ([]byte, error) {
					return kind.MoveAccountBody{Account: id, Parent: parent()}.Encode()
				}})
			}
			continue
		}
		isNew := id.IsZero()
		if isNew { // one that is in the file was asked for before, and nobody knows with what answer
			if id, err = nhi.NewID(rand.Reader); err != nil {
				return nil, err
			}
		}
		plan = append(plan, Change{Diff: Diff{Create, "account", name, "", spec.Accounts[name].Type}, kind: kind.Account, body: func() ([]byte, error) {
			if charged, ok := subaccount.IDOfName(parent(), path.Base(name)); ok && isNew && current[charged] == nil { // the parent has its ID only now
				id = charged
			}
			return kind.AccountBody{ID: id, Type: spec.Accounts[name].Type, Parent: parent()}.Encode()
		}, assignID: func() { ids[name] = id }, options: (&names.Personal{Name: path.Base(name)}).Addendum()})
	}
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		if id := ids[name]; spec.Accounts[name] == nil && current[id] != nil {
			plan = append(plan, Change{Diff: Diff{Extra, "account", name, id.String(), ""}})
		}
	}
	return plan, nil
}

// planClosings closes accounts and opens none: somebody may have closed one to stop its agents.
func planClosings(spec *Manifest, ids map[string]nhi.ID, current map[nhi.ID]*cretov1.Account) (plan []Change) {
	for _, name := range slices.Sorted(maps.Keys(spec.Accounts)) {
		switch closed := current[ids[name]].GetClosedIndex() != 0; {
		case closed == spec.Accounts[name].Closed:
		case closed:
			plan = append(plan, Change{Diff: Diff{Extra, "account", name, "closed", "open"}})
		default:
			plan = append(plan, Change{Diff: Diff{Update, "account", name, "open", "closed"}, kind: kind.CloseAccount, body: func() ([]byte, error) {
				return kind.CloseAccountBody{Account: ids[name]}.Encode()
			}})
		}
	}
	return plan
}

func listAccounts(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (map[nhi.ID]*cretov1.Account, error) {
	out := make(map[nhi.ID]*cretov1.Account)
	req := &cretov1.ListAccountsRequest{Tenant: tenant[:], PageSize: 1000}
	for a, err := range paging.Items(ctx, cretov1.NewMeterServiceClient(conn).ListAccounts, req, (*cretov1.ListAccountsResponse).GetAccounts) {
		if err != nil {
			return nil, err
		}
		out[nhi.ID(a.GetId())] = a
	}
	return out, nil
}
