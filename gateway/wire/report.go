package wire

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/meter/genai"
)

// A Source is what the gateway knows about a response apart from its body.
type Source struct {
	Header http.Header
	Models []string // the names of the deployment's model
	// Guardrail means that the gateway had Bedrock apply one.
	Guardrail bool
}

const bedrockMetrics = "amazon-bedrock-invocationMetrics"

// A report has the parts of a response, other than its usage object, that decide what is billed.
type report struct {
	stream    bool
	counts    []string // members of other objects that repeat the counts
	toolUsage string   // of the Responses API
	refusal   string   // Claude's stop_details
	handovers []string // Claude's fallback blocks
	content   bool     // Claude's reply has other blocks
	otherTool bool     // one of Google's tools ran, apart from its search
	toolCall  bool     // a Gemini response has a part for one of Google's tools
}

// addCounts records a second report of the counts.
func (o *observer) addCounts(v value) {
	if v.empty() {
		return
	}
	if v.kind() != '{' || len(v) > genai.MaxUsage || !wellFormed(v) || len(o.report.counts) > 1 {
		o.problem = problemInconsistent
		return
	}
	o.report.counts = append(o.report.counts, string(v[1:len(v)-1]))
}

// addHeaderCounts records the counts in Bedrock's headers, such as X-Amzn-Bedrock-Input-Token-Count.
func (o *observer) addHeaderCounts(h http.Header) {
	var members []string
	for name := range h {
		if count, ok := strings.CutPrefix(name, "X-Amzn-Bedrock-"); ok && strings.HasSuffix(count, "-Token-Count") {
			members = append(members, quote(strings.ReplaceAll(count, "-", ""))+":"+quote(h.Get(name)))
		}
	}
	o.addCounts(value("{" + strings.Join(members, ",") + "}"))
}

// parse passes package genai a response that has only what it needs, because a stream is not kept.
func (o *observer) parse(usage value) ([]genai.Call, error) {
	var doc bytes.Buffer
	r := &o.report
	fmt.Fprintf(&doc, `{"usage":%s`, usage)
	member := func(present bool, format string, args ...any) {
		if present {
			fmt.Fprintf(&doc, ","+format, args...)
		}
	}
	member(len(r.counts) > 0, `%q:{%s}`, bedrockMetrics, strings.Join(r.counts, ","))
	member(r.toolUsage != "", `"tool_usage":%s`, r.toolUsage)
	member(r.refusal != "" && !r.content, `"stop_reason":"refusal","stop_details":%s`, r.refusal)
	member(len(r.handovers) > 0, `"content":[%s]`, strings.Join(r.handovers, ","))
	switch searches := strings.Join(o.searches, ","); o.request.API.Family() {
	case Converse:
		member(r.stream, `"metrics":{}`)
	case GenerateContent:
		parts := ""
		if r.otherTool {
			parts = `{"executableCode":{}}` // genai does not distinguish the other tools
		}
		member(searches != "", `"candidates":[{"groundingMetadata":{"webSearchQueries":[%s]},"content":{"parts":[%s]}}]`, searches, parts)
	default:
		member(searches != "", `"output":[%s]`, searches)
	}
	doc.WriteByte('}')
	return genai.ParseCalls(doc.Bytes(), append([]string{o.model}, o.source.Models...)...)
}

// usageProblem returns the value of Result.Problem for an error of parse.
func usageProblem(err error) string {
	if _, unknown := errors.AsType[*genai.UnknownCountError](err); unknown {
		return problemUnknownCount
	}
	return problemInconsistent
}

// outputCount returns the output of a Chat or Converse usage object.
func outputCount(usage value) uint64 {
	return max(usage.count("completion_tokens"), usage.count("outputTokens"))
}

// compareUsage checks that two usage objects of one Chat response agree in the counts that both have.
func (o *observer) compareUsage(a, b value) {
	for key, member := range a.pairs() {
		other := b.count(key.text())
		if n, _ := wholeNumber(member); n != 0 && other != 0 && n != other && strings.HasSuffix(key.text(), "_tokens") {
			o.problem = problemInconsistent
		}
	}
}
