package wire

import (
	"bytes"
	"encoding/binary"
	"hash"
)

// A digest hashes a prompt without its cache markers, which clients move in every turn.
type digest struct {
	hash.Hash
	// skipped counts the bytes that were left out, because a template could print them.
	skipped uint64
	length  [binary.MaxVarintLen64]byte // scratch space for add
}

func (d *digest) add(text []byte) {
	d.Write(binary.AppendUvarint(d.length[:0], uint64(len(text))))
	d.Write(text)
}

// setting hashes a top-level field of OpenAI's or Anthropic's formats.
func (d *digest) setting(s setting) {
	if s.name == "system" || s.name == "tools" {
		d.content(s.value)
	} else {
		d.add(s.value)
	}
}

// element hashes a message, an item, a part or a tool. It skips markers only where the parser reads
// them as markers: in a tool's arguments, the same names are text.
func (d *digest) element(v value) {
	if v.kind() != '{' {
		d.add(v)
		return
	}
	d.add([]byte("{"))
	for key, member := range v.pairs() {
		switch name := key.unquote(); string(name) {
		case "cache_control", "prompt_cache_breakpoint":
			d.skipped += jsonSize(key) + jsonSize(member)
		case "content":
			d.add(key)
			d.content(member)
		default:
			d.add(key)
			d.add(member)
		}
	}
	d.add([]byte("}"))
}

// content hashes a string or a list of parts. Clients turn a string into one text part to give it a
// cache marker, so the two have the same digest.
func (d *digest) content(v value) {
	if v.kind() != '[' {
		d.add(v)
		return
	}
	first, end := v.child(1)
	if isPlainText(first) {
		if second, _ := v.child(end); second == nil && !isRequestMarker(first) {
			d.add(first.get("text"))
			d.skipped += jsonSize(first.get("cache_control"))
			return
		}
	}
	d.add([]byte("["))
	for part := first; part != nil; part, end = v.child(end) {
		if isRequestMarker(part) {
			d.skipped += jsonSize(part)
		} else {
			d.element(part)
		}
	}
	d.add([]byte("]"))
}

func isPlainText(part value) bool {
	for key := range part.pairs() {
		if name := key.text(); name != "type" && name != "text" && name != "cache_control" {
			return false
		}
	}
	return part.get("type").text() == "text" && part.get("text").kind() == '"'
}

// isRequestMarker reports whether a part is the line with which Claude Code starts its system
// prompt. That line can differ in every request, so it is bounded by its size and not hashed.
func isRequestMarker(part value) bool {
	return len(part) < 512 && isPlainText(part) && bytes.HasPrefix(part.get("text"), []byte(`"x-anthropic-billing-header:`))
}
