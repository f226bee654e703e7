package agents

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// NoTracingVariable keeps the OpenAI Agents SDK from sending prompts and the token to OpenAI. Its
// traces ignore the base URL.
const NoTracingVariable = "OPENAI_AGENTS_DISABLE_TRACING"

// ClientVariables returns the settings of unmodified model clients for a gateway's URL, with or
// without /v1. Anthropic's clients add /v1 themselves.
func ClientVariables(gateway, token string) map[string]string {
	root := strings.TrimSuffix(strings.TrimRight(gateway, "/"), "/v1")
	return map[string]string{
		"OPENAI_BASE_URL": root + "/v1", "OPENAI_API_KEY": token, "ANTHROPIC_BASE_URL": root, "ANTHROPIC_API_KEY": token,
		NoTracingVariable: "true",
	}
}

// ClientScript returns ClientVariables as commands for a POSIX shell.
func ClientScript(gateway, token string) string {
	variables := ClientVariables(gateway, token)
	var lines []string
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(variables))) {
		lines = append(lines, fmt.Sprintf("export %s='%s'", name, strings.ReplaceAll(variables[name], "'", `'\''`)))
	}
	return strings.Join(lines, "\n")
}
