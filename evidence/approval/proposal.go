package approval

import (
	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// toolCall returns the tool call that a request names, which a model call may have proposed.
func (r *record) toolCall(tenant nhi.ID) modelcall.Action {
	a := modelcall.Action{Tenant: tenant, Agent: r.Agent, Index: r.Index, Time: r.Time}
	if b, ok := r.body.(*kind.RequestBody); ok {
		a.Call, a.Conversation = b.Call, b.Conversation
	}
	return a
}

func (v *verifier) checkProposal() (string, error) {
	proposal, report, err := modelcall.VerifyProposal(v.file.Proposal, v.trust, verify.Options{Now: v.options.Now}, v.request.toolCall(v.request.proof.Tenant))
	if err != nil {
		return "", err
	}
	for _, k := range report.Keys {
		k.Time = ""
		container.AddKey(v.report, k)
	}
	v.summary.Proposal = proposal
	return "a gateway recorded " + proposal.String(), nil
}
