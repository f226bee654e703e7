package ledger

import (
	"slices"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// Right says what a human, service or agent needs, besides a key, to sign events of a kind. Apply
// checks it from [level.Access] wherever [LeastPrivilege] holds. It only refuses: the kind's handler
// and the tenant's policy still decide. The zero value leaves the decision to them.
type Right struct {
	// Roles allow the kind without a delegation.
	Roles roles.Set
	// Admin marks an administrative kind. A delegation allows one only if the authority approved it
	// and every link names the kind. Any delegation or token that covers another kind allows it.
	Admin bool
	// Via is another action that a delegation can name in place of the kind.
	Via string
	// Permit means that a policy permit that names the kind allows it, in place of a delegation.
	// See [NamedPermit].
	Permit bool
	// TokenAction allows the kind for a token that names this action, from level.SignUps. The
	// handler must then limit what such a token changes.
	TokenAction string

	added   roles.Set // allow the kind too, from the feature level addedAt
	addedAt uint32
}

// WithRole returns the Right with one more role, which counts from a feature level on.
func (r Right) WithRole(role roles.Role, since uint32) Right {
	r.added, r.addedAt = roles.SetOf(role), since
	return r
}

// RolesAt returns the roles that allow the kind at a feature level.
func (r Right) RolesAt(active uint32) roles.Set {
	if active < r.addedAt {
		return r.Roles
	}
	return r.Roles | r.added
}

// WorkRight is the Right of a kind that spends, reserves, asks for an approval or sends a message.
func WorkRight(more ...roles.Role) Right {
	return Right{Roles: roles.SetOf(roles.TenantAdmin, roles.Developer, roles.Agent) | roles.SetOf(more...)}
}

// AdminRight is the Right of an administrative kind.
func AdminRight(more ...roles.Role) Right {
	return Right{Roles: roles.SetOf(roles.TenantAdmin) | roles.SetOf(more...), Admin: true}
}

// NamedPermit is the only entry of [Verdict.Policies] when a permit that names the event's kind
// allowed an event whose [Right] has Permit. No policy can have this ID.
const NamedPermit = "permit:named"

// RoleRefusal is the detail of an event whose signer lacks its kind's [Right]: canonical CBOR. Its
// keys differ from those of every other refusal.
type RoleRefusal struct {
	Roles []roles.Role `cbor:"30,keyasint"`           // any of these is enough
	Or    Grant        `cbor:"31,keyasint,omitempty"` // what else would be enough; may be empty
}

// Grant is what can allow an event in place of a role.
type Grant string

// The grants.
const (
	GrantDelegation      Grant = "delegation"       // any delegation or token that covers the kind
	GrantNamedDelegation Grant = "named-delegation" // from the authority, naming the kind
	GrantNamedPermit     Grant = "named-permit"
)

// NarrowRoles exist to confine their holders, so they do that in every tenant.
const NarrowRoles roles.Set = 1<<roles.Inference | 1<<roles.Registrar | 1<<roles.Member

// LeastPrivilege reports whether an identity's roles limit what its key can sign. That is so in a
// strict tenant, and elsewhere for gateways, registrars, members and unconfirmed identities.
func LeastPrivilege(v View, id *registry.Identity) bool {
	return v.Active() >= level.Access && (StrictAccess(v) || RolesOf(v, id)&NarrowRoles != 0 || Unconfirmed(v, id.ID))
}

// checkRight returns why the signer of an event lacks its kind's Right, or nil.
func checkRight(v View, r *Right, ev *Event) *RoleRefusal {
	if r.Roles == 0 || v.Active() < level.Access || ev.Signer == nil || ev.SignerSystem {
		return nil
	}
	if !r.Admin && (ev.Chain != nil || ev.Gateway != nil && !ev.Confirmed) {
		return nil
	}
	if r.TokenAction != "" && v.Active() >= level.SignUps && ev.Token != nil && slices.Contains(ev.Token.Actions, r.TokenAction) {
		return nil
	}
	held, enough := RolesOf(v, ev.Signer), r.RolesAt(v.Active())
	if held&enough != 0 && ev.Chain == nil {
		return nil
	}
	// In no tenant can a registrar or a sign-in rule delegate an administrative right.
	approved := ev.Chain == nil || approvedByAuthority(v, ev.Chain)
	// Roles always limit a passkey, because tenants invited approvers before it could administer.
	if approved && !ev.Confirmed && !LeastPrivilege(v, ev.Signer) {
		return nil
	}
	var grant Grant
	var granted bool
	switch {
	case !r.Admin:
		grant = GrantDelegation
	case !r.Permit:
		grant, granted = GrantNamedDelegation, approved && ev.Chain != nil && r.namedBy(ev.Chain, ev.Kind)
	case !held.Has(roles.Registrar) && !Unconfirmed(v, ev.Signer.ID):
		// Otherwise a permit for every human would extend to whoever steals a registrar's key.
		grant, granted = GrantNamedPermit, approved && slices.Contains(ev.Verdict.Policies, NamedPermit)
	}
	if granted {
		return nil
	}
	return &RoleRefusal{Roles: enough.Roles(), Or: grant}
}

// approvedByAuthority reports whether the authority itself countersigned or assigned a chain's root.
func approvedByAuthority(v View, chain *registry.Chain) bool {
	authority := v.Tenant().AuthorityID
	if origin := chain.Links[0].Origin; origin != nil {
		return origin.By == authority
	}
	evidence, err := registry.ResolveEvidence(RegistryView(v), chain.IDs[0])
	if err != nil {
		return false
	}
	key, err := registry.ResolveKey(RegistryView(v), evidence.CountersignKey, v.NextIndex())
	return err == nil && key.Owner == authority
}

// namedBy reports whether every link of a chain names a kind. Wildcards do not count, so the holder
// of one cannot narrow it to an administrative action. Handlers check the resource.
func (r *Right) namedBy(chain *registry.Chain, kind string) bool {
	names := func(s registry.Scope) bool {
		return slices.Contains(s.Actions, kind) || r.Via != "" && slices.Contains(s.Actions, r.Via)
	}
	return !slices.ContainsFunc(chain.Links, func(l *registry.Link) bool { return !slices.ContainsFunc(l.Scopes, names) })
}
