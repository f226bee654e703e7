package wire

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/meter/genai"
)

func (o *observer) setUsage(v value) {
	switch {
	case len(v) > genai.MaxUsage || !wellFormed(v):
		o.problem = problemInconsistent
	case o.usage == nil || !allZero(v): // some servers put zeros in every chunk
		o.usage, o.partial = append(o.usage[:0], v...), false
		o.mostOutput = max(o.mostOutput, outputCount(v))
	}
}

// allZero reports whether a value has no number other than zero.
func allZero(v value) bool {
	for _, member := range v.pairs() {
		if !allZero(member) {
			return false
		}
	}
	for element := range v.elements() {
		if !allZero(element) {
			return false
		}
	}
	n, _ := strconv.ParseFloat(strings.Trim(string(v), `"`), 64)
	return n == 0
}

var promptCounts = []string{"input_tokens", "cache_read_input_tokens", "cache_creation_input_tokens"}

// updateUsage applies the cumulative counts of a message_delta: each one that is present replaces
// the earlier one. Some servers send zero for an absent count, so zero replaces a count only if
// tokens moved to another part of the prompt.
func (o *observer) updateUsage(delta value) {
	output, ok := wholeNumber(delta.get("output_tokens"))
	if !ok {
		o.partial = true
		return
	}
	// After a refusal or a fallback, the first event's counts can be those of a discarded attempt.
	discarded := o.report.refusal != "" && !o.report.content || len(o.report.handovers) > 0
	if output < o.usage.count("output_tokens") && !discarded || len(delta) > genai.MaxUsage {
		o.problem = problemInconsistent
		return
	}
	if len(o.report.handovers) > 0 && !delta.get("input_tokens").null() {
		o.usage = without(o.usage, "cache_read_input_tokens", "cache_creation_input_tokens", "cache_creation")
	}
	// The first event's lifetimes do not describe fewer writes, as after a compaction.
	const writes = "cache_creation_input_tokens"
	if n, stated := wholeNumber(delta.get(writes)); stated && n < o.usage.count(writes) && !delta.get("iterations").empty() {
		o.usage = without(o.usage, "cache_creation")
	}
	moved := !delta.get("iterations").empty() || slices.ContainsFunc(promptCounts, func(name string) bool { return delta.count(name) > o.usage.count(name) })
	replaces := func(name string) bool {
		member := delta.get(name)
		placeholder := !moved && name != "output_tokens" && member.kind() != '"' && allZero(member) && !o.usage.get(name).null()
		return !member.null() && !placeholder
	}
	var members [][]byte
	for key, member := range delta.pairs() {
		if replaces(key.text()) {
			members = append(members, slices.Concat(key, value(":"), member))
		}
	}
	for key, member := range o.usage.pairs() {
		if !replaces(key.text()) {
			members = append(members, slices.Concat(key, value(":"), member))
		}
	}
	o.setUsage(slices.Concat([]byte("{"), bytes.Join(members, []byte(",")), []byte("}")))
}

func wholeNumber(v value) (uint64, bool) {
	n, err := strconv.ParseUint(string(v), 10, 64)
	return n, err == nil
}

// count returns a member that is a whole number, or zero.
func (v value) count(name string) uint64 {
	n, _ := wholeNumber(v.get(name))
	return n
}

// call converts the usage.
func (o *observer) call() (*genai.Call, string) { return o.request.API.descriptor().usage(o) }

// inputOutputUsage is a descriptor's usage for the Responses and Messages APIs.
func (o *observer) inputOutputUsage() (*genai.Call, string) {
	if o.usage.get("input_tokens").null() || o.usage.get("output_tokens").null() {
		return nil, problemMissing
	}
	return o.convertUsage(o.usage, "output_tokens")
}

