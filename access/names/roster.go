package names

import (
	"bytes"
	"context"
	"sort"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Roster lists a tenant's identities and accounts at one point of its log. Readers share it, so they
// must change nothing in it. It has every name, and each reader must check its caller's permissions.
type Roster struct {
	ByID, ByName []*Profile // identities
	Accounts     []*Profile // by name
	Read         *cretov1.ReadInfo
}

// RosterFunc returns a tenant's current roster.
type RosterFunc func(ctx context.Context, tenant nhi.ID) (Roster, error)

// Profile is what lists filter and sort by. Those without a name are sorted last.
type Profile struct {
	ID         nhi.ID
	Name, Type string
	Lower      string // the name in lower case
	SignIn     bool   // sign-in or SCIM created it, so the name can be that of a person
	Ended      bool   // a revoked identity

	Identity *cretov1.Identity // nil for an account
	Person   *cretov1.Approver // of a human; its invitation and absence may have ended
	Roles    roles.Set         // of a human, including those that groups grant

	Addresses []string // of a human, including the provider's claims

	Owner     nhi.ID           // at the root of an agent's newest delegation
	Scopes    []registry.Scope // of that delegation
	CanExpire bool             // a service, or an agent with access that sign-in does not renew
}

// After returns the identities with a higher ID, ascending.
func (r Roster) After(id nhi.ID) []*Profile {
	return r.ByID[sort.Search(len(r.ByID), func(i int) bool { return bytes.Compare(r.ByID[i].ID[:], id[:]) > 0 }):]
}
