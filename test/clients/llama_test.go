package clients

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
)

const (
	model       = "smollm2"
	llamaKey    = "llama-key"
	llamaPrices = `{"smollm2": {"litellm_provider": "llamacpp", "mode": "chat", "max_input_tokens": 8192,
		"input_cost_per_token": 1e-6, "cache_read_input_token_cost": 1e-7, "output_cost_per_token": 2e-6}}`
	question = "What is the capital of France?"
)

// llama is a llama.cpp server behind a gateway.
type llama struct {
	*gateway
	server string // URL without a path
	key    string // of an agent
}

func TestLlamaCpp(t *testing.T) {
	lane.Long(t)
	python, typescript := newClient(t, "python"), newClient(t, "typescript")
	l := startLlama(t)
	t.Run("python", func(t *testing.T) { l.testCounts(t, python) })
	t.Run("typescript", func(t *testing.T) { l.testCounts(t, typescript) })
	t.Run("bounds", func(t *testing.T) { l.testBounds(t, typescript) })
	t.Run("n_predict", func(t *testing.T) { l.testNPredict(t, python) })
	t.Run("choices", func(t *testing.T) { l.testChoices(t, typescript) })
}

func startLlama(t *testing.T) *llama {
	dir := os.Getenv("CRETO_LLAMA")
	if _, err := os.Stat(filepath.Join(dir, "ready")); dir == "" || err != nil {
		lane.Missing(t, "CRETO_LLAMA names no directory that testdata/llama/install.sh has filled")
	}
	cmd := exec.Command(filepath.Join(dir, "env/bin/llama-server"),
		"--model", filepath.Join(dir, "model.gguf"), "--alias", model, "--chat-template-file", "testdata/llama/template.jinja",
		"--host", "127.0.0.1", "--port", "0", "--api-key", llamaKey, "--offline", "--no-ui", "--metrics",
		"--ctx-size", "4096", "--parallel", "2", "--threads", "1", "--temp", "0")
	cmd.Env = []string{"HOME=" + t.TempDir(), "OMP_NUM_THREADS=1"}
	log := start(t, cmd)
	l := new(llama)
	listening := regexp.MustCompile(`listening on (http://127\.0\.0\.1:\d+)\s`)
	eventually(t, "llama-server", func(context.Context) error {
		match := listening.FindSubmatch(log())
		if match == nil {
			return fmt.Errorf("it is not listening:\n%s", log())
		}
		l.server = string(match[1])
		return nil
	})
	l.gateway = startGateway(t, l.server+"/v1", llamaKey, []byte(llamaPrices))
	l.key = l.createAgent(t, "bot", "5USD/day")
	return l
}

// work is the number of tokens that were evaluated without the cache, and that were generated.
type work struct{ input, output uint64 }

// measure returns the work that the server's metrics report during fn.
func (l *llama) measure(t *testing.T, fn func()) work {
	read := func() work {
		text, err := cluster.Get(t.Context(), l.server+"/metrics", llamaKey)
		check(t, err)
		counter := func(name string) uint64 {
			_, rest, _ := strings.Cut(string(text), "\nllamacpp:"+name+" ")
			value, _, _ := strings.Cut(rest, "\n")
			n, err := strconv.ParseUint(value, 10, 64)
			check(t, err)
			return n
		}
		return work{counter("prompt_tokens_total"), counter("tokens_predicted_total")}
	}
	before := read()
	fn()
	after := read()
	return work{after.input - before.input, after.output - before.output}
}

// runCounted makes calls, and compares the ledger with their responses and the server's metrics.
func (l *llama) runCounted(t *testing.T, c client, calls ...call) (results []result, records []record) {
	want := l.measure(t, func() { results, records = l.runSettled(t, c, l.key, calls...) })
	var got work
	for i, r := range records {
		if r.input() != results[i].Input || r.output() != results[i].Output || r.Cost == 0 {
			t.Errorf("%s %s: recorded %v at cost %d, want the response's %d input and %d output tokens",
				calls[i].API, calls[i].Mode, r.Quantities, r.Cost, results[i].Input, results[i].Output)
		}
		got.input += r.Quantities[kind.TokensInput]
		got.output += r.output()
	}
	if got != want {
		t.Errorf("recorded %+v, want the server's %+v", got, want)
	}
	return results, records
}

