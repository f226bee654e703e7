package gateway

import (
	"strings"
	"testing"
	"time"
)

func TestRecommendedDefaults(t *testing.T) {
	config, err := loadConfig(t, `deployments:
  - {name: old, url: 'http://a'}
  -
  - &new {name: new, url: 'http://a', defaults: recommended}
  - {<<: *new, name: own, fit_output: false, search_tokens: 0, timeout: 5m}
`)
	if err != nil {
		t.Fatal(err)
	}
	type settings struct {
		fit, count     bool
		search, images uint64
		timeout        time.Duration
	}
	for i, want := range []settings{
		{false, false, 0, 0, 10 * time.Minute},
		{true, true, 20_000, 50_000, time.Hour},
		{false, true, 0, 50_000, 5 * time.Minute},
	} {
		d := config.Deployments[i]
		if got := (settings{d.FitOutput, d.CountTokens, d.SearchTokens, d.ImageTokens, d.Timeout}); got != want {
			t.Errorf("%s: got %+v, want %+v", d.Name, got, want)
		}
	}
}

func TestDefaultsForEveryDeployment(t *testing.T) {
	config, err := loadConfig(t, "defaults: recommended\ndeployments: [{name: a, url: 'http://a'}]")
	if err != nil || !config.Deployments[0].recommended() || !config.Deployments[0].FitOutput {
		t.Errorf("got %+v, %v", config, err)
	}
}

func TestUnknownDefaultsAreRefused(t *testing.T) {
	_, err := loadConfig(t, "deployments: [{name: a, url: 'http://a', defaults: recomended}]")
	if err == nil || !strings.Contains(err.Error(), "the only value is recommended") {
		t.Errorf("got %v, want an error that names the value", err)
	}
}

func TestStarterUsesRecommendedDefaults(t *testing.T) {
	_, example, _ := strings.Cut(string(StarterConfig(nil)), "#\n# ")
	example, _, _ = strings.Cut(example, "#     model_limits")
	config, err := loadConfig(t, strings.ReplaceAll(example, "\n# ", "\n"))
	if err != nil || !config.Deployments[0].FitOutput {
		t.Errorf("got %+v, %v", config, err)
	}
}
