package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type backupView struct {
	File      string  `json:"file"`
	Content   string  `json:"content"`
	Bytes     count   `json:"bytes"`
	SHA256    string  `json:"sha256"`
	Node      string  `json:"node_id"`
	LedgerID  string  `json:"ledger_id"`
	RaftIndex count   `json:"raft_index"`
	Epoch     count   `json:"epoch"`
	Time      instant `json:"time"`
	StateHash string  `json:"state_hash"`
	Leaves    count   `json:"leaves"`
	Rows      count   `json:"rows"`
}

func (b backupView) quietID() string { return b.File }

func (a *app) clusterBackupCmd() *cobra.Command {
	var out, keyring string
	c := &cobra.Command{
		Use: "backup", Short: "Write the state of a node to a signed file, while it runs", Args: noArgs,
		Long: `Write the state of the node that answers (--addr; any node will do) to one file: every leaf, event and row, as of one command, signed
by the node. Writes go on meanwhile. What was fetched is checked before the command ends, and later by creto verify, offline.

Addenda are in it as ciphertext. The keyring, without which the key-encryption key opens none of them, goes to a file of its own
(--keyring): keep the two apart, and delete keyrings on the day by which an erasure must be complete. The node's keys, the log key
and the key-encryption key are in neither: they are files of the node's directory, and yours to keep.`,
		Example: `  creto cluster backup --out monday.creto-backup
  creto cluster backup --out monday.creto-backup --keyring monday.creto-keyring
  creto verify monday.creto-backup --trust trust.txt`,
		RunE: func(c *cobra.Command, _ []string) error {
			if out == "" {
				return usageError(errors.New("no file"), "name it with --out")
			}
			return a.hold(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				// The keyring last: an addendum of the state whose key is missing would not be opened, a key too many does no harm.
				if err := a.backup(ctx, cl, false, out); err != nil || keyring == "" {
					return err
				}
				return a.backup(ctx, cl, true, keyring)
			})
		},
	}
	c.Flags().StringVarP(&out, "out", "f", "", "file to write the state to; must not exist")
	c.Flags().StringVar(&keyring, "keyring", "", "file to write the keyring to; must not exist")
	return c
}

// backup fetches one file and checks it on the way.
func (a *app) backup(ctx context.Context, cl *creto.Client, keyring bool, out string) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := a.progress("backing up", "MB")
	stream, err := cretov1.NewMaintenanceServiceClient(cl).Backup(ctx, &cretov1.BackupRequest{Keyring: keyring})
	if err != nil {
		return err
	}
	f, err := os.OpenFile(out, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return localError(fmt.Errorf("write backup: %w", err))
	}
	defer func() {
		p.done()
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
		p.set(chunk.GetDone()>>20, chunk.GetTotal()>>20)
		return chunk.GetData(), nil
	}}
	counted := &countingReader{r: in, p: new(progress)}
	b, err := backup.Read(io.TeeReader(counted, io.MultiWriter(w, sum)), nil)
	if in.err != nil && !errors.Is(in.err, io.EOF) {
		return in.err // the stream's, which the reader takes for an early end
	}
	if err != nil {
		return fmt.Errorf("check backup: %w", err)
	}
	if err := errors.Join(w.Flush(), f.Sync()); err != nil {
		return localError(fmt.Errorf("write backup: %w", err))
	}
	return a.object(backupView{
		File: out, Content: b.Content.String(), Bytes: count(counted.read), SHA256: hexOf(sum.Sum(nil)), Node: b.Node.String(), LedgerID: hexOf(b.LedgerID[:]),
		RaftIndex: count(b.Index), Epoch: count(b.Epoch), Time: instantNs(b.Time), StateHash: hexOf(b.StateHash[:]), Leaves: count(b.Leaves),
		Rows: count(b.Manifest.Rows),
	})
}

// chunkReader reads what comes in messages.
type chunkReader struct {
	next func() ([]byte, error)
	rest []byte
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
	return n, nil
}

// kindBackup is what `creto verify` calls a backup.
const kindBackup verify.FileKind = "backup"

