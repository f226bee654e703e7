package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ops/lostevents"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
)

type restoreView struct {
	statementView
	Dir     string       `json:"dir"`
	Nodes   []string     `json:"nodes"`
	Admins  []string     `json:"admin_certs"`
	CADir   string       `json:"ca_dir"`
	Leaves  cmdenv.Count `json:"leaves"`
	Events  cmdenv.Count `json:"events"`
	Keyring bool         `json:"keyring"`
	KEKs    []string     `json:"keks,omitempty"`   // that have wrapped record keys of the keyring
	Rotate  string       `json:"rotate,omitempty"` // to rotate to after the start: the current one is not among those that were given

	Cutoff time.Time           `json:"cutoff"`
	Lost   []lostevents.Tenant `json:"lost,omitempty" table:"-"`
}

// NewRestoreCmd returns the `creto restore` command.
func NewRestoreCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("restore", "Restore a backup into a new cluster",
		`Restore a backup into a new epoch of the same ledger, with new nodes, a new certificate authority
and a new log key. The epoch's first leaf records the restored head, and old nodes cannot sign for
it. Writes committed after the backup are lost, so approvals from before it must be given again.

  1. Run creto restore prepare.
  2. The admins required by the genesis run creto recover sign.
  3. Run creto restore finish and start the nodes.
  4. Distribute the new trust file (creto ledger trust). It accepts proofs from before the backup.
  5. An admin of each tenant confirms the console's Restore page, which lets agents resume.

For a cluster from creto setup, use creto setup --restore instead.`,
		newRestorePrepareCmd(env), newRestoreFinishCmd(env))
}

