package wire

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"github.com/creto-systems/creto/internal/fips"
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
	gmac  cipher.AEAD // nil in the FIPS build and in FIPS 140-only mode, where the pieces themselves are hashed
	piece []byte
	// skipped counts the bytes that were left out, because a template could print them.
	skipped uint64
	nonce   [12]byte
	out     [sha256.Size]byte // scratch space
}

func newDigest(x *index, secret Key) *digest {
	var gmac cipher.AEAD
	if !fips.Enabled { // GCM with a fixed nonce is not approved
		block, _ := aes.NewCipher(secret[:]) // the size is valid
		gmac, _ = cipher.NewGCM(block)
	}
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
	if v.next(end) == len(v)-1 { // the only part
		if text, marker := d.plainText(first); text != nil && !d.isRequestMarker(first) {
			d.add(text)
			d.skipped += jsonSize(marker)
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

// plainText returns the text and the cache marker of a text part, or nil if it has anything else.
func (d *digest) plainText(part value) (text, marker value) {
	isText := false
	for key, member := range d.pairs(part) {
		switch name := key.unquote(); {
		case string(name) == "type" && string(member.unquote()) == "text":
			isText = true
		case string(name) == "text" && member.kind() == '"':
			text = member
		case string(name) == "cache_control":
			marker = member
		default:
			return nil, nil
		}
	}
	if !isText {
		return nil, nil
	}
	return text, marker
}

// isRequestMarker reports whether a part is the line with which Claude Code starts its system
// prompt. That line can differ in every request, so it is bounded by its size and not hashed.
func (d *digest) isRequestMarker(part value) bool {
	const start = `"x-anthropic-billing-header:`
	if len(part) >= 512 || !bytes.Contains(part, []byte(start[1:])) {
		return false
	}
	text, _ := d.plainText(part)
	return bytes.HasPrefix(text, []byte(start))
}
