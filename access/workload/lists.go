package workload

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/level"
)

// ClaimListsLevel is the feature level from which a selector can give a claim several values.
const ClaimListsLevel = level.V8

// MaxCombinations bounds the product of the numbers of values of a selector's claims. Each
// combination has a row, so that matching a JWT stays a lookup.
const MaxCombinations = 32

// ClaimNames returns the names of the selector's claims, each once.
func (s *Selector) ClaimNames() (names []string) {
	for _, c := range s.Claims {
		names = append(names, c.Name)
	}
	return slices.Compact(names)
}

// Values returns the values of a claim, of which a JWT must have one.
func (s *Selector) Values(name string) (values []string) {
	for _, c := range s.Claims {
		if c.Name == name {
			values = append(values, c.Value)
		}
	}
	return values
}

// HasList reports whether a claim has several values.
func (s *Selector) HasList() bool { return len(s.ClaimNames()) < len(s.Claims) }

// CheckNoList is for input in which a repeated claim could also mean that a JWT needs both values.
func (s *Selector) CheckNoList() error {
	for _, name := range s.ClaimNames() {
		if len(s.Values(name)) > 1 {
			return fmt.Errorf("claim %q is repeated; to accept several values, list them in the set-up file", name)
		}
	}
	return nil
}

func (s *Selector) checkCombinations() error {
	count := 1
	for _, name := range s.ClaimNames() {
		count *= len(s.Values(name))
		if count > MaxCombinations {
			return fmt.Errorf("the claims have more than %d combinations of values; shorten a list", MaxCombinations)
		}
	}
	return nil
}

// combinations returns, for each way to match a valid selector, the claims that a JWT must have.
// They include the subject, and have the same names in the same order.
func (s *Selector) combinations() [][]Claim {
	all := [][]Claim{nil}
	if s.Subject != "" {
		all[0] = []Claim{{"sub", s.Subject}}
	}
	for _, name := range s.ClaimNames() {
		var longer [][]Claim
		for _, start := range all {
			for _, value := range s.Values(name) {
				longer = append(longer, append(slices.Clone(start), Claim{name, value}))
			}
		}
		all = longer
	}
	return all
}
