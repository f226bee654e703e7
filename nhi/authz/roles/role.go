package roles

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Role is what somebody is for. The numbers stand in events and are never used again for another one.
type Role uint8

// The roles that are granted on the log. Those of the cluster are held by admins and are about the cluster and its own log;
// those of a tenant are held by its identities and read tokens and are about that tenant.
const (
	Operator    Role = 1 // cluster: runs it; sees tenants' leaves, never what is in them
	Security    Role = 2 // both: who is who, which keys; in the cluster also who holds which role
	TenantAdmin Role = 3 // tenant: everything, the roles of others included
	Billing     Role = 4 // tenant: usage, quotas and what was charged
	Developer   Role = 5 // tenant: submits, and reads what agents did
	Approver    Role = 6 // tenant: sees what waits for approval, and votes
	Auditor     Role = 7 // both: reads everything there, submits nothing
)

// Roles that follow from what a caller shows and are never granted.
const (
	Reader   Role = 8  // a read token that names no roles
	Node     Role = 9  // a voter
	Sandbox  Role = 10 // a sandbox node; of a tenant: one that has registered there
	Recorder Role = 11 // a token that speaks for an agent or service
)

// Agent lets an identity of a tenant submit events and read only its own data.
const Agent Role = 12

// Inference lets a service reserve and settle model calls for the holders of tokens.
const Inference Role = 13

// Registrar lets an identity register, suspend and renew people and agents in place of the
// tenant's authority.
const Registrar Role = 14

// Member lets a person see and stop their own agents, and decide the requests that ask them.
const Member Role = 15

// Finance lets a person read spend and invoices, and record a reconciliation.
const Finance Role = 16

// Investigator lets a person read what agents did, including the arguments of tool calls.
const Investigator Role = 17

// Monitor is the role of a monitoring certificate. It reads the cluster's status, and is never granted.
const Monitor Role = 18

// Proposer reads a tenant's configuration and sends change requests. The tenant's settings for change
// requests list who has it, so it is never granted.
const Proposer Role = 19

const maxRole = Proposer

// Reading are the roles that an identity provider's groups can grant and that a login can have.
// They change nothing, except that Finance records a reconciliation.
const Reading Set = 1<<Auditor | 1<<Finance | 1<<Investigator

// Sending are the roles with which a login sends change requests. No group can grant them.
const Sending Set = 1<<TenantAdmin | 1<<Billing | 1<<Proposer

var names = [...]string{
	Operator: "operator", Security: "security", TenantAdmin: "tenant-admin", Billing: "billing", Developer: "developer", Approver: "approver",
	Auditor: "auditor", Reader: "reader", Node: "node", Sandbox: "sandbox-node", Recorder: "recorder", Agent: "agent",
	Inference: "inference", Registrar: "registrar", Member: "member", Finance: "finance",
	Investigator: "investigator", Monitor: "monitor", Proposer: "proposer",
}

func (r Role) String() string {
	if r >= 1 && r <= maxRole {
		return names[r]
	}
	return fmt.Sprintf("role(%d)", uint8(r))
}

// Parse returns the grantable role of a name.
func Parse(name string) (Role, error) {
	var grantable []string
	for _, r := range All() {
		if !r.OfCluster() && !r.OfTenant() {
			continue
		}
		if names[r] == name {
			return r, nil
		}
		grantable = append(grantable, names[r])
	}
	return 0, fmt.Errorf("unknown role %q; use one of %s", name, strings.Join(grantable, ", "))
}

// All are all roles, in the order of their numbers.
func All() []Role {
	var out []Role
	for r := Operator; r <= maxRole; r++ {
		out = append(out, r)
	}
	return out
}

// OfCluster says whether a role can be granted to an admin, OfTenant whether it can be granted in a tenant.
func (r Role) OfCluster() bool { return r == Operator || r == Security || r == Auditor }

// OfTenant says whether a role can be granted to an identity of a tenant. Read tokens cannot have
// Agent, Inference, Registrar or Member.
func (r Role) OfTenant() bool {
	return r >= Security && r <= Auditor || r >= Agent && r <= Investigator
}

// Set is a set of roles: bit r is role r. The zero value holds none.
type Set uint32

// SetOf returns the set of some roles.
func SetOf(all ...Role) Set {
	var s Set
	for _, r := range all {
		s |= 1 << r
	}
	return s
}

// Has says whether a role is in the set.
func (s Set) Has(r Role) bool { return s&(1<<r) != 0 }

// Roles returns the roles of the set, ascending.
func (s Set) Roles() []Role {
	var out []Role
	for r := Operator; r <= maxRole; r++ {
		if s.Has(r) {
			out = append(out, r)
		}
	}
	return out
}

func (s Set) String() string {
	if s == 0 {
		return "none"
	}
	var out []string
	for _, r := range s.Roles() {
		out = append(out, r.String())
	}
	return strings.Join(out, ",")
}

// ErrList is returned for a list of roles that cannot be granted.
var ErrList = errors.New("roles are not an ascending list of roles that can be granted there")

// Check returns the set of a list as events hold it: ascending, each role once, all of them of the cluster or all of a tenant.
func Check(list []Role, cluster bool) (Set, error) {
	if !slices.IsSorted(list) || len(list) > int(Auditor) {
		return 0, ErrList
	}
	var s Set
	for _, r := range list {
		if s.Has(r) || cluster && !r.OfCluster() || !cluster && !r.OfTenant() {
			return 0, ErrList
		}
		s |= 1 << r
	}
	return s, nil
}
