package launch

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/internal/oversight/hook"
)

const codexManagedFile = "/etc/codex/requirements.toml"

// Fleet describes machines whose clients are configured by an administrator instead of `creto run`.
type Fleet struct {
	Hook Hook
	// GatewayURL ends in /v1. If it is empty, clients keep their own logins.
	GatewayURL string
	// Program is the path of creto, and QuotedProgram the same as a shell word.
	Program, QuotedProgram string
}

// LacksProvider asks a gateway whether it was set up without a provider. It needs no token.
func LacksProvider(ctx context.Context, client *http.Client, gatewayURL string) (bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, gatewayURL+"/readyz", nil)
	if err != nil {
		return false, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return false, fmt.Errorf("ask the gateway whether it has a provider: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return false, fmt.Errorf("the gateway is not ready: %s answered HTTP %d", req.URL.Redacted(), resp.StatusCode)
	}
	return ReadOwnLogin(resp), nil
}

// ManagedSettings returns the text of a client's managed settings, and says where to install it.
func (f Fleet) ManagedSettings(client hook.Client) (text, place string, err error) {
	if _, err := parseGatewayURL(f.GatewayURL); f.GatewayURL != "" && err != nil {
		return "", "", err
	}
	if client == hook.Codex {
		return f.codexRequirements(), codexManagedFile, nil
	}
	if client == hook.Copilot {
		return f.Hook.handler(client).copilotFile(), copilotManagedDir + "/policy.d/creto.json, owned by root and with mode 644", nil
	}
	text, err = indentJSON(f.claudeSettings())
	return text, "/etc/claude-code/managed-settings.json, or on macOS in /Library/Application Support/ClaudeCode", err
}

// claudeSettings allows only managed hooks, because another could change a call after its check.
func (f Fleet) claudeSettings() map[string]any {
	settings := map[string]any{
		"allowManagedHooksOnly": true,
		"hooks":                 claudeHookSettings(f.Hook.handler(hook.Claude)).Hooks,
	}
	if f.GatewayURL != "" {
		settings["apiKeyHelper"] = f.QuotedProgram + " auth token"
		settings["env"] = map[string]string{"ANTHROPIC_BASE_URL": strings.TrimSuffix(f.GatewayURL, "/v1")}
	}
	return settings
}

func (f Fleet) codexRequirements() string {
	lines := []string{"allow_managed_hooks_only = true", "features.hooks = true"}
	for _, event := range hook.Codex.Events() {
		lines = append(lines, f.Hook.handler(hook.Codex).toml(event))
	}
	if f.GatewayURL != "" {
		lines = append(lines,
			`allowed_web_search_modes = ["disabled"]`, // see configureCodex
			`model_provider = "creto"`,
			fmt.Sprintf(`model_providers.creto = {name = "Creto", base_url = %s, auth = {command = %s, args = ["auth", "token"]}}`,
				tomlString(f.GatewayURL), tomlString(f.Program)))
	}
	return strings.Join(lines, "\n") + "\n"
}

func indentJSON(v any) (string, error) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err := encoder.Encode(v)
	return text.String(), err
}
