package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

const needsTenantAdmin = "Your roles do not allow this. It needs a tenant admin, in a tenant whose authority has run creto tenant set --delegated-admin."

// registryRefusals explain the identity registry's codes to a person in the console.
var registryRefusals = map[registry.Code]string{
	registry.CodeUnauthorized:    needsTenantAdmin,
	registry.CodeProtected:       "Only the tenant's authority can do this to an admin or a registrar, or change the registrar role. To suspend or revoke an admin, first remove their admin role. Otherwise, use the CLI with the authority's key.",
	registry.CodeAdminScope:      "Only the tenant's authority can grant an administrative action.",
	registry.CodeHasKey:          "The owner has a signing key, so only they can delegate. Ask them to do it, or choose another owner.",
	registry.CodeUnconfirmed:     "A registrar created this identity, and a tenant admin must confirm it first.",
	registry.CodeCompromised:     "This identity was reported as compromised, so only a tenant admin can resume it.",
	registry.CodeSuspended:       "You or an identity that the change involves is suspended.",
	registry.CodeRevoked:         "You or an identity that the change involves is revoked.",
	registry.CodeLinkRevoked:     "The delegation is revoked.",
	registry.CodeTokenRevoked:    "The API key is already revoked.",
	registry.CodeExpired:         "The confirmation, the delegation or the API key has expired.",
	registry.CodeExists:          "It already exists.",
	registry.CodeState:           "Its status has changed. Reload the page.",
	registry.CodeSuperseded:      "The agent has a newer delegation. Reload the page.",
	registry.CodeUnknownIdentity: "The identity is not registered.",
	registry.CodeTooLong:         "The expiry is later than allowed.",
}

// explainStep says which step of a plan failed, why, and what was done before it.
func explainStep(e *change.StepError) *pageError {
	cause := explain(e.Err)
	if cause == errInternal {
		return cause
	}
	outcome := "Nothing was changed."
	if e.Step > 0 {
		var done []string
		for _, event := range e.Events[:e.Step] {
			if name := changereview.Action(event.Kind); !slices.Contains(done, name) {
				done = append(done, name)
			}
		}
		outcome = fmt.Sprintf("Completed %d of %d steps: %s.", e.Step, len(e.Events), strings.Join(done, ", "))
	}
	name := changereview.Action(e.Events[e.Step].Kind)
	if cause == errUnavailable { // the step may still be committed
		return failure(cause.Status, "The cluster did not answer at step %d of %d (%s). Reload the page to see what was done.", e.Step+1, len(e.Events), name)
	}
	return failure(cause.Status, "Could not %s. %s %s", name, cause.Message, outcome)
}

// explainRefusal returns nil unless err is the refusal of a confirmed event.
func explainRefusal(err error) *pageError {
	r, ok := errors.AsType[*approvalapi.ConfirmedRefusal](err)
	if !ok {
		return nil
	}
	status, message := http.StatusConflict, sentence(strings.ReplaceAll(r.Text(), "`", ""))
	if r.Outcome == verify.OutcomeUnauthorized || r.Outcome == verify.OutcomeDenied {
		status = http.StatusForbidden
	}
	switch {
	case r.Registry != nil:
		message = cmp.Or(registryRefusals[r.Registry.Code], fmt.Sprintf("The ledger refused it (%s).", refusal.RuleText(r.Registry.Name)))
	case r.Outcome == verify.OutcomeUnauthorized && (r.Message == "" || strings.Contains(r.Message, "authority") && r.Rule != refusal.RuleRole):
		message = needsTenantAdmin // the ledger's own text is about keys and delegations
	case r.Message == "":
		message = fmt.Sprintf("The ledger refused it (%s).", r.Outcome)
	}
	return failure(status, "%s", message)
}
