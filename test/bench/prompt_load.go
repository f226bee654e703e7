package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/test/fakes/provider"
)

const (
	promptBytes  = 400 << 10
	promptSpread = 50 << 10 // a conversation grows from this far below promptBytes to this far above
	promptTools  = 20
)

// sourceTemplate is a function as it appears in a JSON string. Go and JSON escape it alike.
var sourceTemplate = strings.Trim(strconv.Quote(`// load%[1]x reads the settings — one "name=value" per line.
func load%[1]x(path string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(path, "%[1]x.conf"))
	if err != nil || len(text) > maxSize {
		return nil, errors.Join(err, errors.New("cannot read \"settings\""))
	}
	return strings.Split(string(text), "\n"), nil
}

`), `"`)

// codingSession generates the Chat Completions requests of a coding agent. Every message and tool
// has random names in it, so conversations share none.
type codingSession struct {
	random *rand.Rand
	head   []byte // the request up to the end of its last message
	tail   []byte // the rest, with the tools
}

func newCodingSession() *codingSession { return &codingSession{random: rand.New(rand.NewPCG(1, 2))} }

// extend returns the previous request with one more turn, or starts a new conversation if that
// request was too long.
func (s *codingSession) extend() []byte {
	if s.head == nil || s.size() >= promptBytes+promptSpread {
		s.restart(promptBytes - promptSpread)
	} else {
		s.addTurn()
	}
	return slices.Concat(s.head, s.tail)
}

// cold returns a request of a new conversation, and leaves the current one unchanged.
func (s *codingSession) cold() []byte {
	other := codingSession{random: s.random}
	other.restart(promptBytes)
	return append(other.head, other.tail...)
}

func (s *codingSession) size() int { return len(s.head) + len(s.tail) }

func (s *codingSession) restart(size int) {
	s.head = fmt.Appendf(nil, `{"model":%q,"max_tokens":256,"messages":[{"role":"system","content":%q},{"role":"user","content":%q}`,
		provider.Large, s.prose(120), s.prose(4))
	tools := make([]string, promptTools)
	for i := range tools {
		tools[i] = fmt.Sprintf(`{"type":"function","function":{"name":"tool_%d","description":%q,"parameters":{"type":"object",`+
			`"properties":{"path":{"type":"string","description":%q},"limit":{"type":"integer","minimum":1}},"required":["path"]}}}`,
			i, s.prose(10), s.prose(1))
	}
	s.tail = fmt.Appendf(nil, `],"tools":[%s]}`, strings.Join(tools, ","))
	for s.size() < size {
		s.addTurn()
	}
}

// addTurn appends a tool call and its result, which is source code.
func (s *codingSession) addTurn() {
	id := s.random.Uint64()
	s.head = fmt.Appendf(s.head, `,{"role":"assistant","content":%q,"tool_calls":[{"id":"call_%x","type":"function",`+
		`"function":{"name":"tool_%d","arguments":"{\"path\":\"src/%x.go\"}"}}]},{"role":"tool","tool_call_id":"call_%x","content":"`,
		s.prose(2), id, id%promptTools, id, id)
	for range 1 + s.random.IntN(12) {
		s.head = fmt.Appendf(s.head, sourceTemplate, s.random.Uint32())
	}
	s.head = append(s.head, `"}`...)
}

func (s *codingSession) prose(lines int) string {
	var text strings.Builder
	for range lines {
		fmt.Fprintf(&text, "Read the package %x and run its tests before changing it.\n", s.random.Uint64())
	}
	return text.String()
}