// convertUsage converts counts that package genai can read. The caller checks that the required
// ones are present, because genai reads an absent count as zero.
func (o *observer) convertUsage(counts value, output string) (*genai.Call, string) {
	total := o.usage.get("total_tokens")
	calls, err := o.parse(counts)
	if _, sums := errors.AsType[*genai.InconsistentError](err); sums && !total.null() {
		calls, err = o.parseWithoutTotal()
	}
	// The counts in a stream are cumulative.
	if err != nil || calls == nil || outputCount(o.usage) < o.mostOutput {
		return nil, usageProblem(err)
	}
	c := &calls[0]
	if len(calls) > 1 {
		o.others = calls[1:]
	}
	unbilledRefusal := o.report.refusal != "" && c.Tokens.Sum() == 0 && !allZero(o.usage)
	// Every prompt has tokens. Servers that do not count them report zero.
	if c.Tokens.Prompt() == 0 && (c.Tokens.Sum() > 0 || !o.failed) && !unbilledRefusal {
		return nil, problemInconsistent
	}
	if o.countsOneChoice(o.usage.get(output)) {
		return nil, problemOneChoice
	}
	if o.lacksPriceDetail(c) {
		return nil, problemMissing
	}
	c.Model, c.ServiceTier = cmp.Or(c.Model, o.model), cmp.Or(c.ServiceTier, genai.Option(o.tier))
	// A header's tier applies to every model of the call. Claude's usage omits it, and Bedrock reports
	// the tier that it used in a header too.
	if requested := o.request.headerTier; requested != "" && o.request.API.Anthropic() {
		served := word(value(quote(o.source.Header.Get("X-Amzn-Bedrock-Service-Tier"))))
		tier := genai.Option(cmp.Or(served, c.ServiceTier, requested))
		for i := range calls {
			calls[i].ServiceTier = tier
		}
	}
	if o.request.has(alwaysSearches) {
		c.WebSearches = max(c.WebSearches, 1)
	}
	if c.WebSearches > 0 {
		c.SearchContext = cmp.Or(c.SearchContext, o.request.searchContext)
		c.SearchTool = o.request.searchTool
	}
	return c, ""
}

// lacksPriceDetail reports whether the request allows two prices and the usage does not choose one.
func (o *observer) lacksPriceDetail(c *genai.Call) bool {
	r := o.request
	// Bedrock's own counts do not have the lifetime of a cache write.
	onlyBedrock := len(o.report.counts) > 0 && r.API.Anthropic() && o.usage.count("cache_creation_input_tokens") == 0 && allZero(o.usage.get("cache_creation"))
	// The usage has only the speed of the attempt that answered.
	otherSpeed := len(o.others) > 0 && o.fellBack() && genai.Option(r.speed) != c.Speed
	return otherSpeed || onlyBedrock && c.Tokens.CacheWrite > 0 && r.has(cacheWriteHour|cacheWrite12Hours)
}

// fellBack reports whether one of Claude's fallback models answered.
func (o *observer) fellBack() bool {
	for step := range o.usage.get("iterations").elements() {
		if step.get("type").text() == "fallback_message" {
			return true
		}
	}
	return false
}

// without returns an object without the named members.
func without(object value, names ...string) value {
	for _, name := range names {
		p := patch{doc: object}
		p.remove(object, name)
		object = p.result()
	}
	return object
}

// parseWithoutTotal reads a usage object whose total is not the sum of its parts. Some servers leave
// the total at zero, and Gemini counts thinking only there. It returns nil in other cases.
func (o *observer) parseWithoutTotal() ([]genai.Call, error) {
	calls, err := o.parse(without(o.usage, "total_tokens"))
	total, ok := wholeNumber(o.usage.get("total_tokens"))
	if err != nil || ok && total == 0 {
		return calls, err
	}
	t := &calls[0].Tokens
	if o.request.API != Chat || total < t.Sum() || t.Reasoning > 0 {
		return nil, nil
	}
	t.Reasoning = total - t.Sum()
	// The output limit includes thinking, so a larger difference has another cause.
	if limit := o.request.limit * max(o.request.choices, 1); limit > 0 && total-t.Prompt() > limit {
		return nil, nil
	}
	return calls, nil
}

// countsOneChoice detects a server that generated several choices but reports the tokens of one, as
// llama.cpp does. Then the total equals that of one slot, or the limit that one choice reached.
func (o *observer) countsOneChoice(output value) bool {
	if o.request.choices < 2 || len(o.finishReasons) < 2 {
		return false
	}
	n, _ := wholeNumber(output)
	return string(output) == o.slotTokens || n == o.request.limit && slices.Contains(o.finishReasons, "length")
}
