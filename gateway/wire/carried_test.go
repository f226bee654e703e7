package wire

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCarriedValues(t *testing.T) {
	const (
		reasoning  = `{"type":"reasoning","id":"rs_1","encrypted_content":"A\/B"}`
		compaction = `{"type":"compaction","id":"cmp_1","encrypted_content":"C"}`
		response   = `{"id":"resp_1","output":[` + reasoning + `,` + compaction + `]}`
		redacted   = `{"type":"redacted_thinking","data":"R"}`
		cleared    = `"context_management":{"applied_edits":[{"type":"clear_thinking_20251015"}]}`
		stop       = `{"type":"content_block_stop"}`
	)
	block := func(b string) string { return `{"type":"content_block_start","content_block":` + b + `}` }
	signature := func(s string) string {
		return `{"type":"content_block_delta","delta":{"type":"signature_delta","signature":"` + s + `"}}`
	}
	items := Carried{Reasoning: []string{"A/B"}, Compactions: []string{"C"}, SealedID: "resp_1~ada", ItemIDs: []string{"rs_1~ada", "cmp_1~ada"}, Reduced: true}
	blocks := Carried{Reasoning: []string{"ST", "R"}, SealedID: "c1", Reduced: true}
	for _, c := range []struct {
		api  API
		text string
		want Carried
	}{
		{Responses, response, items},
		{Responses, events(`{"type":"response.output_item.added","item":{"type":"reasoning","id":"rs_1","encrypted_content":"early"}}`,
			`{"item":`+reasoning+`,"type":"response.output_item.done"}`, `{"type":"response.completed","response":`+response+`}`), items},
		{Messages, `{"id":"c1","content":[{"type":"thinking","signature":"ST"},` + redacted + `],` + cleared + `}`, blocks},
		{Messages, events(messageStart("null"), block(`{"type":"thinking","signature":""}`), signature("S"), signature("T"), stop,
			block(redacted), stop, `{"type":"message_delta",`+cleared+`}`), blocks},
		{Messages, `{"content":[{"type":"compaction"}]}`, Carried{Reduced: true}},
		{Messages, `{"content":[{"type":"text"}],"context_management":{"applied_edits":[]}}`, Carried{}},
	} {
		if diff := cmp.Diff(c.want, read(t, c.api, c.text).Carried); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.text, diff)
		}
	}
	var many strings.Builder
	for i := range 2 * maxCarried {
		many.WriteString(events(signature(fmt.Sprint(i)), stop))
	}
	if got := read(t, Messages, many.String()).Reasoning; len(got) != maxCarried {
		t.Errorf("got %d signatures, want %d", len(got), maxCarried)
	}
}

// read returns the result of a whole response or of a stream.
func read(t *testing.T, api API, text string) (res Result) {
	t.Helper()
	if text[0] == '{' {
		_, res = plain(t, api).ReadResponse(Source{}, []byte(text), ada)
	} else {
		_, res = relay(t, plain(t, api), text)
	}
	return res
}
