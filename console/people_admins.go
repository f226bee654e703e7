package console

import (
	"net/http"
	"strings"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/approvers"
)

// leaveOneAdminField is the checkbox with which an admin can be stopped at once.
const leaveOneAdminField = "leave_one_admin"

// guardSecondAdmin must precede a step after which an admin can no longer confirm changes.
func (r *request) guardSecondAdmin(isNeeded bool) error {
	if !isNeeded || r.PostForm.Has(leaveOneAdminField) {
		return nil
	}
	return failure(http.StatusConflict, `Add the successor first: %s. To stop a departed or compromised admin now, reload the page and select "Leave one admin".`,
		approvers.OneAdminLeft)
}

// isLastNeededPasskey reports whether the rule of two admins needs a person, who has only one passkey.
func isLastNeededPasskey(v ledger.View, id nhi.ID) bool {
	return len(people.Get(v, id).Passkeys) == 1 && people.LeavesOneAdmin(v, id)
}

// readAdminProblem returns why no two admins can confirm a change although the tenant wants that, or "".
func (c budgetPages) readAdminProblem(r *request) (text string, err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		if problem, fix := approvers.AdminProblem(state.CheckAdmins()); problem != "" {
			text = sentence(problem) + " " + sentence(strings.ReplaceAll(fix, "`", `"`))
		}
		return nil
	})
	return text, err
}
