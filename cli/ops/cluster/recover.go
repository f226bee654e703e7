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

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/offline"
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
		`Recover a cluster that has permanently lost a majority of its voters, or whose only voter has lost
its Raft log. Acknowledged writes that no survivor has are lost, so earlier approvals of open
requests must be given again.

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
	c := &cobra.Command{
		Use: "prepare", Short: "Prepare a recovery statement for admins to sign", Args: cmdenv.NoArgs,
		Long: `Read a stopped node's directory (--dir) and write a recovery statement to --out. Committed entries
are applied to the node's state, as on a normal start; nothing else changes.

By default this node becomes the only voter. To keep several, pass --voter for each survivor,
including this one. A cluster's only voter that has lost its Raft log continues from its state.

The command fails if the node's backups have events that it lacks, so it needs the node's access
to the bucket. The recovery stops all agents until a tenant admin has reviewed it.`,
		Example:     "  creto recover prepare --dir /var/lib/creto --out statement.cbor",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, _ []string) error {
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
			var lost *offline.LostLog
			err := cmdenv.AsOwner(dir, func() (err error) {
				st, lost, err = offline.PrepareRecovery(c.Context(), dir, voters, time.Now())
				return err
			})
			if err != nil {
				return offlineError(err)
			}
			raw, err := st.Encode()
			if err != nil {
				return exit.LocalError(err)
			}
			if err := createNew(out, raw); err != nil {
				return err
			}
			sayLostLog(env, lost)
			defer env.Infof("next: each admin runs creto recover sign %s; then run creto recover finish", out)
			return env.PrintObject(viewStatement(out, raw, st))
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", "", "the stopped node's directory")
	f.StringVar(&out, "out", "", "output file for the statement (must not exist)")
	f.StringArrayVar(&keep, "voter", nil, "ID of a surviving voter (repeatable; default: this node)")
	return c
}

// sayLostLog says what a recovery without a Raft log keeps and loses.
func sayLostLog(env *cmdenv.Env, lost *offline.LostLog) {
	if lost == nil {
		return
	}
	env.Infof("the Raft log cannot be used: %v", lost.Cause)
	later := "any later ones are lost"
	if lost.Unsaved {
		later = "the node had acknowledged later ones, which no backup has, and they are lost"
	}
	env.Infof("warning: the recovery keeps the events until %s; %s", lost.StateTime.UTC().Format(time.RFC3339), later)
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
		{offline.ErrBackupAhead, "use a survivor with a longer log, or restore that backup, which keeps more: docs/runbooks/restore.md"},
		{offline.ErrBackupsUnread, "give this command the node's bucket credentials, such as those in /etc/creto/bucket.env; only if the backups are lost too, remove their setting from node.yaml"},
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
