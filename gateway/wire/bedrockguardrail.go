package wire

import (
	"bytes"
	"slices"
	"strings"
)

const (
	// GuardrailAction is the member in which InvokeModel reports what its guardrail did.
	GuardrailAction = "amazon-bedrock-guardrailAction"

	guardrailTag = "<amazon-bedrock-guardrails-"
)

// guardrailFields choose a Bedrock guardrail, or limit it to a part of the prompt.
var guardrailFields = []string{"amazon-bedrock-guardrailConfig", "guardContent", "guardrailConfig"}

// GuardrailOption names something in a request that could replace or narrow a Bedrock guardrail, or
// returns "". It searches every level, because Bedrock merges some fields into the model's request.
func (r *Request) GuardrailOption() string {
	for v, i := r.root, 0; i < len(v); i++ {
		if v[i] != '"' {
			continue
		}
		end := v.stringEnd(i)
		text := v[i:end].unquote()
		if bytes.Contains(text, []byte(guardrailTag)) {
			return "the input tag " + guardrailTag + "…>"
		}
		if bytes.IndexByte(v[end:v.next(end)], ':') >= 0 {
			name := strings.ReplaceAll(string(text), "_", "")
			if n := slices.IndexFunc(guardrailFields, func(field string) bool { return strings.EqualFold(field, name) }); n >= 0 {
				return guardrailFields[n]
			}
		}
		i = end - 1
	}
	return ""
}

// A GuardrailVerdict is what a response says about the Bedrock guardrail of its call.
type GuardrailVerdict uint8

// An intervention outranks the events of the same stream that report none.
const (
	GuardrailUnknown GuardrailVerdict = iota
	GuardrailPassed
	GuardrailIntervened
)

// String returns the verdict's name in evidence and metrics.
func (v GuardrailVerdict) String() string { return [...]string{"unknown", "passed", "intervened"}[v] }

// readGuardrailAction reads a Messages response or event from InvokeModel.
func (o *observer) readGuardrailAction(v value) {
	if !o.source.Guardrail {
		return
	}
	switch action := v.get(GuardrailAction).text(); {
	case strings.HasSuffix(action, "INTERVENED"):
		o.guardrail = GuardrailIntervened
	case action == "NONE":
		o.guardrail = max(o.guardrail, GuardrailPassed)
	}
}

// guardrailVerdict includes Converse, which reports only an intervention.
func (o *observer) guardrailVerdict() GuardrailVerdict {
	switch {
	case !o.source.Guardrail:
		return GuardrailUnknown
	case o.guardrail == GuardrailIntervened, slices.Contains(o.finishReasons, "guardrail_intervened"):
		return GuardrailIntervened
	case !o.ended || o.failed:
		return GuardrailUnknown
	case o.request.API == Converse:
		return GuardrailPassed
	}
	return o.guardrail
}

// blockedByGuardrail reports whether InvokeModel answered without running the model.
func (o *observer) blockedByGuardrail() bool {
	return o.guardrail == GuardrailIntervened && allZero(o.usage) && !slices.ContainsFunc(o.report.counts, func(members string) bool {
		for name, n := range value("{" + members + "}").pairs() {
			if bytes.Contains(name, []byte("Token")) && !allZero(n) { // the others are latencies
				return true
			}
		}
		return false
	})
}
