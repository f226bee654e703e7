package wire

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

const card = "4111 1111 1111 1111"

func textsOf(t *testing.T, api API, body string) ([]string, error) {
	t.Helper()
	r, err := ParseRoute(api, Route{Model: "m"}, []byte(body))
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	c, err := r.Content()
	if err != nil {
		return nil, err
	}
	return decodedTexts(c), nil
}

func decodedTexts(c *Content) (texts []string) {
	for _, e := range c.Entries {
		if e.Field == FieldTexts {
			texts = append(texts, value(e.JSON).text())
		}
	}
	return texts
}

func inBase64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func userContent(part string) string {
	return `{"model":"m","messages":[{"role":"user","content":[` + part + `]}]}`
}

func converseContent(block string) string {
	return `{"messages":[{"role":"user","content":[` + block + `]}]}`
}

// hiddenCards has the places of a text. FILE is a long document in Base64.
var hiddenCards = map[API][]string{
	Chat: {
		`{"model":"m","messages":[{"role":"system","content":"CARD"}]}`,
		`{"model":"m","messages":[{"role":"user","name":"CARD","content":"a"}]}`,
		`{"model":"m","messages":[{"role":"CARD"}]}`,
		`{"model":"m","messages":[{"role":"tool","content":"\u0034111 1111 1111 1111"}]}`,
		`{"model":"m","messages":[{"role":"assistant","tool_calls":[{"function":{"arguments":"{\"a\":\"\\u0034111 1111 1111 1111\"}"}}]}]}`,
		`{"model":"m","messages":[],"tools":[{"type":"function","function":{"name":"f","description":"CARD"}}]}`,
		`{"model":"m","messages":[],"prediction":{"content":"CARD"}}`,
		`{"model":"m","messages":[],"new_field":[[{"a":{"CARD":null}}]]}`,
		`{"model":"m","messages":[],"CARD":1}`,
		`{"model":"m","messages":[],"output":` + strings.Repeat(`{"content":[`, 40) + `"CARD"` + strings.Repeat(`]}`, 40) + `}`,
		userContent(`{"type":"new_part","data":"CARD"}`),
		userContent(`{"type":"image_url","image_url":{"url":"https://example.com/?CARD"}}`),
		userContent(`{"type":"image_url","image_url":{"url":"data:CARD;base64,PNG"}}`),
		userContent(`{"type":"image_url","image_url":{"url":"data:image/png;base64,PNG CARD"}}`),
		userContent(`{"type":"file","file":{"file_data":"data:text/plain;base64,FILE"}}`),
		userContent(`{"type":"file","file":{"file_data":"data:,4111%201111%201111%201111"}}`),
	},
	Responses: {
		`{"model":"m","input":"CARD"}`,
		`{"model":"m","instructions":"CARD","input":"a"}`,
		`{"model":"m","input":[{"type":"function_call_output","call_id":"c","output":"CARD"}]}`,
		`{"model":"m","input":[{"type":"custom_tool_call","call_id":"c","input":"CARD"}]}`,
		`{"model":"m","input":[{"role":"user","content":[{"type":"input_file","file_data":"FILE"}]}]}`,
	},
	Compact:     {`{"model":"m","input":"CARD"}`},
	InputTokens: {`{"model":"m","input":"CARD"}`},
	Embeddings:  {`{"model":"m","input":["a","CARD"]}`},
	Messages: {
		`{"model":"m","system":[{"type":"text","text":"CARD"}],"messages":[]}`,
		`{"model":"m","messages":[],"tools":[{"name":"f","input_schema":{"properties":{"data":{"description":"CARD"}}}}]}`,
		userContent(`{"type":"tool_result","tool_use_id":"t","content":[{"type":"text","text":"CARD"}]}`),
		userContent(`{"type":"tool_use","id":"t","name":"f","input":{"signature":"CARD"}}`),
		userContent(`{"type":"thinking","thinking":"CARD","signature":"PNG"}`),
		userContent(`{"type":"document","source":{"type":"text","media_type":"text/plain","data":"CARD"}}`),
		userContent(`{"type":"document","source":{"type":"base64","media_type":"application/pdf","data":"FILE"}}`),
	},
	CountTokens: {userContent(`"CARD"`)},
	Converse: {
		`{"messages":[],"additionalModelRequestFields":{"system":"CARD"}}`,
		converseContent(`{"toolResult":{"content":[{"json":{"bytes":"CARD"}}]}}`),
		converseContent(`{"document":{"format":"csv","source":{"bytes":"` + inBase64("caf\xe9,"+card+strings.Repeat(",", 60)) + `"}}}`),
		converseContent(`{"document":{"source":{"bytes":"` + inBase64(strings.Join(strings.Split("é"+card+card, ""), "\x00")[1:]) + `"},"format":"txt"}}`),
	},
	ConverseCount: {`{"input":{"converse":` + converseContent(`{"text":"CARD"}`) + `}}`},
	GenerateContent: {
		`{"system_instruction":{"parts":[{"text":"CARD"}]},"contents":[]}`,
		`{"contents":[{"parts":[{"functionResponse":{"name":"f","response":{"data":"CARD"}}}]}]}`,
		`{"contents":[{"parts":[{"inline_data":{"mime_type":"text/plain","data":"FILE"}}]}]}`,
	},
	GeminiCount:        {`{"generateContentRequest":{"contents":[{"parts":[{"text":"CARD"}]}]}}`},
	BedrockEmbeddings:  {`{"inputText":"CARD"}`, `{"texts":["CARD"]}`},
	EmbedContent:       {`{"content":{"parts":[{"text":"a"}]},"title":"CARD"}`},
	BatchEmbedContents: {`{"requests":[{"content":{"parts":[{"text":"CARD"}]}}]}`},
	Predict:            {`{"instances":[{"content":"CARD"}]}`},
}

