package message

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

func printed(t *testing.T, format string, content []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	o := &output{env: &cmdenv.Env{Out: &out, Settings: cmdenv.Settings{Output: format}}}
	if err := o.write([]*mailbox.Message{{ID: 1, Content: content}, {ID: 2, Err: mailbox.ErrAltered}}); err != nil {
		t.Fatalf("%s of %q: %v", format, content, err)
	}
	if err := o.close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// checkOutput checks that JSON and YAML preserve content, and that text output confines it.
func checkOutput(t *testing.T, content []byte) {
	t.Helper()
	for format, decode := range map[string]func([]byte, any) error{"json": json.Unmarshal, "yaml": yaml.Unmarshal} {
		var list []map[string]any
		out := printed(t, format, content)
		if err := decode(out, &list); err != nil || len(list) != 2 || list[1]["reason"] != "altered" {
			t.Fatalf("%s of %q: %v in %s", format, content, err, out)
		}
		got, isText := list[0]["content"].(string)
		encoded, isBinary := list[0]["content_base64"].(string)
		if isBinary {
			raw, _ := base64.StdEncoding.DecodeString(encoded)
			got = string(raw)
		}
		if isText == isBinary || got != string(content) {
			t.Fatalf("%s of %q: got %q in %s", format, content, got, out)
		}
	}
	text, headers := string(printed(t, "table", content)), 0
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "  ") {
			headers++
		}
	}
	if headers != 2 || strings.ContainsFunc(text, cmdenv.Hidden) {
		t.Fatalf("text of %q has %d headers or a control character: %q", content, headers, text)
	}
}

func TestOutputPreservesContent(t *testing.T) {
	parts := []string{
		"\n", "\r", " ", "\t", "a", "true", "~", "1", "- ", ": ", "#", "\"", "\\", "\\u001b", "<<", "\x00", "\x1b[2J", "\x7f", "\xff",
		"\u0085", "\u009b", "\u2028", "\u202e", "\ufeff", "\ufffd", "\uffff", "\U0001f600", "\U000e0041", "message 3 from root",
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		var content []byte
		for range random.IntN(5) {
			content = append(content, parts[random.IntN(len(parts))]...)
		}
		checkOutput(t, content)
	}
}
