package oversight

import (
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/kind"
)

// VoterRoles are the roles of which a person needs one to decide, where [ledger.LeastPrivilege] holds.
const VoterRoles roles.Set = 1<<roles.Approver | 1<<roles.Member | 1<<roles.TenantAdmin

// RolesValue returns the value of [authz.KeyRoles] for a signer's roles.
func RolesValue(held roles.Set) authz.Value {
	var names []authz.Value
	for _, r := range held.Roles() {
		names = append(names, authz.String(r.String()))
	}
	return authz.Set(names...)
}

// barred returns why an active human's decisions do not count, or "".
func barred(v ledger.View, id nhi.ID) string {
	if v.Active() < level.Access {
		return ""
	}
	switch who, ok := human(v, id); {
	case people.Held(v, id):
		return "this person's first sign-in is held; a tenant admin resolves it with `creto identity join`"
	case !ok || !ledger.LeastPrivilege(v, who):
		return ""
	case ledger.Unconfirmed(v, id):
		return "a registrar created this person, who cannot decide until a tenant admin confirms them"
	case ledger.RolesOf(v, who)&VoterRoles == 0:
		return "deciding requires the approver, member or tenant-admin role; a tenant admin can grant one with `creto role set`"
	}
	return ""
}

// mayBeAsked reports whether a request can ask a human. That includes a human who must sign in
// again first, because the notification leads them there.
func mayBeAsked(v ledger.View, id nhi.ID) bool { return active(v, id) && barred(v, id) == "" }

// mayDecide reports whether a human's votes, break-glass approvals and standing grants count now.
func mayDecide(v ledger.View, id nhi.ID) bool {
	return mayBeAsked(v, id) && !people.RefusedByProvider(v, id)
}

// checkDecider refuses a decision by a human who is barred or must sign in again.
func checkDecider(v ledger.View, id nhi.ID) *ledger.Decision {
	why := barred(v, id)
	if why == "" && people.RefusedByProvider(v, id) {
		why = "the identity provider refused this person's login; sign in again in the console or with `creto login`"
	}
	if why != "" {
		return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotEligible, Hint: why}))
	}
	return nil
}
