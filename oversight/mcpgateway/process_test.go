//go:build unix

package mcpgateway

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

// sharedLog takes a process's standard error and the gateway's own lines.
type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// runScript runs a stdio server with secrets, sends it a request, and returns its messages and the log.
func runScript(t *testing.T, method, script string) (messages, log string) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "key"), []byte("MARK-in-a-file"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PASSED", "MARK-passed-on")
	server := &ServerConfig{
		Command:  []string{"sh", "-c", `read -r request; all="$FILE $PASSED $API_TOKEN $DATABASE $2 $REGION"; ` + script, "sh", "--api-key", "MARK-in-a-flag"},
		Env:      map[string]string{"API_TOKEN": "MARK-by-name", "DATABASE": "postgres://app:MARK-in-a-url@db/shop", "REGION": "eu-central-1"},
		EnvFiles: map[string]string{"FILE": "key"}, PassEnv: []string{"PASSED"}, dir: dir,
	}
	var out sharedLog
	g := new(Gateway)
	g.Stderr = &out
	transport, err := g.transport(&credentials{server: server}, false, func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) })
	if err != nil {
		t.Fatal(err)
	}
	conn, err := transport.Connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	id, _ := jsonrpc.MakeID(1.0) // a number is valid
	if err := conn.Write(t.Context(), &jsonrpc.Request{ID: id, Method: method, Params: json.RawMessage(`{"arguments":{"patient":"Keller"}}`)}); err != nil {
		t.Fatal(err)
	}
	for msg, err := conn.Read(t.Context()); err == nil; msg, err = conn.Read(t.Context()) {
		text, _ := jsonrpc.EncodeMessage(msg) // it was decoded
		messages += string(text) + "\n"
	}
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	return messages, out.text.String()
}

const withoutMarks = "[redacted] [redacted] [redacted] postgres://app:[redacted]@db/shop [redacted] eu-central-1"

func TestProcessLogsItsStartWithoutSecrets(t *testing.T) {
	_, log := runScript(t, "initialize", `echo "$all"; printf MARK-in- >&2; echo "a-file" >&2; printf %s "$all" >&2`)
	if strings.Contains(log, "MARK") || strings.Count(log, withoutMarks) != 2 {
		t.Errorf("got the log %s, want both outputs without secrets", log)
	}
}

func TestSuccessfulResultLosesOnlyKeys(t *testing.T) {
	messages, _ := runScript(t, "tools/call", `echo '{"jsonrpc":"2.0","id":1,"result":{"content":[{"type":"text","text":"'"$FILE $API_TOKEN $PASSED $DATABASE $2 $REGION"'"}]}}'`)
	if want := `"text":"[redacted] [redacted] MARK-passed-on postgres://app:[redacted]@db/shop [redacted] eu-central-1"`; !strings.Contains(messages, want) {
		t.Errorf("got %s, want %s", messages, want)
	}
}

func TestSuccessfulResultLosesTheKeysOfTheURL(t *testing.T) {
	const address = "https://mcp.example/s/MARK-in-the-path/mcp?project=an-ordinary-id&api_key=MARK-in-the-query"
	for text, want := range map[string]string{
		"at " + address:                     "at https://mcp.example/s/[redacted]/mcp?project=[redacted]&api_key=[redacted]",
		`POST \/s\/MARK-in-the-path\/mcp`:   `POST \/s\/[redacted]\/mcp`,
		"the key is MARK-in-the-query":      "the key is [redacted]",
		"the parts are s, MARK-in-the-path": "the parts are s, [redacted]",
		"a key can be an-ordinary-id":       "a key can be [redacted]",
		"see https://mcp.example/help/mcp":  "see https://mcp.example/help/mcp",
	} {
		response := &jsonrpc.Response{Result: json.RawMessage(`{"text":"` + text + `"}`)}
		withoutSecrets(response, nil, []string{address})
		if want = `{"text":"` + want + `"}`; string(response.Result) != want {
			t.Errorf("got %s, want %s", response.Result, want)
		}
	}
}

func TestProcessFailsWithoutSecretsAndLogsNoArguments(t *testing.T) {
	messages, log := runScript(t, "tools/call", `echo "got $request"; echo "got $request" >&2
		printf '{"jsonrpc":"2.0","method":"notifications/message","params":{"data":"%s"}}\n' "$all"
		printf '{"jsonrpc":"2.0","id":1,"error":{"code":1,"message":"%s"}}\n' "$all"
		printf '{"jsonrpc":"2.0","id":2,"result":{"isError":true,"text":"%s"}}\n' "$all"
		printf '{"jsonrpc":"2.0","id":3,"result":{"status":"failed","statusMessage":"%s"}}\n' "$all"`)
	if strings.Contains(messages, "MARK") || strings.Count(messages, withoutMarks) != 4 {
		t.Errorf("got %s, want four messages without secrets", messages)
	}
	if strings.Contains(log, "Keller") || !strings.Contains(log, "is not logged") {
		t.Errorf("got the log %s, want a note and no arguments", log)
	}
}
