package agent

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/launch"
)

// variables are environment variables with their values.
type variables map[string]string

func (v variables) QuietID() string { return cmp.Or(v["OPENAI_API_KEY"], v["CRETO_TOKEN"]) }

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

// clientVariables returns the settings of unmodified model clients.
func clientVariables(url, token string) variables {
	return agents.ClientVariables(url, token)
}

// apiVariables returns the settings with which the SDKs and the CLI use an agent's token.
func apiVariables(env *cmdenv.Env, token string) variables {
	v := clusterVariables(env)
	v["CRETO_TOKEN"] = token
	return v
}

// clusterVariables returns the settings with which the SDKs and the CLI reach the cluster.
func clusterVariables(env *cmdenv.Env) variables {
	v := variables{}
	for _, s := range cmdenv.SettingTable {
		if value := env.Settings.Values[s.Name]; value != "" && slices.Contains([]string{"addr", "api_url", "ca", "tenant"}, s.Name) {
			v[s.Env] = value
		}
	}
	return v
}

// inferenceURL returns the gateway's base URL, ending in /v1, or "" if none is configured.
func inferenceURL(env *cmdenv.Env) string {
	url := cmp.Or(env.Settings.Values["inference_url"], env.Getenv("CRETO_INFERENCE_URL"))
	if url == "" {
		return ""
	}
	return launch.BaseURL(url)
}

func newEnvCmd(env *cmdenv.Env) *cobra.Command {
	var shell string
	var api bool
	c := &cobra.Command{
		Use: "env NAME", Short: "Print an agent's settings for model clients or the SDKs",
		Long: `Print shell commands that point unmodified OpenAI and Anthropic clients at the inference gateway,
with the agent's stored token as API key. The gateway's address comes from CRETO_INFERENCE_URL.
Coding agents can ignore these variables; start them with "creto run".

With --api, or if there is no gateway, print CRETO_TOKEN and the cluster's addresses for Creto's
SDKs instead. Later creto commands in that shell also use the agent's token, so set these variables
only for the agent's process.

In both cases, creto commands in that shell no longer discover a development cluster, because that
would give them an administrator's credentials. Use a subshell, as in the examples.`,
		Example: `  (eval "$(creto agent env bot)"; python3 app.py)
  (eval "$(creto agent env bot --api)"; python3 agent.py)
  creto agent env bot --shell fish | source`,
		Args: cmdenv.ExactArgs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			store, err := env.Settings.KeyStore()
			if err != nil {
				return err
			}
			p, err := store.Load(args[0])
			if err != nil {
				return err
			}
			if p.NoToken {
				return exit.UsageError(agents.ErrNoToken)
			}
			token, err := store.Token(p.Name)
			if err != nil {
				return exit.LocalError(err, "issue a new token with `creto agent renew "+p.Name+"`")
			}
			vars := apiVariables(env, token)
			switch url := inferenceURL(env); {
			case api && !env.Settings.Quiet && vars["CRETO_API_URL"] == "":
				env.Infof("CRETO_API_URL is not set; the Python and TypeScript SDKs need the nodes' HTTP API URLs in it, such as https://HOST:7404")
			case api:
			case url == "": // with only the API key set, a model client would send the token to the provider
				env.Infof("CRETO_INFERENCE_URL is not set, so these settings are for Creto's SDKs, not for model clients")
			default:
				vars = clientVariables(url, token)
			}
			// What a shell evaluates must not depend on CRETO_OUTPUT.
			if env.Settings.Quiet || env.Settings.From["output"] == "--output" && env.Settings.Output != "table" {
				return env.PrintObject(vars)
			}
			return vars.print(env, shell)
		},
	}
	c.Flags().BoolVar(&api, "api", false, "print the settings for Creto's SDKs")
	cmdenv.ShellFlag(c, &shell)
	return c
}
