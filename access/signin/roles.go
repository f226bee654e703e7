package signin

import (
	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// The roles that groups grant are never stored for a person. Each check derives them from the
// provider's last claims, so a change of the mapping or of a SCIM group applies at once. The ledger's
// handlers and policies do not see them.

var groupRolesKey = []byte("g")

// GroupRoles returns the reading roles that a tenant's groups grant. There are none at first.
func GroupRoles(v ledger.View) *kind.GroupRolesBody {
	return getRow[kind.GroupRolesBody](v, groupRolesKey)
}

// Admits reports whether the members of some groups can sign in without an invitation.
func Admits(v ledger.View, groups []string) bool {
	return Rules(v).Match(groups) != nil || GroupRoles(v).Of(groups) != 0 || Approves(v, groups)
}

// RolesOf returns the roles of a signed-in person: their own, and those that their groups grant.
func RolesOf(v ledger.View, who *registry.Identity) roles.Set {
	held := ledger.RolesOf(v, who)
	if granted := rolesOfGroups(v, who.ID); granted != 0 && !people.RefusedByProvider(v, who.ID) {
		held |= granted
	}
	return held
}

func rolesOfGroups(v ledger.View, human nhi.ID) roles.Set {
	return GroupRoles(v).Of(people.Get(v, human).ClaimedGroups)
}

// LoginRoles returns the roles that a role token can have for a person whom the provider has just
// confirmed.
func LoginRoles(v ledger.View, human nhi.ID) roles.Set {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), human, v.NextIndex())
	if err != nil || !people.Active(v, human) || people.Get(v, human).Subject == (nhi.Digest{}) {
		return 0
	}
	return authn.LoginRoles(v, human, ledger.RolesOf(v, who)|rolesOfGroups(v, human))
}

func setGroupRoles(v ledger.View, ev *ledger.Event, b *kind.GroupRolesBody) ledger.Decision {
	if !ledger.ByTenantAdmin(v, ev) {
		return refuse(verify.OutcomeUnauthorized,
			"only the authority can give roles to groups, or a tenant admin after `creto tenant set --delegated-admin`")
	}
	return ledger.Decision{Writes: []ledger.Write{setRow(groupRolesKey, b)}}
}

func issueRoleToken(v ledger.View, at ledger.Stamp, b *kind.RoleTokenBody) ledger.Decision {
	asked := roles.SetOf(b.Roles...)
	if missing := asked &^ LoginRoles(v, b.Human); missing != 0 {
		return refuse(verify.OutcomeUnauthorized, "you do not have the role "+missing.String()+"; ask a tenant admin")
	}
	token := &registry.TokenCreateBody{
		Token: b.Token, Agent: b.Human, Actions: authn.RoleTokenActions(asked), Expires: at.Time + int64(TokenLifetime),
	}
	d := scheduleDeletion(registry.CreatePersonToken(ledger.RegistryEnv(v, at.Time), token), token)
	if !d.Outcome.Accepted() {
		return d
	}
	d.Writes = append(d.Writes, people.ClearRefusal(v, b.Human)...)
	// The body names no login, so only a token that is never refreshed can count as a login of its own.
	if asked&roles.Sending != 0 || GetPerson(v, b.Human).Rule != "" {
		d.Writes = append(d.Writes, recordLoginToken(v, at, b.Human, loginToken{b.Token, b.Token, token.Expires})...)
	}
	return d
}
