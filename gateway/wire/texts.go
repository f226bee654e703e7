package wire

import (
	"bytes"
	"encoding/json/jsontext"
)

// maxTextDepth bounds the time, because each level scans its content again.
const maxTextDepth = 16

// A textRule says how [Request.Content] reads a member. One without a rule is text as a whole.
type textRule uint8

const (
	holdsText      textRule = iota + 1 // its strings are texts of their own
	holdsPayload                       // the same, but a string can be a file
	holdsReasoning                     // the same, but a string can be reasoning that the provider encrypted
)

// textRules is keyed by foldName, and serves all APIs.
var textRules = table(map[textRule]string{
	holdsText: `additionalmodelrequestfields audio content contents converse document file functionresponse functions
		generatecontentrequest guardcontent image inlinedata inputaudio inputtext instances instructions messages
		output parts reasoningcontent reasoningtext requests source summary system systeminstruction text texts
		thinking toolconfig toolresult tools video`,
	holdsPayload:   `audiourl bytes data filedata fileurl imageurl result url videourl`,
	holdsReasoning: `encryptedcontent redactedcontent signature thoughtsignature`,
})

// protocolWords are the roles and types that only frame a text.
var protocolWords = table(map[bool]string{true: "assistant developer input_text message model output_text system text tool user"})

// quoteBytes returns text as a JSON string. It replaces invalid UTF-8.
func quoteBytes(text []byte) value {
	quoted, _ := jsontext.AppendQuote(make([]byte, 0, len(text)+len(text)/16+2), text)
	return quoted
}

func (c *collector) addText(text []byte) {
	if len(text) > 0 {
		c.add(FieldTexts, quoteBytes(text))
	}
}

// A ruledMember is a member of an object that has a [textRule].
type ruledMember struct {
	value
	key    value
	name   string // by foldName
	rule   textRule
	isText bool // its object, or an enclosing one, declares its file to be text
}

// members returns the members of an object that have a rule. It joins the others in one text, so that
// a detector sees a value beside its name.
func (c *collector) members(v value, depth int, isText bool) (ruled []ruledMember) {
	var rest []byte
	var objectType string
	for key, member := range c.pairs(v) {
		name := foldName(key.text())
		rule := textRules[name]
		switch name {
		case "input": // a nested one has the arguments of a tool call
			if depth == 0 {
				rule = holdsText
			}
		case "format", "mediatype", "mimetype":
			isText = isText || declaresText(member.text())
		case "role", "type":
			if name == "type" {
				objectType = member.text()
			}
			if protocolWords[member.text()] {
				continue
			}
		}
		kind := member.kind()
		if rule != 0 && depth < maxTextDepth && len(ruled) < len(textRules) && (kind == '"' || kind == '[' || kind == '{') {
			ruled = append(ruled, ruledMember{value: member, key: key, name: name, rule: rule})
		} else if rule == 0 || kind != 'n' {
			rest = flatten(append(append(rest, key.unquote()...), ": "...), member, true)
		}
	}
	c.addText(bytes.TrimSuffix(rest, []byte("\n")))
	for i := range ruled {
		m := &ruled[i]
		switch m.isText = isText; {
		case objectType == "text": // such a source has no Base64
			m.rule = holdsText
		case objectType == "redacted_thinking" && m.name == "data":
			m.rule = holdsReasoning
		}
	}
	return ruled
}

// value adds the texts and files in v.
func (c *collector) value(v value, depth int, rule textRule, isText bool) {
	switch {
	case c.full():
	case v.kind() == '"':
		if rule != holdsText && c.file(v, rule, isText) {
			return
		}
		text := v.unquote()
		if hasEscapedJSON(text) {
			text = appendText(nil, text)
		}
		c.addText(text)
	case v.kind() == '{':
		for _, m := range c.members(v, depth, isText) {
			c.value(m.value, depth+1, m.rule, m.isText)
		}
	case v.kind() == '[' && depth < maxTextDepth:
		for element := range c.elements(v) {
			c.value(element, depth+1, rule, isText)
		}
	default:
		c.addText(bytes.TrimSuffix(flatten(nil, v, true), []byte("\n")))
	}
}

// flatten appends the names and values in JSON without their quotes and escapes, one value to a line.
// If nested is set, it reads JSON inside strings too.
func flatten(dst []byte, v value, nested bool) []byte {
	for i := v.next(0); i < len(v); i = v.next(i) {
		if bytes.IndexByte([]byte("{}[]"), v[i]) >= 0 {
			i++
			continue
		}
		token := v[i:v.skip(i)]
		switch i += len(token); {
		case token.kind() != '"':
			dst = append(dst, token...)
		case nested:
			dst = appendText(dst, token.unquote())
		default:
			dst = append(dst, token.unquote()...)
		}
		if bytes.IndexByte(v[i:v.next(i)], ':') >= 0 {
			dst = append(dst, ": "...)
		} else {
			dst = append(dst, '\n')
		}
	}
	return dst
}

// appendText appends a string. If it is JSON with escapes, as the arguments of OpenAI's tool calls
// are, the decoded form follows: a detector finds no word boundary between \n and a number.
func appendText(dst, text []byte) []byte {
	dst = append(dst, text...)
	if hasEscapedJSON(text) {
		dst = flatten(append(dst, '\n'), trim(text), false)
	}
	return dst
}

func hasEscapedJSON(text []byte) bool {
	inner := trim(text)
	return (inner.kind() == '{' || inner.kind() == '[') && bytes.IndexByte(inner, '\\') >= 0
}
