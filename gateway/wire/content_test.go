package wire

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

func contentOf(t *testing.T, api API, body string) *Content {
	t.Helper()
	r, err := ParseRoute(api, Route{Model: "m"}, []byte(body))
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	c, err := r.Content()
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	return c
}

func inputFile(mediaType, content string) string {
	return `{"model":"m","input":[{"role":"user","content":[{"type":"input_file","file_data":"data:` + mediaType + `;base64,` + inBase64(content) + `"}]}]}`
}

func TestFilesAreDecodedWhateverTheirType(t *testing.T) {
	const row = "Müller," + card
	for name, e := range map[string]encoding.Encoding{
		"UTF-8": unicode.UTF8, "UTF-8 with a mark": unicode.UTF8BOM,
		"UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		for _, mediaType := range []string{"text/csv", "application/vnd.ms-excel", "application/octet-stream"} {
			for _, text := range []string{row, "BMW," + strings.Repeat(row+"\r\n", 9)} { // a bitmap starts with BM
				saved, err := e.NewEncoder().String(text)
				c := contentOf(t, Responses, inputFile(mediaType, saved))
				if got := strings.Join(decodedTexts(c), "\n"); err != nil || !strings.Contains(got, row) || len(c.Gaps) > 0 {
					t.Errorf("%s as %s: got %q with the gaps %v, %v, want the row and no gap", name, mediaType, got, c.Gaps, err)
				}
			}
		}
	}
}

func TestFilesInOtherEncodingsAreUnchecked(t *testing.T) {
	for name, e := range map[string]encoding.Encoding{
		"Windows-1252": charmap.Windows1252, "UTF-16 without a mark": unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		"UTF-32": utf32.UTF32(utf32.LittleEndian, utf32.UseBOM),
	} {
		for _, mediaType := range []string{"text/csv", "application/vnd.ms-excel"} {
			saved, _ := e.NewEncoder().String("Müller," + card)
			c := contentOf(t, Responses, inputFile(mediaType, saved))
			if want := (Gaps{GapFile: "input[0]"}); !maps.Equal(c.Gaps, want) {
				t.Errorf("%s as %s: got the gaps %v, want %v", name, mediaType, c.Gaps, want)
			}
			if got := strings.Join(decodedTexts(c), "\n"); !strings.Contains(got, card) {
				t.Errorf("%s as %s: got %q, want the file's ASCII", name, mediaType, got)
			}
		}
	}
}

func TestGaps(t *testing.T) {
	const binary = "application/octet-stream"
	pdf := "%PDF-1.7\n" + strings.Repeat("1 0 obj\n", 20)
	file := Gaps{GapFile: "input[0]"}
	for body, want := range map[string]Gaps{
		inputFile("application/pdf", pdf):                                                file,
		inputFile("text/plain", pdf):                                                     file,
		inputFile(binary, "\n"+pdf):                                                      file,
		inputFile(binary, "PK\x03\x04\x14\x00"):                                          file,
		inputFile("text/plain", "a\x00b"):                                                file,
		inputFile("text/plain", "\xff\xfea\x00\x00\xd8"):                                 file,
		inputFile(binary, "BMW,M\xfcller"):                                               file,
		inputFile(binary, `{\rtf1 a}`):                                                   file,
		inputFile("text/csv", "\xcf\xf0\xe8\xe2\xe5\xf2 in Windows-1251"):                file,
		strings.Replace(inputFile(binary, "abc"), "base64,", "base64,!", 1):              file,
		inputFile(binary, "\x89PNG\r\n\x1a\n\x00\x00"):                                   {GapImage: "input[0]"},
		`{"model":"m","input":[{"type":"reasoning","encrypted_content":"` + png + `"}]}`: {},
		`{"model":"m","input":[{"role":"user","content":[{"type":"input_image","image_url":"https://example.com/a"}]}]}`: {GapRemote: "a URL or file ID"},
	} {
		if got := contentOf(t, Responses, body).Gaps; !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", body, got, want)
		}
	}
	wrapped := strings.Join([]string{inBase64(pdf)[:76], inBase64(pdf)[76:]}, `\n`)
	c := contentOf(t, Messages, examples.Replace(userContent(`{"type":"redacted_thinking","data":"PNG"},{"type":"document","source":{"data":"`+wrapped+`"}}`)))
	if want := (Gaps{GapFile: "messages[0]"}); !maps.Equal(c.Gaps, want) {
		t.Errorf("got %v, want %v", c.Gaps, want)
	}
}

