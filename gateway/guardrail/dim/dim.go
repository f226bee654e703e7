// Package dim has the dimensions in which a settlement records its call's guardrails. It imports no
// part of the gateway, so that verifiers can use it.
package dim

import "strings"

// The names of the dimensions.
const (
	Service = "guardrail"
	Bedrock = "bedrock_guardrail"
)

// Unchecked returns the name of the dimension that lists the kinds of content that a guardrail did
// not check, separated by commas.
func Unchecked(guardrail string) string { return guardrail + "_unchecked" }

// Value returns the value of a dimension. The name can have colons.
func Value(name, verdict string) string { return name + ":" + verdict }

// Parse reverses [Value].
func Parse(value string) (name, verdict string, ok bool) {
	i := strings.LastIndexByte(value, ':')
	return value[:max(i, 0)], value[i+1:], i > 0
}
