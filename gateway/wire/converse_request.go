package wire

import (
	"bytes"
	"slices"
	"strings"
)

// converseNames maps the lower-case form of each key that affects the bounds to its spelling.
var converseNames = func() map[string]string {
	names := map[string]string{}
	for name := range strings.FieldsSeq(`additionalModelRequestFields audio bytes cachePoint citations content
		converse document enabled guardContent guardrailConfig image inferenceConfig input invokeModel latency
		maxReasoningEffort maxTokens messages outputConfig performanceConfig projectIdentifier promptVariables
		reasoningContent reasoningText redactedContent role s3Location serviceTier signature source system systemTool
		text toolConfig toolResult toolSpec toolUse tools ttl type video`) {
		names[strings.ToLower(name)] = name
	}
	return names
}()

// converseObject checks the type and the keys of an object. Bedrock's keys are in camel case.
func (p *parser) converseObject(v value) value {
	if v.kind() != '{' {
		p.fail("has a value of the wrong type: expected an object")
	}
	for key := range p.pairs(v) {
		name := key.text()
		if known, ok := converseNames[strings.ToLower(strings.ToUpper(name))]; ok && known != name {
			p.fail("has a key that must be written as %q", known)
		}
	}
	return v
}

func (p *parser) converseRequest(root value) {
	if strings.HasPrefix(p.Model, "arn:") && strings.Contains(p.Model, ":prompt/") {
		p.err = invalid("modelId", "modelId names a managed prompt, whose model and output limit the gateway cannot check; name a model and send the prompt's messages")
		return
	}
	p.converseFields(root)
	p.checkReasoningLimit(p.get(root, modelFields))
}

func (p *parser) converseFields(root value) {
	p.field = "body"
	for key, v := range p.pairs(p.converseObject(root)) {
		if p.field = key.text(); p.err == nil && !v.null() {
			p.converseField(v)
		}
	}
	if p.field = "messages"; p.get(root, "messages").null() {
		p.fail("is required")
	}
}

// converseField reads a top-level field that is not null.
func (p *parser) converseField(v value) {
	switch p.field {
	case "additionalModelResponseFieldPaths", "requestMetadata":
	case "messages":
		for message := range p.elements(p.array(v)) {
			p.conversationItem(message, p.converseMessage)
		}
	case "inferenceConfig":
		p.inferenceConfig(v)
	case "serviceTier":
		p.tier = strings.ToLower(p.name(p.converseObject(v).get("type")))
	case "performanceConfig":
		// Price lists lack the higher prices of latency-optimized inference.
		if latency := p.converseObject(v).get("latency"); !latency.null() && latency.text() != "standard" {
			p.speed = p.name(latency)
			p.addUnbounded("performanceConfig.", "latency")
		}
	case "projectIdentifier": // a project has its own bill and data retention
		if v.text() != "default" {
			p.addUnbounded("", p.field)
		}
	default:
		p.settings = append(p.settings, setting{p.field, v})
		p.converseSetting(v)
	}
}

// converseSetting reads a top-level field that can change the prompt.
func (p *parser) converseSetting(v value) {
	switch p.field {
	case "system":
		p.size += messageOverhead
		p.converseBlocks(v)
	case "toolConfig":
		p.toolConfig(v)
	case "outputConfig":
		p.size += jsonSize(v)
	case modelFields:
		p.modelFields(v)
	case "guardrailConfig", "promptVariables": // guardrails are billed apart from tokens
		if p.size += jsonSize(v); !v.empty() {
			p.addUnbounded("", p.field)
		}
	default:
		p.size += jsonSize(v)
		p.addUnknown("", p.field, p.field != "modelId" && p.field != "model")
	}
}

func (p *parser) inferenceConfig(v value) {
	for key, member := range p.converseObject(v).pairs() {
		switch name := key.text(); {
		case member.null(), name == "temperature", name == "topP", name == "stopSequences":
		case name == "maxTokens":
			p.field = "inferenceConfig.maxTokens"
			p.limit = p.count(member, maxOutput)
		default:
			p.addUnknown("inferenceConfig.", name, !mayRaiseCost(name))
		}
	}
}

func (p *parser) toolConfig(v value) {
	p.size += jsonSize(v)
	for key := range p.converseObject(v).pairs() {
		if name := key.text(); name != "tools" && name != "toolChoice" {
			p.addUnknown("toolConfig.", name, true)
		}
	}
	for tool := range p.array(v.get("tools")).elements() {
		p.size += toolOverhead
		for key, member := range p.converseObject(tool).pairs() {
			switch name := key.text(); {
			case member.null():
			case name == "toolSpec":
				if p.toolSizes == nil {
					p.toolSizes = map[string]uint64{}
				}
				p.toolSizes[member.get("name").text()] += toolOverhead + jsonSize(member)
			case name == "cachePoint":
				p.cache(p.converseObject(member))
			case name == "systemTool": // Bedrock runs it, and adds its results to the prompt
				p.features |= fillsWindow
				p.addUnbounded("tools.", member.get("name").text())
			default:
				p.addUnknown("tools.", name, true)
			}
		}
	}
}

func (p *parser) converseMessage(v value) {
	p.size += messageOverhead
	for key, member := range p.converseObject(v).pairs() {
		if key.text() == "content" {
			p.converseBlocks(member)
		} else {
			p.size += jsonSize(key) + jsonSize(member)
		}
	}
}

