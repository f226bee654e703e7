package wire

import (
	"cmp"
	"io"
	"math"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

func embeddingsAPI() descriptor {
	return descriptor{
		name: "embeddings", path: "/embeddings", operation: "embeddings", family: Embeddings, vendor: openAI,

		parse: (*parser).typedFields, promptField: "input", fields: embeddingsFields,
		tokens: (*Request).embeddingTokens, prices: (*Request).embeddingPrices,

		response: func(o *observer, root value) { o.chat(root) },
		relay:    (*observer).relaySSE, event: (*observer).chatEvent,
		errorEvent: func(_ *Request, w io.Writer, e *Error) error { return writeEvent(w, "error", openAIError(e)) },
		usage:      (*observer).embeddingUsage,
	}
}

func (r *Request) embeddingTokens(b *Bounds, l Limits) {
	r.sortUnbounded(b, l)
	for _, size := range r.inputs {
		prompt := min(cmp.Or(l.ContextWindow, math.MaxUint64), add(r.size+size, l.TemplateOverhead))
		b.Input, b.Prompt = add(b.Input, prompt), max(b.Prompt, prompt)
	}
}

func (*Request) embeddingPrices(b *Bounds) {
	b.InputMeters, b.ServiceTiers = []string{kind.TokensInput}, []string{""}
}

func (o *observer) embeddingUsage() (*genai.Call, string) {
	usage := patch{doc: o.usage}
	if o.usage.get("prompt_tokens").null() {
		total := o.usage.get("total_tokens")
		if total.null() {
			return nil, problemMissing
		}
		usage.set(o.usage, "prompt_tokens", string(total))
	}
	return o.convertUsage(usage.result(), "prompt_tokens")
}

func (p *parser) embeddingInputs(v value) {
	if v.kind() == '[' && !v.empty() && !isToken(v[v.next(1):]) {
		for input := range v.elements() {
			p.embeddingInput(input)
		}
		return
	}
	p.embeddingInput(v)
}

// embeddingInput reads one string or one array of tokens.
func (p *parser) embeddingInput(v value) {
	size, valid := p.textSize(v), v.kind() == '"' || v.kind() == '[' && !v.empty()
	for token := range v.elements() {
		size, valid = size+1, valid && isToken(token)
	}
	switch {
	case !valid:
		p.fail("must be a string, an array of tokens, or an array of either")
	case len(p.inputs) == maxInputs:
		p.fail("has more than %d elements", maxInputs)
	default:
		p.inputs = append(p.inputs, size)
	}
}
