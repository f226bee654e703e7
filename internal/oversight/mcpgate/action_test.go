package mcpgate

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestOperationIsValidAndUnique(t *testing.T) {
	if got, want := operation("files", "Get-Item.v2"), "mcp.files.Get-Item.v2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	server, long := strings.Repeat("s", 24), strings.Repeat("x", 100)
	hashed := strings.TrimPrefix(operation(server, long), "mcp."+server+".")
	seen := make(map[string]string)
	for _, tool := range []string{"a_b", "a-b", "A_b", "a.b", "a b", "a%20b", `a"b`, "é", long, long + "y", hashed} {
		op := operation(server, tool)
		if _, err := kind.NewAction(nhi.ID{1}, op, "r", "", nil); err != nil || !strings.HasPrefix(op, "mcp."+server+".") {
			t.Errorf("tool %q: got the action %s, %v, want a valid one below the server", tool, op, err)
		}
		if other, ok := seen[op]; ok {
			t.Errorf("tools %q and %q share the action %s", tool, other, op)
		}
		seen[op] = tool
	}
}

func TestToParameters(t *testing.T) {
	for arguments, want := range map[string]string{
		``:                                      `{}`,
		`null`:                                  `{}`,
		`{"b":5.0,"a":1e3,"z":-0.0}`:            `{"a":1000,"b":5,"z":0}`,
		`{"a":[0.10,1e21,1e-7]}`:                `{"a":["0.1","1e+21","1e-7"]}`,
		`{"a":[9007199254740991]}`:              `{"a":[9007199254740991]}`,
		`{"a":-9007199254740993}`:               `{"a":"-9007199254740993"}`,
		`{"a":null,"b":{"c":null,"purpose":1}}`: `{"b":{"purpose":1}}`,
		`{"purpose":1,"purpose_":2}`:            `{"purpose_":1,"purpose__":2}`,
	} {
		if got, err := toParameters([]byte(arguments)); got != want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", arguments, got, err, want)
		}
	}
	for arguments, want := range map[string]string{
		`[1]`:            "not a JSON object",
		`{"a":[1,null]}`: "arguments.a[1] is null",
		`{"a":1e999}`:    "out of range",
		`{"a b":1}`:      "printable ASCII",
		`{"a":"` + strings.Repeat("x", 4097) + `"}`: "arguments.a has 4097 bytes",
		`{"a":[[[[[[1]]]]]]}`:                       "nested deeper",
	} {
		if _, err := toParameters([]byte(arguments)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want an error with %q", arguments, err, want)
		}
	}
}

func TestToArgumentsRestoresTypes(t *testing.T) {
	got, err := toArguments(`{"id":"2.5","list":["1.5","2.5"],"n":"7","purpose_":"y","rate":"0.25"}`,
		[]byte(`{"id":"1.5","list":[0.5],"n":1,"purpose":"x","rate":1,"none":null,"gone":1}`))
	want := `{"id":"2.5","list":[1.5,2.5],"n":"7","none":null,"purpose":"y","rate":0.25}`
	if string(got) != want || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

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

// Parameters that are converted to arguments and back must not change, or an edit could not be claimed.
func FuzzCall(f *testing.F) {
	f.Add(`{"name":"a","arguments":{"purpose":[1.5,"2.5",{"a":null}],"n":12345678901234567890}}`)
	f.Add(`{"name":"a b","arguments":null}`)
	f.Fuzz(func(t *testing.T, params string) {
		c, err := parseCall(&jsonrpc.Request{Params: json.RawMessage(params)})
		if err != nil {
			return
		}
		want, err := toParameters(c.params["arguments"])
		if err != nil {
			return
		}
		action := kind.Action{Operation: operation("s", c.tool), Resource: "r", Parameters: []byte(want), Agent: nhi.ID{1}}
		if _, err := action.Check(); err != nil {
			t.Fatal(err)
		}
		arguments, err := toArguments(want, c.params["arguments"])
		if err != nil {
			t.Fatal(err)
		}
		if got, err := toParameters(arguments); got != want || err != nil {
			t.Fatalf("got %s, %v, want %s", got, err, want)
		}
	})
}
