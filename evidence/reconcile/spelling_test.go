package reconcile

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestBilledModelNames(t *testing.T) {
	for _, tc := range []struct {
		billed, called string
		match          bool
	}{
		{"Nova2.0Lite", "eu.amazon.nova-2-lite-v1:0", true},
		{"DeepSeek-R1", "us.deepseek.r1-v1:0", true},
		{"gpt-oss-20b", "openai.gpt-oss-20b-1:0", true},
		{"MistralLarge", "mistral.mistral-large-2402-v1:0", true},
		{"Gemini 3.0 / 3.1 Pro", "gemini-3.1-pro-preview", true},
		{"Gemini 3.0 / 3.1 Pro", "gemini-3.1-pro-preview gemini-3-pro-preview", true},
		{"Gemini 3.0 / 3.1 Pro", "gemini-3.5-pro", false},
		{"Gemini 3.1 Pro", "gemini-31-pro", false},
		{"NovaLite", "amazon.nova-2-lite-v1:0", false},
		{"gpt-oss-20b", "openai.gpt-oss-120b-1:0", false},
		{"MistralLarge2407", "mistral.mistral-large-2402-v1:0", false},
		{"MistralLarge", "mistral.mistral-large-2402-v1:0 mistral.mistral-large-2407-v1:0", false},
	} {
		deployment, charge := "bedrock", "AWS,Amazon Bedrock,EUC1-"+tc.billed+"-output-tokens"
		if strings.HasPrefix(tc.billed, "Gemini") {
			deployment, charge = "vertex_ai", "Google Cloud,Vertex AI,"+tc.billed+" Text Input"
		}
		var calls []testCall
		for model := range strings.FieldsSeq(tc.called) {
			calls = append(calls, testCall{deployment: deployment, model: model})
		}
		m := must(run(t, calls, "", io.Discard, bill("", fmt.Sprintf("0.000%d,USD,Usage,%s", 45*len(calls), charge))))
		if passed := !m.Differs() && m.Unchecked() == nil; passed != tc.match || m.Counts.Different > 0 {
			t.Errorf("%+v: got %q", tc, describe(m))
		}
	}
}
