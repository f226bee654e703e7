package agents

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/nhi/registry"
)

func TestClientScript(t *testing.T) {
	const want = `export OPENAI_BASE_URL='https://gw/a'\''b/v1'
export OPENAI_API_KEY='key'
export OPENAI_AGENTS_DISABLE_TRACING='true'
export ANTHROPIC_BASE_URL='https://gw/a'\''b'
export ANTHROPIC_API_KEY='key'`
	for _, url := range []string{"https://gw/a'b", "https://gw/a'b/v1/"} {
		if got := ClientScript(url, "key"); got != want {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}

func TestParseActions(t *testing.T) {
	want := []registry.Scope{{Actions: []string{"inference.*", "usage"}}, {Resource: "order:*", Actions: []string{"refund"}}}
	if diff := cmp.Diff(want, ParseActions(" inference.*,refund:order:* ,  usage")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAllowsModelCalls(t *testing.T) {
	for text, want := range map[string]bool{
		"*": true, "inference.*": true, "pay inference.reserve": true, "pay": false, "inference.settle": false, "usage approval.*": false,
	} {
		if got := AllowsModelCalls(ParseActions(text)); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}
