package wire

import "slices"

// maxCarried is the most values of one kind that a [Carried] keeps.
const maxCarried = 16

// Carried has the parts of a response that a client sends back in a later request.
type Carried struct {
	// Reasoning has the signatures of thinking blocks, the data of redacted ones, and the encrypted
	// content of reasoning items.
	Reasoning []string
	// Compactions has the encrypted content of compaction items.
	Compactions []string
	// SealedID and ItemIDs are the IDs of the response and its output items as the client sees them.
	SealedID string
	ItemIDs  []string
	// Reduced means that the provider cleared or compacted the context.
	Reduced bool
}

func keepDistinct(list *[]string, text string) {
	if text != "" && len(*list) < maxCarried && !slices.Contains(*list, text) {
		*list = append(*list, text)
	}
}

// item reads an output item of the Responses API. Until it is done, its content can still change.
func (o *observer) item(v value, done bool) {
	o.output = true
	if id := o.seal(v.get("id")); done {
		keepDistinct(&o.carried.ItemIDs, id)
	}
	o.seal(v.get("approval_request_id"))
	if !done {
		return
	}
	itemType := v.get("type").text()
	if clientCalls[itemType] {
		o.propose(v.get("call_id"))
		o.keepCall(v)
	}
	switch itemType {
	case "reasoning":
		keepDistinct(&o.carried.Reasoning, v.get("encrypted_content").text())
	case "compaction", "compaction_summary":
		o.carried.Reduced = true
		keepDistinct(&o.carried.Compactions, v.get("encrypted_content").text())
	}
}

// startBlock reads a content block of the Messages API. In a stream, its signature follows in deltas.
func (o *observer) startBlock(v value) {
	o.endBlock()
	o.output = true
	switch v.get("type").text() {
	case "tool_use":
		o.propose(v.get("id"))
		o.keepCall(v)
	case "thinking":
		o.extendSignature(v)
	case "redacted_thinking":
		keepDistinct(&o.carried.Reasoning, v.get("data").text())
	case "compaction":
		o.carried.Reduced = true
	}
}

func (o *observer) extendSignature(v value) {
	if len(o.signature) < MaxEventSize {
		o.signature = append(o.signature, v.get("signature").unquote()...)
	}
}

func (o *observer) endBlock() {
	o.calls.open = false
	keepDistinct(&o.carried.Reasoning, string(o.signature))
	o.signature = o.signature[:0]
}

// contextEdits reads the context_management member of a Messages response or event.
func (o *observer) contextEdits(v value) {
	o.carried.Reduced = o.carried.Reduced || !v.get("applied_edits").empty()
}
