package cluster

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/server/offline"
)

// openRestoreSource gives cfg the verified files of a backup, and the trust file. cleanup is never nil.
func openRestoreSource(ctx context.Context, env *cmdenv.Env, cfg *offline.RestoreConfig, source, until string) (cleanup func(), err error) {
	cleanup = func() {}
	switch isURL := strings.HasPrefix(source, "s3://") || strings.HasPrefix(source, "file://"); {
	case !isURL && until != "":
		return cleanup, exit.UsageError(errors.New("--until needs the log of continuous backups"), "pass the nodes' backups URL instead of a file")
	case !isURL:
		cfg.Backup = source
		trust, err := verifyRestoreFiles(ctx, env, source, cfg.Keyring)
		if trust != nil {
			cfg.Trusts = append(cfg.Trusts, trust)
		}
		return cleanup, err
	case env.Settings.Trust == "" || cfg.Keyring != "":
		return cleanup, exit.UsageError(errors.New("a URL needs --trust, and takes no --keyring"))
	}
	var fetch backups.FetchConfig
	if until != "" {
		if fetch.Until, err = cmdenv.ParseTime("--until", until, time.Now()); err != nil {
			return cleanup, err
		}
	}
	fetch.Dir, err = os.MkdirTemp(filepath.Dir(filepath.Clean(cfg.Dir)), ".creto-restore-")
	if err != nil {
		return cleanup, exit.LocalError(err)
	}
	return func() { _ = os.RemoveAll(fetch.Dir) }, downloadBackup(ctx, env, cfg, source, fetch)
}

func downloadBackup(ctx context.Context, env *cmdenv.Env, cfg *offline.RestoreConfig, url string, fetch backups.FetchConfig) error {
	trust, err := verifyRestoreFiles(ctx, env)
	if err != nil {
		return err
	}
	fetch.Ledger, fetch.Warn = trust.LedgerID, func(text string) { env.Infof("warning: %s", text) }
	d, err := backups.FetchNewest(ctx, url, fetch)
	if err != nil {
		return offlineError(err)
	}
	if _, err := verifyRestoreFiles(ctx, env, d.State, d.Keyring); err != nil {
		return err
	}
	r, err := d.Replay(ctx, offline.ReplayConfig, trust)
	if err != nil {
		return offlineError(err)
	}
	env.Infof("downloaded %s, and replayed %d commands", filepath.Base(d.State), r.Commands)
	for _, text := range []string{r.Loss, r.Erasures} {
		if text != "" {
			fetch.Warn(text)
		}
	}
	if r.Unconfirmed {
		fetch.Warn("the node that signed the end of the log is not in the trust file; the log leads to its key, which a former node or admin could forge")
	}
	cfg.Backup, cfg.Keyring, cfg.Backups, cfg.Trusts = r.State, r.Keyring, url, append(cfg.Trusts, cmp.Or(r.Trust, trust), trust)
	return nil
}
