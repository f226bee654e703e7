package wire

import (
	"encoding/json/jsontext"
	"fmt"
	"strings"
	"testing"
)

// FuzzMeasure compares measure with decoding by jsontext and normalizing by x/text.
func FuzzMeasure(f *testing.F) {
	for _, s := range []string{``, `\n\t\"`, `\\\\u0041\\\n`, `\u003c\u005c\u00e9`, `\ud83d\ude00`, `é→日本한`, `e\u0301\u0344`, `½\ufdfa`} {
		for pad := range 9 {
			f.Add(strings.Repeat("x", pad) + s + "12345678" + s)
		}
	}
	f.Fuzz(func(t *testing.T, s string) {
		for _, v := range []value{value(`"` + s + `"`), value(quote(s))} {
			text, err := jsontext.AppendUnquote(nil, v)
			if err != nil {
				continue
			}
			if length, size, added := noIndex.measure(v); length != len(v) || size != len(text) || added != growth(text) {
				t.Errorf("measure(%s): got %d and %d, want %d and %d", v, size, added, len(text), growth(text))
			}
		}
	})
}

// Each sequence of four tokens is tried at each position in a word.
func TestScanStringAgreesWithJSONText(t *testing.T) {
	tokens := []string{`\`, `"`, "n", "r", "x", "\x1f", "é", "\xff", `\ud83d`, `\ude00`, "u0041"}
	for n := range 11 * 11 * 11 * 11 {
		middle := tokens[n%11] + tokens[n/11%11] + tokens[n/121%11] + tokens[n/1331]
		for pad := range 8 {
			v := value(`"` + "1234567"[:pad] + middle + "12345678"[:n%9] + `"`)
			text, err := jsontext.AppendUnquote(nil, v)
			length, size := scanString(v)
			if (length == len(v)) != (err == nil) || err == nil && size != len(text) {
				t.Fatalf("scanString(%q): got %d and %d, want size %d and error %v", v, length, size, len(text), err)
			}
		}
	}
}

// codingPrompt returns a coding agent's request of about 400 KiB.
func codingPrompt(api API) []byte {
	code := quote(strings.Repeat("\tif err := load(path); err != nil {\n\t\treturn fmt.Errorf(\"load %s: %w\", path, err)\n\t}\n", 40) + "// a → b\n")
	const schema = `{"type":"object","properties":{"path":{"type":"string"}}}`
	field, tool := "messages", `{"type":"function","function":{"name":"read","description":%s,"parameters":%s}}`
	turn := `{"role":"assistant","tool_calls":[{"id":"c","type":"function","function":{"name":"read","arguments":"{}"}}]},{"role":"tool","tool_call_id":"c","content":%s},`
	switch api {
	case Messages:
		tool = `{"name":"read","description":%s,"input_schema":%s}`
		turn = `{"role":"assistant","content":[{"type":"tool_use","id":"c","name":"read","input":{}}]},{"role":"user","content":[{"type":"tool_result","tool_use_id":"c","content":%s}]},`
	case Responses:
		field, tool = "input", `{"type":"function","name":"read","description":%s,"parameters":%s}`
		turn = `{"type":"function_call","call_id":"c","name":"read","arguments":"{}"},{"type":"function_call_output","call_id":"c","output":%s},`
	}
	return fmt.Appendf(nil, `{%q:[%s{"role":"user","content":"Continue."}],"model":"m","stream":true,"tools":[%s]}`,
		field, strings.Repeat(fmt.Sprintf(turn, code), 94), strings.Repeat(","+fmt.Sprintf(tool, code, schema), 10)[1:])
}

func BenchmarkCodingPrompt(b *testing.B) {
	for name, api := range map[string]API{"chat": Chat, "messages": Messages, "responses": Responses} {
		b.Run(name, func(b *testing.B) {
			body, limits := codingPrompt(api), Limits{DefaultOutput: 1000}
			b.ReportAllocs()
			for b.Loop() {
				r, err := Parse(api, body)
				if err != nil {
					b.Fatal(err)
				}
				r.History([]byte("secret"), "agent")
				if _, err := r.Encode("upstream", limits, nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
