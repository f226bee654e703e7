package server

import (
	"maps"
	"slices"

	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/server/internal/owndata"
)

// Rule says who may call a method, as the table of methods and the policies of roles together have it.
type Rule struct {
	Method string // full name of a gRPC method; "with_payload", "with_addenda" and "group_by" are fields of requests
	Action roles.Action
	Roles  map[roles.Resource][]roles.Role // that permit it, by what it is about
	Open   map[roles.Resource]bool         // to anybody
}

// Rules returns the rule of every method that a server knows, ascending by method, and of the flags of requests.
func Rules() ([]Rule, error) {
	engine, err := roles.New()
	if err != nil {
		return nil, err
	}
	var out []Rule
	add := func(method string, r rule) {
		v := Rule{Method: method, Action: r.action, Roles: make(map[roles.Resource][]roles.Role), Open: make(map[roles.Resource]bool)}
		about := []roles.Resource{roles.Cluster}
		if r.on != onCluster {
			about = []roles.Resource{roles.System, roles.Tenant}
		}
		for _, on := range about {
			v.Open[on] = engine.Allows(0, r.action, on)
			for _, role := range roles.All() {
				if engine.Allows(roles.SetOf(role), r.action, on) && (on != roles.System || role.OfCluster() || role == roles.Node) {
					v.Roles[on] = append(v.Roles[on], role)
				}
			}
		}
		ownData := owndata.RolesFor(method)
		if method == "with_payload" || method == "with_addenda" {
			ownData = roles.SetOf(roles.Agent, roles.Member)
		}
		if ownData != 0 {
			v.Roles[roles.Tenant] = append(v.Roles[roles.Tenant], ownData.Roles()...)
		}
		out = append(out, v)
	}
	for _, m := range slices.Sorted(maps.Keys(methods)) {
		add(m, methods[m])
	}
	add("with_payload", of(roles.EventPayload))
	add("with_addenda", of(roles.EventAddenda))
	add("group_by", of(roles.MeterSplit))
	return out, nil
}
