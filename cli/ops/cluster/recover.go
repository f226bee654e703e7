package cluster

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
)

// maxStatement bounds a file with a statement.
const maxStatement = 256 << 10

// maxChecklistLines bounds the part of a restore's checklist that is printed.
const maxChecklistLines = 100

const stopAgentsUsage = "set every tenant's kill switch, until a tenant admin clears it"

// statementView is what admins sign, for people.
type statementView struct {
	File      string         `json:"file"`
	Digest    string         `json:"sha256"` // admins compare it before they sign
	How       string         `json:"how"`
	LedgerID  string         `json:"ledger_id"`
	Node      string         `json:"node_id"`
	Applied   cmdenv.Count   `json:"applied_index"`
	StateHash string         `json:"state_hash"`
	Epoch     cmdenv.Count   `json:"epoch"`
	SpineRoot string         `json:"spine_root"`
	Last      cmdenv.Count   `json:"last_index"`
	Term      cmdenv.Count   `json:"last_term"`
	Tail      cmdenv.Count   `json:"uncertain_entries"` // nobody left knows whether they were committed; they take effect
	Voters    []string       `json:"voters"`
	LogKey    string         `json:"log_key,omitempty"`
	Created   cmdenv.Instant `json:"created"`
	Stop      bool           `json:"stop_agents,omitempty"`
}

func (s statementView) QuietID() string { return s.Digest }

func viewStatement(file string, raw []byte, c *ledger.Continuation) statementView {
	d := sha256.Sum256(raw)
	v := statementView{
		File: file, Digest: cmdenv.HexOf(d[:]), How: "recovered: the same cluster, without those that are lost", LedgerID: cmdenv.HexOf(c.LedgerID[:]), Node: c.Node.String(),
		Applied: cmdenv.Count(c.Applied), StateHash: cmdenv.HexOf(c.StateHash[:]), Epoch: cmdenv.Count(c.Epoch), SpineRoot: cmdenv.HexOf(c.SpineRoot[:]), Last: cmdenv.Count(c.Last),
		Term: cmdenv.Count(c.Term), Tail: cmdenv.Count(c.TailCount), LogKey: c.LogKey, Created: cmdenv.InstantNs(c.Created), Stop: c.StopAgents,
	}
	if c.How == ledger.Restored {
		v.How = "restored: a new cluster from a backup, a new epoch of the ledger"
	}
	for _, id := range c.Voters {
		v.Voters = append(v.Voters, id.String())
	}
	return v
}

// NewRecoverCmd returns the `creto recover` command.
func NewRecoverCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("recover", "Recover from permanent quorum loss or a damaged node",
		`Recover a cluster that has permanently lost a majority of its voters. Acknowledged writes that no
survivor has are lost, so earlier approvals of open requests must be given again.

  1. Stop the survivors, run creto recover prepare on each, and choose the longest log.
  2. The admins required by the genesis compare the statement's digest and run creto recover sign.
  3. Run creto recover finish, then creto server.

The system log records the recovery as "system.recovered". Lost nodes that return have a different
history: remove them and join new ones.`,
		newRecoverPrepareCmd(env), newRecoverSignCmd(env), newRecoverFinishCmd(env), newSkipCmd(env), newRetakeCmd(env))
}

