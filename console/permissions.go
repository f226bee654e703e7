package console

import (
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi/authz/roles"
)

// permission is what a person needs to use a route. It decides by roles alone. A handler that
// serves members must still limit them to their own records.
type permission struct {
	task   string // completes "Your roles do not permit"
	allows func(*session) bool
	hint   string // another way to do the task; may be empty
}

// The permissions of the routes in routes.go.
var (
	// signedIn is for pages about the person themselves, or about nobody.
	signedIn = permission{allows: func(*session) bool { return true }}

	listRuns     = reading("runs", roles.SandboxRead)
	readAgents   = reading("agents", roles.IdentityRead)
	readBudgets  = reading("budgets", roles.MeterRead)
	readCall     = reading("model calls", roles.EventRead, roles.MeterSplit)
	readEvents   = reading("events", roles.EventRead)
	readInvoices = reading("invoices", roles.InvoiceRead)
	readPeople   = reading("about other people", roles.ApproverRead)
	readPolicy   = reading("the policy", roles.PolicyRead)
	readProofs   = reading("proofs", roles.LedgerProof)
	readRequests = reading("approval requests", roles.ApprovalRead)
	readSandbox  = reading("sandboxes", roles.SandboxRead, roles.ApprovalRead) // approvers open the runs that ask them
	readSpend    = reading("spend", roles.MeterSplit)

	// A member reads only some requests, and the list is about everybody.
	readAccess = permission{task: "reading who has access", allows: func(s *session) bool { return s.Can(roles.ApprovalRead) }}

	// A denial names its rule.
	readDenials = permission{task: "reading denials", allows: func(s *session) bool {
		return s.Can(roles.PolicyRead) || s.Roles.Has(roles.Member)
	}}
	readRecord = permission{task: "reading the control record", allows: func(s *session) bool {
		return s.Can(roles.LedgerProof) && s.Can(roles.EventPayload) && s.Can(roles.EventAddenda)
	}}
	// A member reaches their own sandboxes from the timeline and the list of runs.
	readSandboxes = permission{task: "listing sandboxes", allows: func(s *session) bool {
		return s.Can(roles.SandboxRead)
	}}
	readModels = permission{task: "reading prices", allows: func(s *session) bool {
		return s.Can(roles.MeterRead)
	}}
	readTeams = permission{
		task:   "reading teams",
		allows: func(s *session) bool { return s.Can(roles.MeterRead) || s.IsManager() },
		hint:   "A team's managers can read that team.",
	}
	// The security role cannot read requests, but it manages kill switches.
	useControls = permission{task: "using the controls", allows: func(s *session) bool {
		return s.CanOpen(roles.ApprovalRead) || s.IsAdmin()
	}}

	changeBudgets = permission{
		task:   "changing budgets",
		allows: (*session).CanEditBudgets,
		hint:   "To ask for a raise, choose Request more.",
	}
	changePrices = permission{task: "proposing or approving prices", allows: (*session).CanPrice}
	changeTeams  = holding("creating or changing a team", roles.TenantAdmin)
	changePeople = holding("changing a person's roles, details or passkeys", roles.TenantAdmin)
	changeOwners = holding("handing over a workload", roles.TenantAdmin)
	manageAgents = holding("creating, renewing or revoking agents", roles.TenantAdmin, roles.Registrar)
	managePeople = holding("inviting or suspending people", roles.TenantAdmin, roles.Registrar)
	resolveCalls = holding("resolving calls", roles.TenantAdmin, roles.Billing)

	// The billing role reaches only its own requests; see session.seesRequest.
	confirmChanges = holding("confirming change requests", roles.TenantAdmin, roles.Billing)
	checkAdmins    = holding("checking the admins", roles.TenantAdmin)
	reviewRestore  = holding("reviewing a restore", roles.TenantAdmin)
)

// reading allows a person who can do one of the actions, if only with their own data.
func reading(what string, actions ...roles.Action) permission {
	return permission{task: "reading " + what, allows: func(s *session) bool {
		return slices.ContainsFunc(actions, s.CanOpen)
	}}
}

// holding allows a person who has one of the roles.
func holding(task string, list ...roles.Role) permission {
	return permission{task: task, allows: func(s *session) bool {
		return slices.ContainsFunc(list, s.Roles.Has)
	}}
}

// check returns an error unless the person has the permission. The error names the roles that do.
func (p permission) check(s *session) error {
	if p.allows(s) {
		return nil
	}
	var enough []string
	for _, choice := range personRoles {
		if p.allows(&session{Roles: roles.SetOf(choice.Role), engine: s.engine}) {
			enough = append(enough, choice.Role.String())
		}
	}
	advice := strings.TrimSpace("Roles that do: " + strings.Join(enough, ", ") + ". " + p.hint)
	return failure(http.StatusForbidden, "Your roles (%s) do not permit %s. %s", s.Roles, p.task, advice)
}