// converseBlocks reads a list of content blocks. A block's one key is its type. Any further keys
// count too, whichever of them Bedrock reads.
func (p *parser) converseBlocks(list value) {
	defer p.leave()
	if !p.enter() {
		return
	}
	for block := range p.array(list).elements() {
		p.size += partOverhead
		for key, member := range p.converseObject(block).pairs() {
			if !member.null() {
				p.converseBlock(key.text(), member)
			}
		}
	}
}

func (p *parser) converseBlock(name string, v value) {
	switch name {
	case "text":
		if v.kind() != '"' {
			p.fail("has a value of the wrong type: expected a string")
		}
		p.size += p.textSize(v)
	case "json", "toolUse", "citationsContent":
		p.size += jsonSize(v)
	case "searchResult":
		p.size += citedSize(p.converseObject(v))
	case "cachePoint":
		p.cache(p.converseObject(v))
	case "toolResult":
		p.sizeExcept(p.converseObject(v), "content")
		p.converseBlocks(v.get("content"))
	case "toolAddition", "toolRemoval":
		p.size += jsonSize(v)
		p.current.tools = append(p.current.tools, v.get("tool").get("name").text())
	case "guardContent":
		if p.sizeExcept(p.converseObject(v), "image"); !v.get("image").null() {
			p.converseBlock("image", v.get("image"))
		}
	case "reasoningContent":
		p.reasoningContent(p.converseObject(v))
	case "image":
		p.converseMedia(v)
		p.images++
		p.features |= imageInput
	case "document", "video", "audio":
		p.converseMedia(v)
		if source := v.get("source"); name == "document" && isTextSource(source) {
			p.size += citedSize(v)
		} else {
			p.features |= fillsWindow
		}
	default:
		p.size += jsonSize(v)
		p.features |= fillsWindow
		p.addUnknown("content.", name, true)
		p.findS3(v)
	}
}

// sizeExcept counts the other members of an object as JSON.
func (p *parser) sizeExcept(v value, names ...string) {
	for key, member := range v.pairs() {
		if !slices.Contains(names, key.text()) {
			p.size += jsonSize(key) + jsonSize(member)
		}
	}
}

// citedSize bounds a text document or search result, including the markers for citations.
func citedSize(v value) uint64 {
	if v.get("citations").get("enabled").empty() {
		return jsonSize(v)
	}
	return jsonSize(v) * citationFactor
}

// isTextSource reports whether a document's source is only text. Files can be compressed.
func isTextSource(source value) bool {
	for key, member := range source.pairs() {
		if name := key.text(); name != "text" && name != "content" && !member.null() {
			return false
		}
	}
	for part := range source.get("content").elements() {
		for key := range part.pairs() {
			if key.text() != "text" {
				return false
			}
		}
	}
	return true
}

// converseMedia reads an image, document, video or audio block, whose bytes are not tokens.
func (p *parser) converseMedia(v value) {
	p.sizeExcept(p.converseObject(v), "source")
	for key, member := range p.converseObject(v.get("source")).pairs() {
		switch name := key.text(); {
		case member.null(), name == "bytes", name == "text":
		case name == "content":
			p.findS3(member)
		default:
			p.remoteSource(name)
		}
	}
}

// remoteSource records content that Bedrock fetches. It does that with the gateway's credentials,
// so a deployment that allows s3Location shares what those can read among its agents.
func (p *parser) remoteSource(name string) {
	p.features |= remoteContent | urlSource
	p.addUnbounded("", name)
}

// findS3 looks for S3 locations at any depth of a value whose format is unknown.
func (p *parser) findS3(v value) {
	for i := 0; i < len(v); i++ {
		if v[i] != '"' {
			continue
		}
		end := v.stringEnd(i)
		isKey := bytes.IndexByte(v[end:v.next(end)], ':') >= 0
		if isKey && strings.EqualFold(v[i:end].text(), "s3Location") {
			p.remoteSource("s3Location")
			return
		}
		i = end - 1
	}
}

// reasoningContent reads earlier reasoning. Its text can be a summary of what the signature encrypts.
func (p *parser) reasoningContent(v value) {
	p.sizeExcept(v, "reasoningText", "redactedContent")
	if text := v.get("reasoningText"); !text.null() {
		p.sizeExcept(p.converseObject(text), "signature")
		if signature := text.get("signature"); !signature.empty() {
			p.addOpaque(encryptedOutput, signature)
		}
	}
	if redacted := v.get("redactedContent"); !redacted.null() {
		p.addOpaque(encryptedOutput, redacted)
	}
}

// converseCount reads a CountTokens request, which wraps a Converse request. One that wraps an
// InvokeModel request is in the Messages API.
func (p *parser) converseCount(root value) {
	p.field = "input"
	input := p.converseObject(p.converseObject(root).get("input"))
	if input.get("converse").null() || !input.get("invokeModel").null() {
		p.fail("must have either converse or invokeModel")
	}
	p.converseFields(input.get("converse"))
	// Counting has no bounds to refuse it by, but must not reveal anything about stored objects.
	if p.field = "input"; slices.Contains(p.unbounded, "s3Location") {
		p.fail("has an s3Location, which cannot be counted through the gateway; send the content as bytes")
	}
}
