package spec

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/internal/sandbox/sandboxspec"
)

// CheckEmptyKeys refuses a team's supervision and approvers if they have no value, because their
// defaults are the weakest settings. A team that has a default already gets only a warning, so that
// a file that earlier releases accepted keeps working.
func (f *File) CheckEmptyKeys(i int, isOff, approvesItself bool, warn func(string)) error {
	check := func(name string, harmless bool, fix string) error {
		key := fmt.Sprintf("teams[%d].%s", i, name)
		if !f.doc.IsEmpty(key) {
			return nil
		}
		err := f.ErrorAt(key, "%s", fix)
		if harmless {
			warn(err.Error())
			return nil
		}
		return err
	}
	return errors.Join(
		check("supervision", isOff, "write off, record or enforce"),
		check("approvers", approvesItself, "name groups or people, as in {groups: [leads]}, or remove this key to let the team's group approve"))
}

// warnOfEmptyBudgets only warns, because the plan shows each budget that it removes.
func (f *File) warnOfEmptyBudgets(team string) {
	for _, key := range []string{team + "budget", team + "member_budget"} {
		if f.doc.IsEmpty(key) {
			f.warnAt(key, "without a value it sets no limit; write an amount, or remove the key")
		}
	}
}

// checkEmptySafeguards refuses a template's two_approvals without a value, which would turn it off.
// single_repository only warns, so that a file that earlier releases accepted keeps working.
func (f *File) checkEmptySafeguards() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(f.Sandboxes.Templates)) {
		template := "sandboxes.templates." + name
		if key := template + ".single_repository"; f.doc.IsEmpty(key) {
			f.warnAt(key, "without a value it is off; write true or false")
		}
		key := template + ".two_approvals"
		errs = append(errs, f.Require(!f.doc.IsEmpty(key), key, "write true or false"))
	}
	return errors.Join(errs...)
}

// warnOfTemplateBudgets adds [sandboxspec.BudgetWarnings] to the warnings of a valid file.
func (f *File) warnOfTemplateBudgets() {
	for _, name := range slices.Sorted(maps.Keys(f.Sandboxes.Templates)) {
		read, _ := f.Sandboxes.Templates[name].BudgetBody(name) // Load has checked it
		for _, w := range sandboxspec.BudgetWarnings(f.doc, "sandboxes.templates."+name, read) {
			f.Warnings = append(f.Warnings, f.Path+": "+w)
		}
	}
}
