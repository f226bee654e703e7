package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/big"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/oversight/hook"
)

// Run executes the command line and returns the exit code.
func Run(ctx context.Context, env *cmdenv.Env) int {
	defer env.Close()
	root := root(env)
	root.SetArgs(env.Args)
	root.SetIn(env.In)
	root.SetOut(env.Out)
	root.SetErr(env.Err)
	cmd, err := root.ExecuteContextC(ctx)
	if err = env.Conclude(err); err == nil {
		err = env.NoHelp
	}
	if err == nil {
		env.WarnOfExpiry()
		return exit.OK
	}
	f := cmdenv.Explain(err)
	env.ExplainLimit(f)
	if h := cmp.Or(env.Settings.HintOfLink(err), env.AgentTokenHint(err), env.OldKeyHint(err)); h != "" {
		f.Hints = append(f.Hints, h)
	}
	env.ExplainDiscovery(f)
	if status.Code(err) == codes.PermissionDenied && env.Settings.Cert == "" && strings.HasPrefix(env.Command, "creto cluster") {
		f.Hints = append([]string{"cluster operations need an admin certificate: pass --cert and --key",
			"for a cluster from setup, `creto setup --export DIR` writes one from the recovery file"}, f.Hints...)
	}
	if cmdenv.Interrupted(ctx, err) {
		f = &exit.Failure{Code: exit.Local, Err: errors.New("interrupted"), Hints: f.Hints, Silent: f.Silent}
	}
	if hook.Invoked(cmd, env.Args) {
		f.Code = hook.ExitBlock
	}
	if f.Silent {
		return f.Code
	}
	if f.Usage && cmd != nil && cmd.CommandPath() == "creto help" {
		f.Hints = append(f.Hints, "see `creto help --all`")
	} else if f.Usage && cmd != nil {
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
		Short: "A verifiable ledger for AI agents",
		Long: `Creto enforces quotas and approvals for AI agents and records their actions in a log that
auditors can verify offline.

To try it, start a development cluster. Other commands find it:

  creto dev --detach
  creto agent create bot --quota tokens=1000/day
  creto usage add tokens=900 --agent bot
  creto dev stop

On a company's cluster, run "creto login URL --role tenant-admin". A command that a tenant admin
signs then needs no key: it prints a link, and you confirm the change with your passkey.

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
	env.Settings.Flags(root)
	addCommands(root, env)
	setHelp(root, env)
	return root
}

// flagError says what is wrong with a flag, in the words of whoever typed it.
func flagError(_ *cobra.Command, err error) error {
	if e, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if s := e.GetSpecifiedShortnames(); s != "" && strings.Trim(s, "0123456789_.") == "" {
			return exit.UsageError(fmt.Errorf("-%s: a number here cannot begin with \"-\"", s))
		}
	}
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		want := ""
		n, isWhole := new(big.Int).SetString(e.GetValue(), 0)
		switch t := e.GetFlag().Value.Type(); {
		case isWhole && (strings.HasPrefix(t, "int") || strings.HasPrefix(t, "uint") && n.Sign() >= 0):
			want = "in the range of this flag"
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
			return exit.UsageError(fmt.Errorf("--%s: %q is not %s", e.GetFlag().Name, e.GetValue(), want))
		}
	}
	return exit.UsageError(err)
}
