package mcpgate

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

// FuzzJSONMatchesLibraries compares the gate's faster functions with the ones that they stand in for.
func FuzzJSONMatchesLibraries(f *testing.F) {
	for _, text := range []string{
		``, ` `, `null`, `[1]`, `{}`, `{`, `{"a"}`, `{"a":1,}`, `{}{}`, `{},"method":"other"`, `{"a":1,"a":2}`, `{"a":{"b":1,"\u0062":2}}`,
		" {\n\"\\u0061\" : [ 1.50, -0, 1E400 ] ,\r\n\t\"b\" : null } ", "{\"a\":\"<&>\u2028 \\/\\u00e9\\n\"}", `{"a":"\ud800"}`, "{\"a\":\"\xff\"}", "{\"a\":\"\n\"}",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var want Object
		if jsontext.Value(text).IsValid() {
			want = ParseObject(json.RawMessage(text))
		}
		if diff := cmp.Diff(want, parseStrictObject(json.RawMessage(text))); diff != "" {
			t.Errorf("parseStrictObject(%q) (-want +got):\n%s", text, diff)
		}

		id, _ := jsonrpc.MakeID("1}")
		for _, req := range []*jsonrpc.Request{{ID: id, Method: "tools/call"}, {Method: "notify"}} {
			req.Params = json.RawMessage(text)
			wantLine, wantErr := jsonrpc.EncodeMessage(req)
			if line, err := encodeMessage(req); !bytes.Equal(line, wantLine) || (err == nil) != (wantErr == nil) {
				t.Errorf("got %q, %v, want %q, %v", line, err, wantLine, wantErr)
			}
		}
	})
}
