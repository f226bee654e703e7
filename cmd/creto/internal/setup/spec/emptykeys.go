package spec

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/internal/sandbox/sandboxspec"
)

// A key without a value is usually an unfinished edit. These keys would then get their weakest setting.

// requireValue refuses a key that is in the file without a value.
func (f *File) requireValue(key, fix string) error {
	return f.Require(!f.doc.IsEmpty(key), key, "%s", fix)
}

// checkEmptyTeamKeys takes the prefix of a team's keys, such as "teams[0].".
func (f *File) checkEmptyTeamKeys(team string) error {
	const fixBudget = "write an amount such as 500USD/month, or remove this key to set no limit"
	return errors.Join(
		f.requireValue(team+"budget", fixBudget),
		f.requireValue(team+"member_budget", fixBudget),
		f.requireValue(team+"supervision", "write off, record or enforce"),
		f.requireValue(team+"approvers", "name groups or people, as in {groups: [leads]}, or remove this key to let the team's group approve"))
}

// checkEmptySafeguards checks the keys that limit the runs of each template.
func (f *File) checkEmptySafeguards() error {
	var errs []error
	warn := func(w string) { f.Warnings = append(f.Warnings, f.Path+": "+w) }
	for _, name := range slices.Sorted(maps.Keys(f.Sandboxes.Templates)) {
		template := "sandboxes.templates." + name
		errs = append(errs,
			f.requireValue(template+".single_repository", "write true or false"),
			f.requireValue(template+".two_approvals", "write true or false"))
		if err := sandboxspec.CheckBudgetKeys(f.doc, template, warn); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.Path, err))
		}
	}
	return errors.Join(errs...)
}
