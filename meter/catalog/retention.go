package catalog

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
)

// This file tells retention which events the meters count. It runs in Apply.

// source is what a definition counts, without its filters, which a later version can widen.
type source struct {
	kind, quantity, key string
	recurring           bool
}

func sourceOf(b *kind.MeterBody, external bool) source {
	r := aggregate.NewRule(b, external)
	return source{r.Kind, r.Quantity, r.Key, r.Recurring}
}

// rulesOf returns the rules of every version of the tenant's meters.
func rulesOf(v ledger.View) (rules []aggregate.Rule) {
	seen := make(map[source]bool)
	meters.List(v, nil, nil, func(name []byte, _ uint64, _ *row) bool {
		meters.Back(v, name, versions.Latest, func(r *row, _ uint64) bool {
			// Whether a kind is another system's depends on the node's release, so both readings count.
			for _, s := range []source{sourceOf(&r.Body, false), sourceOf(&r.Body, r.Body.Kind != "")} {
				if !seen[s] {
					seen[s], rules = true, append(rules, aggregate.Rule{Kind: s.kind, Quantity: s.quantity, Key: s.key, Recurring: s.recurring})
				}
			}
			return true
		})
		return true
	})
	return rules
}

func takes(r *aggregate.Rule, leaf *verify.Leaf) bool {
	_, has := r.Sample(leaf)
	return has && r.Takes(leaf.Kind)
}

// Metered selects the leaves that a meter can count.
func Metered(v ledger.View) ledger.LeafFilter {
	rules := rulesOf(v)
	return func(leaf *verify.Leaf, _ func() []byte) bool {
		leaf = aggregate.Billable(leaf)
		return len(leaf.Quantities) > 0 || slices.ContainsFunc(rules, func(r aggregate.Rule) bool { return takes(&r, leaf) })
	}
}

// LevelChanges selects the leaves that can change the level of a recurring meter. It is nil if the
// tenant has never had one.
func LevelChanges(v ledger.View) ledger.LeafFilter {
	rules := slices.DeleteFunc(rulesOf(v), func(r aggregate.Rule) bool { return !r.Recurring })
	if len(rules) == 0 {
		return nil
	}
	return func(leaf *verify.Leaf, payload func() []byte) bool {
		return slices.ContainsFunc(rules, func(r aggregate.Rule) bool { return changesLevel(&r, aggregate.Billable(leaf), payload) })
	}
}

// changesLevel also selects an event that it cannot read.
func changesLevel(r *aggregate.Rule, leaf *verify.Leaf, payload func() []byte) bool {
	if leaf.Kind == kind.ImportUsage {
		b, err := kind.ReadImport(leaf.Index, payload())
		if err != nil {
			return true
		}
		_, counts := r.Imported(leaf.Index, b)
		return counts
	}
	if counts := takes(r, leaf); !counts || r.Key == "" {
		return counts
	}
	dims, _, err := readEvent(&ledger.StoredEvent{Index: leaf.Index, Leaf: leaf, Payload: payload()})
	return err != nil || dims[r.Key] != ""
}

// RecurringSince returns the leaf of a meter's first definition, and the leaf from which
// LevelChanges has selected the events of its last recurring one.
func RecurringSince(v ledger.View, name string) (defined, since uint64) {
	var last source
	meters.Back(v, []byte(name), versions.Latest, func(r *row, index uint64) bool {
		s := sourceOf(&r.Body, false)
		if defined = index; s.recurring && (!last.recurring || s == last) {
			last, since = s, index
		}
		return true
	})
	return defined, since
}
