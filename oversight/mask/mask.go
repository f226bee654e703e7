// Package mask replaces the credentials in an action's arguments with masks, such as [masked-1].
//
// Two sets of rules propose candidates: those of Betterleaks know the formats of vendors' tokens, and
// those in names.go know where passwords are written. A candidate is masked only if that hides nothing
// that runs. Where the two goals conflict, the text stays visible, because somebody approves what they see.
package mask

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"slices"
	"strings"

	"github.com/creto-systems/creto/oversight/mask/mark"
)

// Copy is what readers get in place of an original.
type Copy struct {
	Data        []byte // the original, unless Changed
	Credentials int    // different values that Data masks
	// Changed is also true without credentials if the original imitates a mask.
	Changed bool
}

// Arguments masks a JSON value, and keeps it canonical. It treats anything else as text. Do not mask
// a copy again, because its masks would count as imitations.
func Arguments(original []byte) Copy {
	var m masker
	data, ok := m.json(original)
	if !ok {
		m = masker{}
		data = []byte(m.text(string(original)))
	}
	if bytes.Equal(data, original) {
		return Copy{Data: original}
	}
	return Copy{Data: data, Credentials: len(m.numbers), Changed: true}
}

// Value masks the value of one argument.
func Value(name, text string) string { return new(masker).value(name, text) }

// A span is a range of bytes.
type span struct{ start, end int }

// masker masks the strings of one original.
type masker struct {
	numbers map[string]int // by credential
	vendors vendorScan
}

// commandMembers are the names of arguments that hold a shell script, or the words of a command.
var commandMembers = []string{"command", "cmd", "script", "argv", "args"}

// json returns a masked value, or false if it is not JSON.
func (m *masker) json(original []byte) ([]byte, bool) {
	var out []byte
	copied := 0
	d := jsontext.NewDecoder(bytes.NewBuffer(original))
	replace := func(raw jsontext.Value, value any) {
		end := int(d.InputOffset())
		encoded, _ := json.Marshal(value) // strings always encode
		out, copied = append(append(out, original[copied:end-len(raw)]...), encoded...), end
	}
	for member := ""; ; {
		container, length := d.StackIndex(d.StackDepth())
		isName := container == '{' && length%2 == 0
		if container != '{' {
			member = ""
		}
		next := d.PeekKind()
		var words []string
		if next == '[' && slices.Contains(commandMembers, member) {
			_ = jsonPrefix(original[d.InputOffset():], &words) // a mixed array is masked item by item
		}
		var err error
		var raw jsontext.Value
		switch {
		case len(words) > 0:
			raw, err = d.ReadValue()
			if masked := m.words(words); err == nil && !slices.Equal(masked, words) {
				replace(raw, masked)
			}
		case next == '"':
			raw, err = d.ReadValue()
			unquoted, _ := jsontext.AppendUnquote(nil, raw) // ReadValue has checked it
			text := string(unquoted)
			if isName {
				member = ""
			}
			if masked := m.value(member, text); err == nil && masked != text {
				replace(raw, masked)
			}
			member = text
		default:
			_, err = d.ReadToken()
		}
		if err != nil {
			return nil, false
		}
		if d.StackDepth() == 0 {
			break
		}
	}
	if len(bytes.TrimSpace(original[d.InputOffset():])) > 0 {
		return nil, false
	}
	if out == nil {
		return original, true
	}
	masked := jsontext.Value(append(out, original[copied:]...))
	err := masked.Canonicalize(jsontext.CanonicalizeRawInts(false), jsontext.CanonicalizeRawFloats(false))
	return masked, err == nil
}

// jsonPrefix decodes the array of strings that follows a member's name.
func jsonPrefix(text []byte, words *[]string) error {
	var items []*string
	err := json.NewDecoder(bytes.NewReader(bytes.TrimLeft(text, ": \t\r\n"))).Decode(&items)
	if err == nil && !slices.Contains(items, nil) {
		for _, item := range items {
			*words = append(*words, *item)
		}
	}
	return err
}

// value masks the value of a member. Without a name, it masks any other string.
func (m *masker) value(member, text string) string {
	switch {
	case slices.Contains(commandMembers, member):
		return m.apply(text, m.find(text, true))
	case isSecretMember(member, text):
		return m.apply(text, []span{{0, len(text)}})
	}
	return m.text(text)
}

func (m *masker) text(text string) string { return m.apply(text, m.find(text, false)) }

// words masks a command that no shell splits, by way of the equivalent script.
func (m *masker) words(words []string) []string {
	var script strings.Builder
	starts := make([]int, len(words))
	for i, word := range words {
		quote := "'"
		if word != "" && inertEnd(word, 0) == len(word) {
			quote = ""
		}
		script.WriteString(" " + quote)
		starts[i] = script.Len()
		script.WriteString(strings.ReplaceAll(word, "'", `"`) + quote)
	}
	spans, masked := m.find(script.String(), true), make([]string, len(words))
	for i, word := range words {
		var own []span
		for len(spans) > 0 && spans[0].start < starts[i]+len(word) {
			own = append(own, span{max(spans[0].start-starts[i], 0), min(spans[0].end-starts[i], len(word))})
			spans = spans[1:]
		}
		masked[i] = m.apply(word, own)
	}
	return masked
}

// find returns the credentials that can be masked, in order and without overlaps.
func (m *masker) find(text string, isScript bool) (spans []span) {
	text = withShellAssignments(text)
	t := newSource(text)
	t.findNames()
	t.findPrograms()
	t.findURLs()
	t.findPrivateKeys()
	m.vendors.find(t)
	if len(t.found) == 0 {
		return nil
	}
	slices.SortStableFunc(t.found, func(a, b candidate) int { return cmp.Compare(a.start, b.start) })
	var s *script
	if isScript {
		s = parseScript(text, 0)
	}
	for _, c := range t.found {
		if s != nil && !s.fit(t, &c) || s == nil && !t.fit(&c, isScript) || !t.canHide(&c, s) {
			continue
		}
		if n := len(spans); n > 0 && c.start < spans[n-1].end {
			spans[n-1].end = max(spans[n-1].end, c.end)
		} else {
			spans = append(spans, c.span)
		}
	}
	if isScript {
		return withoutPrograms(text, spans)
	}
	return spans
}

// apply replaces spans with masks. Equal values get the same mask.
func (m *masker) apply(text string, spans []span) string {
	if len(spans) == 0 {
		return mark.Escape(text)
	}
	if m.numbers == nil {
		m.numbers = make(map[string]int)
	}
	var b strings.Builder
	at := 0
	for _, s := range spans {
		value := text[s.start:s.end]
		if m.numbers[value] == 0 {
			m.numbers[value] = len(m.numbers) + 1
		}
		b.WriteString(mark.Escape(text[at:s.start]) + mark.Mask(m.numbers[value]))
		at = s.end
	}
	return b.String() + mark.Escape(text[at:])
}
