package inference

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kind"
)

// A Converse stream of an OpenAI model has the cache in its input. Its total can count the cache twice.
func TestAnswerIsReadForTheCallsModel(t *testing.T) {
	for _, total := range []int{20_060, 10_060} {
		o := resolveOptions{answer: filepath.Join(t.TempDir(), "answer.json"), dims: []string{"service_tier=priority"}}
		event := fmt.Sprintf(`{"metadata":{"serviceTier":{"type":"flex"},
			"usage":{"inputTokens":10010,"cacheReadInputTokens":10000,"outputTokens":50,"totalTokens":%d}}}`, total)
		if err := os.WriteFile(o.answer, []byte(event), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := o.readUsage(t.Context(), new(cmdenv.Env), nil); err != nil {
			t.Fatalf("total %d: %v", total, err)
		}
		if err := o.readResponse("us.openai.gpt-9"); err != nil {
			t.Fatalf("total %d: %v", total, err)
		}
		got := map[string]uint64{}
		for _, q := range o.Usage {
			got[q.Meter] = q.N
		}
		want := map[string]uint64{kind.TokensInput: 10, kind.TokensCacheRead: 10_000, kind.TokensOutput: 50}
		if !maps.Equal(got, want) || o.Dims[kind.DimServiceTier] != "priority" {
			t.Errorf("total %d: got %v and %v, want %v and the tier of --dim", total, got, o.Dims, want)
		}
	}
}
