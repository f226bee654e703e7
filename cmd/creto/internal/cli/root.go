package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/ledger"
)

// Groups of commands, as the help lists them.
const (
	groupRun    = "run"
	groupPeople = "identity"
	groupWork   = "work"
	groupProof  = "proof"
	groupSelf   = "self"
)

// Run executes the command line and returns the exit code.
func Run(ctx context.Context, env *cmdenv.Env) int {
	root := root(env)
	root.SetArgs(env.Args)
	root.SetIn(env.In)
	root.SetOut(env.Out)
	root.SetErr(env.Err)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		err = env.NoHelp
	}
	if err == nil {
		return cmdenv.ExitOK
	}
	f := cmdenv.Explain(err)
	if h := env.Settings.HintOfLink(err); h != "" {
		f.Hints = append(f.Hints, h)
	}
	if status.Code(err) == codes.PermissionDenied && env.Settings.Cert == "" {
		f.Hints = append([]string{"give --cert and --key: an admin's, for what is about the cluster"}, f.Hints...)
	}
	if cmdenv.Interrupted(ctx, err) {
		f = &cmdenv.Failure{Code: cmdenv.ExitLocal, Err: errors.New("interrupted"), Hints: f.Hints, Silent: f.Silent}
	}
	if f.Silent {
		return f.Code
	}
	if f.Usage && cmd != nil {
		f.Hints = append(f.Hints, fmt.Sprintf("see `%s --help`", cmd.CommandPath()))
	}
	if env.Settings.Output == "json" || env.Settings.Output == "jsonl" {
		if cmdenv.WriteJSON(&cmdenv.VisibleWriter{W: env.Err}, cmdenv.ViewError(f), "") == nil {
			return f.Code
		}
	}
	env.Infof("creto: %s", f.Text())
	for _, h := range f.Hints {
		env.Infof("  hint: %s", env.LabelAccounts(h))
	}
	return f.Code
}

func root(env *cmdenv.Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "creto",
		Short: "A ledger for AI agents that somebody has to answer for",
		Long: `Creto orders the signed usage, approval and attestation events of AI agents into a log that anybody can verify offline.

Start with a cluster on this machine:

  creto dev --ready dev.json             # in one shell; it prints what to try
  eval "$(creto env --ready dev.json)"   # in another
  creto event list

Exit codes: ` + cmdenv.ExitSummary(),
		Version:       cmdenv.BuildVersion().Version,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cmdenv.NoArgs,
		RunE:          func(c *cobra.Command, _ []string) error { return c.Help() },
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			return env.Prepare(c)
		},
	}
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(flagError)
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c.HasSubCommands() && c.Flags().NArg() > 0 {
			env.NoHelp = cmdenv.NoArgs(c, c.Flags().Args())
			return
		}
		help(c, args)
	})
	root.AddGroup(
		&cobra.Group{ID: groupRun, Title: "Run a cluster:"},
		&cobra.Group{ID: groupPeople, Title: "Who acts, and for whom:"},
		&cobra.Group{ID: groupWork, Title: "What they do:"},
		&cobra.Group{ID: groupProof, Title: "Prove and verify:"},
		&cobra.Group{ID: groupSelf, Title: "This program:"},
	)
	env.Settings.Flags(root)
	add := func(group string, list ...*cobra.Command) {
		for _, c := range list {
			c.GroupID = group
			root.AddCommand(c)
		}
	}
	add(groupProof, ledger.NewVerifyCmd(env))
	add(groupSelf, newVersionCmd(env), newCompletionCmd(env))
	addCommands(env, add)
	root.SetHelpCommandGroupID(groupSelf)
	root.InitDefaultHelpCmd()
	for _, c := range root.Commands() {
		if c.Name() == "help" {
			c.Run, c.RunE = nil, helpAbout
		}
	}
	// A group of commands runs only to show its help: that is no second way to use it.
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), "{{if .Runnable}}", "{{if and .Runnable (not .HasAvailableSubCommands)}}", 1))
	return root
}

// helpAbout shows the help of a command, and refuses the name of one that does not exist.
func helpAbout(c *cobra.Command, args []string) error {
	about, rest, err := c.Root().Find(args)
	if err != nil {
		return cmdenv.UsageError(err)
	}
	if len(rest) > 0 {
		return cmdenv.NoArgs(about, rest)
	}
	about.InitDefaultHelpFlag()
	about.InitDefaultVersionFlag()
	return about.Help()
}

// flagError says what is wrong with a flag, in the words of whoever typed it.
func flagError(_ *cobra.Command, err error) error {
	if e, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if s := e.GetSpecifiedShortnames(); s != "" && strings.Trim(s, "0123456789_.") == "" {
			return cmdenv.UsageError(fmt.Errorf("-%s: a number here cannot begin with \"-\"", s))
		}
	}
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		want := ""
		switch t := e.GetFlag().Value.Type(); {
		case errors.Is(err, strconv.ErrRange):
			want = "within the bounds of this flag"
		case t == "duration":
			want = "a duration, such as 90s or 24h"
		case strings.HasPrefix(t, "uint"):
			want = "a whole number"
		case strings.HasPrefix(t, "int"):
			want = "a number"
		case t == "bool":
			want = "true or false"
		}
		if want != "" {
			return cmdenv.UsageError(fmt.Errorf("--%s: %q is not %s", e.GetFlag().Name, e.GetValue(), want))
		}
	}
	return cmdenv.UsageError(err)
}
