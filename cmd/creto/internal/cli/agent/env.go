package agent

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
)

// variables are environment variables with their values.
type variables map[string]string

func (v variables) QuietID() string { return v["OPENAI_API_KEY"] }

func (v variables) print(env *cmdenv.Env, shell string) error {
	export, err := cmdenv.ShellExport(shell)
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(v))) {
		if _, err := fmt.Fprintln(env.Out, export(name, v[name])); err != nil {
			return err
		}
	}
	return nil
}

// clientVariables returns the settings of unmodified model clients. Anthropic's add /v1 themselves.
func clientVariables(url, token string) variables {
	return variables{
		"OPENAI_BASE_URL": url, "OPENAI_API_KEY": token,
		"ANTHROPIC_BASE_URL": strings.TrimSuffix(url, "/v1"), "ANTHROPIC_API_KEY": token,
	}
}

// inferenceURL returns the gateway's base URL, ending in /v1, or "" if none is configured.
func inferenceURL(env *cmdenv.Env) string {
	url := cmp.Or(env.Settings.Values["inference_url"], env.Getenv("CRETO_INFERENCE_URL"))
	if url == "" {
		return ""
	}
	return strings.TrimSuffix(strings.TrimRight(url, "/"), "/v1") + "/v1"
}

func newEnvCmd(env *cmdenv.Env) *cobra.Command {
	var shell string
	c := &cobra.Command{
		Use: "env NAME", Short: "Print an agent's settings for OpenAI and Anthropic clients",
		Long: `Print shell commands that point unmodified OpenAI and Anthropic clients at the inference gateway,
with the agent's stored token as API key. The gateway's address comes from CRETO_INFERENCE_URL.`,
		Example: `  eval "$(creto agent env bot)"
  creto agent env bot --shell fish | source`,
		Args: cmdenv.ExactArgs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			// With only the API key set, a client would send the token to the provider.
			url := inferenceURL(env)
			if url == "" {
				return cmdenv.UsageError(errors.New("the address of the inference gateway is unknown"),
					"set CRETO_INFERENCE_URL, or start a gateway with `creto dev --upstream URL --prices FILE`")
			}
			store, err := env.KeyStore()
			if err != nil {
				return err
			}
			p, err := store.Load(args[0])
			if err != nil {
				return err
			}
			token, err := store.Token(p.Name)
			if err != nil {
				return cmdenv.LocalError(err, "issue a new token with `creto agent renew "+p.Name+"`")
			}
			// What a shell evaluates must not depend on CRETO_OUTPUT.
			if env.Settings.From["output"] == "--output" && env.Settings.Output != "table" {
				return env.PrintObject(clientVariables(url, token))
			}
			return clientVariables(url, token).print(env, shell)
		},
	}
	cmdenv.ShellFlag(c, &shell)
	return c
}
