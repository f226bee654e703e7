package launch

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/hook"
)

// Codex resumes a session only under the provider that began it.
func TestManagedFileKeepsTheProviderOfRun(t *testing.T) {
	const url = "https://llm.example.com/v1"
	command, err := Prepare(Gateway{URL: url}, "", []string{"codex"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	selected := command.Args[slices.IndexFunc(command.Args, func(arg string) bool { return strings.HasPrefix(arg, "model_provider=") })]
	text, _, notes, err := Fleet{GatewayURL: url}.ManagedSettings(hook.Codex)
	if err != nil || !strings.Contains(strings.ReplaceAll(text, " ", ""), selected+"\n") {
		t.Errorf("got %s and %v, want %s", text, err, selected)
	}
	if !strings.Contains(notes[0], "turns off the hooks of users, projects and plugins") {
		t.Errorf("got the notes %q, want one about other hooks", notes)
	}
	path := filepath.Join(t.TempDir(), "requirements.toml")
	for text, want := range map[string]string{text: "creto-run", `model_provider = "creto"`: "creto"} {
		writeFile(t, path, text)
		if got := codexProviderUnder(path); got != want || selectingGateway(path) != path {
			t.Errorf("%s: got %q, want %q and a selected gateway", text, got, want)
		}
	}
}

func TestCheckWrapper(t *testing.T) {
	for args, refused := range map[string]bool{
		"npx,@openai/codex": true, "npx,@github/copilot@latest": true, "sh,-c,gemini -p go": true,
		"codex,exec,claude": false, "python3,app.py,--provider,claude": false, "npx,prettier": false,
	} {
		if err := CheckWrapper("", strings.Split(args, ",")); (err != nil) != refused {
			t.Errorf("%s: got %v, want a refusal: %t", args, err, refused)
		}
	}
}
