package wire

import (
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Google's APIs read JSON as protocol buffers. A field has a camelCase and a snake_case name, a
// number can be a string, and a list of one element can be that element.

// geminiNames maps both spellings of each name that the parser reads to the camelCase one.
// geminiFolded does the same for the name without case and underscores.
var geminiNames, geminiFolded = spellings(`args audioMetadata audioTimestamp audioTranscription
	audioTranscriptionConfig cacheControl cachedContent candidateCount codeExecution codeExecutionResult
	computerUse contents continuationToken documentMetadata enableAffectiveDialog
	enableEnhancedCivicAnswers enterpriseWebSearch exaAiSearch executableCode fileData fileSearch
	frequencyPenalty functionCall functionDeclarations functionResponse generateContentRequest
	generationConfig googleMaps googleSearch googleSearchRetrieval id imageConfig imageMetadata inlineData
	instances labels logprobs maxOutputTokens mcpServers mediaProcessing mediaResolution mimeType model
	modelArmorConfig modelConfig name numTokens outputConfig parallelAiSearch partMetadata parts
	presencePenalty response responseFormat responseJsonSchema responseLogprobs responseMimeType
	responseModalities responseSchema retrieval role routingConfig safetySettings seed serviceTier
	speechConfig speechMetadata spreadsheetMetadata stopSequences store systemInstruction temperature text
	thinkingBudget thinkingConfig thought thoughtSignature toolCall toolConfig toolResponse tools topK topP
	translationConfig urlContext videoMetadata includeServerSideToolInvocations`)

func spellings(list string) (exact, folded map[string]string) {
	exact, folded = map[string]string{}, map[string]string{}
	for name := range strings.FieldsSeq(list) {
		exact[name], exact[snakeCase(name)], folded[foldName(name)] = name, name, name
	}
	return exact, folded
}

func snakeCase(name string) string {
	var out []byte
	for _, c := range []byte(name) {
		if 'A' <= c && c <= 'Z' {
			out, c = append(out, '_'), c+'a'-'A'
		}
		out = append(out, c)
	}
	return string(out)
}

func foldName(name string) string {
	return strings.ToLower(strings.ToUpper(strings.ReplaceAll(name, "_", "")))
}

// protoFields iterates over the members of an object that are not null, by their camelCase names. It
// refuses a field that is given in both spellings, or in a third one.
func (p *parser) protoFields(v value) iter.Seq2[string, value] {
	return func(yield func(string, value) bool) {
		if v.kind() != '{' {
			p.fail("has a value of the wrong type: expected an object")
		}
		seen := make([]string, 0, 8)
		for key, member := range p.pairs(v) {
			name, known := geminiNames[string(key.unquote())]
			switch {
			case !known:
				if name = key.text(); geminiFolded[foldName(name)] != "" {
					p.fail("has a key that must be written %q", geminiFolded[foldName(name)])
				}
			case slices.Contains(seen, name):
				p.fail("has both %s and %s; send only one", name, snakeCase(name))
			default:
				seen = append(seen, name)
			}
			if p.err != nil || !member.null() && !yield(name, member) {
				return
			}
		}
	}
}

// protoMember returns the name as it is written and the value of a field in geminiNames. If the field
// is absent, the name is the camelCase one.
func (v value) protoMember(name string) (string, value) {
	for key, member := range v.pairs() {
		if geminiNames[string(key.unquote())] == name {
			return key.text(), member
		}
	}
	return name, nil
}

// protoField returns a field in geminiNames.
func (v value) protoField(name string) value {
	_, member := v.protoMember(name)
	return member
}

// repeated iterates over a list, or yields a single value.
func (v value) repeated() iter.Seq[value] {
	if v.kind() == '[' || v.null() {
		return v.elements()
	}
	return func(yield func(value) bool) { yield(v) }
}

// protoNumber reads a whole number from 0 to maxOutput in any of its forms: 100, "100", 100.0 or 1e2.
func protoNumber(v value) (uint64, bool) {
	if v.kind() == '"' {
		v = v.unquote()
	}
	if !isToken(v) || !wellFormed(v) { // ParseFloat also reads forms that JSON does not have
		return 0, false
	}
	n, err := strconv.ParseFloat(string(v), 64)
	if err != nil || n != math.Trunc(n) || n > maxOutput {
		return 0, false
	}
	return uint64(n), true
}

// protoCount refuses zero, which a server can read as "no limit".
func (p *parser) protoCount(name string, v value, limit uint64) uint64 {
	n, _ := protoNumber(v)
	if n == 0 || n > limit {
		p.fail("needs %s to be a whole number from 1 to %d", name, limit)
	}
	return n
}

var standardBase64 = strings.NewReplacer("-", "+", "_", "/", "=", "")

// protoBytes returns base64 text in one form. Google sends the standard alphabet, and its Python SDK
// sends the same bytes back in the URL-safe one.
func protoBytes(v value) string { return standardBase64.Replace(v.text()) }
