package launch

import (
	"cmp"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/hook"
)

// ErrNoModel means that Copilot CLI was not told which of the gateway's models to call.
var ErrNoModel = errors.New("no model is chosen for Copilot CLI; pass it --model NAME or set COPILOT_MODEL, " +
	"or keep its GitHub login with `creto run --own-login`")

var (
	copilotOwnHeader = regexp.MustCompile(`(?im)^\s*(user-agent|creto-session)\s*:.*\n?`)
	needsResponses   = regexp.MustCompile(`gpt-[5-9]|codex`)
)

// configureCopilot makes the gateway Copilot CLI's custom provider. It sets only variables, which
// AWS's program of the same name ignores.
func configureCopilot(c *Command, g Gateway) error {
	model := c.copilotModel()
	if model == "" && c.startsCopilotSession() {
		return ErrNoModel
	}
	vendor := c.Env["COPILOT_PROVIDER_TYPE"]
	c.Env["COPILOT_PROVIDER_TYPE"], c.Env["COPILOT_PROVIDER_BASE_URL"] = "openai", g.URL
	if vendor == "anthropic" || vendor == "" && strings.Contains(model, "claude") {
		c.Env["COPILOT_PROVIDER_TYPE"], c.Env["COPILOT_PROVIDER_BASE_URL"] = "anthropic", strings.TrimSuffix(g.URL, "/v1")
	} else if needsResponses.MatchString(model) {
		c.Env["COPILOT_PROVIDER_WIRE_API"] = cmp.Or(c.Env["COPILOT_PROVIDER_WIRE_API"], "responses")
	}
	c.Env["COPILOT_PROVIDER_API_KEY"] = g.Token
	if g.Token == "" { // a sandbox sets the key later
		c.Env["COPILOT_PROVIDER_API_KEY_COMMAND"] = `echo "$OPENAI_API_KEY"`
	}
	c.Env["COPILOT_PROVIDERS_CONFIG"] = os.DevNull // hides the user's other providers
	delete(c.Env, "COPILOT_PROVIDER_TRANSPORT")    // the gateway has no WebSocket
	c.labelCopilot(g.Repository)
	return nil
}

func (c *Command) copilotModel() string {
	return cmp.Or(c.Env["COPILOT_PROVIDER_MODEL_ID"], c.copilotFlag("--model", ""), c.Env["COPILOT_MODEL"])
}

// labelCopilot names the client and the session, because Copilot CLI's requests state neither.
func (c *Command) labelCopilot(repository string) {
	session := cmp.Or(c.copilotFlag("--session-id", ""), rand.Text())
	headers := strings.ReplaceAll(c.Env["COPILOT_PROVIDER_HEADERS"], `\n`, "\n")
	headers = copilotOwnHeader.ReplaceAllString(credentialHeader.ReplaceAllString(headers, ""), "")
	if repository != "" && !strings.Contains(strings.ToLower(headers), "creto-repository:") {
		headers = repositoryHeader + ": " + repository + "\n" + headers
	}
	c.Env["COPILOT_PROVIDER_HEADERS"] = "User-Agent: copilot-cli/creto-run\nCreto-Session: " + session + "\n" + headers
	c.Env[hook.ConversationVariable] = session
}

// startsCopilotSession is false for help and for subcommands, and so for all commands of AWS Copilot.
func (c *Command) startsCopilotSession() bool {
	start, end := c.options("copilot")
	isWrapper := !strings.HasPrefix(filepath.Base(c.Args[start-1]), "copilot")
	return start == end || isWrapper ||
		strings.HasPrefix(c.Args[start], "-") && !slices.Contains([]string{"-h", "--help", "-v", "--version"}, c.Args[start])
}

func (c *Command) copilotFlag(long, short string) string {
	start, end := c.options("copilot")
	return cmp.Or(flagValues(c.Args[start:end], long, short)...)
}
