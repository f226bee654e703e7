package wire

import (
	"bytes"
	"strings"
)

// Tokens that a chat template can add around each element, beyond the element's own bytes.
const (
	messageOverhead = 16
	partOverhead    = 4
	toolOverhead    = 16
)

// Tokens of the definitions that providers add for their built-in client tools. Anthropic documents
// at most a few thousand for a tool.
const (
	builtinToolSize = 8 << 10
	toolsetSize     = 32 << 10
)

// citationFactor bounds what the markers around each sentence add to a document with citations.
const citationFactor = 8

// input reads the input of an Embeddings request, or the input or instructions of a Responses request.
func (p *parser) input(v value) {
	switch {
	case p.API == Embeddings:
		p.embeddingInputs(v)
	case v.kind() == '"' && p.field == "input":
		p.conversationItem(v, p.plainInput)
	case v.kind() == '"':
		p.plainInput(v)
	default:
		for item := range p.elements(p.array(v)) {
			if p.field == "input" {
				p.conversationItem(item, p.item)
			} else {
				p.item(item)
			}
		}
	}
}

func (p *parser) plainInput(v value) { p.size += messageOverhead + p.textSize(v) }

func isToken(v value) bool { return '0' <= v.kind() && v.kind() <= '9' }

// message reads a message of the Chat or Messages API.
func (p *parser) message(v value) {
	p.size += messageOverhead
	p.members(p.object(v), textPart)
}

// item reads an input item of the Responses API.
func (p *parser) item(v value) {
	p.size += messageOverhead
	name := p.get(p.object(v), "type").text()
	if name == "" {
		if name = "message"; p.get(v, "role").null() {
			name = "item_reference"
		}
	}
	rule, id := itemRules[name], p.get(v, "id")
	if name == "reasoning" && !id.null() && p.get(v, "encrypted_content").empty() && p.get(v, "content").empty() {
		rule = storedItem
	} else if name == "context_compaction" && !p.get(v, "encrypted_content").empty() {
		rule = encryptedPart // the result of a compaction, not a request for one
	} else if rule == encryptedPart && p.get(v, "encrypted_content").empty() {
		rule = opaquePart
	}
	switch {
	case rule == storedItem && (name == "item_reference" || !id.null()):
		p.reference(storedOutput, id)
	case name == "local_shell_call_output": // its ID is that of the call
	case !id.null():
		p.optionalReference(v, "id")
	}
	if approval := p.get(v, "approval_request_id"); !approval.null() {
		p.features |= fillsWindow
		p.reference(storedOutput, approval)
	}
	if rule == 0 {
		p.addUnknown("input.", name, true)
	}
	if name == "configuration_update" {
		p.features |= changesContext
	}
	// A server tool's results are not in its item.
	if name == "web_search_call" {
		p.searchHistory(v)
	} else if rule == storedItem && name != "item_reference" && name != "reasoning" {
		p.features |= fillsWindow
	}
	if options := p.get(v, "reasoning"); options.kind() == '{' {
		p.reasoning(p.object(options))
	}
	p.members(v, rule)
}

// content reads a string, a content part or an array of parts.
func (p *parser) content(v value) {
	switch v.kind() {
	case 'n':
	case '"':
		p.size += p.textSize(v)
	case '[':
		for part := range p.elements(v) {
			p.part(part)
		}
	default:
		p.part(v)
	}
}

func (p *parser) part(v value) {
	p.size += partOverhead
	if v.kind() == '"' {
		p.size += p.textSize(v)
		return
	}
	name := p.get(p.object(v), "type").text()
	rule := p.API.descriptor().parts[name]
	switch {
	case rule == 0:
		p.addUnknown("content.", name, true)
	case name == "tool_reference":
		p.current.tools = append(p.current.tools, v.get("tool_name").text())
	case name == "redacted_thinking":
		p.addOpaque(encryptedOutput, v.get("data"))
		if marker := v.get("cache_control"); !marker.null() {
			p.cache(marker)
		}
		return
	case name == "document" && v.get("source").get("type").text() == "text":
		size := p.jsonSize(v.get("source"))
		if !v.get("citations").get("enabled").empty() {
			size *= citationFactor
		}
		p.size, rule = p.size+size, textDocument
	}
	p.members(v, rule)
}