func newRestorePrepareCmd(env *cmdenv.Env) *cobra.Command {
	var cfg offline.RestoreConfig
	var nodes []string
	var until string
	c := &cobra.Command{
		Use: "prepare BACKUP", Short: "Create node directories and a restore statement from a backup", Args: cmdenv.ExactArgs("BACKUP"),
		Long: `Create the new cluster's node directories in --dir, and a statement for the admins to sign. Every
event is checked against its leaf. The nodes cannot start until you run creto restore finish.

To restore addenda, pass the backup's --keyring and the key-encryption keys. --kek takes an old
node's keys/kek file. --keks takes a file with a keks list, such as an old node.yaml, and also
supports Vault and PKCS#11. The new nodes inherit the list, and files that it names by relative
path are copied to them. The keys are tested before anything is written.

With --trust, the files are first verified as by creto verify.

BACKUP can be the nodes' backups URL, with --trust. The command then downloads the newest backup
and its keyring, and replays the log of continuous backups, optionally up to --until.

The restore finalizes to the highest feature level and stops all agents. It reads later events from
the backups and the archive, records their usage and invoices again, and lists their changes for
each tenant's review. If it cannot read them, the review says so, and the restore continues.`,
		Example: `  creto restore prepare monday.creto-backup --keyring monday.creto-keyring --kek kek --trust trust.txt --dir cluster --ca-on-nodes \
      --node 10.0.1.1:7400,10.0.1.1:7401 --node 10.0.1.2:7400,10.0.1.2:7401 --node 10.0.1.3:7400,10.0.1.3:7401
  creto restore prepare monday.creto-backup --keyring monday.creto-keyring --keks old/node.yaml --dir cluster --node 10.0.1.1:7400,10.0.1.1:7401`,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, args []string) error {
			if cfg.Dir == "" || len(nodes) == 0 {
				return exit.UsageError(errors.New("--dir and --node are required"), "pass --dir, and --node HOST for each node")
			}
			for _, text := range nodes {
				n, err := datadir.ParseInitNode(text)
				if err != nil {
					return exit.UsageError(fmt.Errorf("--node %w", err))
				}
				cfg.Nodes = append(cfg.Nodes, n)
			}
			if cfg.KEK != "" && cfg.KEKs != "" {
				return exit.UsageError(errors.New("--kek and --keks cannot be used together"), "add the key file to the list in --keks")
			}
			if err := datadir.CheckArchive(cfg.Archive); err != nil {
				return exit.UsageError(fmt.Errorf("--archive: %w", err))
			}
			cleanup, err := openRestoreSource(c.Context(), env, &cfg, args[0], until)
			defer cleanup()
			if err != nil {
				return err
			}
			bar := env.Progress("restoring", "MB")
			cfg.Progress = func(done, total uint64) { bar.Set(done>>20, total>>20) }
			r, err := offline.PrepareRestore(c.Context(), cfg)
			bar.Done()
			if err != nil {
				return offlineError(err)
			}
			raw, err := r.Statement.Encode()
			if err != nil {
				return exit.LocalError(err)
			}
			v := restoreView{
				statementView: viewStatement(r.File, raw, r.Statement), Dir: cfg.Dir, Nodes: r.NodeDirs, CADir: r.CADir, Leaves: cmdenv.Count(r.Backup.Leaves),
				Events: cmdenv.Count(r.Events), Keyring: cfg.Keyring != "", Cutoff: r.Cutoff, Lost: r.Lost,
			}
			for _, u := range r.KEKs {
				v.KEKs = append(v.KEKs, u.KEK.String())
			}
			if r.Rotate != (keyring.ID{}) {
				v.Rotate = r.Rotate.String()
			}
			for _, f := range r.AdminSVID {
				v.Admins = append(v.Admins, f.Cert)
			}
			if err := env.PrintObject(v); err != nil {
				return err
			}
			env.Infof("%s", r.Coverage)
			for _, t := range r.Lost {
				for _, line := range t.Describe() {
					env.Infof("tenant %s: %s", t.Tenant, line)
				}
			}
			cmdenv.ExplainRenewal(env, cfg.Dir, cfg.CAOnNodes, cfg.TTL)
			env.Infof("next: each admin runs `creto recover sign %s`, then `creto restore finish --dir %s --signature …`", r.File, cfg.Dir)
			if v.Rotate != "" {
				env.Infof("after starting the nodes, run `creto kek rotate %s`, because they do not have the previously current key", v.Rotate)
			}
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&cfg.Dir, "dir", "", "output directory (must be empty)")
	f.StringVar(&cfg.Keyring, "keyring", "", "keyring file written with the backup")
	f.StringVar(&until, "until", "", "with a URL, leave out what was committed after this time, such as 2026-03-02T14:05:00Z")
	f.StringVar(&cfg.KEK, "kek", "", "key-encryption key file (keys/kek of an old node)")
	f.StringVar(&cfg.KEKs, "keks", "", "file with a list of key-encryption keys (node.yaml of an old node)")
	f.BoolVar(&cfg.PartialKeys, "partial-keys", false, "continue even if these keys cannot decrypt some addenda")
	f.StringArrayVar(&nodes, "node", nil, "a node's HOST, for ports 7400 to 7404, or its host:port addresses as PEER,GRPC[,READ[,METRICS]] (repeat for each node)")
	f.StringVar(&cfg.NodeConfig, "node-config", "", "YAML file with settings to add to every node.yaml")
	f.StringVar(&cfg.Archive, "archive", "", "bucket URL from which to read later events; the new nodes do not get it (default: the archive in --node-config)")
	f.BoolVar(&cfg.Plain, "plain-http", false, "plain HTTP for tiles and metrics (loopback only)")
	f.BoolVar(&cfg.CAOnNodes, "ca-on-nodes", false, cmdenv.CAOnNodesUsage)
	f.DurationVar(&cfg.TTL, "ttl", 30*24*time.Hour, "lifetime of the initial certificates")
	return c
}

func newRestoreFinishCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	var sigs []string
	c := &cobra.Command{
		Use: "finish", Short: "Complete a restore with the admins' signatures", Args: cmdenv.NoArgs,
		Example:     "  creto restore finish --dir cluster --signature first.sig --signature second.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || len(sigs) == 0 {
				return exit.UsageError(errors.New("missing directory or signature"), "pass --dir and --signature")
			}
			return finish(env, dir+"/"+offline.StatementFile, sigs, func(s *ledger.SignedContinuation) error { return offline.FinishRestore(dir, s) })
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "directory created by creto restore prepare")
	c.Flags().StringArrayVar(&sigs, "signature", nil, "admin signature file (repeatable)")
	return c
}

// verifyRestoreFiles verifies files that are to be restored, if a trust file was named. It returns
// that file's keys, or nil.
func verifyRestoreFiles(ctx context.Context, env *cmdenv.Env, files ...string) (*verify.Trust, error) {
	if env.Settings.Trust == "" {
		return nil, nil
	}
	trust, err := env.ReadTrustFile()
	if err != nil {
		return nil, err
	}
	for _, name := range files {
		if name == "" {
			continue
		}
		if _, err := env.Verify(ctx, name, trust.Trust, evidence.Options{Options: verify.Options{Now: time.Now()}}); err != nil {
			return nil, fmt.Errorf("verify %s: %w", name, err)
		}
	}
	return trust.Trust, nil
}
