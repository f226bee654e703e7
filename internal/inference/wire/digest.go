package wire

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"hash"
)

const pieceSize = 4 << 10

// A digest hashes a prompt without its cache markers, which clients move in every turn.
//
// SHA-256 is slow on many processors, so the digest reduces each piece of its input to a GMAC tag and
// hashes only the tags. With a fixed nonce, GMAC is a universal hash: two pieces that were chosen
// without the key have the same tag with a probability below 2^-119. A tag would reveal the key, so
// tags and their hash must only ever leave this type through History's HMAC.
type digest struct {
	*index
	hash  hash.Hash
	gmac  cipher.AEAD // nil in FIPS 140-only mode, where the pieces themselves are hashed
	piece []byte
	// skipped counts the bytes that were left out, because a template could print them.
	skipped uint64
	nonce   [12]byte
	out     [sha256.Size]byte // scratch space
}

func newDigest(x *index, secret Key) *digest {
	block, _ := aes.NewCipher(secret[:]) // the size is valid
	gmac, _ := cipher.NewGCM(block)
	return &digest{index: x, hash: sha256.New(), gmac: gmac, piece: make([]byte, 0, pieceSize+binary.MaxVarintLen64)}
}

// appendField appends text with its length.
func appendField(dst, text []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

func (d *digest) add(text []byte) {
	d.piece = binary.AppendUvarint(d.piece, uint64(len(text)))
	for len(d.piece)+len(text) > pieceSize {
		n := max(pieceSize-len(d.piece), 0)
		d.piece, text = append(d.piece, text[:n]...), text[n:]
		d.endPiece()
	}
	d.piece = append(d.piece, text...)
}

func (d *digest) endPiece() {
	if d.gmac == nil {
		d.hash.Write(d.piece)
	} else {
		d.hash.Write(d.gmac.Seal(d.out[:0], d.nonce[:], nil, d.piece))
	}
	d.piece = d.piece[:0]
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
	for key, member := range d.pairs(v) {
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
	first, end := d.child(v, 1)
	if d.isPlainText(first) {
		if second, _ := d.child(v, end); second == nil && !d.isRequestMarker(first) {
			d.add(d.get(first, "text"))
			d.skipped += jsonSize(d.get(first, "cache_control"))
			return
		}
	}
	d.add([]byte("["))
	for part := first; part != nil; part, end = d.child(v, end) {
		if d.isRequestMarker(part) {
			d.skipped += jsonSize(part)
		} else {
			d.element(part)
		}
	}
	d.add([]byte("]"))
}

func (d *digest) isPlainText(part value) bool {
	for key := range d.pairs(part) {
		if name := string(key.unquote()); name != "type" && name != "text" && name != "cache_control" {
			return false
		}
	}
	return d.get(part, "type").text() == "text" && d.get(part, "text").kind() == '"'
}

// isRequestMarker reports whether a part is the line with which Claude Code starts its system
// prompt. That line can differ in every request, so it is bounded by its size and not hashed.
func (d *digest) isRequestMarker(part value) bool {
	return len(part) < 512 && d.isPlainText(part) && bytes.HasPrefix(d.get(part, "text"), []byte(`"x-anthropic-billing-header:`))
}