func TestStructuredFields(t *testing.T) {
	const (
		call   = `{"id":"c","type":"function","function":{"name":"f","arguments":"{\"a\":1}"}}`
		schema = `{"type":"object"}`
		named  = `"name":"f","description":"D",`
	)
	want := map[Field][]string{
		FieldTools:     {`{"type":"function","function":{` + named + `"parameters":` + schema + `}}`},
		FieldToolCalls: {call},
		FieldImages:    {`"` + png + `"`},
		FieldMessages: {
			`{"role":"system","content":"S"}`, `{"role":"user","content":"U\nV"}`,
			`{"role":"assistant","content":"","tool_calls":[` + call + `]}`, `{"role":"tool","content":"{\"r\":2}","tool_call_id":"c"}`,
		},
	}
	for api, body := range map[API]string{
		Chat: `{"model":"m","tools":[` + want[FieldTools][0] + `],"messages":[{"role":"developer","content":"S"},
			{"role":"user","content":[{"type":"text","text":"U"},{"type":"image_url","image_url":{"url":"PNG"}},{"type":"text","text":"V"}]},
			{"role":"assistant","content":null,"tool_calls":[` + call + `]},{"role":"tool","tool_call_id":"c","content":"{\"r\":2}"}]}`,
		Responses: `{"model":"m","instructions":"S","tools":[{"type":"namespace","name":"n","tools":[{"type":"function",` + named + `"parameters":SCHEMA}]}],
			"input":[{"role":"user","content":[{"type":"input_text","text":"U"},{"type":"input_image","image_url":"PNG"},{"type":"input_file","file_data":"Vg=="}]},
			{"type":"function_call","call_id":"c","name":"f","arguments":"{\"a\":1}"},{"type":"function_call_output","call_id":"c","output":"{\"r\":2}"}]}`,
		Messages: `{"model":"m","system":[{"type":"text","text":"S"}],"tools":[{` + named + `"input_schema":SCHEMA}],"messages":[
			{"role":"user","content":[{"type":"text","text":"U"},{"type":"image","source":{"data":"PNG"}},{"type":"document","source":{"type":"text","data":"V"}}]},
			{"role":"assistant","content":[{"type":"tool_use","id":"c","name":"f","input":{"a":1}}]},
			{"role":"user","content":[{"type":"tool_result","tool_use_id":"c","content":"{\"r\":2}"}]}]}`,
		Converse: `{"system":[{"text":"S"}],"toolConfig":{"tools":[{"toolSpec":{` + named + `"inputSchema":{"json":SCHEMA}}},{"cachePoint":{}}]},"messages":[
			{"role":"user","content":[{"text":"U"},{"image":{"source":{"bytes":"PNG"}}},{"text":"V"}]},
			{"role":"assistant","content":[{"toolUse":{"toolUseId":"c","name":"f","input":{"a":1}}}]},
			{"role":"user","content":[{"toolResult":{"toolUseId":"c","content":[{"json":{"r":2}}]}}]}]}`,
		GenerateContent: `{"systemInstruction":{"role":"user","parts":[{"text":"S"}]},"tools":[{"functionDeclarations":[{` + named + `"parameters":SCHEMA}]}],
			"contents":[{"parts":[{"text":"U"},{"inlineData":{"mimeType":"image/png","data":"PNG"}},{"text":"V"}]},
			{"role":"model","parts":[{"functionCall":{"id":"c","name":"f","args":{"a":1}}}]},
			{"role":"user","parts":[{"functionResponse":{"id":"c","name":"f","response":{"r":2}}}]}]}`,
	} {
		got := map[Field][]string{}
		for _, e := range contentOf(t, api, examples.Replace(strings.ReplaceAll(body, "SCHEMA", schema))).Entries {
			if e.Field != FieldTexts {
				got[e.Field] = append(got[e.Field], string(e.JSON))
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", api, diff)
		}
	}
}

func TestBedrockGaps(t *testing.T) {
	for _, c := range []struct {
		api        API
		body, want string
	}{
		{Converse, converseContent(`{"text":"a"},{"cachePoint":{}}`), ""},
		{Converse, `{"system":[{"text":"a"}],"toolConfig":{"tools":[]},"additionalModelRequestFields":{"a":1},"messages":[]}`, "other system tools"},
		{Converse, converseContent(`{"document":{"format":"txt","source":{"text":"a"}}},{"toolResult":{"content":[]}},{"new":1}`), "file other tools"},
		{Messages, `{"model":"m","system":"a","messages":[{"role":"user","content":"a"}]}`, "prompt_attack"},
		{Messages, userContent(`{"type":"thinking","thinking":"a"},{"type":"image"}`), "image prompt_attack reasoning"},
	} {
		r, err := ParseRoute(c.api, Route{Model: "m"}, []byte(c.body))
		if err != nil {
			t.Fatalf("%s: %v", c.body, err)
		}
		if got := strings.Join(slices.Sorted(maps.Keys(r.BedrockGaps())), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.body, got, c.want)
		}
	}
}
