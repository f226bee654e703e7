package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"

	"context"

	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/shared"
)

// recordedMessage is a request or a response in a cassette of Pydantic AI's tests.
type recordedMessage struct {
	Method, URI string
	Headers     map[string][]string
	Status      struct{ Code int }
	ParsedBody  any `yaml:"parsed_body"`
	Body        any
}

func (m *recordedMessage) text(t *testing.T) string {
	if m.ParsedBody != nil {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		check(t, encoder.Encode(m.ParsedBody))
		return text.String()
	}
	if body, ok := m.Body.(map[string]any); ok {
		return fmt.Sprint(body["string"])
	}
	return fmt.Sprint(m.Body)
}

type recordedCall struct {
	file              string
	Request, Response recordedMessage
}

var (
	generationURL = regexp.MustCompile(`^https://(api\.anthropic\.com|api\.openai\.com|generativelanguage\.googleapis\.com)/[^?]*` +
		`(/messages|/responses|/compact|/completions|/embeddings|[gG]enerateContent|batchEmbedContents)(\?|$)`)
	storedFile    = regexp.MustCompile(`"(file_id|fileData|file_uri|cachedContent|vector_store_ids|file_ids|fileSearch)":\s*["{[]`)
	unlistedModel = regexp.MustCompile(`it has no price for (llm_tokens_input|that name)`)
	// storedID matches the IDs that a client gets from the gateway in their sealed form.
	storedID = regexp.MustCompile(`("(?:id|previous_response_id|approval_request_id)":")([a-z]+_[0-9a-f]{32,}|resp_\w+)"`)
)

// recordedCalls returns the successful calls that generated something.
func recordedCalls(t *testing.T, dir string) (calls []recordedCall) {
	check(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.Contains(path, "cassettes") || filepath.Ext(path) != ".yaml" {
			return err
		}
		text, err := os.ReadFile(path)
		check(t, err)
		if !bytes.Contains(text, []byte("uri: https://")) {
			return nil
		}
		var cassette struct{ Interactions []recordedCall }
		if err := yaml.Unmarshal(text, &cassette); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		for i, c := range cassette.Interactions {
			if c.Request.Method == http.MethodPost && c.Response.Status.Code == http.StatusOK && generationURL.MatchString(c.Request.URI) {
				c.file = fmt.Sprintf("%s#%d", filepath.Base(path), i)
				calls = append(calls, c)
			}
		}
		return nil
	}))
	return calls
}

// countingLedger answers GetToken with the token counts of earlier settlements.
type countingLedger struct {
	Conn
	counts map[[16]byte]uint64
}

func (l countingLedger) Invoke(_ context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	r, ok := response.(*cretov1.GetTokenResponse)
	if !ok {
		return nil
	}
	for _, key := range request.(*cretov1.GetTokenRequest).GetCountKeys() {
		r.Counts = append(r.Counts, l.counts[[16]byte(key)])
	}
	return nil
}

// TestRecordedCalls replays real applications' calls with a new cluster's settings. The responses were
// recorded without the gateway's limits, so they also show whether those limits are high enough.
func TestRecordedCalls(t *testing.T) {
	lane.Long(t)
	listPath := shared.Path(t, "data", "model_prices_and_context_window.json")
	calls := recordedCalls(t, shared.Path(t, "data", "pydantic-ai"))
	list, err := os.ReadFile(listPath)
	check(t, err)
	prices, _, err := litellm.Convert(list, "b", time.Unix(0, 0).UTC())
	check(t, err)
	check(t, litellm.AddFallbackPrices(prices))

	var current recordedCall
	settings := strings.ReplaceAll(`
deployments:
  - {name: anthropic, provider: anthropic, COMMON}
  - {name: openai, provider: openai, COMMON}
  - {name: gemini, platform: gemini, COMMON}
  - {name: gemini-chat, provider: gemini, apis: [chat], COMMON}
`, "COMMON", "ENDPOINT, model_limits: "+listPath)
	h := newHarness(t, settings, []string{"unused"}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Content-Type"] = current.Response.Headers["content-type"]
		fmt.Fprint(w, current.Response.text(t))
	})
	ledger := countingLedger{counts: map[[16]byte]uint64{}}
	h.client = ledger
	h.books.current.Store(&book{Book: prices, hash: nhi.Digest{1}, rates: map[string]rates{}})

	outcomes, counted := map[string]int{}, 0
	for _, current = range calls {
		body := current.Request.text(t)
		if storedFile.MatchString(body) {
			outcomes["left out: stored file"]++
			continue
		}
		if strings.Contains(body, `"conversation":"`) { // like a file, it was created on a route that the gateway lacks
			outcomes["left out: stored conversation"]++
			continue
		}
		u, err := url.Parse(current.Request.URI)
		check(t, err)
		if strings.Contains(u.Path, "/responses") {
			body = storedID.ReplaceAllStringFunc(body, func(member string) string {
				m := storedID.FindStringSubmatch(member)
				return m[1] + sealedIDs{h.idKey, nhi.ID{}, "openai"}.Seal(m[2]) + `"`
			})
		}
		w := h.call(strings.TrimPrefix(u.RequestURI(), "/v1beta/openai"), body, "Anthropic-Beta", strings.Join(current.Request.Headers["anthropic-beta"], ","))
		if unlistedModel.MatchString(w.Body.String()) {
			outcomes["left out: retired model"]++
			continue
		}
		counted++
		if len(h.settled) == 0 {
			outcomes["refused"]++
			t.Logf("%s: refused: %.330s", current.file, w.Body)
			continue
		}
		reserved, s := h.reserved[0], h.settled[len(h.settled)-1]
		for _, count := range s.Counts {
			ledger.counts[count.Key] = uint64(count.Tokens)
		}
		if s.Unresolved || len(s.Quantities) == 0 {
			outcomes["no usage"]++
			t.Logf("%s: no usage: %s", current.file, s.Reason)
			continue
		}
		outcomes["settled"]++
		if s.Cost > reserved.MaxCost {
			t.Errorf("%s cost %d, above its reservation of %d", current.file, s.Cost, reserved.MaxCost)
		}
		for meter, used := range s.Quantities {
			if used > reserved.Bounds[meter] {
				t.Errorf("%s used %d %s, above its bound of %d", current.file, used, meter, reserved.Bounds[meter])
			}
		}
	}
	for _, outcome := range slices.Sorted(maps.Keys(outcomes)) {
		t.Logf("%5d %s", outcomes[outcome], outcome)
	}
	if settled := outcomes["settled"]; counted < 1000 || settled*100 < counted*93 {
		t.Errorf("%d of %d calls settled, want 93%% of at least 1,000", settled, counted)
	}
}
