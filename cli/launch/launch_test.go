package launch

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var gateway = Gateway{URL: "https://llm.example.com/v1", Token: "creto-api-secret"}

func prepare(t *testing.T, client string, args []string, environ ...string) *Command {
	t.Helper()
	c, err := Prepare(gateway, client, args, environ)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(strings.Join(c.Args, " "), gateway.Token) {
		t.Errorf("the arguments contain the token: %q", c.Args)
	}
	return c
}

func TestEnvironment(t *testing.T) {
	c := prepare(t, "", []string{"python3", "app.py"},
		"OPENAI_API_KEY=0123456789abcdef", "BACKUP=Bearer 0123456789abcdef", "UPSTREAM=sk-ant-1", "GEMINI_API_KEY=1",
		"ANTHROPIC_AUTH_TOKEN=x", "ANTHROPIC_FOUNDRY_API_KEY=x", "AZURE_OPENAI_API_KEY=x", "CODEX_API_KEY=x", "CLAUDE_CODE_OAUTH_TOKEN=x",
		"CLAUDE_CODE_USE_BEDROCK=1", "CLAUDE_CODE_USE_VERTEX=1", "OPENAI_API_BASE=x", "ANTHROPIC_API_URL=x", "ANTHROPIC_BASE_URL=x",
		"ANTHROPIC_CUSTOM_HEADERS=X-Api-Key: x\nX-Team: a", "ANTHROPIC_MODEL=m", "CLAUDE_CODE_USE_POWERSHELL_TOOL=1", "GITHUB_TOKEN=a=b")
	want := gateway.Variables()
	want["ANTHROPIC_CUSTOM_HEADERS"], want["ANTHROPIC_MODEL"] = "X-Team: a", "m"
	want["CLAUDE_CODE_USE_POWERSHELL_TOOL"], want["GITHUB_TOKEN"] = "1", "a=b"
	if diff := cmp.Diff(&Command{Args: []string{"python3", "app.py"}, Env: want}, c, cmp.AllowUnexported(Command{})); diff != "" {
		t.Errorf("command (-want +got):\n%s", diff)
	}
}

func TestClaudeUsesAllowedModels(t *testing.T) {
	g := gateway
	g.ClaudeModels = map[string]string{"opus": "claude-sonnet-5", "sonnet": "claude-sonnet-5", "haiku": "claude-haiku-4-5"}
	c, err := Prepare(g, "", []string{"claude"}, []string{"ANTHROPIC_DEFAULT_SONNET_MODEL=mine"})
	if err != nil {
		t.Fatal(err)
	}
	got := []string{c.Env["ANTHROPIC_DEFAULT_OPUS_MODEL"], c.Env["ANTHROPIC_DEFAULT_SONNET_MODEL"], c.Env["ANTHROPIC_DEFAULT_HAIKU_MODEL"]}
	if diff := cmp.Diff([]string{"claude-sonnet-5", "mine", "claude-haiku-4-5"}, got); diff != "" {
		t.Errorf("models (-want +got):\n%s", diff)
	}
	want := []string{"your team may not use opus models, so Claude Code uses claude-sonnet-5 in their place"}
	if diff := cmp.Diff(want, c.Warnings); diff != "" {
		t.Errorf("warnings (-want +got):\n%s", diff)
	}
}

func TestLoopbackBypassesProxy(t *testing.T) {
	c, err := Prepare(Gateway{URL: "http://127.0.0.1:7405/v1"}, "", []string{"app"}, []string{"no_proxy=corp.example"})
	if err != nil {
		t.Fatal(err)
	}
	if want := "127.0.0.1,corp.example"; c.Env["NO_PROXY"] != want || c.Env["no_proxy"] != want {
		t.Errorf("got %v, want %s in both proxy exceptions", c.Env, want)
	}
}

