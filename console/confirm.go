package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/seal"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxAssertion is the room in bytes that the second post needs besides the form and the sealed plan.
const maxAssertion = 16 << 10

var (
	errNeedsDelegation = failure(http.StatusForbidden,
		"A tenant admin can make changes in the console only after the tenant's authority has run creto tenant set --delegated-admin.")
	errNeedsPasskey = failure(http.StatusForbidden, "Changes are confirmed with a passkey, and you have none for this console.")
	errNotConfirmed = failure(http.StatusBadRequest, "This change must be confirmed with your passkey. Enable JavaScript, reload the page and try again.")
	errPlanExpired  = failure(http.StatusBadRequest, "The confirmation has expired or belongs to another page or session. Reload the page and try again.")
)

// proposal is a change that waits for the person's passkey.
type proposal struct {
	change.Plan
	Result map[string]string // what the last page needs, such as a new ID or API key
	// Large keeps the events out of the browser. The recheck function of confirmChecked must then
	// build the same events again from Result.
	Large bool
	// Chained leaves all events but the first to the leader.
	Chained bool
	// OfRequest means that the events confirm a change request.
	OfRequest bool
	// Secret is shown before the change is made, if that needs two admins. It can be nil.
	Secret *secret
}

// sealedProposal travels through the browser between the two posts, so any node can serve the second.
type sealedProposal struct {
	Expires int64        `cbor:"1,keyasint"` // the cluster's time in ns
	Plan    change.Bound `cbor:"2,keyasint"`
	Result  []byte       `cbor:"3,keyasint"` // JSON
}

// proposalKey returns the key of sealed proposals, and the context that binds one to a session and a path.
func (c *Console) proposalKey(r *request) (*seal.Key, string, error) {
	key, err := seal.NewKey(c.cfg.Secret(), "creto/console/proposal/v1")
	return key, string(r.digest[:]) + r.URL.Path, err
}

// confirm commits the events that build collects, once the person's passkey has confirmed them.
//
// On the form's first post it calls build, sends the prompt and returns errResponded. On the second
// it commits the sealed plan without calling build. Repeating the second post finishes an
// interrupted plan, and commits nothing twice. A plan that needs two admins becomes a change request
// on the first post, which then also returns errResponded.
func (c *Console) confirm(r *request, build func(*proposal) error) (*proposal, error) {
	return c.confirmChecked(r, build, func(*proposal) error { return nil })
}

// confirmChecked is confirm with a function that runs on every second post, before the commit.
func (c *Console) confirmChecked(r *request, build, recheck func(*proposal) error) (*proposal, error) {
	// The API requires the same of the connection that submits an event.
	if !r.Can(roles.EventSubmit) && !r.Roles.Has(roles.Member) {
		return nil, errForbidden
	}
	answer, err := r.passkeyAnswer()
	if err != nil {
		return nil, err
	}
	if answer == nil {
		return nil, c.propose(r, build)
	}
	key, binding, err := c.proposalKey(r)
	if err != nil {
		return nil, err
	}
	var sealed sealedProposal
	if key.Open(binding, answer.State.Plan, &sealed) != nil || r.Now >= sealed.Expires {
		return nil, errPlanExpired
	}
	p := &proposal{Plan: change.Plan{Events: sealed.Plan.Events}}
	if err := json.Unmarshal(sealed.Result, &p.Result); err != nil {
		return nil, err
	}
	if err := recheck(p); err != nil {
		return nil, err
	}
	sealed.Plan.Events = p.Events // the passkey's signature covers their digests
	confirmation, err := c.recordConfirmation(r, sealed.Plan.Digests())
	if err != nil {
		return nil, err
	}
	if p.Chained {
		sealed.Plan.Events = sealed.Plan.Events[:1]
	}
	// Closing the tab must not leave the plan half done.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), requestTimeout)
	defer cancel()
	if err := sealed.Plan.Commit(ctx, confirmation.Index, confirmation.Done, c.cfg.Approvals.RelayConfirmed); err != nil {
		return nil, err
	}
	return p, nil
}

// propose answers the first post. It returns errResponded if it has sent the prompt.
func (c *Console) propose(r *request, build func(*proposal) error) error {
	var ledgerID nhi.Digest
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		ledgerID = state.LedgerID()
		if r.Roles.Has(roles.TenantAdmin) && !ledger.DelegatedAdmin(state.View) {
			return errNeedsDelegation
		}
		return nil
	})
	if err != nil {
		return err
	}
	p := &proposal{Result: map[string]string{}}
	switch err := build(p); {
	case err != nil:
		return err
	case len(p.Events) == 0:
		return failure(http.StatusBadRequest, "There is nothing to change.")
	case !r.HasPasskey():
		return errNeedsPasskey
	case r.PostForm.Get(passkeyField) != passkeyPrepare:
		return errNotConfirmed
	}
	if !p.OfRequest {
		if err := (requestPages{c}).sendIfProtected(r, p); err != nil {
			return err
		}
	}
	for _, e := range p.Events {
		if !ledger.ConfirmableOnRequest(e.Kind) && !ledger.ConfirmableUnderTwoAdmins(e.Kind) {
			return fmt.Errorf("a passkey cannot confirm %s", e.Kind)
		}
	}
	plan, err := p.Bind(ledgerID, r.Tenant, r.Human)
	if err != nil {
		return failure(http.StatusBadRequest, "The change cannot be recorded: %v.", err)
	}
	result, err := json.Marshal(p.Result)
	if err != nil {
		return err
	}
	key, binding, err := c.proposalKey(r)
	if err != nil {
		return err
	}
	prompt, err := c.preparePrompt(r, &kind.ConfirmBody{Events: plan.Digests()})
	if err != nil {
		return err
	}
	if p.Large {
		plan.Events = nil
	}
	prompt.State.Plan = key.Seal(binding, sealedProposal{Expires: prompt.State.NotAfter, Plan: *plan, Result: result})
	if len(r.PostForm.Encode())+len(prompt.State.Plan)+maxAssertion > maxBody {
		return failure(http.StatusRequestEntityTooLarge, "The change is too large to confirm at once. Select fewer items, or shorten the text.")
	}
	return r.sendPrompt(prompt)
}

// recordConfirmation commits the passkey's act, unless an earlier attempt has done so.
func (c *Console) recordConfirmation(r *request, events []nhi.Digest) (*ledger.Confirmation, error) {
	find := func() (found *ledger.Confirmation, err error) {
		err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
			found, _ = ledger.FindConfirmation(state.View, r.Human, events)
			return nil
		})
		return found, err
	}
	if found, err := find(); found != nil || err != nil {
		return found, err
	}
	result, err := c.commit(r, &kind.ConfirmBody{Events: events})
	if err == nil {
		return &ledger.Confirmation{Index: result.Index}, nil
	}
	// An earlier attempt may have been committed since the first look.
	if refusal, ok := errors.AsType[*approvalapi.Refusal](err); ok && refusal.Reason == kind.ReasonPasskeyReplayed {
		if found, err := find(); found != nil || err != nil {
			return found, err
		}
	}
	return nil, err
}
