package launch

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/claudemodel"
)

// configureClaude makes Claude Code ignore the provider, address and credentials in its settings
// files, which would otherwise override the environment. It gets a bearer token, because it asks the
// user to confirm an API key and falls back to their login if they decline.
func configureClaude(c *Command, g Gateway) error {
	c.Env["CLAUDE_CODE_PROVIDER_MANAGED_BY_HOST"] = "1"
	c.Env["ANTHROPIC_AUTH_TOKEN"] = g.Token
	delete(c.Env, "ANTHROPIC_API_KEY")
	switch g.Platform {
	case "":
		c.selectClaudeModels(g.ClaudeModels)
	case bedrock:
		c.Env["CLAUDE_CODE_USE_BEDROCK"] = "1"
	case vertex:
		c.Env["CLAUDE_CODE_USE_VERTEX"], c.Env["CLAUDE_CODE_SKIP_VERTEX_AUTH"] = "1", "1"
	case gemini:
		return errors.New("--platform gemini does not apply to Claude Code; use bedrock or vertex")
	}
	return nil
}

// selectClaudeModels sets what Claude Code's aliases stand for, one of which is its default. A model
// that the user names in full, and their own value of a variable, still apply.
func (c *Command) selectClaudeModels(defaults claudemodel.Defaults) {
	for _, family := range slices.Sorted(maps.Keys(defaults)) {
		variable := "ANTHROPIC_DEFAULT_" + strings.ToUpper(family) + "_MODEL"
		if c.Env[variable] != "" {
			continue
		}
		model := defaults[family]
		c.Env[variable] = model
		if claudemodel.Family(model) != family {
			c.Warnings = append(c.Warnings, fmt.Sprintf("your team may not use %s models, so Claude Code uses %s in their place", family, model))
		}
	}
}

// configureCodex selects a custom provider, because Codex ignores OPENAI_BASE_URL. It turns web
// search off, because Codex offers it in every call, which would make each of them an estimate.
func configureCodex(c *Command, g Gateway) error {
	overrides := []string{
		"-c", fmt.Sprintf("model_provider=%q", codexProvider),
		"-c", fmt.Sprintf(`model_providers.%s={name="Creto",base_url=%q,env_key="OPENAI_API_KEY"}`, codexProvider, g.URL),
		"-c", `web_search="disabled"`,
	}
	if g.Repository != "" {
		header := fmt.Sprintf("model_providers.%s.http_headers.%s=%q", codexProvider, repositoryHeader, g.Repository)
		overrides = append(overrides, "-c", header)
	}
	_, end := c.options("codex") // the last override wins
	c.Args = slices.Insert(c.Args, end, overrides...)
	return nil
}

// options returns the range of arguments that can be a client's options. They follow its name and
// end at its "--". An earlier "--" is a wrapper's.
func (c *Command) options(client string) (start, end int) {
	start = 1 + max(0, slices.IndexFunc(c.Args, func(arg string) bool { return strings.HasPrefix(filepath.Base(arg), client) }))
	if i := slices.Index(c.Args[start:], "--"); i >= 0 {
		return start, start + i
	}
	return start, len(c.Args)
}

// configureOpencode adds to opencode's inline configuration, which overrides its files. It enables
// only the two providers whose APIs the gateway serves, and hides stored logins, which have their
// own endpoints.
func configureOpencode(c *Command, g Gateway) error {
	const variable = "OPENCODE_CONFIG_CONTENT"
	config := map[string]any{}
	if text := c.Env[variable]; text != "" {
		if json.Unmarshal([]byte(text), &config) != nil || config == nil {
			return errors.New(variable + " must be a JSON object without comments")
		}
	}
	providers := []string{"anthropic", "openai"}
	config["enabled_providers"] = providers
	for _, name := range providers {
		options := child(child(child(config, "provider"), name), "options")
		options["baseURL"], options["apiKey"] = g.URL, "{env:OPENAI_API_KEY}"
		if g.Repository != "" && child(options, "headers")[repositoryHeader] == nil {
			child(options, "headers")[repositoryHeader] = g.Repository
		}
	}
	text, err := json.Marshal(config)
	if err != nil {
		return fmt.Errorf("encode %s: %w", variable, err)
	}
	c.Env[variable], c.Env["OPENCODE_AUTH_CONTENT"] = string(text), "{}"
	return nil
}

// child returns the object under a key, and creates it if there is none.
func child(parent map[string]any, key string) map[string]any {
	object, ok := parent[key].(map[string]any)
	if !ok {
		object = map[string]any{}
		parent[key] = object
	}
	return object
}
