package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/internal/setup"
)

// NewSetupCmd returns the "creto setup" command.
func NewSetupCmd(env *cmdenv.Env) *cobra.Command {
	var yes, testRestore bool
	var backup, export, monitor, replace string
	c := &cobra.Command{
		Use: "setup FILE", Short: "Set up or change a production cluster from one file",
		Long: `Set up or change a production cluster from one file:

  url: https://creto.example.org
  hosts: [10.0.0.11, 10.0.0.12, 10.0.0.13]
  tls: {cert_file: tls.crt, key_file: tls.key}
  sign_in: {issuer: "https://login.example.org", client_id: creto, client_secret_file: oidc.secret}
  admins: [ada]
  prices: prices.json
  providers:
    - {name: anthropic, url: "https://api.anthropic.com/v1", key_file: anthropic.key}
  teams:
    - {name: engineering, group: engineering, budget: 5000USD/month, member_budget: 50USD/month}

The first run writes one directory per node and an encrypted recovery file beside FILE, and prints
how to start the nodes. The next run creates the tenant and invites the admins. Run it again after
an edit or an interruption: it lists the changes and asks before it applies them.

To replace a node, write another address in hosts. With "backups: s3://BUCKET/PREFIX", the cluster
stores its backups there, and --test-restore checks the newest one without changing anything.

Scripts can pass the recovery file's passphrase with CRETO_PASSPHRASE_FILE. A later run exits with
6 if a host does not answer, or cannot serve calls.`,
		Example: `  creto setup creto.yaml
  creto setup creto.yaml --export keys
  creto setup creto.yaml --monitor monitoring
  creto setup creto.yaml --test-restore
  creto setup creto.yaml --restore newest
  creto setup creto.yaml --restore monday.creto-backup`,
		Args:        cmdenv.ExactArgs("FILE"),
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	c.Flags().BoolVar(&yes, "yes", false, "apply without asking for confirmation")
	c.Flags().StringVar(&backup, "restore", "", "write node directories for the file's hosts from this backup file, or from the newest in backups")
	c.Flags().BoolVar(&testRestore, "test-restore", false, "restore the newest backup, or the one in --restore, into a temporary directory, and delete it")
	c.Flags().StringVar(&replace, "replace", "", "give this host, which has lost its disk, a new node at the same address")
	c.Flags().StringVar(&monitor, "monitor", "", "write a certificate for 400 days that only reads metrics and runs doctor, to this new directory")
	c.Flags().StringVar(&export, "export", "", "write the admins' and the authority's keys, with certificates for one day, to this new directory")
	c.MarkFlagsMutuallyExclusive("restore", "export", "monitor", "replace")
	c.MarkFlagsMutuallyExclusive("test-restore", "export", "monitor", "replace")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx := c.Context()
		file, err := setup.Load(args[0])
		if err != nil {
			return setupError(env, err)
		}
		for _, w := range file.Warnings {
			env.Infof("warning: %s", w)
		}
		s := setup.New(setup.Config{
			File: file, Replace: replace, Log: env.Infof, Quote: cmdenv.ShellQuote,
			Print:      func(format string, args ...any) { fmt.Fprintln(env.Out, cmdenv.Visible(fmt.Sprintf(format, args...))) },
			Passphrase: func(what string, twice bool) (string, error) { return env.Passphrase(ctx, what, twice) },
			Confirm:    func() error { return confirmSetup(ctx, env, yes) },
			Read: func(ctx context.Context, source string, limit int64) ([]byte, error) {
				return cmdenv.ReadSource(ctx, env, source, limit)
			},
		})
		switch {
		case export != "":
			err = s.Export(export)
		case monitor != "":
			err = s.ExportMonitor(monitor)
		case testRestore:
			err = s.TestRestore(ctx, cmp.Or(backup, setup.Newest))
		case backup != "":
			err = s.Restore(ctx, backup)
		default:
			err = s.Run(ctx)
		}
		return setupError(env, err)
	}
	return c
}

func confirmSetup(ctx context.Context, env *cmdenv.Env, yes bool) error {
	in, ok := env.In.(*os.File)
	if yes {
		return nil
	} else if !ok || !cmdenv.IsTerminal(in) {
		return cmdenv.UsageError(errors.New("cannot ask for confirmation: stdin is not a terminal"), "review the changes above, then pass --yes")
	}
	answer, err := env.Ask(ctx, in, `Apply the changes above? Type "yes": `, false)
	if err == nil && strings.TrimSpace(answer) != "yes" {
		err = cmdenv.LocalError(errors.New("nothing was changed"))
	}
	return err
}

// setupError prints several problems on a line each.
func setupError(env *cmdenv.Env, err error) error {
	if errors.Is(err, setup.ErrNotRunning) || errors.Is(err, setup.ErrHostDown) {
		err = &cmdenv.Failure{Code: cmdenv.ExitUnavailable, Err: err}
	}
	if err == nil || !strings.Contains(err.Error(), "\n") {
		return err
	}
	problems := strings.Split(err.Error(), "\n")
	for _, problem := range problems {
		env.Infof("%s", problem)
	}
	return &cmdenv.Failure{Code: cmdenv.Explain(err).Code, Err: fmt.Errorf("found %d problems", len(problems))}
}
