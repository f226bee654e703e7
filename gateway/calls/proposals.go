package calls

import (
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// ProposalKey returns the key under which [LookupCount] finds the ID of the model call that
// proposed a tool call. Only settlements that name a conversation store it.
func ProposalKey(toolCall nhi.Digest) [16]byte { return [16]byte(toolCall[:]) }

// proposals returns a settlement's entries for the agent's cache of counts, which bounds their
// number. Other clients' tool calls need none, because their IDs alone find the decision.
func proposals(b *kind.CallSettleBody) []kind.TokenCount {
	if b.Conversation == (nhi.Digest{}) {
		return nil
	}
	entries := make([]kind.TokenCount, len(b.ToolCalls))
	for i, toolCall := range b.ToolCalls {
		entries[i] = kind.TokenCount{Key: ProposalKey(toolCall), Tokens: b.Call}
	}
	return entries
}
