package spec

import (
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/change/request"
)

// HasWorkload reports whether a team has a workload of that name.
func (f *File) HasWorkload(name string) bool {
	return slices.ContainsFunc(f.Teams, func(team Team) bool {
		return slices.ContainsFunc(team.Workloads, func(w Workload) bool { return w.Name == name })
	})
}

func (f *File) validateProposers() error {
	errs := []error{f.Require(len(f.Proposers) <= request.MaxProposers, "proposers", "list at most %d", request.MaxProposers)}
	for i, name := range f.Proposers {
		errs = append(errs, f.Require(name != "", fmt.Sprintf("proposers[%d]", i), "write the name of a team's workload, or a person's name or ID"))
	}
	return errors.Join(errs...)
}
