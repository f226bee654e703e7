package cluster

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/cmd/creto/node/offline"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// maxStatement bounds a file with a statement.
const maxStatement = 256 << 10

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
}

func (s statementView) QuietID() string { return s.Digest }

func viewStatement(file string, raw []byte, c *ledger.Continuation) statementView {
	d := sha256.Sum256(raw)
	v := statementView{
		File: file, Digest: cmdenv.HexOf(d[:]), How: "recovered: the same cluster, without those that are lost", LedgerID: cmdenv.HexOf(c.LedgerID[:]), Node: c.Node.String(),
		Applied: cmdenv.Count(c.Applied), StateHash: cmdenv.HexOf(c.StateHash[:]), Epoch: cmdenv.Count(c.Epoch), SpineRoot: cmdenv.HexOf(c.SpineRoot[:]), Last: cmdenv.Count(c.Last),
		Term: cmdenv.Count(c.Term), Tail: cmdenv.Count(c.TailCount), LogKey: c.LogKey, Created: cmdenv.InstantNs(c.Created),
	}
	if c.How == ledger.Restored {
		v.How = "restored: a new cluster from a backup, a new epoch of the ledger"
	}
	for _, id := range c.Voters {
		v.Voters = append(v.Voters, id.String())
	}
	return v
}

func NewRecoverCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("recover", "Go on after the quorum is lost for good",
		`For the day on which so many voters are lost, disks and all, that no majority will ever be back. What they had acknowledged and no
survivor has is gone; everything that the survivor has goes on.

On each survivor, stopped: creto recover prepare, to see how far its log reaches; take the longest. As many admins as the genesis
demands sign its statement (creto recover sign), each after comparing its digest. creto recover finish makes the log go on, and
creto server starts. The first thing in the system log is then a leaf "system.recovered", with all of it. Nodes that come back later
have seen another history: remove them and let new ones join.`,
		newRecoverPrepareCmd(env), newRecoverSignCmd(env), newRecoverFinishCmd(env), newSkipCmd(env), newRetakeCmd(env))
}

func newRecoverPrepareCmd(env *cmdenv.Env) *cobra.Command {
	var dir, out string
	var keep []string
	c := &cobra.Command{
		Use: "prepare", Short: "Write the statement that the admins must sign", Args: cmdenv.NoArgs,
		Long: `Look at a stopped node's directory (--dir) and write the statement for the admins to --out. What the node knows to
be committed is applied to its state, as its next start would; nothing else is changed.

Without --voter, the node goes on alone, and new ones join it. With --voter, once for each, those that are left do, this one among them.`,
		Example:     "  creto recover prepare --dir /var/lib/creto --out statement.cbor",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || out == "" {
				return cmdenv.UsageError(errors.New("no directory, or no file to write"), "name the node's directory with --dir, and the statement with --out")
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
			raw, err := st.Encode()
			if err != nil {
				return cmdenv.LocalError(err)
			}
			if err := createNew(out, raw); err != nil {
				return err
			}
			return env.PrintObject(viewStatement(out, raw, st))
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", "", "the stopped node's directory")
	f.StringVar(&out, "out", "", "file to write the statement to; must not exist")
	f.StringArrayVar(&keep, "voter", nil, "node that is left; once for each (default: this one)")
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
		Use: "sign STATEMENT", Short: "Agree to a statement, as an admin", Args: cmdenv.ExactArgs("STATEMENT"),
		Long: `Sign the statement of a recovery or of a restore with an admin's key (--as, CRETO_ADMIN), and write the signature to --out. It talks to
nobody. Look at what it says first (it is printed), and compare its sha256 with the other admins over another channel.`,
		Example:     "  creto recover sign statement.cbor --as admin.key --out first.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, args []string) error {
			if out == "" {
				return cmdenv.UsageError(errors.New("no file"), "name it with --out")
			}
			raw, err := cmdenv.ReadBounded(args[0], maxStatement)
			if err != nil {
				return cmdenv.LocalError(fmt.Errorf("read statement: %w", err))
			}
			st, err := ledger.DecodeContinuation(raw)
			if err != nil {
				return cmdenv.LocalError(fmt.Errorf("read statement: %w", err))
			}
			v := viewStatement(args[0], raw, st)
			env.Infof("%s; ledger %s, from epoch %d on, voters %s; sha256 %s", v.How, v.LedgerID[:16], v.Epoch, strings.Join(v.Voters, " "), v.Digest)
			return signStatement(c.Context(), env, out, v.Digest, raw, ledger.SignContinuation)
		},
	}
	c.Flags().StringVar(&out, "out", "", "file to write the signature to; must not exist")
	return c
}

