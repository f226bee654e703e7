package team

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/oversight/policy"
)

// An OmittedPermitError reports permits that could be meant as additions, or as all that is allowed.
type OmittedPermitError struct{ Rule string }

func (e *OmittedPermitError) Error() string {
	return fmt.Sprintf("the file has permits, but not the published permit %q", e.Rule)
}

// A Merge adds files to the published policy. A rule, chain or total of the files replaces the published
// one with its name.
type Merge struct {
	Published, Files *policy.Source
	// Remove names published rules. A name that no rule has means a chain, or else a total.
	Remove []string
	// First means that the tenant has never published, so permits replace the default one.
	First bool
}

// Source returns the new policy, and names what it keeps although a given file of that kind lacks it.
// The text of a Cedar file comes first, so that errors have its line numbers.
func (m Merge) Source() (merged *policy.Source, kept []string, err error) {
	hard, soft := splitRules(m.Published.Hard), splitRules(m.Published.Soft)
	var chains []policy.Chain
	var totals []policy.Total
	if err := cmp.Or(yamlfile.DecodeConfig([]byte(m.Published.Chains), &chains), yamlfile.DecodeConfig([]byte(m.Published.Totals), &totals)); err != nil {
		return nil, nil, err
	}
	ruleID := func(r rule) string { return r.id }
	chainName := func(c policy.Chain) string { return c.Name }
	totalName := func(t policy.Total) string { return t.Name }
	for _, name := range m.Remove {
		if name == "" || !take(&hard, name, ruleID) && !take(&soft, name, ruleID) && !take(&chains, name, chainName) && !take(&totals, name, totalName) {
			return nil, nil, fmt.Errorf("cannot remove %q: the published policy has no such rule, chain or total", name)
		}
	}
	givenHard, givenSoft := splitRules(m.Files.Hard), splitRules(m.Files.Soft)
	editsPermits := slices.ContainsFunc(hard, func(r rule) bool { return isOwnPermit(r) && givenHard.index(r.id) >= 0 })
	for _, r := range givenSoft {
		if r.id != "" && m.Files.Hard == "" && hard.index(r.id) >= 0 {
			return nil, nil, fmt.Errorf("%s: the ID %q belongs to a published hard rule, which this soft rule would replace; "+
				"choose another ID, or pass --remove with this one", m.Files.SoftName, r.id)
		}
	}
	for _, r := range slices.Concat(givenHard, givenSoft) { // a rule can move to the other set
		if r.id != "" && !take(&hard, r.id, ruleID) {
			take(&soft, r.id, ruleID)
		}
	}
	if i := slices.IndexFunc(hard, isCatchAll); i >= 0 && slices.ContainsFunc(givenHard, isPermit) {
		if !m.First && !slices.ContainsFunc(givenHard, isCatchAll) {
			return nil, nil, &OmittedPermitError{hard[i].id}
		}
		hard = slices.DeleteFunc(hard, isCatchAll)
	}
	if i := slices.IndexFunc(hard, isOwnPermit); i >= 0 && editsPermits {
		return nil, nil, &OmittedPermitError{hard[i].id}
	}
	merged = new(*m.Files)
	merged.Hard = appendRules(m.Files.Hard, hard, &kept)
	merged.Soft = appendRules(m.Files.Soft, soft, &kept)
	if merged.Chains, err = appendItems(m.Files.Chains, chains, chainName, "chain ", &kept); err != nil {
		return nil, nil, err
	}
	if merged.Totals, err = appendItems(m.Files.Totals, totals, totalName, "total ", &kept); err != nil {
		return nil, nil, err
	}
	return merged, kept, merged.AddGroupChains()
}

func isPermit(r rule) bool { return strings.Contains(r.formatted, "\npermit") }

func isOwnPermit(r rule) bool { return isPermit(r) && !isGenerated(r) }

func isCatchAll(r rule) bool {
	return strings.HasSuffix(strings.Join(strings.Fields(r.formatted), ""), "permit(principal,action,resource);")
}

// take deletes the item with a name, and reports whether there was one.
func take[S ~[]T, T any](list *S, name string, nameOf func(T) string) bool {
	before := len(*list)
	*list = slices.DeleteFunc(*list, func(item T) bool { return nameOf(item) == name })
	return len(*list) < before
}

// appendRules returns a Cedar file with published rules after its own.
func appendRules(file string, published rules, kept *[]string) string {
	if file == "" {
		return published.String()
	}
	for _, r := range published {
		if r.id != "" {
			file = strings.TrimRight(file, "\n") + "\n\n" + strings.TrimLeft(r.text, "\n") + "\n"
			*kept = append(*kept, "rule "+r.id)
		}
	}
	return file
}

// appendItems returns a YAML list with the published items whose names it lacks.
func appendItems[T any](file string, published []T, nameOf func(T) string, label string, kept *[]string) (string, error) {
	var given []T
	if err := yamlfile.DecodeConfig([]byte(file), &given); err != nil {
		return "", err
	}
	for _, item := range given {
		take(&published, nameOf(item), nameOf)
	}
	if len(published) == 0 {
		return file, nil
	}
	for _, item := range published {
		if file != "" {
			*kept = append(*kept, label+nameOf(item))
		}
	}
	text, err := yamlfile.MarshalConfig(append(given, published...))
	return string(text), err
}
