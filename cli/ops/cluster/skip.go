package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/server/offline"
)

// skipView is an order to step over a command, for people.
type skipView struct {
	File     string       `json:"file"`
	Digest   string       `json:"sha256"` // admins compare it before they sign
	LedgerID string       `json:"ledger_id"`
	Index    cmdenv.Count `json:"raft_index"`
	Term     cmdenv.Count `json:"raft_term"`
	SHA256   string       `json:"command_sha256"`
	Prior    string       `json:"state_hash_before"`
	Bytes    cmdenv.Count `json:"command_bytes,omitempty"`
	Command  string       `json:"command,omitempty"`
	Reason   string       `json:"reason,omitempty"`
	Stack    string       `json:"stack,omitempty" table:"-"`
}

func (s skipView) QuietID() string { return s.Digest }

func viewSkip(file string, raw []byte, s *ledger.Skip) skipView {
	d := sha256.Sum256(raw)
	return skipView{
		File: file, Digest: cmdenv.HexOf(d[:]), LedgerID: cmdenv.HexOf(s.LedgerID[:]), Index: cmdenv.Count(s.Index), Term: cmdenv.Count(s.Term),
		SHA256: cmdenv.HexOf(s.Command[:]), Prior: cmdenv.HexOf(s.Prior[:]),
	}
}

func newSkipCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("skip", "Skip a log entry that crashes every node",
		`Skip a command that no node can apply because of a bug (exit code 71 after every start). The
command then has no effect on any node. Prefer a fixed binary if one is available.

  1. Stop all nodes and run creto recover skip prepare on one.
  2. The admins required by the genesis compare the digest and run creto recover skip sign.
  3. Run creto recover skip finish on every node before starting any.

The system log records "system.skipped" and then "system.skipped.signed". Nodes that join later
also need step 3, until first_index in creto cluster status has passed the entry.

Clients will retry the skipped events. Stop them or fix the bug first.`,
		newSkipPrepareCmd(env), newSkipSignCmd(env), newSkipFinishCmd(env))
}

func newSkipPrepareCmd(env *cmdenv.Env) *cobra.Command {
	var dir, out string
	c := &cobra.Command{
		Use: "prepare", Short: "Find the failing entry and prepare a statement for admins to sign", Args: cmdenv.NoArgs,
		Long: `Replay a stopped node's log (--dir) on a copy of its state, and write a statement about the
failing command to --out. The node is not changed, and every node produces the same statement.

If the printed reason is an unknown command version or type, do not skip the command. Install the
correct binary instead.`,
		Example:     "  creto recover skip prepare --dir /var/lib/creto --out skip.cbor",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || out == "" {
				return exit.UsageError(errors.New("--dir and --out are required"), "pass the node's directory with --dir and the statement file with --out")
			}
			var p *offline.Poison
			err := cmdenv.AsOwner(dir, func() (err error) {
				p, err = offline.PrepareSkip(dir)
				return err
			})
			if err != nil {
				return exit.LocalError(err)
			}
			raw, err := p.Skip.Encode()
			if err != nil {
				return exit.LocalError(err)
			}
			if err := createNew(out, raw); err != nil {
				return err
			}
			v := viewSkip(out, raw, p.Skip)
			v.Bytes, v.Command, v.Reason, v.Stack = cmdenv.Count(p.Bytes), p.Command, p.Reason, p.Stack
			return env.PrintObject(v)
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "the stopped node's directory")
	c.Flags().StringVar(&out, "out", "", "output file for the statement (must not exist)")
	return c
}

func readSkip(file string) ([]byte, *ledger.Skip, error) {
	raw, err := boundedfile.Read(file, maxStatement)
	if err == nil {
		var s *ledger.Skip
		if s, err = ledger.DecodeSkip(raw); err == nil {
			return raw, s, nil
		}
	}
	return nil, nil, exit.LocalError(fmt.Errorf("read statement: %w", err))
}

func newSkipSignCmd(env *cmdenv.Env) *cobra.Command {
	var out string
	c := &cobra.Command{
		Use: "sign STATEMENT", Short: "Sign a skip statement", Args: cmdenv.ExactArgs("STATEMENT"),
		Long: `Print the statement, sign it offline with an admin key (--as or CRETO_ADMIN), and write the
signature to --out. Compare its SHA-256 hash with the other admins over a separate channel.`,
		Example:     "  creto recover skip sign skip.cbor --as admin.key --out first.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, args []string) error {
			if out == "" {
				return exit.UsageError(errors.New("no file"), "pass --out FILE")
			}
			raw, s, err := readSkip(args[0])
			if err != nil {
				return err
			}
			v := viewSkip(args[0], raw, s)
			env.Infof("the command at entry %d of term %d of ledger %s, with SHA-256 %s, will be skipped; sha256 %s", s.Index, s.Term, v.LedgerID[:16], v.SHA256, v.Digest)
			return signStatement(c.Context(), env, out, v.Digest, raw, ledger.SignSkip)
		},
	}
	c.Flags().StringVar(&out, "out", "", "output file for the signature (must not exist)")
	return c
}

func newSkipFinishCmd(env *cmdenv.Env) *cobra.Command {
	var dir, statement string
	var sigs []string
	c := &cobra.Command{
		Use: "finish", Short: "Install a signed skip statement on a stopped node", Args: cmdenv.NoArgs,
		Long: `Save the signed statement in a stopped node's directory, so that it skips the command on its next
start. Run this on every node. Fails if too few admins have signed or a different command stops
this node.`,
		Example:     "  creto recover skip finish --dir /var/lib/creto --statement skip.cbor --signature first.sig --signature second.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || statement == "" || len(sigs) == 0 {
				return exit.UsageError(errors.New("missing directory, statement or signature"), "pass --dir, --statement and --signature")
			}
			raw, s, err := readSkip(statement)
			if err != nil {
				return err
			}
			signed, err := offline.JoinSkip(raw, sigs)
			if err != nil {
				return exit.LocalError(fmt.Errorf("read signatures: %w", err))
			}
			var file string
			err = cmdenv.AsOwner(dir, func() (err error) {
				file, err = offline.FinishSkip(dir, signed)
				return err
			})
			if err != nil {
				return exit.LocalError(err)
			}
			if err := env.PrintObject(viewSkip(file, raw, s)); err != nil {
				return err
			}
			env.Infof("next: repeat this on every other node, then start the nodes")
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", "", "the stopped node's directory")
	f.StringVar(&statement, "statement", "", "statement file")
	f.StringArrayVar(&sigs, "signature", nil, "admin signature file (repeatable)")
	return c
}
