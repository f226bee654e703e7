package litellm

import (
	"bytes"
	"encoding/json"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/test/lane"
)

// sample is one line of testdata/costs.py: a call and what LiteLLM charges for it.
type sample struct {
	Entry, Provider, Call, Error string
	Response                     json.RawMessage
	Cost                         float64
}

// runLiteLLM returns LiteLLM's bundled list, as a book and as entries, and the output of a script.
// CRETO_LITELLM names the directory into which make installs LiteLLM.
func runLiteLLM(t *testing.T, script string) (*price.Book, map[string]entry, []byte) {
	t.Helper()
	packages := os.Getenv("CRETO_LITELLM")
	path := filepath.Join(packages, "litellm", "model_prices_and_context_window_backup.json")
	text, err := os.ReadFile(path)
	if packages == "" || err != nil {
		lane.Missing(t, "CRETO_LITELLM names no directory with litellm")
	}
	book, notes, err := Convert(text, "litellm", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("book: %d bytes, %d charges, %d notes", len(book.Canonical()), len(book.Charges), len(notes))
	list, err := parseList(text)
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), "python3", "-S", script, path)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "PYTHONPATH=" + packages, "PYTHONUTF8=1", "PYTHONDONTWRITEBYTECODE=1", "LITELLM_LOCAL_MODEL_COST_MAP=True"}
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return book, list, out
}

// TestAgreesWithLiteLLM prices calls of every chat and embedding model in LiteLLM's bundled list
// with both Creto and LiteLLM.
func TestAgreesWithLiteLLM(t *testing.T) {
	lane.Long(t)
	if !lane.Offline(t) {
		return
	}
	book, list, out := runLiteLLM(t, "testdata/costs.py")

	priced, agree, models := map[string]int{}, map[string]int{}, map[string]bool{}
	classes := map[string]int{}
	for line := range bytes.Lines(out) {
		var s sample
		if err := json.Unmarshal(line, &s); err != nil || s.Error != "" {
			t.Fatalf("LiteLLM printed %s: %v", line, err)
		}
		models[s.Entry] = true
		bill := rate(t, book, s.Provider, string(s.Response))
		if c := ceilings(book, bill); c != nil {
			t.Errorf("%s, %s call: a listed model was priced by %q", s.Entry, s.Call, c)
		}
		got, err := strconv.ParseFloat(bill.Exact.String(), 64)
		if err != nil {
			t.Fatal(err)
		}
		same := math.Abs(got-s.Cost) <= 1e-9*s.Cost
		if same && len(bill.Unpriced) > 0 {
			classes["unpriced: the list has no price, and LiteLLM charges 0 for those tokens"]++
			continue
		}
		if priced[s.Call]++; same {
			agree[s.Call]++
		} else if class := explain(list, s); class != "" {
			classes[class]++
		} else {
			t.Errorf("%s, %s call: got %g, want %g for %s", s.Entry, s.Call, got, s.Cost, s.Response)
		}
	}
	if len(models) < 4000 {
		t.Errorf("compared %d models, want at least 4000", len(models))
	}
	t.Logf("%d models", len(models))
	for _, call := range slices.Sorted(maps.Keys(priced)) {
		t.Logf("%s: %d of %d agree", call, agree[call], priced[call])
	}
	for _, call := range []string{"plain", "cached", "reasoning", "long"} {
		if agree[call] == 0 || agree[call]*100 < priced[call]*99 {
			t.Errorf("%s: %d of %d calls agree, want at least 99%%", call, agree[call], priced[call])
		}
	}
	for _, class := range slices.Sorted(maps.Keys(classes)) {
		t.Logf("%d calls: %s", classes[class], class)
	}
}

// explain names the known reason for a difference. docs/reference/llm-prices.md lists them.
func explain(list map[string]entry, s sample) string {
	e, ok := list[s.Provider+"/"+s.Entry] // both sides prefer the provider's own entry
	if !ok {
		e = list[s.Entry]
	}
	switch {
	case e["off_peak_pricing"] != nil:
		return "off-peak discounts are not imported"
	case s.Call == "batch" && e["output_cost_per_token_batches"] == nil:
		return "LiteLLM assumes half price where the list has no batch price"
	case s.Call == "priority" && s.Provider == "fireworks_ai":
		return "LiteLLM ignores the list's priority prices for Fireworks"
	}
	return ""
}

// cloudSample is one line of testdata/clouds.py.
type cloudSample struct {
	sample
	Group, Model string
	Endpoint     cloudprice.Endpoint
}

// TestAgreesWithLiteLLMOnClouds resolves cloud model IDs in several locations as the gateway does.
// A call must cost what LiteLLM charges, unless the ID is refused for lack of a regional price.
func TestAgreesWithLiteLLMOnClouds(t *testing.T) {
	lane.Long(t)
	if !lane.Offline(t) {
		return
	}
	book, list, out := runLiteLLM(t, "testdata/clouds.py")
	index := cloudprice.NewIndex(book)
	calls, agree, refused := map[string]int{}, map[string]int{}, map[string]int{}
	for line := range bytes.Lines(out) {
		var s cloudSample
		if err := json.Unmarshal(line, &s); err != nil {
			t.Fatalf("LiteLLM printed %s: %v", line, err)
		}
		calls[s.Group]++
		entry, err := index.Resolve(s.Endpoint, s.Model, "")
		if err != nil {
			if s.Endpoint.Platform != cloudprice.Bedrock || !strings.Contains(err.Error(), "depends on the region") {
				t.Errorf("%s on %v: %v", s.Model, s.Endpoint, err)
			}
			refused[s.Group]++
			continue
		}
		switch got, err := entryCost(book, entry, s.Response); {
		case err == nil && math.Abs(got-s.Cost) <= 1e-9*s.Cost:
			agree[s.Group]++
		case err == nil && strings.HasPrefix(s.Entry, "azure/global-standard/") && list[s.Entry]["cache_read_input_token_cost"] == nil && s.Call != "plain":
			t.Logf("%s, %s call: Creto uses the model's main entry, which has a cache price", s.Entry, s.Call)
		default:
			t.Errorf("%s on %v, %s call: got %g and %v, want %g", s.Model, s.Endpoint, s.Call, got, err, s.Cost)
		}
	}
	if len(calls) != 8 {
		t.Errorf("got calls in %d groups, want 8", len(calls))
	}
	for _, group := range slices.Sorted(maps.Keys(calls)) {
		t.Logf("%s: %d calls, %d agree, %d refused", group, calls[group], agree[group], refused[group])
		if agree[group]*2 < calls[group] {
			t.Errorf("%s: fewer than half of the calls agree", group)
		}
	}
}

// entryCost returns the unrounded cost of a response at an entry's prices.
func entryCost(book *price.Book, entry cloudprice.Entry, response []byte) (float64, error) {
	call, err := genai.ParseResponse(response)
	if err != nil {
		return 0, err
	}
	call.Provider, call.Model, call.InferenceGeo = entry.Provider, entry.Model, entry.Geo
	dims := map[string]string{}
	for _, d := range call.Dims() {
		dims[d.Name] = d.Value
	}
	var sum price.Decimal
	for _, q := range call.Quantities() {
		unit, err := money.UnitPrice(book, q.Meter, dims)
		if err != nil {
			return 0, err
		}
		sum = sum.Add(unit.Mul(money.Count(q.N)))
	}
	return strconv.ParseFloat(sum.String(), 64)
}
