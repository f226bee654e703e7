package mcpgate

import (
	"encoding/json"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestParseCallRefusesAmbiguousParameters(t *testing.T) {
	for _, params := range []string{
		`null`, `{}`, `{"name":1}`, `{"name":"a","name":"b"}`, `{"name":"a","Name":"b"}`, `{"name":"a","ARGUMENTS":{}}`,
		`{"name":"a","arguments":{"n":1,"n":2}}`, `{"name":"a","arguments":{"n":1,"\u006e":2}}`, `{"name":"\ud800"}`, "{\"name\":\"\xff\"}",
	} {
		if _, err := parseCall(&jsonrpc.Request{Params: json.RawMessage(params)}); err == nil {
			t.Errorf("%s: got no error", params)
		}
	}
}

func FuzzCall(f *testing.F) {
	f.Add(`{"name":"a","arguments":{"purpose":[1.5,"2.5",{"a":null}],"n":12345678901234567890}}`)
	f.Add(`{"name":"a b","arguments":null,"task":{}}`)
	f.Fuzz(func(t *testing.T, params string) {
		c, err := parseCall(&jsonrpc.Request{Params: json.RawMessage(params)})
		if err != nil {
			return
		}
		if _, err := kind.NewAction(nhi.ID{1}, Operation("s", c.tool), "r", "", nil); err != nil {
			t.Fatal(err)
		}
		again, err := parseCall(&jsonrpc.Request{Params: Marshal(c.params)})
		if err != nil || again.tool != c.tool {
			t.Fatalf("got %v, %v after encoding, want the tool %q", again, err, c.tool)
		}
	})
}