func (l *llama) testCounts(t *testing.T, c client) {
	var calls []call
	for _, api := range textAPIs {
		calls = append(calls, prompt(api, "plain", model, question, 6), prompt(api, "stream", model, question, 6))
	}
	results, _ := l.runCounted(t, c, calls...)
	for i, r := range results {
		if !strings.Contains(r.Text, "Paris") {
			t.Errorf("%s %s: got answer %q, want Paris", calls[i].API, calls[i].Mode, r.Text)
		}
	}
}

// testBounds sends prompts that have many tokens for their length. The gateway's fixed allowance
// for the template would cover any prompt that is quick to evaluate. So each must also add at least
// as much to the bound of a minimal prompt as it adds to the tokens.
func (l *llama) testBounds(t *testing.T, c client) {
	const limit = 2
	names := []string{"minimal"}
	calls := []call{prompt("chat", "plain", model, "a", limit)}
	add := func(name string, c call) { names, calls = append(names, name), append(calls, c) }
	add("digits", prompt("chat", "plain", model, strings.Repeat("9081726354", 20), limit))
	add("emoji", prompt("messages", "plain", model, strings.Repeat("🫎🧑🏽‍🚀🇧🇹", 7), limit))
	add("rare scripts", prompt("responses", "plain", model, strings.Repeat("𐌰𒀱ᚠꦲ𞤀ཀྵﷺ", 7), limit))
	nested := object{"type": "object", "properties": object{"a": object{"enum": []any{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}}}}
	add("tools", prompt("chat", "plain", model, "a", limit).withTools(nested, "a", "b"))
	var turns []object
	for i := range 41 {
		turns = append(turns, object{"role": []string{"user", "assistant"}[i%2], "content": "a"})
	}
	short := prompt("chat", "plain", model, "", limit)
	short.Params["messages"] = turns
	add("short messages", short)

	_, records := l.runCounted(t, c, calls...)
	bound := func(r record) int { return int(r.reserved.Bounds[kind.TokensInput]) }
	minimal := records[0]
	for i, r := range records {
		t.Logf("%s: %d input tokens, bound %d", names[i], r.input(), bound(r))
		if int(r.input()) > bound(r) || r.output() > limit {
			t.Errorf("%s: used %v, want at most %v", names[i], r.Quantities, r.reserved.Bounds)
		}
		tokens, reserved := int(r.input())-int(minimal.input()), bound(r)-bound(minimal)
		if i > 0 && (tokens < 100 || tokens > reserved) {
			t.Errorf("%s: added %d tokens, want between 100 and the %d added to the bound", names[i], tokens, reserved)
		}
	}
}

// testNPredict checks that a caller cannot use llama.cpp's own field to override the output limit.
func (l *llama) testNPredict(t *testing.T, c client) {
	var calls []call
	for _, api := range textAPIs {
		call := prompt(api, "plain", model, question, 1)
		call.Extra = object{"n_predict": 8}
		calls = append(calls, call)
	}
	got := l.measure(t, func() {
		for i, r := range c.run(t, l.url, l.key, calls...) {
			if e := r.Error; e == nil || e.Status != http.StatusBadRequest || e.Code != "unbounded_request" || !strings.Contains(e.Text, "n_predict") {
				t.Errorf("%s: got error %+v, want unbounded_request for n_predict", calls[i].API, e)
			}
		}
	})
	if records := l.settled(t, 0); got != (work{}) || len(records) > 0 {
		t.Errorf("got server work %+v and %d reservations, want none", got, len(records))
	}
}

// testChoices requests two choices, for which llama.cpp reports the tokens of one. The call must be
// charged for both or stay held as unresolved.
func (l *llama) testChoices(t *testing.T, c client) {
	for _, mode := range []string{"plain", "stream"} {
		for _, limit := range []int{2, 16} { // the stop word is between these limits
			call := prompt("chat", mode, model, question, limit)
			call.Params["n"], call.Params["stop"] = 2, []string{"France"}
			generated := l.measure(t, func() {
				if e := c.run(t, l.url, l.key, call)[0].Error; e != nil {
					t.Fatalf("%s, limit %d: %+v", mode, limit, *e)
				}
			}).output
			r := l.settled(t, 1)[0]
			if generated == 0 || r.reserved.Bounds[kind.TokensOutput] < generated {
				t.Errorf("%s, limit %d: reserved %v, want at least the %d generated tokens", mode, limit, r.reserved.Bounds, generated)
			}
			if !r.Unresolved && r.output() != generated {
				t.Errorf("%s, limit %d: charged %d output tokens, want the %d generated ones or an unresolved call", mode, limit, r.output(), generated)
			}
		}
	}
}