// signStatement signs a statement that several admins have to agree to, with the admin's key, and writes the signature to a new file.
func signStatement(ctx context.Context, env *cmdenv.Env, out, digest string, statement []byte,
	sign func(key nhi.Signer, admin nhi.ID, statement []byte) (ledger.AdminSignature, error),
) error {
	k, key, err := env.Signer(ctx, cmdenv.ByAdmin)
	if err != nil {
		return err
	}
	if k.Role != "admin" {
		return cmdenv.UsageError(fmt.Errorf("key of role %q", k.Role), "an admin signs, with --as")
	}
	sig, err := sign(key, k.ID, statement)
	if err != nil {
		return cmdenv.LocalError(err)
	}
	b, err := sig.Encode()
	if err != nil {
		return cmdenv.LocalError(err)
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
		Use: "finish", Short: "Let the node go on, by the admins' word", Args: cmdenv.NoArgs,
		Long: `Append what the admins have signed to the log of the stopped node: from its next start on the voters that it names are all that are
asked. Refused if the log has changed since, or too few admins have signed.`,
		Example:     "  creto recover finish --dir /var/lib/creto --statement statement.cbor --signature first.sig --signature second.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || statement == "" || len(sigs) == 0 {
				return cmdenv.UsageError(errors.New("no directory, statement or signature"), "name them with --dir, --statement and --signature")
			}
			return finish(env, statement, sigs, func(s *ledger.SignedContinuation) error {
				return cmdenv.AsOwner(dir, func() error { return offline.FinishRecovery(dir, s) })
			})
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", "", "the stopped node's directory")
	f.StringVar(&statement, "statement", "", "the statement's file")
	f.StringArrayVar(&sigs, "signature", nil, "file with an admin's signature; once for each")
	return c
}

func finish(env *cmdenv.Env, statement string, sigs []string, do func(*ledger.SignedContinuation) error) error {
	raw, err := cmdenv.ReadBounded(statement, maxStatement)
	if err != nil {
		return cmdenv.LocalError(fmt.Errorf("read statement: %w", err))
	}
	st, err := ledger.DecodeContinuation(raw)
	if err != nil {
		return cmdenv.LocalError(fmt.Errorf("read statement: %w", err))
	}
	signed, err := offline.JoinSignatures(raw, sigs)
	if err != nil {
		return cmdenv.LocalError(fmt.Errorf("read signatures: %w", err))
	}
	if err := do(signed); err != nil {
		return offlineError(err)
	}
	if err := env.PrintObject(viewStatement(statement, raw, st)); err != nil {
		return err
	}
	env.Infof("next: start creto server for each of the voters")
	return nil
}

// believes verifies files that are to be restored, if a trust file was named.
func believes(env *cmdenv.Env, files ...string) error {
	if env.Settings.Trust == "" {
		return nil
	}
	trust, err := env.ReadTrustFile(files)
	if err != nil {
		return err
	}
	for _, name := range files {
		if name == "" {
			continue
		}
		if _, err := env.VerifyFile(name, trust.Trust, verify.Options{Now: time.Now()}); err != nil {
			return fmt.Errorf("verify %s: %w", name, err)
		}
	}
	return nil
}

// offlineError says what to do about what stops a restore or a recovery.
func offlineError(err error) error {
	for _, e := range []struct {
		is   error
		hint string
	}{
		{backup.ErrContradicts, "keep the file as evidence; restore a backup of another node"},
		{backup.ErrOtherLedger, "a keyring belongs to the backup that was written with it: creto verify says of which ledger and Raft index a file is"},
		{backup.ErrDamaged, "the file was changed after it was written, or is not whole: use another copy, and creto verify it"},
		{ledger.ErrSameEpoch, "creto restore finish begins the new epoch; a restored state is not for the nodes of the old cluster"},
		{ledger.ErrContinuation, "prepare again if the state has changed since; each admin of the genesis signs with their own key"},
		{consensus.ErrInUse, "stop the node first"},
		{consensus.ErrNoState, "a node that creto restore prepare has made begins with creto restore finish"},
		{consensus.ErrHasState, "its log has begun already: start it"},
		{offline.ErrLogShort, "this log must not go on: take the survivor with the longest log, or restore a backup into a new epoch"},
	} {
		if errors.Is(err, e.is) {
			return cmdenv.LocalError(err, e.hint)
		}
	}
	return cmdenv.LocalError(err)
}

func createNew(path string, b []byte) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return cmdenv.LocalError(fmt.Errorf("write %s: %w", path, err))
	}
	_, err = f.Write(b)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return cmdenv.LocalError(fmt.Errorf("write %s: %w", path, err))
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
}

func NewRestoreCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("restore", "Make a new cluster out of a backup",
		`A backup becomes a cluster again in a new epoch of its ledger only: with new nodes, a new certificate authority and a new log key, by the
word of as many admins as the genesis demands. The first leaf of the new epoch names the head that it goes on from. Nodes of the old
epoch can sign nothing in it: old and new can never pass for one log. What was committed after the backup is not in it.

creto verify the backup; creto restore prepare; each admin: creto recover sign; creto restore finish; start the nodes; give out the
new trust file (creto ledger trust), which still takes what was proved before.`,
		newRestorePrepareCmd(env), newRestoreFinishCmd(env))
}

