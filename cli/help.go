package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
)

// commonCommands are the commands that the overview lists.
var commonCommands = []string{"demo", "dev", "setup", "login", "agent", "run", "budget", "usage", "policy", "approval", "verify"}

// overview is the short help of the root command. It must fit a terminal of 24 by 80 characters.
const overview = `Creto puts AI agents on hard budgets, holds their risky actions for approval,
and records what they did in a log that verifies offline.

Usage: creto COMMAND [flags]

%s
Start a cluster with "creto dev --detach". Other commands find it.

Use "creto help COMMAND" for more information about a command.
Use "creto help --all" to list all commands, global flags and exit codes.
`

// globalFlagsSection is the part of Cobra's usage template that describes the global flags.
const globalFlagsSection = "Global Flags:\n{{.InheritedFlags.FlagUsages | trimTrailingWhitespaces}}"

// setHelp makes the help short, and adds "help --all" for the full text. Only the text differs:
// completion and suggestions still offer every command.
func setHelp(root *cobra.Command, env *cmdenv.Env) {
	// A command group runs only to show its help, so its usage omits that form.
	usage := strings.Replace(root.UsageTemplate(), "{{if .Runnable}}", "{{if and .Runnable (not .HasAvailableSubCommands)}}", 1)
	root.SetUsageTemplate(usage)

	var all bool
	cobraHelp := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		switch {
		case c.HasSubCommands() && !namesCommand(c, c.Flags().Args()):
			env.NoHelp = cmdenv.NoArgs(c, c.Flags().Args())
		case all:
			cobraHelp(c, args)
		case c == root:
			fmt.Fprintf(c.OutOrStdout(), overview, commandList(root))
		default:
			c.SetUsageTemplate(strings.Replace(usage, globalFlagsSection, globalFlagNames(c), 1))
			cobraHelp(c, args)
		}
	})

	root.InitDefaultHelpCmd()
	help := subcommand(root, "help")
	help.Run, help.RunE = nil, helpAbout
	help.Flags().BoolVar(&all, "all", false, "list all commands and describe the global flags")
}

// namesCommand reports whether the words after a command's name still ask about that command. They
// do if they begin with one of its fixed arguments, as in "hook claude".
func namesCommand(c *cobra.Command, rest []string) bool {
	return len(rest) == 0 || slices.Contains(c.ValidArgs, rest[0])
}

func subcommand(parent *cobra.Command, name string) *cobra.Command {
	commands := parent.Commands()
	return commands[slices.IndexFunc(commands, func(c *cobra.Command) bool { return c.Name() == name })]
}

func commandList(root *cobra.Command) string {
	var list strings.Builder
	for _, name := range commonCommands {
		fmt.Fprintf(&list, "  %-10s %s\n", name, subcommand(root, name).Short)
	}
	return list.String()
}

func globalFlagNames(c *cobra.Command) string {
	var names []string
	c.InheritedFlags().VisitAll(func(f *pflag.Flag) { names = append(names, "--"+f.Name) })
	path := strings.TrimPrefix(c.CommandPath(), "creto ")
	return fmt.Sprintf("Global Flags: %s\nUse \"creto help --all %s\" to describe them.", strings.Join(names, " "), path)
}

// helpAbout shows the help of a command, and refuses the name of one that does not exist.
func helpAbout(c *cobra.Command, args []string) error {
	about, rest, err := c.Root().Find(args)
	if err != nil {
		return exit.UsageError(err)
	}
	if !namesCommand(about, rest) {
		return cmdenv.NoArgs(about, rest)
	}
	about.InitDefaultHelpFlag()
	about.InitDefaultVersionFlag()
	return about.Help()
}
