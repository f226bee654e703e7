package webauthn

import (
	"encoding/base64"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Limits of client data that is parsed as JSON.
const (
	maxClientData = 4096
	maxNesting    = 8
)

// checkClientJSON is checkClientData for members in any order and spelling.
func (c *Credential) checkClientJSON(data string, challenge []byte) error {
	members, ok := parseClientData(data)
	_, framed := members["topOrigin"]
	cross, hasCross := members["crossOrigin"]
	switch {
	case !ok || members["type"] != jsonValue{"webauthn.get", true} || !members["challenge"].isString || !members["origin"].isString:
		return ErrMalformed
	case members["challenge"].text != base64.RawURLEncoding.EncodeToString(challenge):
		return ErrChallenge
	case !c.matchesOrigin(members["origin"].text) || framed || hasCross && cross != jsonValue{"false", false}:
		return ErrOrigin
	}
	return nil
}

// jsonValue is a decoded string, or the text of a number or literal. It is zero for an array or object.
type jsonValue struct {
	text     string
	isString bool
}

// parseClientData returns the members of a JSON object (RFC 8259). It refuses duplicate names and
// invalid UTF-8. It does not use encoding/json, whose results may change with the Go release.
func parseClientData(data string) (map[string]jsonValue, bool) {
	p := &jsonParser{rest: data}
	if len(data) > maxClientData || !utf8.ValidString(data) || !p.take("{") {
		return nil, false
	}
	members, ok := p.object(1)
	p.skipSpace()
	return members, ok && p.rest == ""
}

type jsonParser struct{ rest string }

func (p *jsonParser) skipSpace() { p.rest = strings.TrimLeft(p.rest, " \t\r\n") }

// take consumes a token if it is next.
func (p *jsonParser) take(token string) (ok bool) {
	p.skipSpace()
	p.rest, ok = strings.CutPrefix(p.rest, token)
	return ok
}

// list reads items separated by commas, and the closing token.
func (p *jsonParser) list(closing string, item func() bool) bool {
	if p.take(closing) {
		return true
	}
	for item() {
		if !p.take(",") {
			return p.take(closing)
		}
	}
	return false
}

// object reads an object after its opening brace.
func (p *jsonParser) object(depth int) (map[string]jsonValue, bool) {
	members := make(map[string]jsonValue)
	return members, p.list("}", func() bool {
		if !p.take(`"`) {
			return false
		}
		name, ok := p.text()
		if _, duplicate := members[name]; !ok || duplicate || !p.take(":") {
			return false
		}
		members[name], ok = p.value(depth)
		return ok
	})
}

func (p *jsonParser) value(depth int) (v jsonValue, ok bool) {
	switch {
	case depth > maxNesting:
		return v, false
	case p.take(`"`):
		text, ok := p.text()
		return jsonValue{text, true}, ok
	case p.take("{"):
		_, ok = p.object(depth + 1)
		return v, ok
	case p.take("["):
		return v, p.list("]", func() bool { _, ok := p.value(depth + 1); return ok })
	}
	start := p.rest
	ok = p.take("true") || p.take("false") || p.take("null") || p.number()
	return jsonValue{text: start[:len(start)-len(p.rest)]}, ok
}

// skip consumes the next byte if it is in a set.
func (p *jsonParser) skip(set string) bool {
	if p.rest == "" || strings.IndexByte(set, p.rest[0]) < 0 {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

func (p *jsonParser) digits() bool {
	before := len(p.rest)
	p.rest = strings.TrimLeft(p.rest, "0123456789")
	return len(p.rest) < before
}

func (p *jsonParser) number() bool {
	p.skip("-")
	if !p.skip("0") && !p.digits() || p.skip(".") && !p.digits() {
		return false
	}
	if p.skip("eE") {
		p.skip("+-")
		return p.digits()
	}
	return true
}

// text reads a string after its opening quote. Each escaped surrogate becomes U+FFFD, which is
// harmless because only ASCII values are compared.
func (p *jsonParser) text() (string, bool) {
	const escapes, escaped = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	var out []byte
	for p.rest != "" && p.rest[0] >= ' ' {
		c := p.rest[0]
		p.rest = p.rest[1:]
		switch {
		case c == '"':
			return string(out), true
		case c != '\\':
			out = append(out, c)
		case len(p.rest) >= 5 && p.rest[0] == 'u':
			code, err := strconv.ParseUint(p.rest[1:5], 16, 16)
			if err != nil {
				return "", false
			}
			out, p.rest = utf8.AppendRune(out, rune(code)), p.rest[5:]
		case p.rest != "" && strings.IndexByte(escapes, p.rest[0]) >= 0:
			out, p.rest = append(out, escaped[strings.IndexByte(escapes, p.rest[0])]), p.rest[1:]
		default:
			return "", false
		}
	}
	return "", false
}
