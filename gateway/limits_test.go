package gateway

import (
	"net/http"
	"testing"

	"github.com/creto-systems/creto/gateway/wire"
)

func TestBetaInConverseBodyLiftsTheContextWindow(t *testing.T) {
	const model = "anthropic.claude-oak-v1:0"
	to := pricedTarget(t, "bedrock us-east-1", model, "")
	to.ContextWindow, to.ContextWindows = 1_000_000, map[string]uint64{model: 200_000}
	for beta, want := range map[string]uint64{"other": 200_000, "context-1m-2025-08-07": 1_000_000} {
		body := `{"messages":[],"additionalModelRequestFields":{"anthropic_beta":["` + beta + `"]}}`
		req, err := wire.ParseRoute(wire.Converse, wire.Route{Model: model}, []byte(body))
		if err != nil {
			t.Fatal(err)
		}
		x := &exchange{r: &http.Request{}, request: req}
		if got := x.limitsOn(to).ContextWindow; got != want {
			t.Errorf("%s: got a window of %d, want %d", beta, got, want)
		}
	}
}

func TestImageModelsAreRecognized(t *testing.T) {
	for _, c := range []struct {
		model, upstream string
		want            bool
	}{
		{"gemini-2.5-flash", "", false},
		{"gemini-2.5-flash-image", "", true},
		{"painter", "gemini-3-pro-image-preview", true},
	} {
		if got := pricedTarget(t, "gemini", c.model, c.upstream).limitsFor(nil).ReturnsImages; got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestDefaultOutputLimit(t *testing.T) {
	for _, c := range []struct {
		settings, model string
		want            uint64
	}{
		{"platform: gemini", "gemini-3-pro", 32_000},
		{"platform: vertex, project: ours, region: us-east5", "gemini-2.5-flash", 32_000},
		{"platform: gemini, fit_output: true", "gemini-3-pro", 32_000},
		{"platform: gemini, default_output: 500", "gemini-3-pro", 500},
		{"platform: gemini, max_outputs: {gemini-3-pro: 65536}", "gemini-3-pro", 65_536},
		{"platform: gemini", "gemini-2.0-flash", 4096},
		{"fit_output: true", "gemini-3-pro", 4096},
		{"fit_output: false", "gpt-6", 4096},
		{"fit_output: true", "gpt-6", 32_000},
	} {
		h := newHarness(t, "deployments: [{name: d, ENDPOINT, "+c.settings+"}]", []string{c.model}, http.NotFound)
		d, err := newDeployment(h.config.Deployments[0])
		check(t, err)
		if got := (target{deployment: d, model: c.model}).limitsFor(nil).DefaultOutput; got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
