package modelcall

import (
	"github.com/creto-systems/creto/gateway/guardrail/dim"
	"github.com/creto-systems/creto/meter/kind"
)

// Guardrail is a guardrail of a call, and the verdict that the gateway signed.
type Guardrail struct {
	Name    string `json:"name"`
	Verdict string `json:"verdict"`
	Bedrock bool   `json:"bedrock,omitempty"`
	// Unchecked lists the kinds of content that it did not check. JSON has it among the dimensions.
	Unchecked string `json:"-"`
}

// guardrails finds none in a resolution, because an administrator chooses its dimensions.
func guardrails(status Status, end *kind.CallSettleBody) (list []Guardrail) {
	if end == nil || status == Resolved {
		return nil
	}
	for _, key := range []string{dim.Service, dim.Bedrock} {
		if name, verdict, ok := dim.Parse(end.Dims[key]); ok {
			list = append(list, Guardrail{Name: name, Verdict: verdict, Bedrock: key == dim.Bedrock, Unchecked: end.Dims[dim.Unchecked(key)]})
		}
	}
	return list
}
