package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/node/offline"
	"github.com/creto-systems/creto/ledger"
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
	return cmdenv.Group("skip", "Step over one command that stops every node",
		`For the day on which a command is in the log that no node can apply, because of a bug: each node that leads stops at it (exit code 71),
and again after every start. A binary that can apply it is the better remedy. This is the other: the command has no effect, on any node.

Stop all nodes. On one: creto recover skip prepare. As many admins as the genesis demands sign (creto recover skip sign), each after comparing the
digest. On every node, before any of them starts: creto recover skip finish. In the command's place the system log then has a leaf
"system.skipped" with the statement, and soon "system.skipped.signed" with the signatures. A node without the file stops at the command as
before: give it to nodes that join, too, until the Raft log begins behind the command (first_index of creto cluster status).

Whoever sent the events of that command has no answer and sends them again: stop them, or repair the bug, first.`,
		newSkipPrepareCmd(env), newSkipSignCmd(env), newSkipFinishCmd(env))
}

func newSkipPrepareCmd(env *cmdenv.Env) *cobra.Command {
	var dir, out string
	c := &cobra.Command{
		Use: "prepare", Short: "Find the command, and write the statement that the admins must sign", Args: cmdenv.NoArgs,
		Long: `Apply a stopped node's log (--dir) to a copy of its state until it stops, and write the statement about that command to --out. It is the same
on every node. The node is not changed. The reason is printed: if it says that the command is of a version or type this binary
does not know, the right binary is missing, and nothing must be skipped.`,
		Example:     "  creto recover skip prepare --dir /var/lib/creto --out skip.cbor",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || out == "" {
				return cmdenv.UsageError(errors.New("no directory, or no file to write"), "name the node's directory with --dir, and the statement with --out")
			}
			var p *offline.Poison
			err := cmdenv.AsOwner(dir, func() (err error) {
				p, err = offline.PrepareSkip(dir)
				return err
			})
			if err != nil {
				return cmdenv.LocalError(err)
			}
			raw, err := p.Skip.Encode()
			if err != nil {
				return cmdenv.LocalError(err)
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
	c.Flags().StringVar(&out, "out", "", "file to write the statement to; must not exist")
	return c
}

func readSkip(file string) ([]byte, *ledger.Skip, error) {
	raw, err := cmdenv.ReadBounded(file, maxStatement)
	if err == nil {
		var s *ledger.Skip
		if s, err = ledger.DecodeSkip(raw); err == nil {
			return raw, s, nil
		}
	}
	return nil, nil, cmdenv.LocalError(fmt.Errorf("read statement: %w", err))
}

func newSkipSignCmd(env *cmdenv.Env) *cobra.Command {
	var out string
	c := &cobra.Command{
		Use: "sign STATEMENT", Short: "Agree that a command is stepped over, as an admin", Args: cmdenv.ExactArgs("STATEMENT"),
		Long: `Sign the statement with an admin's key (--as, CRETO_ADMIN), and write the signature to --out. It talks to nobody. What it says is printed
first; compare its sha256 with the other admins over another channel.`,
		Example:     "  creto recover skip sign skip.cbor --as admin.key --out first.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, args []string) error {
			if out == "" {
				return cmdenv.UsageError(errors.New("no file"), "name it with --out")
			}
			raw, s, err := readSkip(args[0])
			if err != nil {
				return err
			}
			v := viewSkip(args[0], raw, s)
			env.Infof("the command at entry %d of term %d of ledger %s, with SHA-256 %s, is to have no effect; sha256 %s", s.Index, s.Term, v.LedgerID[:16], v.SHA256, v.Digest)
			return signStatement(c.Context(), env, out, v.Digest, raw, ledger.SignSkip)
		},
	}
	c.Flags().StringVar(&out, "out", "", "file to write the signature to; must not exist")
	return c
}

func newSkipFinishCmd(env *cmdenv.Env) *cobra.Command {
	var dir, statement string
	var sigs []string
	c := &cobra.Command{
		Use: "finish", Short: "Give a stopped node the admins' order", Args: cmdenv.NoArgs,
		Long: `Write what the admins have signed into the directory of a stopped node: from its next start on it steps over the command. Refused if too
few admins have signed, or if another command stops this node. Every node needs it.`,
		Example:     "  creto recover skip finish --dir /var/lib/creto --statement skip.cbor --signature first.sig --signature second.sig",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if dir == "" || statement == "" || len(sigs) == 0 {
				return cmdenv.UsageError(errors.New("no directory, statement or signature"), "name them with --dir, --statement and --signature")
			}
			raw, s, err := readSkip(statement)
			if err != nil {
				return err
			}
			signed, err := offline.JoinSkip(raw, sigs)
			if err != nil {
				return cmdenv.LocalError(fmt.Errorf("read signatures: %w", err))
			}
			var file string
			err = cmdenv.AsOwner(dir, func() (err error) {
				file, err = offline.FinishSkip(dir, signed)
				return err
			})
			if err != nil {
				return cmdenv.LocalError(err)
			}
			if err := env.PrintObject(viewSkip(file, raw, s)); err != nil {
				return err
			}
			env.Infof("next: the same on every other node, then start them")
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", "", "the stopped node's directory")
	f.StringVar(&statement, "statement", "", "the statement's file")
	f.StringArrayVar(&sigs, "signature", nil, "file with an admin's signature; once for each")
	return c
}
