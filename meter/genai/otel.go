package genai

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/creto-systems/creto/meter/kind"
)

// Call is one call of a model, as OpenTelemetry's GenAI conventions describe it.
type Call struct {
	Provider, Model string // empty if the span does not say
	Tokens          Tokens
}

// Dims are the dimensions of the call's usage event.
func (c *Call) Dims() []kind.Dim {
	var out []kind.Dim
	if c.Model != "" {
		out = append(out, kind.Dim{Name: kind.DimModel, Value: c.Model})
	}
	if c.Provider != "" {
		out = append(out, kind.Dim{Name: kind.DimProvider, Value: c.Provider})
	}
	return out
}

// FromAttributes reads the attributes of a span, of which it needs the names that begin with gen_ai. The counts of cache and
// reasoning are parts of those of input and output there. Without input and output there is nothing to count: ErrUnknown.
func FromAttributes(attributes map[string]any) (*Call, error) {
	a := spanReader{attributes: attributes}
	c := &Call{
		Provider: cmp.Or(a.text("gen_ai.provider.name"), a.text("gen_ai.system")),
		Model:    cmp.Or(a.text("gen_ai.response.model"), a.text("gen_ai.request.model")),
	}
	input, output := a.count("gen_ai.usage.input_tokens"), a.count("gen_ai.usage.output_tokens")
	in := details{Cached: number(a.count("gen_ai.usage.cache_read.input_tokens")), CacheWrite: number(a.count("gen_ai.usage.cache_creation.input_tokens"))}
	out := details{Reasoning: number(a.count("gen_ai.usage.reasoning.output_tokens"))}
	if a.err != nil {
		return nil, fmt.Errorf("read span: %w", a.err)
	}
	if a.counts == 0 {
		return nil, fmt.Errorf("find usage: %w", ErrUnknown)
	}
	var err error
	if c.Tokens.Input, err = without("cached input", input, uint64(in.Cached), uint64(in.CacheWrite)); err != nil {
		return nil, fmt.Errorf("read span: %w", err)
	}
	if c.Tokens.Output, err = without("reasoning", output, uint64(out.Reasoning)); err != nil {
		return nil, fmt.Errorf("read span: %w", err)
	}
	c.Tokens.CacheRead, c.Tokens.CacheWrite, c.Tokens.Reasoning = uint64(in.Cached), uint64(in.CacheWrite), uint64(out.Reasoning)
	return c, nil
}

// spanReader reads attributes; the first that is not what its name says is the error.
type spanReader struct {
	attributes map[string]any
	counts     int
	err        error
}

func (a *spanReader) text(name string) string {
	switch v := a.attributes[name].(type) {
	case nil:
	case string:
		if len(v) <= kind.MaxDimSize {
			return v
		}
		a.fail(name)
	default:
		a.fail(name)
	}
	return ""
}

func (a *spanReader) count(name string) uint64 {
	v, ok := a.attributes[name]
	if !ok {
		return 0
	}
	a.counts++
	n, err := uint64(0), error(nil)
	switch v := v.(type) {
	case int64:
		n = uint64(v) // negative ones are out of range then
	case int:
		n = uint64(v)
	case uint64:
		n = v
	case json.Number:
		n, err = strconv.ParseUint(v.String(), 10, 64)
	case string: // as OTLP's JSON has 64-bit numbers
		n, err = strconv.ParseUint(v, 10, 64)
	default:
		a.fail(name)
	}
	if err != nil || n > maxTokens {
		a.fail(name)
		return 0
	}
	return n
}

func (a *spanReader) fail(name string) {
	if a.err == nil {
		a.err = &kind.InvalidError{Field: name, Reason: "is not what its name says"}
	}
}
