package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const fixMorePairs = "resolve the pairs above, then run `creto doctor` again"

func joinFix(a, b string) string {
	return fmt.Sprintf("if they are one person, run `creto identity join %s %s`; otherwise add `--different`", a, b)
}

// checkPeople reports held sign-ins, and pairs of identities that are likely one person.
func (r *Report) checkPeople(t *Tenant) {
	c := r.check("people", "", Node{})
	if t.PeopleErr != nil {
		c.notChecked("listing people needs the tenant's read token", t.PeopleErr)
	}
	if len(t.People) == 0 {
		return
	}
	byID, found := map[string]*cretov1.Approver{}, 0
	for _, p := range t.People {
		byID[p.GetId()] = p
	}
	reported := make(map[[2]string]bool)
	warn := func(format, a, b string) {
		reported[[2]string{a, b}], reported[[2]string{b, a}] = true, true
		if found++; found <= maxNamed {
			c.warn(joinFix(a, b), format, byID[a].GetName(), a, byID[b].GetName(), b)
		}
	}
	people := slices.DeleteFunc(slices.Clone(t.People), func(p *cretov1.Approver) bool { return p.GetStatus() == registry.Revoked.String() })
	for _, p := range people {
		for _, match := range p.GetHeldFor() {
			warn("the first sign-in of %.64q (%s) is held, because it matches %.64q (%s)", p.GetId(), match)
		}
	}
	var earlier names.People
	for _, p := range people {
		id, err := nhi.ParseID(p.GetId())
		if err != nil || len(p.GetHeldFor()) > 0 {
			continue
		}
		for _, match := range earlier.Match(strings.TrimSuffix(p.GetName(), names.Suffix(id)), p.GetEmail()) {
			other := match.String()
			if !slices.Contains(p.GetSamePersonAs(), other) && !slices.Contains(p.GetDifferentFrom(), other) {
				warn("%.64q (%s) and %.64q (%s) have matching names or e-mail addresses, but count as two people", other, p.GetId())
			}
		}
		earlier.Add(id, p.GetName(), p.GetEmail())
	}
	shared := slices.DeleteFunc(slices.Clone(t.Check.GetPairs()), func(p *cretov1.PeoplePair) bool { return reported[[2]string{p.First, p.Second}] })
	for _, pair := range shared[:min(len(shared), maxNamed)] {
		a, b := pair.First, pair.Second
		c.warn(joinFix(a, b), "%.64q (%s) and %.64q (%s) have the same e-mail address, but count as two people",
			byID[a].GetName(), a, byID[b].GetName(), b)
	}
	if len(shared) > maxNamed || t.Check.GetMorePairs() {
		c.warn(fixMorePairs, "more pairs of people have the same e-mail address")
	}
	switch {
	case found+len(shared) == 0:
		c.ok("no sign-in is held, and no two people have matching names or e-mail addresses")
	case found > maxNamed:
		c.warn(fixMorePairs, "%d more pairs may be one person", found-maxNamed)
	}
}
