package embedded

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/nhi"
)

// stopAtWarning ends the gateway after its first failed start.
type stopAtWarning struct{ stop func() }

func (w stopAtWarning) Write(p []byte) (int, error) {
	w.stop()
	return len(p), nil
}

func TestProblemNamesTheCauseWithoutSecrets(t *testing.T) {
	const deployment = "deployments: [{name: a, defaults: recommended, provider: openai, url: 'https://provider.example/v1', key_file: %s}]"
	for config, want := range map[string]string{
		"":                       "gateway.yaml does not exist",
		"deployments: sk-secret": "gateway.yaml is invalid",
		strings.Replace(deployment, "%s", "sk-secret", 1):    `key of deployment "a" is missing or invalid`,
		strings.Replace(deployment, "%s", "provider.key", 1): "read inference.key_file",
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{"gateway.yaml": config, "provider.key": "sk-secret"} {
			if text == "" {
				continue
			}
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		log := slog.New(slog.NewTextHandler(stopAtWarning{stop}, &slog.HandlerOptions{Level: slog.LevelWarn}))
		node := gateway.Node{Tenant: nhi.ID{1}, KeyFile: filepath.Join(dir, "gateway.key"), DataDir: filepath.Join(dir, "data")}
		g := New(filepath.Join(dir, "gateway.yaml"), node, log)
		g.Run(ctx)
		if got, unregistered := g.Problem(); !strings.Contains(got, want) || strings.Contains(got, "sk-secret") || unregistered {
			t.Errorf("%q: got %q and %v, want %q without the secret", config, got, unregistered, want)
		}
	}
}
