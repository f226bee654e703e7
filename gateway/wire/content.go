package wire

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
)

// maxEntries bounds the memory and the time of a request with very many small parts.
const maxEntries = 1 << 17

// A Field is a list in a request of LiteLLM's generic guardrail API.
type Field string

// The fields. Only FieldTexts has all of a request's text. The others are in the Chat API's format.
const (
	FieldTexts     Field = "texts"
	FieldMessages  Field = "structured_messages"
	FieldTools     Field = "tools"
	FieldToolCalls Field = "tool_calls"
	FieldImages    Field = "images"
)

// Fields lists every [Field].
var Fields = []Field{FieldTexts, FieldMessages, FieldTools, FieldToolCalls, FieldImages}

// An Entry is one element of a [Field].
type Entry struct {
	Field  Field
	Part   string // where the request has it, such as messages[3]
	JSON   []byte
	Digest [sha256.Size]byte // of JSON
}

// The kinds of content that a guardrail may leave unchecked. Their names appear in evidence.
const (
	GapFile   = "file"   // a document, audio or video
	GapImage  = "image"  // a service gets images, but does not say whether it reads them
	GapRemote = "remote" // content behind a URL or a file ID

	// Only a Bedrock guardrail has these.
	GapSystem       = "system"
	GapTools        = "tools" // definitions, calls and results
	GapReasoning    = "reasoning"
	GapPromptAttack = "prompt_attack" // a filter, which needs input tags on InvokeModel
	GapOther        = "other"
)

// Gaps maps each kind of unchecked content in a request to the first part that has it.
type Gaps map[string]string

func (g Gaps) add(kind, part string) {
	if g[kind] == "" {
		g[kind] = part
	}
}

// newGaps returns the gaps that the parser has found.
func (r *Request) newGaps() Gaps {
	if r.has(remoteContent) {
		return Gaps{GapRemote: "a URL or file ID"}
	}
	return Gaps{}
}

// Content is a request as a guardrail service gets it. It does not refer to the request's body.
type Content struct {
	Entries []Entry // those of one part are adjacent
	Gaps    Gaps
}

// Content leaves out only what it knows not to be text, so the names and values of unknown fields
// are included. Each entry of a conversation is the same in every turn. The error says why a
// guardrail cannot read the request.
func (r *Request) Content() (*Content, error) {
	if r.API == Embeddings {
		for input := range r.elements(r.get(r.root, "input")) {
			if input.kind() != '"' {
				return nil, errors.New("input has tokens; send text (in LangChain, set check_embedding_ctx_length=False)")
			}
		}
	}
	c := collector{index: r.index, Content: Content{Gaps: r.newGaps()}, seen: map[[sha256.Size]byte]bool{}}
	c.isConversation = r.API != Embeddings && !r.API.CloudEmbeddings()
	if c.request(r.root, 0); c.full() {
		return nil, fmt.Errorf("it has more than %d texts, messages and tools", maxEntries)
	}
	return &c.Content, nil
}

// A collector builds a [Content].
type collector struct {
	*index
	Content
	isConversation bool
	seen           map[[sha256.Size]byte]bool

	part  string  // the current one
	files []value // the texts of its files, as JSON strings
}

func (c *collector) full() bool { return len(c.Entries) > maxEntries }

// add keeps text. It drops a repeated entry, unless the order of its list has a meaning.
func (c *collector) add(field Field, text []byte) {
	digest := sha256.Sum256(text)
	if c.full() || c.seen[digest] && field != FieldMessages && field != FieldToolCalls {
		return
	}
	c.Entries = append(c.Entries, Entry{field, c.part, text, digest})
	if field == FieldTexts || field == FieldTools { // a string and an object cannot be the same
		c.seen[digest] = true
	}
}

// wrappers are the members, by foldName, that have top-level fields inside them.
var wrappers = []string{"additionalmodelrequestfields", "converse", "generatecontentrequest", "input", "toolconfig"}

// request divides an object of top-level fields into parts.
func (c *collector) request(v value, depth int) {
	c.part = "the top-level fields"
	for _, m := range c.members(v, depth, false) {
		name := fmt.Sprintf("%.40s", m.key.text())
		switch {
		case m.kind() == '{' && slices.Contains(wrappers, m.name):
			c.request(m.value, depth+1)
		case m.kind() == '[':
			i := 0
			for element := range c.elements(m.value) {
				c.readPart(fmt.Sprintf("%s[%d]", name, i), m.name, element, depth+2)
				if i++; c.full() {
					return
				}
			}
		default:
			c.readPart(name, m.name, m.value, depth+1)
		}
	}
}

// readPart reads the value of a top-level field, or one of its elements.
func (c *collector) readPart(part, field string, v value, depth int) {
	c.part, c.files = part, nil
	c.value(v, depth, holdsText, false)
	if !c.isConversation {
		return
	}
	switch field {
	case "functions", "tools":
		c.tool(v, 0)
	case "instructions", "system", "systeminstruction":
		c.message("system", v)
	case "contents", "input", "messages":
		c.message("", v)
	}
}
