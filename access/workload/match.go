package workload

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
)

// Identity is what a verified JWT says about a workload.
type Identity struct {
	Issuer    string
	Audiences []string
	// Claim returns the text of a claim, named as in [Claim], or "".
	Claim func(name string) string
}

// Match returns the one binding that accepts an identity. Its cost depends on [MaxClaimSets], not on
// the number of bindings. The error is for the JWT's holder, so it quotes no value from a binding
// and names only bindings that match.
func Match(v ledger.View, id Identity) (*Binding, error) {
	var names []string
	otherAudience := false
	for _, set := range claimSets(v, id.Issuer) {
		claims, ok := id.claims(set.Names)
		if !ok {
			continue
		}
		for _, audience := range id.Audiences {
			if name, ok := v.Get(tableWorkloads, hashedKey(prefixSelector, id.Issuer, claims, audience)); ok {
				names = append(names, string(name))
			}
		}
		_, found := firstSuffix(v, hashedKey(prefixSelector, id.Issuer, claims))
		otherAudience = otherAudience || found
	}
	slices.Sort(names)
	switch names = slices.Compact(names); {
	case len(names) == 1:
		b, _ := Get(v, names[0])
		return b, nil
	case len(names) > 1:
		return nil, fmt.Errorf("the JWT matches several bindings (%s); unbind all but one", strings.Join(names, ", "))
	case otherAudience:
		return nil, fmt.Errorf("the JWT's audience %.200q is not the one in the workload's binding; request a JWT for that audience", id.Audiences)
	}
	return nil, id.explainMismatch(v)
}

// claims returns the identity's values for the names, or false if no binding can have them.
func (id Identity) claims(names []string) ([]Claim, bool) {
	claims := make([]Claim, len(names))
	for i, name := range names {
		if claims[i] = (Claim{name, id.Claim(name)}); checkText("", claims[i].Value) != nil {
			return nil, false
		}
	}
	return claims, true
}

func (id Identity) explainMismatch(v ledger.View) error {
	subject := id.Claim("sub")
	if checkText("", subject) == nil {
		if name, ok := firstSuffix(v, hashedKey(prefixSubject, id.Issuer, subject)); ok {
			b, _ := Get(v, name)
			for _, claim := range b.Body.Selector.ClaimNames() {
				if got := id.Claim(claim); !slices.Contains(b.Body.Selector.Values(claim), got) {
					return fmt.Errorf("the JWT's claim %q is %.200q, which the binding of its subject does not accept", claim, got)
				}
			}
		}
	}
	return fmt.Errorf("no binding matches the JWT's subject %.200q or its claims; compare them with `workloads` in the set-up file, "+
		"where a claim can list several values, or create a binding with `creto workload bind`", subject)
}

// firstSuffix returns the rest of the first key that has the prefix.
func firstSuffix(v ledger.View, prefix []byte) (suffix string, ok bool) {
	v.Scan(tableWorkloads, prefix, nil, false, func(key, _ []byte) bool {
		suffix, ok = string(key[len(prefix):]), true
		return false
	})
	return suffix, ok
}
