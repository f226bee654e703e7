package cmdenv

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/exit"
)

// Group is a command that only groups its verbs.
func Group(name, short, long string, verbs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use: name + " COMMAND", Short: short, Long: long, Args: NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(verbs...)
	return NoDiscovery(c) // it only prints help
}

func NoArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if !c.HasSubCommands() {
		return exit.UsageError(fmt.Errorf("unexpected argument %q: the command takes only flags", args[0]))
	}
	err := fmt.Errorf("unknown command %q", args[0])
	c.SuggestionsMinimumDistance = 2
	if near := c.SuggestionsFor(args[0]); len(near) > 0 {
		return exit.UsageError(err, "did you mean "+strings.Join(near, " or ")+"?")
	}
	return exit.UsageError(err)
}

// ExactArgs checks the number of arguments and names those that are missing.
func ExactArgs(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return exit.UsageError(fmt.Errorf("missing argument: %s", strings.Join(names[len(args):], " ")))
		}
		if len(args) > len(names) {
			return exit.UsageError(fmt.Errorf("unexpected argument %q", args[len(names)]))
		}
		return nil
	}
}

// MinOneArg checks that there is at least one argument of a name.
func MinOneArg(name string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return exit.UsageError(errors.New("missing argument: " + name))
		}
		return nil
	}
}

// DataClassFlag adds --data-class.
func DataClassFlag(c *cobra.Command, class *string) {
	c.Flags().StringVar(class, "data-class", "", "sensitivity of the token's prompts: public, internal, confidential or restricted (default: restricted)")
	OneOf(c, "data-class", "public", "internal", "confidential", "restricted")
}

func StaleFlag(c *cobra.Command, stale *bool) {
	c.Flags().BoolVar(stale, "stale", false, "read from the node's local state, which may be out of date")
}

func OptionalArg(_ *cobra.Command, args []string) error {
	if len(args) > 1 {
		return exit.UsageError(fmt.Errorf("unexpected argument %q", args[1]))
	}
	return nil
}

// ReasonFlag lets a command say why a limit changes.
func ReasonFlag(c *cobra.Command, reason *string) {
	c.Flags().StringVar(reason, "reason", "", "reason for the permanent log, such as a ticket number; no personal data")
}