// verifyBackup checks a backup and what it rests on: the node's key and the checkpoint, by the trust file.
func verifyBackup(in io.Reader, t *verify.Trust, o verify.Options) (*verify.Report, error) {
	r := &verify.Report{Kind: kindBackup, Steps: []verify.Step{}, Statement: []string{}, NotProved: []string{}, Keys: []verify.KeyUse{}}
	ok := func(name, format string, args ...any) {
		r.Steps = append(r.Steps, verify.Step{Name: name, OK: true, Detail: fmt.Sprintf(format, args...)})
	}
	fail := func(step string, class verify.FailureClass, code int, advice string, err error) (*verify.Report, error) {
		f := &verify.Failure{Step: step, Class: class, ExitCode: code, Detail: err.Error(), Advice: advice, Err: err}
		r.Steps = append(r.Steps, verify.Step{Name: step, Detail: f.Detail})
		r.OK, r.Statement, r.Failure = false, []string{}, f
		return r, f
	}
	const evidence = "keep the file, the trust file and this report as evidence, and take a backup from another node"
	b, err := backup.Read(in, nil)
	switch {
	case errors.Is(err, backup.ErrContradicts):
		return fail("heads", verify.ClassTampering, verify.ExitInclusion, evidence, err)
	case err != nil:
		return fail("file", verify.ClassDamaged, verify.ExitMalformed, "the file was changed after it was written, or is not whole: use another copy", err)
	}
	ok("file", "%d rows in %d frames, each as the manifest says", b.Manifest.Rows, b.Manifest.Frames)
	if b.LedgerID != t.LedgerID {
		return fail("ledger", verify.ClassTrust, verify.ExitUntrusted, "use the trust file of that ledger", fmt.Errorf("it is of ledger %x, the trust file of %x", b.LedgerID[:8], t.LedgerID[:8]))
	}
	ok("ledger", "it is of ledger %x", b.LedgerID[:8])
	if o.Expect != (verify.Expect{}) {
		return fail("asked", verify.ClassMismatch, verify.ExitInclusion, "ask for an event proof or a completeness file", errors.New("the file is a backup of a whole ledger"))
	}
	id, err := b.Key()
	if err != nil {
		return fail("signature", verify.ClassMalformed, verify.ExitMalformed, "use another copy", err)
	}
	known := false
	for _, k := range t.Receipts {
		known = known || k.Node == b.Node && k.Key == id
	}
	if !known {
		return fail("signature", verify.ClassTrust, verify.ExitUntrusted, "get the newest trust file; if the node was removed since, one of the time of the backup",
			fmt.Errorf("it is signed by node %s with key %x, which the trust file does not have", b.Node, id[:8]))
	}
	ok("signature", "signed by node %s", b.Node)
	r.Keys = append(r.Keys, verify.KeyUse{Role: "node", Name: b.Node.String(), ID: hexOf(id[:]), Time: time.Unix(0, b.Created).UTC().Format(time.RFC3339)})
	r.AsOf, r.Epoch = time.Unix(0, b.Time).UTC().Format(time.RFC3339Nano), b.Epoch
	if b.Content == backup.Keyring {
		r.OK = true
		r.Statement = []string{fmt.Sprintf("This is the keyring of the ledger as of Raft index %d, with %d record keys.", b.Index, b.Manifest.Rows)}
		r.NotProved = []string{"That the key-encryption key opens them."}
		return r, nil
	}
	r.Test = b.Genesis.Test
	ok("heads", "%d leaves of %d logs give their heads, the heads the spine of epoch %d", b.Leaves, b.Logs, b.Epoch)
	if len(b.Checkpoint) == 0 {
		r.Steps = append(r.Steps, verify.Step{Name: "checkpoint", OK: true, Skipped: true, Detail: "there is none: nothing had been published"})
	} else {
		rep, err := verify.VerifyCheckpoint(bytes.Clone(b.Checkpoint), t, verify.Options{Now: o.Now})
		if err != nil {
			f, _ := errors.AsType[*verify.Failure](err)
			if f == nil {
				f = &verify.Failure{Class: verify.ClassTrust, ExitCode: verify.ExitUntrusted}
			}
			return fail("checkpoint", f.Class, f.ExitCode, f.Advice, err)
		}
		r.Keys = append(r.Keys, rep.Keys...)
		ok("checkpoint", "the spine gives the published checkpoint of size %d, which the trusted keys have signed", b.CheckpointSize)
		r.Statement = append(r.Statement, fmt.Sprintf("Everything up to epoch %d is what the cluster published.", b.CheckpointSize))
	}
	r.OK = true
	r.Statement = append([]string{fmt.Sprintf("This is the state of the ledger as node %s had it after Raft index %d (state hash %x).", b.Node, b.Index, b.StateHash[:8])}, r.Statement...)
	if b.Pruned > 0 {
		r.NotProved = append(r.NotProved, fmt.Sprintf("The roots of %d tenants' logs of which leaves are not in the file, because they were pruned: they rest on the node's signature.", b.Pruned))
	}
	r.NotProved = append(r.NotProved, "That state other than leaves follows from them: restoring it, or another replica's state hash, shows that.",
		"That nothing was committed since.")
	return r, nil
}
