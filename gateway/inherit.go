package gateway

import (
	"cmp"
	"maps"
	"slices"
)

// guard returns the deployment whose guardrail service checks the target's prompts, if it has one.
func (t target) guard() *deployment { return cmp.Or(t.guardedBy, t.deployment) }

// guardedPrimaries names the members with a guardrail whose calls members[i] can take over. It goes by
// the configuration, because an outage changes the order of the attempts.
func guardedPrimaries(members []member, i int) (names []string) {
	for j, m := range members {
		isEarlier := m.weight > 0 || members[i].weight == 0 && j < i
		if j != i && isEarlier && m.Guardrail != nil {
			names = append(names, m.Name)
		}
	}
	return names
}

// findPrimaries makes a fallback inherit for all its calls, because a caller can also ask for it by name.
func (r *router) findPrimaries() {
	r.primaries = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(r.named)) {
		for i, m := range r.named[name] {
			r.primaries[m.Name] = append(r.primaries[m.Name], guardedPrimaries(r.named[name], i)...)
		}
	}
}

// inheritGuardrails gives each fallback without a guardrail service that of its first primary. A
// Bedrock guardrail cannot be inherited, so a fallback without any guardrail then refuses the call.
func (r *router) inheritGuardrails(members []member) {
	for i := range members {
		m := &members[i]
		if m.Guardrail.HasService() {
			continue
		}
		for _, name := range append(guardedPrimaries(members, i), r.primaries[m.Name]...) {
			primary := r.all[slices.IndexFunc(r.all, func(d *deployment) bool { return d.Name == name })]
			if m.guardedBy == nil && primary.Guardrail.HasService() || m.Guardrail == nil && primary.Guardrail.HasBedrock() {
				m.guardedBy = primary
			}
		}
	}
}