var (
	png      = inBase64("\x89PNG\r\n\x1a\n" + strings.Repeat("\x00\xff", 50))
	examples = strings.NewReplacer("CARD", card, "FILE", inBase64(strings.Repeat("???>>>\n", 10)+card), "PNG", png)
)

func TestTextsHaveEveryField(t *testing.T) {
	for api := range numAPIs {
		if len(hiddenCards[api]) == 0 {
			t.Errorf("%s has no case", api)
		}
		for _, body := range hiddenCards[api] {
			texts, err := textsOf(t, api, examples.Replace(body))
			if !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, card) }) {
				t.Errorf("%s %s: got %q, %v, want the card number", api, body, texts, err)
			}
		}
	}
}

func TestTextsOfAConversation(t *testing.T) {
	got, err := textsOf(t, Messages, examples.Replace(`{"model":"m","max_tokens":9,"messages":[
		{"role":"user","content":[{"type":"text","text":"Pay\nit"},
			{"type":"image","source":{"type":"base64","media_type":"image/png","data":"PNG"}},
			{"type":"document","source":{"data":"`+inBase64("%PDF-1.7"+strings.Repeat(" ", 60))+`"}}]},
		{"role":"assistant","content":[{"type":"thinking","thinking":"Pay\nit","signature":"PNG"},
			{"type":"tool_use","id":"t","input":{"card":4111111111111111,"data":"PNG"}}]},
		{"role":"user","content":[{"type":"document","source":{"type":"text","data":"`+png[4:]+`"}}]}]}`))
	want := []string{
		"model: m\nmax_tokens: 9", "Pay\nit", "type: image", "type: base64\nmedia_type: image/png", "type: document", "type: thinking",
		"type: tool_use\nid: t\ninput: card: 4111111111111111\ndata: " + png, png[4:],
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestUnreadableRequests(t *testing.T) {
	var many strings.Builder
	for i := range maxEntries {
		fmt.Fprintf(&many, `"%d.",`, i)
	}
	for body, want := range map[string]string{
		`"input":[1,2]`: "has tokens", `"input":["a",[1]]`: "has tokens", `"input":"a","texts":[` + many.String() + `""]`: "more than",
	} {
		if _, err := textsOf(t, Embeddings, `{"model":"m",`+body+`}`); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", body, err, want)
		}
	}
}

func FuzzTexts(f *testing.F) {
	for api, bodies := range hiddenCards {
		f.Add(uint8(api), examples.Replace(bodies[len(bodies)-1]))
	}
	f.Add(uint8(Responses), `{"model":"m","input":"[{\"a\\\":\\ud800 \"\\"}`)
	f.Fuzz(func(t *testing.T, api uint8, body string) {
		r, err := ParseRoute(API(api)%numAPIs, Route{Model: "m"}, []byte(body))
		if err != nil {
			return
		}
		r.GuardrailOption()
		r.BedrockGaps()
		c, err := r.Content()
		if err != nil {
			return
		}
		for _, e := range c.Entries {
			if !json.Valid(e.JSON) || e.Part == "" {
				t.Errorf("got %s in the part %q, want JSON and a part", e.JSON, e.Part)
			}
		}
		texts := decodedTexts(c)
		if slices.ContainsFunc(texts, func(text string) bool { return text == "" || !utf8.ValidString(text) }) {
			t.Errorf("got %q, want no empty or invalid text", texts)
		}
	})
}
