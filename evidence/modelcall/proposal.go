package modelcall

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// Action identifies an agent's action for the search of the model call that proposed it.
type Action struct {
	Tenant, Agent      nhi.ID
	Index              uint64 // of the approval request
	Time               int64  // its commit time
	Call, Conversation nhi.Digest
}

// Proposal is a model call whose response had a tool call.
type Proposal struct {
	Call       uint64 `json:"call"`
	Settlement uint64 `json:"settlement"`
	Provider   string `json:"provider,omitempty"`
	Model      string `json:"model,omitempty"`
	RequestID  string `json:"request_id,omitempty"`
	// Exact means that the action names the tool call's ID. Otherwise the model call only precedes
	// the action in the same conversation.
	Exact bool `json:"exact"`
}

func (p *Proposal) String() string {
	text := fmt.Sprintf("model call %d", p.Call)
	switch {
	case p.Model != "" && p.Provider != "":
		text += fmt.Sprintf(" (%q of %q)", p.Model, p.Provider)
	case p.Model != "":
		text += fmt.Sprintf(" (%q)", p.Model)
	}
	if p.Exact {
		return text + ", matched by the tool call's ID"
	}
	return text + ", matched only by conversation and order"
}

// proposedBy reports whether a settlement's response can have proposed the action.
func (a Action) proposedBy(b *kind.CallSettleBody) (matches, exact bool) {
	if b.Call >= a.Index || len(b.ToolCalls) == 0 {
		return false, false
	}
	exact = a.Call != nhi.Digest{} && slices.Contains(b.ToolCalls, a.Call)
	// The next turn's spare is reserved before the action, so only its time of sending orders it.
	return exact || b.Sent <= a.Time && a.Conversation != nhi.Digest{} && a.Conversation == b.Conversation, exact
}

// VerifyProposal verifies the result of FetchProposal offline. The report has the keys that it relied on.
func VerifyProposal(proof []byte, t *verify.Trust, o verify.Options, a Action) (*Proposal, *verify.Report, error) {
	v := &verifier{trust: t, report: container.NewReport(Kind)}
	o.Expect, o.MaxAge = verify.Expect{Tenant: &a.Tenant}, 0
	p, err := v.prove(proof, o)
	if err != nil {
		return nil, nil, err
	}
	if p.Kind != kind.CallSettle || p.gateway == "" || p.proof.Payload == nil || p.Agent != a.Agent {
		return nil, nil, fmt.Errorf("leaf %d is not a gateway's settlement of this agent's model call", p.Index)
	}
	body, err := kind.ReadCallUsage(p.Leaf, p.proof.Payload)
	if err != nil {
		return nil, nil, container.Uninterpreted(err)
	}
	matches, exact := a.proposedBy(body)
	if !matches {
		return nil, nil, fmt.Errorf("model call %d did not propose this action", body.Call)
	}
	return &Proposal{
		Call: body.Call, Settlement: p.Index, Provider: body.Dims[kind.DimProvider], Model: body.Dims[kind.DimModel], RequestID: body.RequestID, Exact: exact,
	}, v.report, nil
}