func TestClaude(t *testing.T) {
	c := prepare(t, "", []string{"/opt/bin/Claude.exe"})
	want := map[string]string{
		"CLAUDE_CODE_PROVIDER_MANAGED_BY_HOST": "1", "OPENAI_AGENTS_DISABLE_TRACING": "true", "ANTHROPIC_BASE_URL": "https://llm.example.com", "ANTHROPIC_AUTH_TOKEN": gateway.Token,
		"OPENAI_BASE_URL": gateway.URL, "OPENAI_API_KEY": gateway.Token,
	}
	if diff := cmp.Diff(want, c.Env); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}

func TestCodex(t *testing.T) {
	const overrides = `-c model_provider="creto-run" -c model_providers.creto-run={name="Creto",base_url="https://llm.example.com/v1",` +
		`env_key="OPENAI_API_KEY"} -c web_search="disabled"`
	for _, c := range []struct{ client, args, want string }{
		{"", "codex", "codex " + overrides},
		{"", "codex exec -c model_provider=openai -- -task", "codex exec -c model_provider=openai " + overrides + " -- -task"},
		{"codex", "npx @openai/codex exec task", "npx @openai/codex exec task " + overrides},
		{"codex", "npm exec -- @openai/codex exec task", "npm exec -- @openai/codex exec task " + overrides},
		{"generic", "codex", "codex"},
	} {
		if got := strings.Join(prepare(t, c.client, strings.Fields(c.args)).Args, " "); got != c.want {
			t.Errorf("%s: got %s, want %s", c.args, got, c.want)
		}
	}
}

func TestOpencodeKeepsInlineConfiguration(t *testing.T) {
	c := prepare(t, "", []string{"opencode"}, `OPENCODE_CONFIG_CONTENT={"model":"a/b","provider":{"openai":{"options":{"baseURL":"x","timeout":5}}}}`)
	const options = `"options":{"apiKey":"{env:OPENAI_API_KEY}","baseURL":"https://llm.example.com/v1"`
	want := `{"enabled_providers":["anthropic","openai"],"model":"a/b","provider":{"anthropic":{` + options + `}},"openai":{` + options + `,"timeout":5}}}}`
	if got := c.Env["OPENCODE_CONFIG_CONTENT"]; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPlatforms(t *testing.T) {
	const root = "https://llm.example.com"
	environ := []string{"GOOGLE_API_KEY=own", "GOOGLE_CLOUD_PROJECT=own", "CLOUD_ML_REGION=us-east5", "CLAUDE_CODE_USE_VERTEX=1", "HOME=" + t.TempDir()}
	for _, c := range []struct {
		platform, program string
		want              map[string]string // empty means unset
	}{
		{"", "app", map[string]string{"GOOGLE_API_KEY": "own", "AWS_ENDPOINT_URL_BEDROCK_RUNTIME": "", "GOOGLE_GEMINI_BASE_URL": ""}},
		{"azure", "app", map[string]string{"AZURE_OPENAI_ENDPOINT": root, "AZURE_OPENAI_API_KEY": gateway.Token, "OPENAI_BASE_URL": "", "OPENAI_API_KEY": ""}},
		{"bedrock", "app", map[string]string{"AWS_BEARER_TOKEN_BEDROCK": gateway.Token, "AWS_ENDPOINT_URL_BEDROCK_RUNTIME": root, "CLAUDE_CODE_USE_BEDROCK": ""}},
		{"bedrock", "claude", map[string]string{"ANTHROPIC_BEDROCK_BASE_URL": root, "CLAUDE_CODE_USE_BEDROCK": "1", "CLAUDE_CODE_USE_VERTEX": ""}},
		{"vertex", "claude", map[string]string{"ANTHROPIC_VERTEX_BASE_URL": gateway.URL, "CLAUDE_CODE_SKIP_VERTEX_AUTH": "1", "CLOUD_ML_REGION": "us-east5"}},
		{"", "gemini", map[string]string{"GEMINI_API_KEY": gateway.Token, "GOOGLE_API_KEY": "", "GOOGLE_GEMINI_BASE_URL": root, "GEMINI_CLI_AUTH_OVERRIDE": "gemini-api-key"}},
		{"vertex", "gemini", map[string]string{"GOOGLE_API_KEY": gateway.Token, "GOOGLE_CLOUD_PROJECT": "", "GEMINI_CLI_AUTH_OVERRIDE": "vertex-ai"}},
	} {
		g := gateway
		g.Platform = c.platform
		command, err := Prepare(g, "", []string{c.program}, environ)
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range c.want {
			if got := command.Env[name]; got != want {
				t.Errorf("%s on %q: got %s=%q, want %q", c.program, c.platform, name, got, want)
			}
		}
	}
	for program, platform := range map[string]string{"claude": "gemini", "gemini": "bedrock", "codex": "azure", "app": "other"} {
		if _, err := Prepare(Gateway{URL: gateway.URL, Platform: platform}, "", []string{program}, nil); err == nil {
			t.Errorf("%s accepted the platform %s", program, platform)
		}
	}
}

func TestGeminiSettings(t *testing.T) {
	const login = `{"$schema": "https://example.com/s", "security": {"auth": {"selectedType": "oauth-personal"}}}`
	for _, c := range []struct{ dir, text, wantErr, wantNoRelaunch string }{
		{"home", login, "", "true"},
		{"project", login, `to "oauth-personal"`, ""},
		{"project", "// " + login + "\n{}", "", ""},
		{"project", strings.Replace(login, "oauth-personal", "gemini-api-key", 1), "", ""},
		{"system", strings.Replace(login, "oauth-personal", "vertex-ai", 1), "pass --platform vertex", ""},
	} {
		root := t.TempDir()
		path := filepath.Join(root, c.dir, ".gemini", "settings.json")
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c.text), 0o600)); err != nil {
			t.Fatal(err)
		}
		command := Command{Env: map[string]string{
			"HOME": filepath.Join(root, "home"), "GEMINI_CLI_SYSTEM_SETTINGS_PATH": filepath.Join(root, "system", ".gemini", "settings.json"),
		}}
		err := command.selectGeminiAuth("gemini-api-key", filepath.Join(root, "project"))
		if (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) || command.Env["GEMINI_CLI_NO_RELAUNCH"] != c.wantNoRelaunch {
			t.Errorf("%+v: got %v and %v", c, err, command.Env)
		}
	}
}

