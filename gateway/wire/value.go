package wire

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"iter"
	"slices"
)

// A value is the text of a JSON value, as a slice of its document. It is empty if it is absent.
//
// Its methods skip over what they do not need and build no tree. They do not validate: jsontext
// does that first wherever a result depends on it. On malformed text they stop early.
type value []byte

func trim(text []byte) value { return bytes.Trim(text, " \t\r\n") }

// kind returns the first byte of the value, or 'n' if it is absent.
func (v value) kind() byte {
	if len(v) == 0 {
		return 'n'
	}
	return v[0]
}

// null reports whether the value is null or absent.
func (v value) null() bool { return v.kind() == 'n' }

// empty reports whether the value is absent, null, false, or an empty string, array or object.
func (v value) empty() bool {
	switch v.kind() {
	case 'n', 'f':
		return true
	case '"':
		return len(v) <= 2
	case '[', '{':
		return v.next(1) >= len(v)-1
	}
	return false
}

// unquote returns the content of a string, or nil for another type.
func (v value) unquote() []byte {
	if len(v) < 2 || v[0] != '"' {
		return nil
	}
	if bytes.IndexByte(v, '\\') < 0 {
		return v[1 : len(v)-1]
	}
	text, _ := jsontext.AppendUnquote(nil, v) // malformed text yields what precedes the fault
	return text
}

func (v value) text() string { return string(v.unquote()) }

// next returns the index of the first byte from i on that is not white space or a separator.
func (v value) next(i int) int {
	for i < len(v) && (v[i] <= ' ' || v[i] == ',' || v[i] == ':') {
		i++
	}
	return i
}

// stringEnd returns the index after the string that starts at i.
func (v value) stringEnd(i int) int {
	for {
		n := bytes.IndexByte(v[i+1:], '"')
		if n < 0 {
			return len(v)
		}
		i += 1 + n
		escapes := 0
		for v[i-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			return i + 1
		}
	}
}

// skip returns the index after the value that starts at i.
func (v value) skip(i int) int {
	switch v[i] {
	case '"':
		return v.stringEnd(i)
	case '{', '[':
		for depth := 0; i < len(v); i++ {
			switch v[i] {
			case '"':
				i = v.stringEnd(i) - 1
			case '{', '[':
				depth++
			case '}', ']':
				if depth--; depth == 0 {
					return i + 1
				}
			}
		}
		return len(v)
	}
	for i++; i < len(v) && v[i] > ' ' && v[i] != ',' && v[i] != '}' && v[i] != ']'; {
		i++
	}
	return i
}

// child returns the first name or value at or after i in an array or object, and the index after
// it. It returns nil at the end.
func (x *index) child(v value, i int) (value, int) {
	if i = v.next(i); i >= len(v) || v[i] == '}' || v[i] == ']' {
		return nil, i
	}
	if n, _ := x.find(v[i:]); n > 0 {
		return v[i : i+n], i + n
	}
	end := v.skip(i)
	return v[i:end], end
}

// elements iterates over an array. Other types have no elements.
func (x *index) elements(v value) iter.Seq[value] {
	return func(yield func(value) bool) {
		if v.kind() != '[' {
			return
		}
		for element, i := x.child(v, 1); element != nil && yield(element); {
			element, i = x.child(v, i)
		}
	}
}

// pairs iterates over the quoted names and the values of an object. Other types have no pairs.
func (x *index) pairs(v value) iter.Seq2[value, value] {
	return func(yield func(name, member value) bool) {
		if v.kind() != '{' {
			return
		}
		for name, i := noIndex.child(v, 1); name != nil; name, i = noIndex.child(v, i) {
			var member value
			if member, i = x.child(v, i); member == nil || !yield(name, member) {
				return
			}
		}
	}
}

// get returns a member of an object.
func (x *index) get(v value, name string) value {
	for key, member := range x.pairs(v) {
		if string(key.unquote()) == name {
			return member
		}
	}
	return nil
}

// noIndex scans every value. The parser and the digest use the request's index for what can be long.
var noIndex *index

func (v value) elements() iter.Seq[value]      { return noIndex.elements(v) }
func (v value) pairs() iter.Seq2[value, value] { return noIndex.pairs(v) }
func (v value) get(name string) value          { return noIndex.get(v, name) }

func quote(s string) string {
	text, _ := jsontext.AppendQuote(nil, s) // invalid UTF-8 is replaced
	return string(text)
}

// A patch collects changes to a document and leaves all other bytes as they are. The values passed
// to its methods must be slices of doc, and changes must not overlap.
type patch struct {
	doc   []byte
	index *index // of doc; optional
	edits []edit
}

type edit struct {
	from, to int
	text     string
}

// offset returns the position of a value. Slices of one array end at the same capacity.
func (p *patch) offset(v value) int { return cap(p.doc) - cap(v) }

func (p *patch) replace(v value, text string) {
	if string(v) != text {
		p.edits = append(p.edits, edit{p.offset(v), p.offset(v) + len(v), text})
	}
}

// set replaces or appends a member. An empty object can get only one.
func (p *patch) set(object value, name, text string) {
	if old := p.index.get(object, name); old != nil {
		p.replace(old, text)
		return
	}
	text = quote(name) + ":" + text
	if !object.empty() {
		text = "," + text
	}
	p.replace(object[len(object)-1:len(object)-1], text)
}

// remove deletes a member and one comma. An object can lose only one member.
func (p *patch) remove(object value, name string) {
	previousEnd := 0
	for key, member := range p.index.pairs(object) {
		from, to := p.offset(key), p.offset(member)+len(member)
		if string(key.unquote()) != name {
			previousEnd = to
			continue
		}
		if previousEnd > 0 {
			from = previousEnd
		} else {
			to = value(p.doc).next(to)
		}
		p.edits = append(p.edits, edit{from: from, to: to})
		return
	}
}

// result returns the changed document, or doc itself if nothing changed.
func (p *patch) result() []byte { return p.resultIn(newBuffer) }

func newBuffer(size int) []byte { return make([]byte, 0, size) }

// resultIn is result with a function that returns an empty buffer of at least the given capacity.
func (p *patch) resultIn(buffer func(size int) []byte) []byte {
	if len(p.edits) == 0 {
		return p.doc
	}
	slices.SortStableFunc(p.edits, func(a, b edit) int { return cmp.Compare(a.from, b.from) })
	size, done := len(p.doc), 0
	for _, e := range p.edits {
		size += len(e.text)
	}
	out := buffer(size)
	for _, e := range p.edits {
		out = append(append(out, p.doc[done:e.from]...), e.text...)
		done = e.to
	}
	return append(out, p.doc[done:]...)
}
