package launch

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/oversight/hook"
)

const codexManagedFile = "/etc/codex/requirements.toml"

// Fleet describes machines whose clients are configured by an administrator instead of `creto run`.
type Fleet struct {
	Hook Hook
	// GatewayURL ends in /v1. If it is empty, clients keep their own logins.
	GatewayURL string
	// Program is the path of creto, and QuotedProgram the same as a shell word.
	Program, QuotedProgram string
	// KeepHooks lets the hooks of users, projects and plugins run beside the managed ones.
	KeepHooks bool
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

// CanSelectGateway reports whether a client's managed settings can send its model calls to the gateway.
func CanSelectGateway(client hook.Client) bool {
	return descriptors[string(client)].managedFiles != nil
}

// ManagedSettings returns the text of a client's managed settings, where to install it, and sentences
// about what it turns off and does not cover.
func (f Fleet) ManagedSettings(client hook.Client) (text, place string, notes []string, err error) {
	if _, err := parseGatewayURL(f.GatewayURL); f.GatewayURL != "" && err != nil {
		return "", "", nil, err
	}
	d := descriptors[string(client)]
	text, err = d.managedSettings(f)
	return text, d.managedPlace, d.managedNotes(f), err
}

// claudeRoutes are the variables with which Claude Code calls a model elsewhere than at ANTHROPIC_BASE_URL.
var claudeRoutes = []string{
	"CLAUDE_CODE_USE_BEDROCK", "CLAUDE_CODE_USE_VERTEX", "CLAUDE_CODE_USE_FOUNDRY", "CLAUDE_CODE_USE_MANTLE", "CLAUDE_CODE_USE_ANTHROPIC_AWS",
	"CLAUDE_CODE_USE_ANTHROPIC_GOOGLE_CLOUD", "CLAUDE_CODE_USE_GATEWAY", "ANTHROPIC_UNIX_SOCKET",
}

// claudeSettings allows only managed hooks by default, because another could change a call after its check.
func (f Fleet) claudeSettings() map[string]any {
	hooks := localHookSettings(f.Hook.handler(hook.Claude)).Hooks
	for _, event := range []string{hook.SessionStart, hook.SessionEnd} { // for git's hook, whose absence a tool call records
		git := handler{Type: "command", Command: f.Hook.Program + " hook claude || true", Timeout: 60, OnFailure: "continue"}
		hooks[event] = append(hooks[event], hookGroup{Hooks: []handler{git}})
	}
	settings := map[string]any{"hooks": hooks}
	if !f.KeepHooks {
		settings["allowManagedHooksOnly"] = true
	}
	if f.GatewayURL != "" {
		env := map[string]string{"ANTHROPIC_BASE_URL": strings.TrimSuffix(f.GatewayURL, "/v1")}
		for _, name := range claudeRoutes {
			env[name] = ""
		}
		settings["apiKeyHelper"] = f.QuotedProgram + " auth token"
		settings["env"] = env
	}
	return settings
}

const pushesNote = "Git's hook needs `creto run`. In other sessions, the ledger records that pushes are not observed."

func (f Fleet) hooksNote() string {
	if f.KeepHooks {
		return "The hooks of users, projects and plugins still run. One of them can change a call after Creto has checked it."
	}
	return "The file turns off the hooks of users, projects and plugins, also those that block commands. To keep them, pass --keep-hooks."
}

func (f Fleet) claudeNotes() []string {
	if f.GatewayURL != "" {
		return []string{f.hooksNote(), "The file turns off Bedrock, Vertex AI, Foundry and Claude Code's other routes to a model, and subscriptions. " +
			"People must remove those clouds' model names from ANTHROPIC_MODEL."}
	}
	return []string{f.hooksNote(), "Any setting in Claude's admin console replaces this file, and so turns the hook off. " +
		`If you use that console, add "managedSourcesBehavior": "merge" there, or these settings.`}
}

func (f Fleet) codexNotes() []string {
	if f.GatewayURL != "" {
		return []string{f.hooksNote(), pushesNote, "The file turns off web search and people's other model providers. " +
			"Codex then cannot resume their sessions. Continue one with `creto run -- codex resume ID`."}
	}
	return []string{f.hooksNote(), pushesNote}
}

func (Fleet) copilotNotes() []string {
	return []string{
		"Copilot CLI on the gateway needs `creto run`. Other hooks still run.",
		pushesNote,
		"In VS Code, only the session target Copilot loads this file. Local sessions are not supervised.",
	}
}

func (f Fleet) codexRequirements() string {
	var lines []string
	if !f.KeepHooks {
		lines = append(lines, "allow_managed_hooks_only = true")
	}
	lines = append(lines, "features.hooks = true", startHandler.toml(startEvent))
	for _, event := range hook.Codex.Events() {
		lines = append(lines, f.Hook.handler(hook.Codex).toml(event))
	}
	if f.GatewayURL != "" {
		lines = append(lines,
			`allowed_web_search_modes = ["disabled"]`, // see configureCodex
			"model_provider = "+tomlString(codexProvider),
			fmt.Sprintf(`model_providers.%s = {name = "Creto", base_url = %s, auth = {command = %s, args = ["auth", "token"]}}`,
				codexProvider, tomlString(f.GatewayURL), tomlString(f.Program)))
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
