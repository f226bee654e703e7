package workload

import (
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
)

// Refusal says why a binding cannot be changed or used. The log stores its text, so changing a text
// needs a new feature level.
type Refusal struct {
	Outcome verify.OutcomeCode
	Text    string
}

var (
	refusedSigner = &Refusal{verify.OutcomeUnauthorized,
		"only the authority, a registrar, or a tenant admin to whom the authority has delegated can change bindings"}
	refusedPrivileged = &Refusal{verify.OutcomeUnauthorized,
		"the agent has a privileged role, or its delegation or token has an administrative action; the authority must sign for its bindings"}
	refusedRank         = &Refusal{verify.OutcomeUnauthorized, "somebody with more rights made this binding, so only they can change it"}
	refusedNameTaken    = &Refusal{verify.OutcomeExists, "a different binding has this name; unbind it first or choose another name"}
	refusedSameSelector = &Refusal{verify.OutcomeExists, "another binding has the same issuer, audience, subject and claims; unbind it first"}
	refusedClaimSets    = &Refusal{verify.OutcomeLimit,
		fmt.Sprintf("the issuer's bindings already use %d different sets of claim names; reuse one of them", MaxClaimSets)}
	refusedNoBinding    = &Refusal{verify.OutcomeNotFound, "the binding does not exist; see `creto workload list`"}
	refusedHolder       = &Refusal{verify.OutcomeInvalid, "the delegation does not exist or belongs to another agent"}
	refusedSuspended    = &Refusal{verify.OutcomeFrozen, "the agent or its owner is suspended; resume it with `creto identity resume`"}
	refusedRevoked      = &Refusal{verify.OutcomeRevoked, "the agent or its owner is revoked; bind the workload to another agent"}
	refusedDelegation   = &Refusal{verify.OutcomeExpired, "the agent's delegation is expired or revoked; renew it with `creto agent renew`"}
	refusedOwnerChanged = &Refusal{verify.OutcomeConflict, "the agent has a new owner; unbind the workload and bind it again"}
	refusedSignIn       = &Refusal{verify.OutcomeUnauthorized,
		"a personal agent gets its tokens only when its person signs in; create an agent for the workload"}
	refusedTokens = &Refusal{verify.OutcomeLimit,
		fmt.Sprintf("the binding has %d unexpired tokens; reuse each token until it expires", MaxLiveTokens)}
)

// Explain returns the text with advice that the log's lacks.
func (r *Refusal) Explain() string {
	if r == refusedSuspended || r == refusedRevoked {
		return r.Text + "; if its owner has left, a tenant admin can hand it over on its page in the console"
	}
	return r.Text
}

func (r *Refusal) decision() ledger.Decision { return meter.Refuse(r.Outcome, r.Text) }
