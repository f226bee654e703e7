package audit

import (
	"fmt"
	"slices"
	"strings"
)

// matchKind reports whether a kind has a name, or a prefix that ends in *.
func matchKind(pattern, kind string) bool {
	prefix, ok := strings.CutSuffix(pattern, "*")
	return ok && strings.HasPrefix(kind, prefix) || pattern == kind
}

// checkKind refuses a kind that no row of the population can have.
func (l *list) checkKind(kind string) error {
	if l.name == "refusals" && strings.HasPrefix(kind, "system.") {
		return fmt.Errorf("the population refusals cannot contain the kind %q, because the ledger's own entries are never refused; use the population all", kind)
	}
	overlaps := func(k string) bool { return matchKind(k, kind) || matchKind(kind, k) }
	if l.kinds != nil && !slices.ContainsFunc(l.kinds, overlaps) {
		return fmt.Errorf("the population %s cannot contain the kind %q; use the population all, or one of %s", l.name, kind, strings.Join(l.kinds, ", "))
	}
	return nil
}

// unknownKinds returns the patterns that match none of the known kinds.
func unknownKinds(patterns, known []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool {
		return slices.ContainsFunc(known, func(kind string) bool { return matchKind(pattern, kind) })
	})
}
