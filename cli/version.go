package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
)

func newVersionCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: cmdenv.NoArgs,
		Example:     "  creto version\n  creto version -o json",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE:        func(*cobra.Command, []string) error { return env.PrintObject(cmdenv.BuildVersion()) },
	}
}

func newCompletionCmd(env *cmdenv.Env) *cobra.Command {
	c := &cobra.Command{
		Use: "completion bash|zsh|fish|powershell", Short: "Print a completion script for a shell",
		Example:     "  source <(creto completion bash)\n  creto completion zsh > \"${fpath[1]}/_creto\"\n  creto completion fish | source",
		Args:        cmdenv.ExactArgs("SHELL"),
		ValidArgs:   []string{"bash", "zsh", "fish", "powershell"},
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		root := c.Root()
		switch args[0] {
		case "bash":
			return root.GenBashCompletionV2(env.Out, true)
		case "zsh":
			return root.GenZshCompletion(env.Out)
		case "fish":
			return root.GenFishCompletion(env.Out, true)
		case "powershell":
			return root.GenPowerShellCompletionWithDesc(env.Out)
		}
		return exit.UsageError(fmt.Errorf("no completion for shell %q", args[0]), "bash, zsh, fish or powershell")
	}
	return c
}
