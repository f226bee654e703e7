package wire

import (
	"encoding/base64"
	"strings"
)

// anyMedia are the features of content whose size and modality are unknown.
const anyMedia = fillsWindow | imageInput | audioInput

// gemini reads a generateContent or countTokens request.
func (p *parser) gemini(root value) {
	if p.route.JSONArray && p.Stream && !p.API.Counts() {
		p.err = invalid("alt", "the gateway streams only server-sent events; add ?alt=sse to the URL")
		return
	}
	const whole = "the request body"
	p.field = whole
	if nested := root.protoField("generateContentRequest"); p.API.Counts() && !nested.null() {
		// Only the nested request is sent, so the other fields need only valid names.
		for range p.protoFields(root) {
		}
		root = nested
	}
	for name, v := range p.protoFields(root) {
		p.field = name
		if p.geminiField(name, v) {
			p.settings = append(p.settings, setting{name, v})
		}
		p.field = whole
	}
	if p.err != nil && p.err.Param == whole {
		p.err.Param = ""
	}
	if p.field = "contents"; root.protoField("contents").null() {
		p.fail("is required")
	}
}

// geminiField reads a top-level field, and reports whether it is a setting of the prompt.
func (p *parser) geminiField(name string, v value) (isSetting bool) {
	switch name {
	case "cacheControl", "labels", "model", "modelArmorConfig", "safetySettings", "store":
		return false
	case "contents":
		for turn := range v.repeated() {
			p.conversationItem(turn, p.geminiContent)
		}
		return false
	case "generationConfig":
		p.generationConfig(v)
		return false
	case "serviceTier":
		p.tier = strings.ToLower(p.name(v))
		return false
	case "systemInstruction":
		p.geminiContent(v)
	case "tools":
		p.size += jsonSize(v)
		for tool := range v.repeated() {
			p.geminiTool(tool)
		}
	case "toolConfig":
		p.size += jsonSize(v)
	case "continuationToken": // it stands for the output so far
		p.features |= anyMedia
	case "cachedContent": // all agents share the account's caches
		if !v.empty() {
			p.features |= anyMedia | remoteContent
			p.addUnbounded("", name)
		}
	case "outputConfig": // it writes to storage with the gateway's credentials
		p.addUnbounded("", name)
	default:
		p.geminiUnknown("", name, v)
	}
	return true
}

// geminiUnknown records a field without a rule. A name that has a meaning elsewhere in the request is
// never forwarded as unknown.
func (p *parser) geminiUnknown(prefix, name string, v value) {
	p.size += uint64(len(name)) + jsonSize(v)
	p.addUnknown(prefix, name, geminiNames[name] == "")
}

func (p *parser) generationConfig(config value) {
	for name, v := range p.protoFields(config) {
		switch name {
		case "enableEnhancedCivicAnswers", "frequencyPenalty", "logprobs", "presencePenalty", "responseLogprobs",
			"seed", "stopSequences", "temperature", "topK", "topP":
			continue
		case "maxOutputTokens":
			p.limit = p.protoCount(name, v, maxOutput)
			continue
		case "candidateCount":
			p.choices = p.protoCount(name, v, maxChoices)
			continue
		case "audioTimestamp", "audioTranscriptionConfig", "enableAffectiveDialog", "imageConfig", "mediaResolution",
			"responseJsonSchema", "responseMimeType", "responseSchema", "translationConfig":
			p.size += jsonSize(v)
		case "speechConfig":
			p.size += jsonSize(v)
			p.features |= audioOutput
		case "thinkingConfig":
			p.size += jsonSize(v)
			for option, budget := range p.protoFields(v) {
				if option == "thinkingBudget" {
					p.thinkingBudget, _ = protoNumber(budget) // -1 leaves it to the model
				}
			}
		case "responseModalities":
			p.responseModalities(v)
		case "responseFormat":
			p.responseFormat(v)
		case "modelConfig", "routingConfig": // they choose another model
			p.addUnbounded("generationConfig.", name)
		default:
			p.geminiUnknown("generationConfig.", name, v)
		}
		p.settings = append(p.settings, setting{"generationConfig." + name, v})
	}
}

// responseModalities leaves images and video unbounded: each has a fixed number of tokens, and Google
// does not say that the output limit applies to them.
func (p *parser) responseModalities(list value) {
	for modality := range list.repeated() {
		switch name := strings.ToUpper(word(modality)); name {
		case "MODALITY_UNSPECIFIED":
		case "TEXT":
			p.namesModalities = true
		case "AUDIO":
			p.namesModalities = true
			p.features |= audioOutput
		default: // an enum can also be a number
			if name != "IMAGE" {
				p.features |= audioOutput
			}
			p.addUnbounded("responseModalities.", name)
		}
	}
}

