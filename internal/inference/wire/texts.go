package wire

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/internal/lib/textfile"
)

const (
	maxTexts = 1 << 17
	// maxTextDepth bounds the time, because each level scans its content again.
	maxTextDepth = 16
	// minPayload is the shortest Base64 that counts as a file. A card number is valid Base64 too.
	minPayload = 64
)

// A textRule says how [Request.Texts] reads a member. One without a rule is text as a whole.
type textRule uint8

const (
	holdsText    textRule = iota + 1 // its strings are texts of their own
	holdsPayload                     // the same, but a string can be a file or encrypted reasoning
)

// textRules is keyed by foldName, and serves all APIs.
var textRules = table(map[textRule]string{
	holdsText: `audio content contents converse document file functionresponse generatecontentrequest guardcontent
		image inlinedata inputaudio inputtext instances instructions messages output parts reasoningcontent
		reasoningtext requests source summary system systeminstruction text texts thinking toolconfig toolresult
		tools video`,
	holdsPayload: `audiourl bytes data encryptedcontent filedata fileurl imageurl redactedcontent result signature
		thoughtsignature url videourl`,
})

// protocolWords are the roles and types that only frame a text.
var protocolWords = table(map[bool]string{true: "assistant developer input_text message model output_text system text tool user"})

// textFormats are Converse's document formats that are plain text.
var textFormats = table(map[bool]string{true: "csv html md txt"})

// Texts returns the distinct texts of a request for a guardrail. It leaves out only what it knows not
// to be text, so the names and values of unknown fields are included. Each text of a conversation is
// the same in every turn. The error says why a guardrail cannot read the request.
func (r *Request) Texts() ([]string, error) {
	if r.API == Embeddings {
		for input := range r.elements(r.get(r.root, "input")) {
			if input.kind() != '"' {
				return nil, errors.New("input has tokens; send text (in LangChain, set check_embedding_ctx_length=False)")
			}
		}
	}
	c := textCollector{index: r.index, seen: map[string]bool{"": true}}
	if c.object(r.root, 0, false); len(c.texts) > maxTexts {
		return nil, fmt.Errorf("it has more than %d different texts", maxTexts)
	}
	return c.texts, nil
}

type textCollector struct {
	*index
	texts []string
	seen  map[string]bool
}

func (c *textCollector) add(text []byte) {
	if text = bytes.ToValidUTF8(text, []byte("\uFFFD")); !c.seen[string(text)] && len(c.texts) <= maxTexts {
		s := string(text)
		c.texts, c.seen[s] = append(c.texts, s), true
	}
}

// object joins the members without a rule in one text, so that a detector sees a value beside its
// name. isText means that an enclosing object declares its file to be text.
func (c *textCollector) object(v value, depth int, isText bool) {
	type ruledMember struct {
		value
		rule textRule
	}
	var ruled []ruledMember
	var rest []byte
	var plain bool // a source of the type text has no Base64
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
			if plain = plain || member.text() == "text"; protocolWords[member.text()] {
				continue
			}
		}
		if kind := member.kind(); rule != 0 && depth < maxTextDepth && (kind == '"' || kind == '[' || kind == '{') {
			ruled = append(ruled, ruledMember{member, rule})
		} else if rule == 0 || kind != 'n' {
			rest = flatten(append(append(rest, key.unquote()...), ": "...), member, true)
		}
	}
	c.add(bytes.TrimSuffix(rest, []byte("\n")))
	for _, m := range ruled {
		c.value(m.value, depth+1, m.rule == holdsPayload && depth > 0 && !plain, isText)
	}
}

func (c *textCollector) value(v value, depth int, payload, isText bool) {
	switch {
	case v.kind() == '"':
		if text := v.unquote(); !payload || !c.file(text, isText) {
			c.add(appendText(nil, text))
		}
	case v.kind() == '{':
		c.object(v, depth, isText)
	case v.kind() == '[' && depth < maxTextDepth:
		for element := range c.elements(v) {
			c.value(element, depth+1, payload, isText)
		}
	default:
		c.add(bytes.TrimSuffix(flatten(nil, v, true), []byte("\n")))
	}
}

// file adds the content of Base64 or a data URL if it is text. It reports whether the string has
// nothing else that a guardrail could read.
func (c *textCollector) file(encoded []byte, isText bool) bool {
	text := string(encoded)
	if header, data, ok := strings.Cut(text, ","); ok && strings.HasPrefix(strings.ToLower(header), "data:") {
		c.add([]byte(header))
		if unescaped, err := url.PathUnescape(data); err == nil {
			data = unescaped
		}
		if !strings.HasSuffix(strings.ToLower(header), ";base64") {
			c.add([]byte(data))
			return true
		}
		text, isText = data, isText || declaresText(header[len("data:"):])
	}
	// Some decoders skip spaces. After an error, content has what precedes it.
	content, err := base64.RawStdEncoding.DecodeString(strings.ReplaceAll(standardBase64.Replace(text), " ", ""))
	if isText || err == nil && utf8.Valid(content) && !bytes.HasPrefix(content, []byte("%PDF-")) {
		// Without its zero bytes, UTF-16 that lacks a byte order mark is readable too.
		c.add(bytes.ReplaceAll(textfile.DecodeOrKeep(content), []byte{0}, nil))
	}
	return err == nil && len(text) >= minPayload && !strings.ContainsAny(text, " \r\n")
}

// declaresText reports whether a media type or a document format is one of text.
func declaresText(name string) bool {
	name, _, _ = strings.Cut(strings.ToLower(name), ";")
	return textFormats[name] || strings.HasPrefix(name, "text/") || strings.HasSuffix(name, "json") || strings.HasSuffix(name, "xml")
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
	if inner := trim(text); (inner.kind() == '{' || inner.kind() == '[') && bytes.IndexByte(inner, '\\') >= 0 {
		dst = flatten(append(dst, '\n'), inner, false)
	}
	return dst
}
