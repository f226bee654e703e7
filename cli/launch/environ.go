package launch

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	// providerKey matches the names of variables that hold a model provider's credential.
	providerKey = regexp.MustCompile(`^(` +
		`(ANTHROPIC|OPENAI|AZURE_OPENAI|AZURE_AI|CODEX)_(\w+_)?(API_KEY|ADMIN_KEY|(AUTH|AD|IDENTITY)_TOKEN(_FILE)?)|` +
		`(AI_GATEWAY|AZURE|CEREBRAS|COHERE|DEEPSEEK|FIREWORKS|GEMINI|GOOGLE_GENERATIVE_AI|GROQ|MISTRAL|OPENCODE|OPENROUTER|PERPLEXITY|TOGETHER|XAI)_API_KEY|` +
		`COPILOT_PROVIDER_(API_KEY(_COMMAND)?|BEARER_TOKEN)|` +
		`CLAUDE_CODE_(OAUTH|API_KEY)_\w+|CODEX_ACCESS_TOKEN|AWS_BEARER_TOKEN_BEDROCK)$`)

	// providerKeyValue matches the keys of Anthropic, OpenAI and OpenRouter under any name.
	providerKeyValue = regexp.MustCompile(`^sk-(ant|proj|svcacct|admin|or)-`)

	// providerRoute matches the names of variables that send a client somewhere else, or add a
	// credential to its requests.
	providerRoute = regexp.MustCompile(`^(` +
		`CLAUDE_CODE_USE_(BEDROCK|VERTEX|FOUNDRY|MANTLE|GATEWAY\w*|ANTHROPIC_\w+)|` +
		`ANTHROPIC_(\w+_BASE_URL|API_URL|UNIX_SOCKET|PROFILE)|OPENAI_(API_BASE|API_TYPE)|AZURE_OPENAI_ENDPOINT)$`)

	// credentialHeader matches a line of a client's custom headers that would replace the token.
	credentialHeader = regexp.MustCompile(`(?im)^\s*(authorization|x-api-key|x-goog-api-key|api-key)\s*:.*\n?`)
)

// minKeyLength keeps a placeholder key, such as "1" or "none", from matching unrelated variables.
const minKeyLength = 16

// inherit returns the variables of environ that cannot take a model call past the gateway. A
// provider's key is also removed where another variable repeats it.
func inherit(environ []string) map[string]string {
	env := make(map[string]string)
	var keys []string
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		switch upper := strings.ToUpper(name); {
		case providerKey.MatchString(upper) || providerKeyValue.MatchString(value):
			if len(value) >= minKeyLength {
				keys = append(keys, value)
			}
		case upper == "ANTHROPIC_CUSTOM_HEADERS" || upper == "OPENAI_CUSTOM_HEADERS":
			env[name] = credentialHeader.ReplaceAllString(value, "")
		case name != "" && !providerRoute.MatchString(upper):
			env[name] = value
		}
	}
	for name, value := range env {
		if slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(value, key) }) {
			delete(env, name)
		}
	}
	return env
}