func newRestorePrepareCmd(env *cmdenv.Env) *cobra.Command {
	var cfg offline.RestoreConfig
	var nodes []string
	c := &cobra.Command{
		Use: "prepare BACKUP", Short: "Make the directories of the new cluster, and the statement for the admins", Args: cmdenv.ExactArgs("BACKUP"),
		Long: `Make the directories of a new cluster in --dir, each node's with the backup's state, and the statement that the admins sign. Every event is
held against its leaf. None of the nodes starts before creto restore finish.

With --keyring (of the same backup) addenda can be opened again, by who has the key-encryption keys: --kek is keys/kek of an old node; --keks a
file with a list keks as in node.yaml, such as an old node's, for keys in files, a Vault or a token. Files that it names by a relative path
(keys, tokens, PINs) lie beside it, and are copied to the new nodes, which get the list. The keys are tried before anything is written.

With --trust, the files are verified first, as creto verify does.`,
		Example: `  creto restore prepare monday.creto-backup --keyring monday.creto-keyring --kek kek --trust trust.txt --dir cluster \
      --node 10.0.1.1:7400,10.0.1.1:7401 --node 10.0.1.2:7400,10.0.1.2:7401 --node 10.0.1.3:7400,10.0.1.3:7401
  creto restore prepare monday.creto-backup --keyring monday.creto-keyring --keks old/node.yaml --dir cluster --node 10.0.1.1:7400,10.0.1.1:7401`,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(_ *cobra.Command, args []string) error {
			if cfg.Dir == "" || len(nodes) == 0 {
				return cmdenv.UsageError(errors.New("no directory, or no nodes"), "name the directory with --dir, and give --node PEER,GRPC once for each node")
			}
			for _, text := range nodes {
				p := strings.Split(text, ",")
				if len(p) < 2 || len(p) > 4 {
					return cmdenv.UsageError(fmt.Errorf("--node %q is not PEER,GRPC[,READ[,METRICS]]", text))
				}
				p = append(p, "", "")
				cfg.Nodes = append(cfg.Nodes, datadir.InitNode{Peer: p[0], GRPC: p[1], Read: p[2], Metrics: p[3]})
			}
			if cfg.KEK != "" && cfg.KEKs != "" {
				return cmdenv.UsageError(errors.New("--kek and --keks"), "the list of --keks may name the file")
			}
			cfg.Backup = args[0]
			if err := believes(env, cfg.Backup, cfg.Keyring); err != nil {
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
				return cmdenv.LocalError(err)
			}
			v := restoreView{
				statementView: viewStatement(r.File, raw, r.Statement), Dir: cfg.Dir, Nodes: r.NodeDirs, CADir: r.CADir, Leaves: cmdenv.Count(r.Backup.Leaves),
				Events: cmdenv.Count(r.Events), Keyring: cfg.Keyring != "",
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
			env.Infof("next: each admin runs `creto recover sign %s`, then `creto restore finish --dir %s --signature …`", r.File, cfg.Dir)
			if v.Rotate != "" {
				env.Infof("and after the start: `creto kek rotate %s`, since the nodes do not hold the key that was the current one", v.Rotate)
			}
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&cfg.Dir, "dir", "", "directory to make; must be empty")
	f.StringVar(&cfg.Keyring, "keyring", "", "file of the keyring")
	f.StringVar(&cfg.KEK, "kek", "", "file of the key-encryption key (keys/kek of an old node)")
	f.StringVar(&cfg.KEKs, "keks", "", "file with a list of key-encryption keys (node.yaml of an old node)")
	f.BoolVar(&cfg.PartialKeys, "partial-keys", false, "go on although some addenda cannot be opened with these keys")
	f.StringArrayVar(&nodes, "node", nil, "PEER,GRPC[,READ[,METRICS]] addresses of a node, host:port each; once for each node")
	f.BoolVar(&cfg.Plain, "plain-http", false, "plain HTTP for tiles and metrics (loopback only)")
	f.BoolVar(&cfg.CAOnNodes, "ca-on-nodes", false, "let nodes use the CA in --dir: for clusters on one machine")
	f.DurationVar(&cfg.TTL, "ttl", 30*24*time.Hour, "life of the first certificates")
	return c
}

func newRestoreFinishCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	var sigs []string
	c := &cobra.Command{
		Use: "finish", Short: "Let the restored nodes begin, by the admins' word", Args: cmdenv.NoArgs,
		Example:     "  creto restore finish --dir cluster --signature first.sig --signature second.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || len(sigs) == 0 {
				return cmdenv.UsageError(errors.New("no directory, or no signature"), "name them with --dir and --signature")
			}
			return finish(env, dir+"/"+offline.StatementFile, sigs, func(s *ledger.SignedContinuation) error { return offline.FinishRestore(dir, s) })
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "directory that creto restore prepare has made")
	c.Flags().StringArrayVar(&sigs, "signature", nil, "file with an admin's signature; once for each")
	return c
}
