package wire

import "crypto/sha256"

// Conversation returns a text that all later turns of a conversation share, or "". It is the client's
// cache key, or else a digest of the messages up to the model's first answer. A first turn has no
// digest, because unrelated conversations often start alike.
func (r *Request) Conversation() string {
	if key := r.index.get(r.root, "prompt_cache_key"); key.kind() == '"' && !key.empty() {
		return key.text()
	}
	d := newDigest(r.index, Key{})
	for _, item := range r.items {
		if api := r.API.descriptor(); api.digestItem != nil { // it ignores cache markers, which move with each turn
			api.digestItem(d, item.text)
		} else {
			d.add(item.text)
		}
		d.endPiece()
		role, kind := r.index.get(item.text, "role").text(), r.index.get(item.text, "type").text()
		if role == "assistant" || role == "model" || kind == "function_call" {
			return string(d.hash.Sum(make([]byte, 0, sha256.Size)))
		}
	}
	return ""
}
