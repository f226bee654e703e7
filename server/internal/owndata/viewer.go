// Package owndata limits a caller with the agent or the member role to its own data.
//
// These roles permit no ordinary read action. They can call only the methods listed in this package,
// so a new method stays closed until it gets a rule. A node checks [RolesFor], then
// [Viewer.Authorize] on the request, then [Viewer.Filter] on each response.
package owndata

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// Viewer is a caller that can read only its own data: an [Owner] or a [Member].
type Viewer interface {
	// Authorize reports whether the viewer may make a request, and narrows list and query requests
	// in place. A missing record and another identity's record both yield false.
	Authorize(s State, method string, req any) (bool, error)
	// Filter removes, in place, the parts of a response that an authorized request cannot exclude.
	// It returns false if a stream must skip the whole message.
	Filter(req, resp any) bool
	// ReadsEvent reports whether the viewer may read an event in full.
	ReadsEvent(s State, e *ledger.StoredEvent) (bool, error)
}

// RolesFor returns which of the agent and member roles can call a gRPC method at all.
func RolesFor(method string) (set roles.Set) {
	if Allows(method) {
		set |= roles.SetOf(roles.Agent)
	}
	if _, ok := memberRules[method]; ok {
		set |= roles.SetOf(roles.Member)
	}
	return set
}

// Unrestricted reports whether the roles in [RolesFor] can call a method without [Viewer.Authorize].
func Unrestricted(method string) bool {
	return RolesFor(method) != 0 && rules[method] == nil && memberRules[method] == nil
}

// A rule reports whether a request concerns only the viewer's data. It may narrow the request. A nil
// rule means that the method returns no identity's data.
type rule[V any] func(viewer V, s State, req any) (bool, error)

func authorize[V any](table map[string]rule[V], viewer V, id nhi.ID, s State, method string, req any) (bool, error) {
	check, listed := table[method]
	if check == nil || id.IsZero() {
		return listed && check == nil, nil
	}
	return check(viewer, s, req)
}

func typed[V, R any](check func(V, State, R) bool) rule[V] {
	return func(viewer V, s State, req any) (bool, error) {
		r, ok := req.(R)
		return ok && check(viewer, s, r), nil
	}
}

// filtered is the rule of a method that accepts any request, because its response is filtered.
func filtered[V any](V, State, any) (bool, error) { return true, nil }