func newRecoverPrepareCmd(env *cmdenv.Env) *cobra.Command {
	var dir, out string
	var keep []string
	var stop bool
	c := &cobra.Command{
		Use: "prepare", Short: "Prepare a recovery statement for admins to sign", Args: cmdenv.NoArgs,
		Long: `Read a stopped node's directory (--dir) and write a recovery statement to --out. Committed entries
are applied to the node's state, as on a normal start; nothing else changes.

By default this node becomes the only voter. To keep several, pass --voter for each survivor,
including this one.`,
		Example:     "  creto recover prepare --dir /var/lib/creto --out statement.cbor",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || out == "" {
				return exit.UsageError(errors.New("--dir and --out are required"), "pass the node's directory with --dir and the statement file with --out")
			}
			var voters []nhi.ID
			for _, text := range keep {
				id, err := cmdenv.ParseID("--voter", text)
				if err != nil {
					return err
				}
				voters = append(voters, id)
			}
			var st *ledger.Continuation
			err := cmdenv.AsOwner(dir, func() (err error) {
				st, err = offline.PrepareRecovery(dir, voters, time.Now())
				return err
			})
			if err != nil {
				return offlineError(err)
			}
			st.StopAgents = stop
			raw, err := st.Encode()
			if err != nil {
				return exit.LocalError(err)
			}
			if err := createNew(out, raw); err != nil {
				return err
			}
			return env.PrintObject(viewStatement(out, raw, st))
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", "", "the stopped node's directory")
	f.StringVar(&out, "out", "", "output file for the statement (must not exist)")
	f.StringArrayVar(&keep, "voter", nil, "ID of a surviving voter (repeatable; default: this node)")
	f.BoolVar(&stop, "stop-agents", false, stopAgentsUsage)
	return c
}

type signedView struct {
	File   string `json:"file"`
	Admin  string `json:"admin"`
	Digest string `json:"sha256"` // of the statement
}

func (s signedView) QuietID() string { return s.File }

func newRecoverSignCmd(env *cmdenv.Env) *cobra.Command {
	var out string
	c := &cobra.Command{
		Use: "sign STATEMENT", Short: "Sign a recovery or restore statement", Args: cmdenv.ExactArgs("STATEMENT"),
		Long: `Print a recovery or restore statement, sign it offline with an admin key (--as or CRETO_ADMIN),
and write the signature to --out. Review the statement and compare its SHA-256 hash with the other
admins over a separate channel.`,
		Example:     "  creto recover sign statement.cbor --as admin.key --out first.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, args []string) error {
			if out == "" {
				return exit.UsageError(errors.New("no file"), "pass --out FILE")
			}
			raw, err := boundedfile.Read(args[0], maxStatement)
			if err != nil {
				return exit.LocalError(fmt.Errorf("read statement: %w", err))
			}
			st, err := ledger.DecodeContinuation(raw)
			if err != nil {
				return exit.LocalError(fmt.Errorf("read statement: %w", err))
			}
			v := viewStatement(args[0], raw, st)
			env.Infof("%s; ledger %s, from epoch %d on, voters %s; sha256 %s", v.How, v.LedgerID[:16], v.Epoch, strings.Join(v.Voters, " "), v.Digest)
			if err := signStatement(c.Context(), env, out, v.Digest, raw, ledger.SignContinuation); err != nil {
				return err
			}
			if old := env.OldKeyFiles(); st.How == ledger.Restored && len(old) > 0 {
				env.Infof("note: if this key is newer than the backup, sign with the earlier key instead: %s", strings.Join(old, " or "))
			}
			return nil
		},
	}
	c.Flags().StringVar(&out, "out", "", "output file for the signature (must not exist)")
	return c
}

// signStatement signs a statement that several admins have to agree to, with the admin's key, and writes the signature to a new file.
func signStatement(ctx context.Context, env *cmdenv.Env, out, digest string, statement []byte,
	sign func(key nhi.Signer, admin nhi.ID, statement []byte) (ledger.AdminSignature, error),
) error {
	k, key, err := signing.Signer(ctx, env, signing.ByAdmin)
	if err != nil {
		return err
	}
	if k.Role != "admin" {
		return exit.UsageError(fmt.Errorf("expected an admin key, got a key with role %q", k.Role), "pass an admin key with --as")
	}
	sig, err := sign(key, k.ID, statement)
	if err != nil {
		return exit.LocalError(err)
	}
	b, err := sig.Encode()
	if err != nil {
		return exit.LocalError(err)
	}
	if err := createNew(out, b); err != nil {
		return err
	}
	return env.PrintObject(signedView{out, k.ID.String(), digest})
}

func newRecoverFinishCmd(env *cmdenv.Env) *cobra.Command {
	var dir, statement string
	var sigs []string
	c := &cobra.Command{
		Use: "finish", Short: "Apply a signed recovery statement", Args: cmdenv.NoArgs,
		Long: `Append the signed statement to the stopped node's log. From the next start, the cluster consists
of the voters in the statement. Fails if the log has changed or too few admins have signed.`,
		Example:     "  creto recover finish --dir /var/lib/creto --statement statement.cbor --signature first.sig --signature second.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || statement == "" || len(sigs) == 0 {
				return exit.UsageError(errors.New("missing directory, statement or signature"), "pass --dir, --statement and --signature")
			}
			return finish(env, statement, sigs, func(s *ledger.SignedContinuation) error {
				return cmdenv.AsOwner(dir, func() error { return offline.FinishRecovery(dir, s) })
			})
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", "", "the stopped node's directory")
	f.StringVar(&statement, "statement", "", "statement file")
	f.StringArrayVar(&sigs, "signature", nil, "admin signature file (repeatable)")
	return c
}

