package mcpgate

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

const noisyOutput = `Server 1.2 is ready
{"jsonrpc":"2.0","id":1,"result":{}}

[info] listening
{"level":"info"}
{"jsonrpc":"2.0","error":{"code":-32700,"message":"parse error"}}
{"jsonrpc":"2.0","id":null,"error":{"code":-32700,"message":"parse error"}}
{
  "jsonrpc": "2.0", "id": 2,
  "result": {}
}
{
  port: 80
[{"jsonrpc":"2.0","id":3,"result":{}},{"jsonrpc":"2.0","id":4,"result":{}}]
` + "{\"jsonrpc\":\"2.0\",\"id\":5,\"result\":{}}\r\n" + `{"jsonrpc":"2.0","id":6,"result":{}}`

func TestScanMessagesSkipsOtherOutput(t *testing.T) {
	var ids []int64
	var logs []string
	p := &Process{Logf: func(format string, args ...any) { logs = append(logs, fmt.Sprintf(format, args...)) }}
	err := scanMessages(strings.NewReader(noisyOutput), p.skip,
		func(msg jsonrpc.Message) { ids = append(ids, msg.(*jsonrpc.Response).ID.Raw().(int64)) })
	if diff := cmp.Diff([]int64{1, 2, 3, 4, 5, 6}, ids); diff != "" || err != io.EOF {
		t.Errorf("got %v and these IDs (-want +got):\n%s", err, diff)
	}
	if len(logs) != 6 || !strings.Contains(logs[0], "Server 1.2 is ready") || !strings.Contains(logs[3], "parse error") {
		t.Errorf("got the log %q, want the six other texts", logs)
	}
}

func FuzzScanMessages(f *testing.F) {
	f.Add(noisyOutput)
	f.Fuzz(func(t *testing.T, output string) {
		var last jsonrpc.Message
		_ = scanMessages(strings.NewReader(output+"\n"+`{"jsonrpc":"2.0","method":"last"}`), func([]byte) {}, func(msg jsonrpc.Message) { last = msg })
		if req, ok := last.(*jsonrpc.Request); !ok || req.Method != "last" {
			t.Fatalf("got %v, want the message after the output", last)
		}
	})
}
