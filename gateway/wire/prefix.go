package wire

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"github.com/creto-systems/creto/meter/kind"
)

// Limits on the keys of one request.
const (
	maxPrefixKeys = 128 // the longest prefixes
	maxOpaqueKeys = 896 // the latest opaque values
	// minCountedSize is the size in bytes below which a prompt's count is not worth keeping.
	minCountedSize = 4096
	// maxBytesPerToken detects servers that leave cached or truncated text out of their count.
	maxBytesPerToken = 16
)

// A Key identifies content whose tokens a provider has counted. It is a keyed digest, so it reveals
// nothing about the content.
type Key = [16]byte

// History finds what a provider has already counted of one request. A turn's prompt is an earlier
// prompt followed by new items, so the earlier count bounds that prefix, whatever it contains.
type History struct {
	request  *Request
	mac      hash.Hash
	scope    [sha256.Size]byte
	prefixes []Key  // of the longest prefixes; the last one is the whole prompt
	skipped  uint64 // bytes that the digests leave out
	counts   map[Key]uint64
	opaque   map[opaqueID]Key // computed so far
	scratch  []byte
}

// An opaqueID identifies an opaque value by its address.
type opaqueID struct {
	class opaqueClass
	start *byte
}

// History returns the request's history. The secret must be the same on all replicas. The scope
// must name everything outside the body that can change a count, and the agent.
func (r *Request) History(secret []byte, scope ...string) *History {
	h := &History{request: r, mac: hmac.New(sha256.New, secret), opaque: map[opaqueID]Key{}}
	for _, s := range scope {
		h.scratch = appendField(h.scratch, []byte(s))
	}
	h.scope = sha256.Sum256(h.scratch)
	if len(r.inputs) > 0 || r.API.Counts() || r.size < minCountedSize && !r.has(fillsWindow|hasOpaque|imageInput) {
		return h
	}
	api, d := r.API.descriptor(), newDigest(r.index, h.key(digestSecret, nil))
	for _, s := range r.settings {
		if d.add([]byte(s.name)); api.digestSetting != nil {
			api.digestSetting(d, s)
		} else {
			d.add(s.value)
		}
	}
	for i, item := range r.items {
		if api.digestItem != nil {
			api.digestItem(d, item.text)
		} else {
			d.add(item.text)
		}
		if d.endPiece(); len(r.items)-i <= maxPrefixKeys {
			h.prefixes = append(h.prefixes, h.key(promptPrefix, d.hash.Sum(d.out[:0])))
		}
	}
	h.skipped = d.skipped
	return h
}

func (h *History) key(class opaqueClass, content []byte) Key {
	head := appendField(appendField(h.scratch[:0], h.scope[:]), []byte{byte(class)})
	// These settings decide what a stored conversation keeps of earlier reasoning and images.
	for _, s := range h.request.settings {
		if class == storedResponse && (s.name == "reasoning" || s.name == "thinking" || s.name == "context_management" || s.name == "image") {
			head = appendField(head, s.value)
		}
	}
	h.mac.Reset()
	h.mac.Write(binary.AppendUvarint(head, uint64(len(content))))
	h.mac.Write(content)
	h.scratch = h.mac.Sum(head[:0])
	return Key(h.scratch)
}

// opaqueKey hashes a value only once, although every quote needs its key.
func (h *History) opaqueKey(o opaque) Key {
	id := opaqueID{o.class, &o.text[0]}
	key, ok := h.opaque[id]
	if !ok {
		key = h.key(o.class, o.text.unquote())
		h.opaque[id] = key
	}
	return key
}

// Keys returns the keys whose counts could tighten the request's bounds.
func (h *History) Keys() []Key {
	r := h.request
	var keys []Key
	addOpaque := func(e *extent) {
		for _, o := range e.opaque[:min(len(e.opaque), maxOpaqueKeys-len(keys))] {
			keys = append(keys, h.opaqueKey(o))
		}
	}
	addOpaque(&r.fixed)
	for i := len(r.items) - 1; i >= 0; i-- {
		addOpaque(&r.items[i])
	}
	return append(keys, h.prefixes...)
}

// SetCounts gives the history the counts of some keys. Zero means that a count is unknown.
func (h *History) SetCounts(keys []Key, counts []uint64) {
	h.counts = map[Key]uint64{}
	for i, n := range counts[:min(len(counts), len(keys))] {
		if n > 0 {
			h.counts[keys[i]] = n
		}
	}
}

// Counts returns what later requests can reuse from a response's usage.
func (h *History) Counts(res Result) []kind.TokenCount {
	r := h.request
	if res.Call == nil || len(r.inputs) > 0 {
		return nil
	}
	t := res.Call.Tokens
	total := t.Sum()
	output := t.Output + t.Reasoning + t.AudioOutput + t.ImageOutput + t.VideoOutput
	var counts []kind.TokenCount
	record := func(class opaqueClass, tokens uint64, values ...string) {
		for _, v := range values {
			counts = append(counts, kind.TokenCount{Key: h.key(class, []byte(v)), Tokens: tokens})
		}
	}
	if !res.Reduced && !r.API.descriptor().compacts && !r.has(truncates) && (total-output)*maxBytesPerToken >= r.conversationSize() {
		if len(h.prefixes) > 0 {
			counts = append(counts, kind.TokenCount{Key: h.prefixes[len(h.prefixes)-1], Tokens: total - output})
		}
		if res.SealedID != "" && !r.has(remoteContent|notStored) && (r.API.descriptor().storesResponses || r.has(sealsMessageID)) {
			record(storedResponse, total, res.SealedID)
		}
	}
	// A compaction can repeat its input, and the output of a server tool was counted as input.
	total += res.Unbilled
	record(encryptedOutput, total, res.Compactions...)
	if res.Call.WebSearches > 0 || len(r.unbounded) > 0 || len(res.Compactions) > 0 {
		output = total
	}
	record(encryptedOutput, max(output, 1), res.Reasoning...)
	if !r.has(notStored) {
		record(storedOutput, max(output, 1), res.ItemIDs...)
	}
	return counts[:min(len(counts), kind.MaxTokenCounts)]
}

func (r *Request) conversationSize() (size uint64) {
	for i := range r.items {
		size += r.items[i].size
	}
	return size
}

// promptBound returns the smallest bound on the prompt that is known to hold, or unknownSize.
func (r *Request) promptBound(l Limits) uint64 {
	h := l.History
	// A count does not cover content behind a URL, because that content can change.
	sizes, remote := make([]uint64, len(r.items)), uint64(0)
	fixed := r.extentBound(&r.fixed, l)
	if r.fixed.features&remoteContent != 0 {
		remote = fixed
	}
	for i := range r.items {
		if sizes[i] = r.extentBound(&r.items[i], l); r.items[i].features&remoteContent != 0 {
			remote = add(remote, sizes[i])
		}
	}
	best, tail, reusable := uint64(unknownSize), uint64(0), h != nil
	for i := len(r.items) - 1; i >= 0; i-- {
		if back := len(r.items) - i; reusable && back <= len(h.prefixes) {
			if count, ok := h.counts[h.prefixes[len(h.prefixes)-back]]; ok {
				// The digest ignores whether text is a string or a single part.
				best = min(best, add(add(count, tail), add(remote, h.skipped+uint64(i+1)*partOverhead)))
			}
		}
		tail, reusable = add(tail, sizes[i]), reusable && r.items[i].features&changesContext == 0
	}
	return add(min(best, add(fixed, tail)), l.TemplateOverhead)
}
