package ingest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// MaxStored is the size limit of an encoded Stored, in bytes.
const MaxStored = 64 << 10

// Stored is the copy of an event that is kept in an encrypted, erasable addendum.
type Stored struct {
	Event    *Event   `json:"event"`
	Warnings []string `json:"warnings,omitempty"`
}

// Encode returns the addendum. To fit MaxStored it leaves out the largest properties and adds a
// warning to s. It returns nil if the event does not fit even without properties.
func (s *Stored) Encode() []byte {
	event := *s.Event
	if event.Type == spanType {
		event.Properties = maps.Clone(event.Properties)
		maps.DeleteFunc(event.Properties, func(name string, _ any) bool { return !keptSpanAttribute(name) })
	}
	if b := encode(Stored{&event, s.Warnings}); len(b) <= MaxStored {
		return b
	}
	s.Warnings = append(s.Warnings, fmt.Sprintf("the event counts, but its stored copy is incomplete because it exceeds %d bytes", MaxStored))
	all, sizes := event.Properties, make(map[string]int)
	for name, value := range all {
		sizes[name] = len(encode(name)) + len(encode(value)) + len(":,")
	}
	event.Properties = make(map[string]any)
	room := MaxStored - len(encode(Stored{&event, s.Warnings})) - len(`,"properties":{}`)
	if room < 0 {
		return nil
	}
	smallestFirst := func(a, b string) int { return cmp.Or(cmp.Compare(sizes[a], sizes[b]), cmp.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(all), smallestFirst) {
		if room -= sizes[name]; room < 0 {
			break
		}
		event.Properties[name] = all[name]
	}
	return encode(Stored{&event, s.Warnings})
}

// keptSpanAttribute selects the attributes that explain a span's usage. Others can hold prompts.
func keptSpanAttribute(name string) bool {
	return strings.HasPrefix(name, "gen_ai.usage.") ||
		slices.Contains([]string{"gen_ai.provider.name", "gen_ai.system", "gen_ai.request.model", "gen_ai.response.model"}, name)
}

// DecodeStored parses an addendum. It returns nil if the addendum does not hold an event.
func DecodeStored(addendum []byte) *Stored {
	var s Stored
	if Decode(addendum, &s) != nil || s.Event == nil || s.Event.ID == "" {
		return nil
	}
	return &s
}

// encode returns compact JSON for values that were decoded from JSON, which always encode.
func encode(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v)
	return bytes.TrimSpace(b.Bytes())
}
