package approval

import (
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/oversight/policy"
)

// starterAgents are the commands that create an agent for each starter policy in "creto dev".
var starterAgents = map[string][]string{
	"coding-agents": {"agent create coder --supervised"},
	"engineering":   {"agent create coder --supervised"},
	"payments":      {"agent create bot --scope pay,ask"},
	"mcp":           {"agent create bot --scope 'mcp.*'"},
	"production":    {"identity create --type service --name ci --out ci.key --plain", "agent create bot --scope 'change.*' --as ci.key"},
}

func newInitCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "init NAME", Short: "Write a starter policy with chains and tests",
		Long: `Write a starter policy to a new directory. Each works in "creto dev" without changes.

  engineering     coding agents work locally; the engineer confirms other calls, and a
                  second person approves dangerous ones
  coding-agents   unattended coding agents can read, edit, build and commit; the rest needs approval
  payments        small payments are allowed; larger ones need a manager or finance
  mcp             tool calls through "creto mcp" need approval, except for listed read-only tools
  production      production changes need two people, with break-glass for emergencies`,
		Example:     "  creto policy init payments\n  creto policy init mcp --dir config/policy",
		Args:        cmdenv.ExactArgs("NAME"),
		ValidArgs:   policy.Starters(),
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(_ *cobra.Command, args []string) error {
			if err := policy.WriteStarter(args[0], dir); err != nil {
				return exit.LocalError(err)
			}
			env.Infof("wrote the %s policy to %s. Next:", args[0], dir)
			quoted := shellword.Quote(dir)
			for _, step := range append([]string{"policy test --dir " + quoted, "policy publish --dir " + quoted}, starterAgents[args[0]]...) {
				env.Infof("  creto %s", step)
			}
			return nil
		},
	}
	c.Flags().StringVar(&dir, "dir", defaultPolicyDir, "directory to create")
	return c
}
