package gateway

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestDefaults(t *testing.T) {
	config, err := loadConfig(t, `deployments:
  - &plain {name: plain, url: 'https://api.groq.com/openai/v1'}
  -
  - {<<: *plain, name: own, provider: ours, fit_output: false, hosted_search: false, own_models_only: false, search_tokens: 0, timeout: 5m}
`)
	check(t, err)
	type settings struct {
		provider                      string
		fit, count, searches, ownOnly bool
		search, images                uint64
		timeout                       time.Duration
	}
	for i, want := range []settings{
		{"groq", true, true, true, true, 20_000, 50_000, time.Hour},
		{"ours", false, true, false, false, 0, 50_000, 5 * time.Minute},
	} {
		d := config.Deployments[i]
		if got := (settings{d.Provider, d.FitOutput, d.CountTokens, d.HostedSearch, d.OwnModelsOnly, d.SearchTokens, d.ImageTokens, d.Timeout}); got != want {
			t.Errorf("%s: got %+v, want %+v", d.Name, got, want)
		}
	}
}

func TestFilesOfRelease8Load(t *testing.T) {
	config, err := loadConfig(t, "defaults: recommended\nearly_keep_alives: true\n"+
		"deployments: [{name: a, url: 'http://a', defaults: recommended, hosted_search: true, own_models_only: true}]")
	if err != nil || !config.Deployments[0].FitOutput {
		t.Errorf("got %+v, %v", config, err)
	}
}

func TestUnknownProvidersAreRefusedUnlessSetupWroteThem(t *testing.T) {
	const deployments = "deployments: [{name: a, url: 'http://a'}, {name: b, url: 'http://b'}]"
	if _, err := loadConfig(t, deployments); !errors.Is(err, ErrUnknownProvider) {
		t.Errorf("got %v, want a request for the provider", err)
	}
	path := filepath.Join(t.TempDir(), "gateway.yaml")
	for header, want := range map[string]error{"": ErrUnknownProvider, "defaults: recommended\n": nil} {
		check(t, os.WriteFile(path, []byte(header+deployments), 0o600))
		if _, err := LoadNodeConfig(path, Node{}); !errors.Is(err, want) {
			t.Errorf("%q in a node: got %v, want %v", header, err, want)
		}
	}
}

func TestStarterExampleLoads(t *testing.T) {
	_, example, _ := strings.Cut(string(StarterConfig(nil)), "#\n# ")
	example, _, _ = strings.Cut(example, "#     model_limits")
	config, err := loadConfig(t, strings.ReplaceAll(example, "\n# ", "\n"))
	if err != nil || config.Deployments[0].Provider != "openai" {
		t.Errorf("got %+v, %v", config, err)
	}
}