func TestGeminiHeadersAndHook(t *testing.T) {
	c := prepare(t, "", []string{"gemini"}, "HOME="+t.TempDir(), "GEMINI_CLI_CUSTOM_HEADERS=X-Team: a, X-Goog-Api-Key: own")
	if got := c.Env["GEMINI_CLI_CUSTOM_HEADERS"]; !strings.HasPrefix(got, "Creto-Session: ") || !strings.HasSuffix(got, ",X-Team: a") {
		t.Errorf("got the headers %q, want a session ID and X-Team", got)
	}
	if err := c.InstallHook(t.Context(), "", Hook{}); err == nil || !strings.Contains(err.Error(), "Gemini CLI cannot be checked") {
		t.Errorf("got %v, want a refusal to supervise Gemini CLI", err)
	}
}

func TestInvalidInput(t *testing.T) {
	for _, c := range []struct{ url, client, variable, want string }{
		{"llm.example.com:443/v1", "", "", "the gateway's URL"},
		{"https://ada:password@llm.example.com/v1", "", "", "the gateway's URL"},
		{"https://llm.example.com?a=/v1", "", "", "the gateway's URL"},
		{gateway.URL, "cursor", "", `unknown client "cursor"`},
		{gateway.URL, "opencode", "OPENCODE_CONFIG_CONTENT=null", "must be a JSON object"},
	} {
		_, err := Prepare(Gateway{URL: c.url}, c.client, []string{"app"}, []string{c.variable})
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "password") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
