package cluster

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/backup"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type backupView struct {
	File      string         `json:"file"`
	Content   string         `json:"content"`
	Bytes     cmdenv.Count   `json:"bytes"`
	SHA256    string         `json:"sha256"`
	Node      string         `json:"node_id"`
	LedgerID  string         `json:"ledger_id"`
	RaftIndex cmdenv.Count   `json:"raft_index"`
	Epoch     cmdenv.Count   `json:"epoch"`
	Time      cmdenv.Instant `json:"time"`
	StateHash string         `json:"state_hash"`
	Leaves    cmdenv.Count   `json:"leaves"`
	Rows      cmdenv.Count   `json:"rows"`
}

func (b backupView) QuietID() string { return b.File }

func newClusterBackupCmd(env *cmdenv.Env) *cobra.Command {
	var out, keyring string
	c := &cobra.Command{
		Use: "backup", Short: "Back up a running node", Args: cmdenv.NoArgs,
		Long: `Write a consistent, signed snapshot of any node (--addr) to a file without pausing writes. The
download is checked before the command ends; creto verify can check it again offline.

Addenda are encrypted in the backup. Decrypting them requires the keyring (--keyring) and the
key-encryption key. Store keyrings separately from backups, and delete them by the due date of any
erasure. Neither file contains the node keys, log key or key-encryption key; back those up from
the node's directory.`,
		Example: `  creto cluster backup --out monday.creto-backup
  creto cluster backup --out monday.creto-backup --keyring monday.creto-keyring
  creto verify monday.creto-backup --trust trust.txt`,
		RunE: func(c *cobra.Command, _ []string) error {
			if out == "" {
				return exit.UsageError(errors.New("no file"), "pass --out FILE")
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				// The keyring last: an addendum of the state whose key is missing would not be opened, a key too many does no harm.
				if err := runBackup(ctx, env, cl, false, out); err != nil || keyring == "" {
					return err
				}
				return runBackup(ctx, env, cl, true, keyring)
			})
		},
	}
	c.Flags().StringVarP(&out, "out", "f", "", "output file for the state (must not exist)")
	c.Flags().StringVar(&keyring, "keyring", "", "output file for the keyring (must not exist)")
	return c
}

// runBackup fetches one file and checks it on the way.
func runBackup(ctx context.Context, env *cmdenv.Env, cl *creto.Client, keyring bool, out string) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := env.Progress("backing up", "MB")
	stream, err := cretov1.NewMaintenanceServiceClient(cl).Backup(ctx, &cretov1.BackupRequest{Keyring: keyring})
	if err != nil {
		return err
	}
	f, err := os.OpenFile(out, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return exit.LocalError(fmt.Errorf("write backup: %w", err))
	}
	defer func() {
		p.Done()
		err = errors.Join(err, f.Close())
		if err != nil { // half a backup is none
			err = errors.Join(err, os.Remove(out))
		}
	}()
	sum := sha256.New()
	w := bufio.NewWriterSize(f, 1<<20)
	in := &chunkReader{next: func() ([]byte, error) {
		chunk, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		p.Set(chunk.GetDone()>>20, chunk.GetTotal()>>20)
		return chunk.GetData(), nil
	}}
	b, err := backup.Read(io.TeeReader(in, io.MultiWriter(w, sum)), nil)
	if in.err != nil && !errors.Is(in.err, io.EOF) {
		return in.err // the stream's, which the reader takes for an early end
	}
	if err != nil {
		return fmt.Errorf("check backup: %w", err)
	}
	if err := errors.Join(w.Flush(), f.Sync()); err != nil {
		return exit.LocalError(fmt.Errorf("write backup: %w", err))
	}
	return env.PrintObject(backupView{
		File: out, Content: b.Content.String(), Bytes: cmdenv.Count(in.read), SHA256: cmdenv.HexOf(sum.Sum(nil)), Node: b.Node.String(), LedgerID: cmdenv.HexOf(b.LedgerID[:]),
		RaftIndex: cmdenv.Count(b.Index), Epoch: cmdenv.Count(b.Epoch), Time: cmdenv.InstantNs(b.Time), StateHash: cmdenv.HexOf(b.StateHash[:]), Leaves: cmdenv.Count(b.Leaves),
		Rows: cmdenv.Count(b.Manifest.Rows),
	})
}

// chunkReader reads what comes in messages.
type chunkReader struct {
	next func() ([]byte, error)
	rest []byte
	read int64
	err  error
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.next()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	r.read += int64(n)
	return n, nil
}
