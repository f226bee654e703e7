package wire

import (
	"slices"
	"strconv"

	"github.com/creto-systems/creto/meter/genai"
)

// converseAPI describes Amazon Bedrock's Converse and ConverseStream.
func converseAPI() descriptor {
	return descriptor{
		name: "converse", path: "/model/{model}/converse", operation: "chat", family: Converse,
		vendor: awsVendor, routed: true,

		parse:      (*parser).converseRequest,
		limitField: fixedField("inferenceConfig.maxTokens"), encodeLimit: (*Request).encodeConverseLimit,
		tokens: (*Request).generationTokens, prices: (*Request).conversePrices,
		digestItem: (*digest).converseMessage, digestSetting: (*digest).converseSetting,
		toolResults: (*Request).converseToolResults,

		countAPI: ConverseCount, countField: "inputTokens", countRequest: (*Request).converseCountRequest,

		response: (*observer).converseResponse,
		relay:    (*observer).relayConverse, event: (*observer).converseEvent, errorEvent: awsErrorEvent,
		answered: func(o *observer) bool { return len(o.finishReasons) > 0 },
		usage:    (*observer).converseUsage,
	}
}

func converseCountAPI() descriptor {
	d := converseAPI().counter("converse_count", "/model/{model}/count-tokens")
	d.operation, d.parse, d.countRequest = "count_tokens", (*parser).converseCount, nil
	return d
}

// conversePrices has no media meters, because Bedrock reports all media as plain input. Some models
// write to the cache without a cache point. Only the request selects the service tier.
func (r *Request) conversePrices(b *Bounds) {
	b.InputMeters, b.ServiceTiers = r.cacheMeters(true), slices.Compact([]string{genai.Option(r.tier), ""})
}

func (r *Request) encodeConverseLimit(p *patch, root value, l Limits) {
	limit := strconv.FormatUint(r.OutputLimit(l), 10)
	if config := root.get("inferenceConfig"); config.null() {
		p.set(root, "inferenceConfig", `{"maxTokens":`+limit+`}`)
	} else {
		p.set(config, "maxTokens", limit)
	}
}

var keepConverseCounted = keepFields("additionalModelRequestFields messages system toolConfig")

// converseCountRequest returns nil if the count would leave out part of the prompt.
func (r *Request) converseCountRequest(encoded value) []byte {
	if r.has(remoteContent) || !encoded.get("outputConfig").get("textFormat").null() {
		return nil
	}
	return slices.Concat([]byte(`{"input":{"converse":`), keepConverseCounted(r, encoded), []byte("}}"))
}

func (r *Request) converseToolResults() []ToolResult {
	first := len(r.items)
	for first > 0 && r.items[first-1].text.get("role").text() != "assistant" {
		first--
	}
	var results []ToolResult
	for _, item := range r.items[first:] {
		for block := range item.text.get("content").elements() {
			if v := block.get("toolResult"); !v.null() {
				results = append(results, ToolResult{
					CallID: v.get("toolUseId").text(), Start: textStart(v.get("content")), IsError: v.get("status").text() == "error",
				})
			}
		}
	}
	return results
}

func (d *digest) converseMessage(message value) {
	d.add([]byte("{"))
	for key, member := range d.pairs(message) {
		if d.add(key); key.text() == "content" {
			d.converseBlocks(member)
		} else {
			d.add(member)
		}
	}
	d.add([]byte("}"))
}

func (d *digest) converseSetting(s setting) {
	if s.name == "system" {
		d.converseBlocks(s.value)
	} else {
		d.add(s.value)
	}
}

// converseBlocks hashes a list of blocks without its cache points, which clients move in every turn.
func (d *digest) converseBlocks(blocks value) {
	d.add([]byte("["))
	for block := range d.elements(blocks) {
		for key := range d.pairs(block) {
			if key.text() != "cachePoint" {
				d.add(block)
				break
			}
		}
	}
	d.add([]byte("]"))
}
