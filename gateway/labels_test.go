package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

func TestRepositoryLabel(t *testing.T) {
	h := newHarness(t, `deployments: [{name: a, ENDPOINT, model: small}]`, []string{"small"}, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"model":"small","usage":{"input_tokens":2,"output_tokens":1}}`)
	})
	h.useItemPrices()
	h.call("/v1/messages", `{"model":"small","max_tokens":200,"messages":[]}`, "Creto-Repository", "host/a")
	if got := h.settled[0].Dims[kind.DimRepository]; got != "" {
		t.Errorf("recorded %q without label_repositories", got)
	}
	h.config.LabelRepositories = true
	for label, valid := range map[string]bool{
		"github.com/acme/api": true, "git.example:8443/~a/My%20Project/_git/b": true,
		"https://github.com/acme/api": false, "ada:secret@github.com/acme/api": false, "github.com/acme/api?token=1": false,
		"/home/ada/api": false, "github.com": false, "host/<b>": false, "host/" + strings.Repeat("a", 124): false,
	} {
		w := h.call("/v1/messages", `{"model":"small","max_tokens":200,"messages":[]}`, "Creto-Repository", label)
		if w.Code != http.StatusOK || len(h.settled) != 1 || h.settled[0].Cost != 6000 {
			t.Fatalf("%s: got %s and %+v, want one call at the usual price", label, w.Body, h.settled)
		}
		if got, ok := h.settled[0].Dims[kind.DimRepository]; ok != valid || ok && got != label {
			t.Errorf("%s: recorded %q, want recorded = %t", label, got, valid)
		}
		if strings.Contains(fmt.Sprint(h.received), label) {
			t.Errorf("the provider received %s", label)
		}
	}
}

func TestLabelsLogNoAddress(t *testing.T) {
	labels := func(session, subagent string) (string, string) {
		return (&exchange{r: &http.Request{Header: http.Header{"X-Session-Id": {session}, "Creto-Subagent": {subagent}}}}).labels()
	}
	first, subagent := labels("chat-ada@example.org-1", "ada%40example.org")
	again, plain := labels("chat-ada@example.org-1", "reviewer")
	other, _ := labels("chat-ada@example.org-2", "")
	if strings.Contains(first+subagent, "example") || first == "" || first != again || first == other || plain != "reviewer" {
		t.Errorf("got the sessions %q, %q and %q, and the sub-agents %q and %q", first, again, other, subagent, plain)
	}
}

func TestRepositoryLabelRespectsDimensionLimit(t *testing.T) {
	full := make(map[string]string)
	for i := range kind.MaxDims {
		full[fmt.Sprint("d", i)] = "x"
	}
	for _, body := range []kind.CallSettleBody{{Dims: full}, {Items: []kind.CallItem{{Dims: full}}}} {
		a := &attempt{exchange: &exchange{r: &http.Request{Header: http.Header{"Creto-Repository": {"host/a"}}}}, settlement: body}
		if a.recordRepository(); len(full) != kind.MaxDims {
			t.Errorf("got %d dimensions, want %d", len(full), kind.MaxDims)
		}
	}
}