// responseFormat admits the formats of text.
func (p *parser) responseFormat(formats value) {
	p.size += jsonSize(formats)
	for format := range formats.repeated() {
		for name := range p.protoFields(format) {
			if name != "text" {
				p.features |= audioOutput
				p.addUnbounded("generationConfig.", "responseFormat")
			}
		}
	}
}

// geminiTool reads one entry of tools, which can enable several.
func (p *parser) geminiTool(tool value) {
	for name, v := range p.protoFields(tool) {
		switch name {
		case "functionDeclarations":
			for range v.repeated() {
				p.size += toolOverhead
			}
		case "computerUse":
			p.size += toolsetSize
		case "googleSearch", "googleSearchRetrieval":
			p.addEstimable("tools.", name, asSearch)
		default: // Google runs every other tool, and can charge for it
			p.features |= imageInput | audioInput
			p.addUnbounded("tools.", name)
		}
	}
}

// geminiContent reads one turn, or the system instruction.
func (p *parser) geminiContent(turn value) {
	p.size += messageOverhead
	for name, v := range p.protoFields(turn) {
		switch name {
		case "role":
			p.size += jsonSize(v)
		case "parts":
			p.geminiParts(v)
		default:
			p.geminiUnknown("contents.", name, v)
		}
	}
}

func (p *parser) geminiParts(parts value) {
	defer p.leave()
	if !p.enter() {
		return
	}
	for part := range parts.repeated() {
		p.size += partOverhead
		for name, v := range p.protoFields(part) {
			p.geminiPartField(name, v)
		}
	}
}

func (p *parser) geminiPartField(name string, v value) {
	switch name {
	case "thought":
	case "text":
		if v.kind() != '"' {
			p.fail("has a value of the wrong type: expected text to be a string")
		}
		p.size += p.textSize(v)
	case "thoughtSignature":
		p.thoughtSignature(v)
	case "inlineData":
		p.inlineData(v)
	case "fileData": // Google reads the file with the gateway's credentials, which all agents share
		p.features |= anyMedia | remoteContent | urlSource
		p.addUnbounded("", name)
	case "functionResponse":
		p.size += toolOverhead
		for field, member := range p.protoFields(v) {
			if field == "parts" {
				p.geminiParts(member)
			} else {
				p.size += uint64(len(field)) + jsonSize(member)
			}
		}
	case "functionCall":
		p.size += toolOverhead + jsonSize(v)
	case "audioMetadata", "audioTranscription", "codeExecutionResult", "documentMetadata", "executableCode",
		"imageMetadata", "partMetadata", "speechMetadata", "spreadsheetMetadata", "videoMetadata":
		p.size += jsonSize(v)
	case "toolCall", "toolResponse": // Google restores the results of its own tools
		p.features |= audioInput
		p.searchHistory(v)
	case "mediaResolution":
		for option := range p.protoFields(v) {
			if option == "numTokens" {
				p.features |= fillsWindow
			}
		}
	case "mediaProcessing": // otherwise the model can read a video many times
		if mode := strings.ToUpper(word(v)); mode != "STATIC" && mode != "MEDIA_PROCESSING_UNSPECIFIED" {
			p.addUnbounded("parts.", name)
		}
	default:
		p.features |= anyMedia
		p.geminiUnknown("parts.", name, v)
	}
}

// inlineData reads an image, a clip or a document. Only an image has a known size in tokens.
func (p *parser) inlineData(blob value) {
	var mimeType string
	for name, v := range p.protoFields(blob) {
		if name == "mimeType" {
			mimeType = strings.ToLower(v.text())
		} else if name != "data" {
			p.size += jsonSize(v)
		}
	}
	switch mimeType {
	case "image/heic", "image/heif", "image/jpeg", "image/png", "image/webp":
		p.images++
		p.features |= imageInput
	case "application/pdf", "text/plain":
		p.features |= fillsWindow | imageInput
	default:
		p.features |= anyMedia
	}
}

// placeholderSignatures stand for no thoughts. Clients put them on function calls that no Gemini model
// made, either as they are or in base64.
var placeholderSignatures = func() map[string]bool {
	set := map[string]bool{"": true}
	for _, text := range []string{"skip_thought_signature_validator", "context_engineering_is_the_way_to_go"} {
		set[standardBase64.Replace(text)], set[base64.RawStdEncoding.EncodeToString([]byte(text))] = true, true
	}
	return set
}()

// thoughtSignature reads the encrypted thoughts of an earlier response, which count as input.
func (p *parser) thoughtSignature(v value) {
	if v.kind() != '"' {
		p.fail("has a value of the wrong type: expected thoughtSignature to be a string")
	} else if text := protoBytes(v); !placeholderSignatures[text] {
		p.addOpaque(encryptedOutput, value(quote(text)))
	}
}
