package doctor

import (
	"github.com/creto-systems/creto/oversight/approvers"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// checkAdmins warns if the rule of two admins is on or wanted, but no two admins can confirm a change.
func (r *Report) checkAdmins(p *cretov1.PeopleCheck) {
	c := r.check("admins", "", Node{})
	if problem, fix := approvers.AdminProblem(p); problem != "" {
		c.warn(fix, "%s", problem)
	} else if p.GetTwoAdmins() {
		c.ok("protected changes need two admins, and %d admins have a passkey", p.Admins)
	}
}
