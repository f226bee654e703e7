package names

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// People finds the people whose name or e-mail address suggests that they are the same person. Two
// labels match if they are [Similar], or if one is similar to the other's part before "@". The zero
// value is empty.
type People struct{ whole, local map[string][]nhi.ID }

// Add indexes a person. It ignores the suffix that sign-in adds to a name that is taken.
func (p *People) Add(id nhi.ID, name, email string) {
	if p.whole == nil {
		p.whole, p.local = map[string][]nhi.ID{}, map[string][]nhi.ID{}
	}
	whole, local := labelKeys(strings.TrimSuffix(name, Suffix(id)), email)
	for _, key := range whole {
		p.whole[key] = append(p.whole[key], id)
	}
	for _, key := range local {
		p.local[key] = append(p.local[key], id)
	}
}

// Match returns the people who match any of some names or addresses, ascending.
func (p *People) Match(labels ...string) (ids []nhi.ID) {
	whole, local := labelKeys(labels...)
	for _, key := range whole {
		ids = append(append(ids, p.whole[key]...), p.local[key]...)
	}
	for _, key := range local {
		ids = append(ids, p.whole[key]...)
	}
	slices.SortFunc(ids, func(a, b nhi.ID) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(ids)
}

// Suffix is what sign-in adds to the name of a new identity if the name is taken.
func Suffix(id nhi.ID) string { return "-" + id.String()[:6] }

func labelKeys(labels ...string) (whole, local []string) {
	for _, label := range labels {
		if label != "" {
			whole = append(whole, Skeletons(label)...)
		}
		if user, _, ok := strings.Cut(label, "@"); ok && user != "" {
			local = append(local, Skeletons(user)...)
		}
	}
	return whole, local
}