// members counts a message, an item or a part. A member with an unknown name counts as JSON,
// because a template can print it.
func (p *parser) members(v value, rule partRule) {
	defer p.leave()
	if !p.enter() {
		return
	}
	switch rule {
	case textPart, textDocument, jsonPart:
	case searchPart:
		p.searchHistory(v)
	case encryptedPart, storedItem:
		p.features |= imageInput
	case imagePart:
		p.images++
		p.features |= imageInput
	case audioPart:
		p.features |= fillsWindow | audioInput
	case filePart, opaquePart:
		p.features |= fillsWindow | imageInput
	default:
		p.features |= fillsWindow | imageInput | audioInput
	}
	for key, member := range p.pairs(v) {
		if member.null() {
			continue
		}
		switch name := key.unquote(); string(name) {
		case "type":
		case "text":
			if member.kind() == '"' {
				p.size += p.textSize(member)
			} else {
				p.size += p.jsonSize(member)
			}
		case "content", "output", "summary":
			// The results of server tools have types of their own, and are already counted.
			if rule == jsonPart {
				p.size += p.jsonSize(member)
			} else if rule != opaquePart && rule != searchPart && rule != storedItem {
				p.content(member)
			}
		case "cache_control", "prompt_cache_breakpoint":
			p.cache(member)
		case "signature", "encrypted_content":
			if !member.empty() {
				p.addOpaque(encryptedOutput, member)
			}
		case "file_id":
			p.features |= remoteContent
			p.addUnbounded("", "file_id")
		case "audio": // an earlier audio response, by its ID
			p.features |= fillsWindow | audioInput | remoteContent
			p.addUnbounded("messages.", "audio")
		case "audio_url", "file", "file_data", "file_url", "image_url", "input_audio", "source", "video_url":
			p.media(string(name), member, rule)
		case "tools":
			if member.kind() == '[' {
				p.tools(member)
			} else { // a configuration update, which can enable server tools
				p.features |= fillsWindow | changesContext
				p.addUnbounded(p.field+".", "tools")
			}
		case "tool":
			p.toolChange(member)
		case "tool_changes":
			p.content(member)
		default:
			p.size += uint64(len(name)) + p.jsonSize(member)
		}
	}
}

// media reads the payload of an image, audio clip or file, whose bytes are not tokens.
func (p *parser) media(name string, v value, rule partRule) {
	url := v.get("url")
	if strings.HasSuffix(name, "_url") && v.kind() == '"' {
		url = v
	}
	if !url.null() && !bytes.HasPrefix(url, []byte(`"data:`)) {
		p.features |= remoteContent | urlSource
	}
	if !v.get("file_id").null() {
		p.features |= remoteContent
	}
	if rule == textPart {
		// Some servers go by the payload and ignore the type.
		p.features |= fillsWindow | imageInput | audioInput
	}
	if v.kind() != '{' {
		return
	}
	if !p.object(v).get("file_id").null() {
		p.addUnbounded("", "file_id")
	}
	p.content(v.get("content"))
}

// cache reads a cache marker. An unknown lifetime can be billed as any.
func (p *parser) cache(v value) {
	p.features |= cacheWrite
	switch p.object(v).get("ttl").text() {
	case "", "5m", "30m":
	case "1h":
		p.features |= cacheWriteHour
	case "12h":
		p.features |= cacheWrite12Hours
	default:
		p.features |= cacheWriteHour | cacheWrite12Hours
	}
}

func (p *parser) tools(list value) {
	defer p.leave()
	if !p.enter() {
		return
	}
	if p.depth == 1 || p.field != "tools" {
		p.size += p.jsonSize(list)
	}
	for tool := range p.elements(p.array(list)) {
		p.tool(tool)
	}
}

// toolChange reads a tool that an Anthropic system message adds or removes.
func (p *parser) toolChange(v value) {
	p.size += p.jsonSize(v)
	if definition := p.object(v).get("definition"); !definition.null() {
		p.tool(definition)
	} else {
		p.current.tools = append(p.current.tools, v.get("name").text())
	}
}

func (p *parser) tool(v value) {
	p.size += toolOverhead
	name := p.get(p.object(v), "type").text()
	if name == "" && p.API.Anthropic() {
		name = "custom"
	}
	rule := p.API.descriptor().tools[unversioned(name)]
	// These two run at the provider unless the request says otherwise.
	if name == "shell" && (v.get("environment").null() || p.object(v.get("environment")).get("type").text() != "local") {
		rule = 0
	} else if rule == builtinTool && name == "tool_search" && v.get("execution").text() != "client" {
		rule = toolSearchTool
	}
	var added uint64
	switch rule {
	case customTool:
	case builtinTool:
		added = builtinToolSize
	case builtinToolset:
		added = toolsetSize
	case searchTool:
		p.search(name, v)
	case toolSearchTool:
		p.addEstimable("tools.", name, asToolSearch)
	default:
		p.addUnknown("tools.", name, true)
		p.searchOptions(v)
	}
	p.size += added
	if p.get(v, "defer_loading").kind() == 't' && name != "namespace" { // its tools count by themselves
		p.deferredSize += p.jsonSize(v)
	}
	if p.API.Anthropic() {
		if p.toolSizes == nil {
			p.toolSizes = map[string]uint64{}
		}
		p.toolSizes[p.get(v, "name").text()] += toolOverhead + p.jsonSize(v) + added
	}
	if marker := p.get(v, "cache_control"); !marker.null() {
		p.cache(marker)
	}
	if name == "namespace" {
		p.tools(v.get("tools"))
	}
}

// enter counts one level of nesting, and reports whether to go on. Each level scans its content
// again, so the limit also bounds the time.
func (p *parser) enter() bool {
	if p.depth++; p.depth > maxPartDepth {
		p.fail("has parts or tools nested more than %d levels deep", maxPartDepth)
	}
	return p.err == nil
}

func (p *parser) leave() { p.depth-- }
