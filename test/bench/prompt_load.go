package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/test/fakes/provider"
)

const (
	promptBytes = 400 << 10 // in the prompt row
	turnBytes   = 200 << 10 // in the other rows
	promptTools = 20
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

// codingSession generates the requests of a coding agent. Every message and tool has random names
// in it, so conversations share none.
type codingSession struct {
	random   *rand.Rand
	meanSize int    // a conversation grows from an eighth below it to an eighth above
	messages bool   // use the Messages API, not Chat Completions
	script   string // for the provider, with the Messages API
	head     []byte // the request up to the end of its last message
	tail     []byte // the rest, with the tools
}

func newCodingSession(meanSize int) *codingSession {
	return &codingSession{random: rand.New(rand.NewPCG(1, 2)), meanSize: meanSize}
}

// sessionSet gives every endpoint the same sequence of Messages requests.
type sessionSet map[*endpoint]*codingSession

func (set sessionSet) of(e *endpoint, meanSize int, script string) *codingSession {
	if set[e] == nil {
		set[e] = newCodingSession(meanSize)
		set[e].messages, set[e].script = true, script
	}
	return set[e]
}

func conversations(meanSize int) nextBody {
	sessions := sessionSet{}
	return func(_ context.Context, e *endpoint, _ []byte) ([]byte, error) {
		return sessions.of(e, meanSize, "").extend(), nil
	}
}

// extend returns the previous request with one more turn, or starts a new conversation if that
// request was too long.
func (s *codingSession) extend() []byte { return s.answer(s.newID()) }

// answer is extend with the ID of the last turn's tool call.
func (s *codingSession) answer(id string) []byte {
	if s.head == nil || s.size() >= s.meanSize+s.meanSize/8 {
		s.restart(s.meanSize - s.meanSize/8)
	}
	s.addTurn(id)
	return slices.Concat(s.head, s.tail)
}

// cold returns a request of a new conversation, and leaves the current one unchanged.
func (s *codingSession) cold() []byte {
	other := *s
	other.restart(s.meanSize)
	return append(other.head, other.tail...)
}

func (s *codingSession) size() int { return len(s.head) + len(s.tail) }

func (s *codingSession) newID() string { return fmt.Sprintf("call_%x", s.random.Uint64()) }

func (s *codingSession) restart(size int) {
	const schema = `{"type":"object","properties":{"path":{"type":"string","description":%q},"limit":{"type":"integer","minimum":1}},"required":["path"]}`
	head := `{"model":%q,"max_tokens":256,"messages":[{"role":"system","content":%q},{"role":"user","content":%q}`
	tool, task := `{"type":"function","function":{"name":"tool_%d","description":%q,"parameters":`+schema+`}}`, s.prose(4)
	if s.messages {
		head = `{"model":%q,"max_tokens":256,"system":%q,"messages":[{"role":"user","content":%q}`
		tool, task = `{"name":"tool_%d","description":%q,"input_schema":`+schema+`}`, task+"[[fake "+s.script+"]]"
	}
	s.head = fmt.Appendf(nil, head, provider.Large, s.prose(120), task)
	tools := make([]string, promptTools)
	for i := range tools {
		tools[i] = fmt.Sprintf(tool, i, s.prose(10), s.prose(1))
	}
	s.tail = fmt.Appendf(nil, `],"tools":[%s]}`, strings.Join(tools, ","))
	for s.size() < size {
		s.addTurn(s.newID())
	}
}

// addTurn appends a tool call and its result, which is source code.
func (s *codingSession) addTurn(id string) {
	start, end := `,{"role":"assistant","content":%q,"tool_calls":[{"id":%q,"type":"function",`+
		`"function":{"name":"tool_%d","arguments":"{\"path\":\"src/%x.go\"}"}}]},{"role":"tool","tool_call_id":%q,"content":"`, `"}`
	if s.messages {
		start, end = `,{"role":"assistant","content":[{"type":"text","text":%q},{"type":"tool_use","id":%q,"name":"tool_%d",`+
			`"input":{"path":"src/%x.go"}}]},{"role":"user","content":[{"type":"tool_result","tool_use_id":%q,"content":"`, `"}]}`
	}
	file := s.random.Uint64()
	s.head = fmt.Appendf(s.head, start, s.prose(2), id, file%promptTools, file, id)
	for range 1 + s.random.IntN(12) {
		s.head = fmt.Appendf(s.head, sourceTemplate, s.random.Uint32())
	}
	s.head = append(s.head, end...)
}

func (s *codingSession) prose(lines int) string {
	var text strings.Builder
	for range lines {
		fmt.Fprintf(&text, "Read the package %x and run its tests before changing it.\n", s.random.Uint64())
	}
	return text.String()
}