func finish(env *cmdenv.Env, statement string, sigs []string, do func(*ledger.SignedContinuation) error) error {
	raw, err := boundedfile.Read(statement, maxStatement)
	if err != nil {
		return exit.LocalError(fmt.Errorf("read statement: %w", err))
	}
	st, err := ledger.DecodeContinuation(raw)
	if err != nil {
		return exit.LocalError(fmt.Errorf("read statement: %w", err))
	}
	signed, err := offline.JoinSignatures(raw, sigs)
	if err != nil {
		return exit.LocalError(fmt.Errorf("read signatures: %w", err))
	}
	if err := do(signed); err != nil {
		if st.How == ledger.Restored && errors.Is(err, ledger.ErrContinuation) && errors.Is(err, nhi.ErrBadSignature) {
			return exit.LocalError(err,
				"if this admin rotated their key after the backup, the backup knows only the earlier key: sign again with the *.old file beside the key",
				"otherwise the signature is for another statement: sign "+statement)
		}
		return offlineError(err)
	}
	if err := env.PrintObject(viewStatement(statement, raw, st)); err != nil {
		return err
	}
	env.Infof("next: start creto server for each of the voters")
	return nil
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

// offlineError says what to do about what stops a restore or a recovery.
func offlineError(err error) error {
	for _, e := range []struct {
		is   error
		hint string
	}{
		{backup.ErrContradicts, "keep the file as evidence; restore a backup of another node"},
		{backup.ErrOtherLedger, "use the keyring written with this backup; creto verify shows each file's ledger and Raft index"},
		{backup.ErrDamaged, "the file is damaged or truncated: use another copy and check it with creto verify"},
		{ledger.ErrSameEpoch, "run creto restore finish; nodes of the old cluster cannot use restored state"},
		{ledger.ErrContinuation, "prepare again if the state has changed; each genesis admin must sign with their own key"},
		{consensus.ErrInUse, "stop the node first"},
		{consensus.ErrNoState, "this node was created by creto restore prepare; run creto restore finish"},
		{consensus.ErrHasState, "the node's log is already initialized; start the node"},
		{offline.ErrLogShort, "this log cannot be recovered; use the survivor with the longest log, or restore a backup"},
	} {
		if errors.Is(err, e.is) {
			return exit.LocalError(err, e.hint)
		}
	}
	if k, ok := errors.AsType[*offline.KEKError](err); ok {
		return exit.LocalError(err, k.Hint())
	}
	return exit.LocalError(err)
}

func createNew(path string, b []byte) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return exit.LocalError(fmt.Errorf("write %s: %w", path, err))
	}
	_, err = f.Write(b)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return exit.LocalError(fmt.Errorf("write %s: %w", path, err))
	}
	return nil
}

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

	Checklist *offline.Checklist `json:"checklist" table:"-"`
}

// printChecklist prints what the operator must check, and where the rest of a long list is.
func printChecklist(env *cmdenv.Env, text, file string) {
	lines := strings.Split(text, "\n")
	env.Infof("")
	for _, line := range lines[:min(len(lines), maxChecklistLines)] {
		env.Infof("%s", line)
	}
	env.Infof("the complete checklist is in %s", file)
}

// NewRestoreCmd returns the `creto restore` command.
func NewRestoreCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("restore", "Restore a backup into a new cluster",
		`Restore a backup into a new epoch of the same ledger, with new nodes, a new certificate authority
and a new log key. The epoch's first leaf records the restored head, and old nodes cannot sign for
it. Writes committed after the backup are lost, so approvals from before it must be given again.

  1. Check the backup with creto verify.
  2. Run creto restore prepare.
  3. The admins required by the genesis run creto recover sign.
  4. Run creto restore finish and start the nodes.
  5. Distribute the new trust file (creto ledger trust). It accepts proofs from before the backup.
  6. Work through the checklist that step 2 printed.`,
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

The command prints a checklist of each tenant's open approvals, standing grants, budgets, open model
calls and kill switches, and saves it as checklist.txt in --dir. With --stop-agents, agents stay
stopped until a tenant admin runs creto kill-switch clear --all.

With --trust, and an archive from --node-config or --archive, the checklist also lists the
revocations, other restrictions and spend that the archive has after the backup. The command only
reads the archive. If it cannot, the checklist says so, and the restore continues.`,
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
			r, err := offline.PrepareRestore(cfg)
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
				Events: cmdenv.Count(r.Events), Keyring: cfg.Keyring != "", Checklist: r.Checklist,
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
			printChecklist(env, r.Checklist.Text(cfg.StopAgents), filepath.Join(cfg.Dir, offline.ChecklistFile))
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
	f.BoolVar(&cfg.StopAgents, "stop-agents", false, stopAgentsUsage)
	f.StringVar(&cfg.NodeConfig, "node-config", "", "YAML file with settings to add to every node.yaml")
	f.StringVar(&cfg.Archive, "archive", "", "bucket URL from which to list the lost events; the new nodes do not get it (default: the archive in --node-config)")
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
