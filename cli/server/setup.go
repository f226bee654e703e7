package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/heads"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/spec"
)

// NewSetupCmd returns the "creto setup" command.
func NewSetupCmd(env *cmdenv.Env) *cobra.Command {
	var yes, strict, testRestore bool
	var backup, until, export, monitor, newPassphraseFile string
	var cfg setup.Config
	c := &cobra.Command{
		Use: "setup FILE", Short: "Set up or change a production cluster from one file",
		Long: `Set up or change a production cluster from one file:

  url: https://creto.example.org
  hosts: [10.0.0.11, 10.0.0.12, 10.0.0.13]
  tls: {cert_file: tls.crt, key_file: tls.key}
  sign_in: {issuer: "https://login.example.org", client_id: creto, client_secret_file: oidc.secret}
  admins: [ada, bob, cleo]
  backups: s3://example-backups/creto?region=eu-west-1
  prices: prices.json
  providers:
    - {name: anthropic, url: "https://api.anthropic.com/v1", key_file: anthropic.key}
  teams:
    - {name: engineering, group: engineering, budget: 5000USD/month, member_budget: 50USD/month, supervision: enforce}

The first run writes an encrypted recovery file beside FILE, starts the nodes, creates the tenant and
invites the admins. Run it again after an edit or an interruption: it lists the changes and asks
before it applies them.

With --ssh, setup changes the hosts with your ssh and their sudo. It takes one node at a time, reloads
it or drains and restarts it, and restores its settings if it fails. Without the flag, it prints the
commands, and you run setup again after them.

Later runs need only "creto login URL --role tenant-admin" and your passkey, so keep the recovery file
in a safe. Setup uses it if it is beside FILE. It asks for the file before it changes anything, and
only for new or replaced hosts, restores, rotations and emergencies.

The rule of two admins starts once two admins have passkeys, unless FILE has "two_admins: false".
Setup then needs that login for protected changes, and sends them as one change
request that two admins confirm. --emergency signs them with the authority's key instead, which the
control record lists as an exception.

To replace a node, write another address in hosts. With "backups: s3://BUCKET/PREFIX", the cluster
stores its backups there, and --test-restore checks the newest one without changing anything.

Scripts can pass the recovery file's passphrase with CRETO_PASSPHRASE_FILE. A later run exits with
6 if a host does not answer, or cannot serve calls.`,
		Example: `  creto setup creto.yaml --ssh
  creto setup creto.yaml --ssh --package creto_1.2.3_amd64.deb
  creto setup creto.yaml --ssh --rotate
  creto setup creto.yaml --invite ada --emergency 'Ada lost her passkey'
  creto setup creto.yaml --export keys
  creto setup creto.yaml --monitor monitoring
  creto setup creto.yaml --test-restore
  creto setup creto.yaml --restore newest
  creto setup creto.yaml --restore newest --until 2026-03-02T14:05:00Z
  creto setup creto.yaml --restore monday.creto-backup`,
		Args:        cmdenv.ExactArgs("FILE"),
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	c.Flags().BoolVar(&yes, "yes", false, "apply without asking for confirmation")
	c.Flags().BoolVar(&strict, "strict", false, "change nothing if the file gets a warning, such as for a team without supervision")
	c.Flags().BoolVar(&cfg.Overwrite, "overwrite", false, "apply these files although they lack changes from another workstation, or conflict with one from the console or CLI")
	c.Flags().BoolVar(&cfg.Unlock, "unlock", false, "continue although a run on another workstation has not ended, as after its crash")
	c.Flags().StringVar(&cfg.Emergency, "emergency", "", "sign the changes that need two admins with the authority's key, and record this reason")
	c.Flags().StringVar(&cfg.Invite, "invite", "", "invite this person of the file: one who is in no group, or an admin who has lost their link or passkey")
	c.Flags().StringVar(&backup, "restore", "", "write node directories for the file's hosts from this backup file, or from the newest in backups")
	c.Flags().BoolVar(&testRestore, "test-restore", false, "restore the newest backup, or the one in --restore, into a temporary directory, and delete it")
	c.Flags().StringVar(&until, "until", "", "with --restore newest or --test-restore, leave out what was committed after this time, such as 2026-03-02T14:05:00Z")
	c.Flags().StringVar(&cfg.Replace, "replace", "", "give this host, which has lost its disk, a new node at the same address")
	c.Flags().StringVar(&monitor, "monitor", "", "write a certificate for 400 days that only reads metrics and runs doctor, to this new directory")
	c.Flags().StringVar(&export, "export", "", "write the admins' and the authority's keys, with certificates for one day, to this new directory")
	c.Flags().BoolVar(&cfg.SSH, "ssh", false, "start and update the nodes over ssh, instead of printing the commands")
	c.Flags().StringVar(&cfg.Package, "package", "", "check this deb or rpm, and install it on each host; implies --ssh")
	c.Flags().BoolVar(&cfg.Finalize, "finalize", false, "raise the feature level after an upgrade, which cannot be undone; --yes alone does not")
	c.Flags().BoolVar(&cfg.Rotate, "rotate", false, "replace the recovery file's passphrase and keys, so that old copies lose their access")
	c.Flags().StringVar(&newPassphraseFile, "new-passphrase-file", "", "with --rotate, a file whose first line is the new passphrase")
	for _, name := range []string{"ssh", "package", "finalize", "rotate", "emergency", "invite"} {
		c.MarkFlagsMutuallyExclusive(name, "test-restore", "export", "monitor")
	}
	c.MarkFlagsMutuallyExclusive("rotate", "restore")
	c.MarkFlagsMutuallyExclusive("rotate", "package")
	c.MarkFlagsMutuallyExclusive("restore", "export", "monitor", "replace")
	c.MarkFlagsMutuallyExclusive("test-restore", "export", "monitor", "replace")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx := c.Context()
		if newPassphraseFile != "" && !cfg.Rotate {
			return exit.UsageError(errors.New("--new-passphrase-file needs --rotate"))
		}
		if c.Flags().Changed("until") {
			if backup == "" && !testRestore {
				return exit.UsageError(errors.New("--until needs --restore newest or --test-restore"))
			}
			var err error
			if cfg.Until, err = cmdenv.ParseTime("--until", until, time.Now()); err != nil {
				return err
			}
		}
		if c.Flags().Changed("emergency") && !isReason(cfg.Emergency) {
			return exit.UsageError(fmt.Errorf("--emergency needs a reason: one line of at most %d characters", maxReasonLength))
		}
		file, err := spec.Load(args[0])
		if err != nil {
			return setupError(env, err)
		}
		for _, w := range file.Warnings {
			env.Infof("warning: %s", w)
		}
		if strict && len(file.Warnings) > 0 {
			return exit.LocalError(fmt.Errorf("--strict refuses %s because of the warnings above", args[0]), "fix them, or omit --strict")
		}
		cfg.File, cfg.SSH = file, cfg.SSH || cfg.Package != ""
		cfg.NewPassphrase = func(what string) (string, error) { return newPassphrase(ctx, env, what, newPassphraseFile) }
		connectSetup(ctx, env, &cfg, yes)
		s := setup.New(cfg)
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

const maxReasonLength = 500 // characters, as in the console

// isReason is false for a flag, which --emergency takes as its value if the reason is left out.
func isReason(text string) bool {
	isText := utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
	return isText && strings.TrimSpace(text) != "" && !strings.HasPrefix(text, "--") && utf8.RuneCountInString(text) <= maxReasonLength
}

// connectSetup lets setup print and ask.
func connectSetup(ctx context.Context, env *cmdenv.Env, cfg *setup.Config, yes bool) {
	cfg.Log, cfg.Quote = env.Infof, shellword.Quote
	cfg.Print = func(format string, args ...any) { fmt.Fprintln(env.Out, cmdenv.Visible(fmt.Sprintf(format, args...))) }
	cfg.Passphrase = func(what string, twice bool) (string, error) { return env.Passphrase(ctx, what, twice) }
	cfg.Confirm = func() error { return confirmSetup(ctx, env, yes, "Apply the changes above?") }
	cfg.Offer = func(question string) bool { return !yes && confirmSetup(ctx, env, false, question) == nil }
	cfg.Login = func(ctx context.Context, tenant nhi.ID) (string, error) {
		return env.Settings.AdminToken(ctx, env.Getenv, tenant)
	}
	cfg.LoginTenant = func(url string) nhi.ID { return env.Settings.AdminTenant(env.Getenv, url) }
	if env.Settings.SavesHeads() {
		cfg.CompareHead = func(ctx context.Context, c *creto.Client) error {
			restored, err := env.Settings.CompareHeadAsOperator(ctx, c)
			if restored != nil {
				env.Infof("note: %s", restored)
			}
			if rollback, ok := errors.AsType[*heads.RollbackError](err); ok {
				return rollback.Failure()
			}
			if err != nil && ctx.Err() == nil {
				env.Infof("warning: cannot check whether the cluster was rolled back: %v", err)
			}
			return nil
		}
	}
	cfg.Read = func(ctx context.Context, source string, limit int64) ([]byte, error) {
		return cmdenv.ReadSource(ctx, env, source, limit)
	}
}

// newPassphrase does not use --passphrase-file, which has the current one.
func newPassphrase(ctx context.Context, env *cmdenv.Env, what, file string) (string, error) {
	if file == "" && !cmdenv.IsTerminal(env.In) {
		return "", exit.UsageError(errors.New("cannot ask for the new passphrase: stdin is not a terminal"), "pass it in a file with --new-passphrase-file")
	}
	current := env.Settings.PassphraseFile
	defer func() { env.Settings.PassphraseFile = current }()
	env.Settings.PassphraseFile = file
	return env.Passphrase(ctx, what, true)
}

func confirmSetup(ctx context.Context, env *cmdenv.Env, yes bool, question string) error {
	in, ok := env.In.(*os.File)
	if yes {
		return nil
	} else if !ok || !cmdenv.IsTerminal(in) {
		return exit.UsageError(errors.New("cannot ask for confirmation: stdin is not a terminal"), "review the changes above, then pass --yes")
	}
	answer, err := env.Ask(ctx, in, question+` Type "yes": `, false)
	if err == nil && strings.TrimSpace(answer) != "yes" {
		err = exit.LocalError(errors.New("these changes were not applied"))
	}
	return err
}

// setupError prints several problems on a line each.
func setupError(env *cmdenv.Env, err error) error {
	if errors.Is(err, hosts.ErrNotRunning) || errors.Is(err, hosts.ErrDown) {
		err = &exit.Failure{Code: exit.Unavailable, Err: err}
	} else if errors.Is(err, setup.ErrArchiveUnchecked) || errors.Is(err, setup.ErrBlocked) {
		err = &exit.Failure{Code: exit.Incomplete, Err: err}
	}
	if err == nil || !strings.Contains(err.Error(), "\n") {
		return err
	}
	problems := strings.Split(err.Error(), "\n")
	const maxShown = 100
	for _, problem := range problems[:min(len(problems), maxShown)] {
		env.Infof("%s", problem)
	}
	if len(problems) > maxShown {
		env.Infof("and %d more", len(problems)-maxShown)
	}
	return &exit.Failure{Code: cmdenv.Explain(err).Code, Err: fmt.Errorf("found %d problems", len(problems))}
}
