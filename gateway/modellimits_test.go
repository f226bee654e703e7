package gateway

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestModelLimits(t *testing.T) {
	path := filepath.Join(t.TempDir(), "list.json")
	const list = `{
		"oak": {"litellm_provider": "openai", "max_input_tokens": 100, "max_output_tokens": 10},
		"azure/oak": {"litellm_provider": "azure", "max_input_tokens": 200, "max_output_tokens": 20},
		"mistral/elm": {"litellm_provider": "mistral", "max_input_tokens": 300, "max_output_tokens": 30},
		"a/ash": {"max_input_tokens": 400}, "b/ash": {"max_input_tokens": 500}}`
	if err := os.WriteFile(path, []byte(list), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		settings, model string
		window, output  uint64
	}{
		{"", "oak", 100, 10},
		{"", "openai/oak", 100, 10},
		{"provider: azure.ai.openai", "oak", 200, 20},
		{"", "elm", 300, 30},
		{"provider: openai", "elm", 0, 0},
		{"", "ash", 0, 0},
		{"provider: b", "ash", 500, 0},
		{"max_outputs: {oak: 7}", "oak", 100, 7},
	} {
		config, err := loadConfig(t, "deployments: [{name: a, url: 'http://a', model_limits: '"+path+"', "+c.settings+"}]")
		if err != nil {
			t.Fatal(err)
		}
		if d := config.Deployments[0]; d.ContextWindows[c.model] != c.window || d.MaxOutputs[c.model] != c.output {
			t.Errorf("%+v: got %d and %d", c, d.ContextWindows[c.model], d.MaxOutputs[c.model])
		}
	}
	if _, err := loadConfig(t, "deployments: [{name: a, url: 'http://a', model_limits: none.json}]"); err == nil || !strings.Contains(err.Error(), "model_limits") {
		t.Errorf("got %v, want an error that names the setting", err)
	}
}
