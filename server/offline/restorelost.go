package offline

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/ops/lostevents"
	"github.com/creto-systems/creto/server/datadir"
)

// recordedFile has the commands that record what a restore has lost, as a sequence of CBOR byte
// strings. It exists from PrepareRestore until FinishRestore.
const recordedFile = "recorded.cbor"

// closers closes its elements in reverse order.
type closers []io.Closer

func (c *closers) close() (err error) {
	for i := len(*c) - 1; i >= 0; i-- {
		err = errors.Join(err, (*c)[i].Close())
	}
	return err
}

// open opens a store for reading.
func (c *closers) open(cfg ledger.Config) (*ledger.Log, *ledger.Snapshot, error) {
	log, err := ledger.Open(cfg)
	if err != nil {
		return nil, nil, err
	}
	*c = append(*c, log)
	snap, err := log.Read()
	if err != nil {
		return nil, nil, err
	}
	*c = append(*c, snap)
	return log, snap, nil
}

// recordLost reads the events after the backup, writes recordedFile, and counts its commands in the
// statement.
func (c *RestoreConfig) recordLost(ctx context.Context, r *RestoreResult, keys *restoreKeys) (err error) {
	node, err := datadir.LoadConfig(filepath.Join(r.NodeDirs[0], datadir.ConfigFile))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(c.Dir, ".later-")
	if err != nil {
		return err
	}
	var opened closers
	defer func() { err = errors.Join(err, opened.close(), os.RemoveAll(dir)) }()
	lost := lostevents.Config{Keys: keys.ring, Archive: cmp.Or(c.Archive, node.Archive), Trusts: c.Trusts, Setup: c.Setup}
	if url := cmp.Or(c.Backups, node.Backups); url != "" {
		c.readLater(ctx, backups.LaterConfig{URL: url, Restored: r.Backup, Dir: dir, Store: ReplayConfig, Trusts: c.Trusts}, &lost, &opened)
	}
	state, restored, err := opened.open(StateConfig(node))
	if err != nil {
		return err
	}
	scratch := StateConfig(node)
	scratch.Dir, scratch.Rehearsal = filepath.Join(dir, "scratch"), true
	if _, err := state.Checkpoint(scratch.Dir); err != nil {
		return err
	}
	rehearsal, err := ledger.Open(scratch)
	if err != nil {
		return err
	}
	opened = append(opened, rehearsal)
	signer, _, err := keyfile.Read(node.Path(datadir.NodeKeyFile), nil)
	if err != nil {
		return err
	}
	key, err := signer.Private()
	if err != nil {
		return err
	}
	file, err := os.OpenFile(filepath.Join(c.Dir, recordedFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	opened = append(opened, file)
	out := cbor.NewEncoder(file)
	lost.Backup = restored
	lost.Log, err = restorelog.Begin(restorelog.Config{
		Scratch: rehearsal, Statement: *r.Statement, Node: signer.ID, Key: key, KEK: keys.ring, Emit: func(command []byte) error { return out.Encode(command) },
	})
	if err != nil {
		return err
	}
	report, err := lostevents.Record(ctx, lost)
	if err != nil {
		return fmt.Errorf("record the lost events: %w", err)
	}
	r.Lost, r.Coverage = report.Tenants, report.Coverage
	r.Statement.Recorded = lost.Log.Commands()
	return cmp.Or(ctx.Err(), file.Sync())
}

// readLater gives lost the later states in the bucket. A backup's file must restore without the
// bucket, so a failure is only one of the problems.
func (c *RestoreConfig) readLater(ctx context.Context, from backups.LaterConfig, lost *lostevents.Config, opened *closers) {
	all, problems, err := backups.ReplayLater(ctx, from)
	for _, later := range all {
		later.Store.LazySignatures = true
		_, snap, failed := opened.open(later.Store)
		if err = errors.Join(err, failed); failed == nil {
			lost.Later, lost.Unreplayed = append(lost.Later, snap), append(lost.Unreplayed, later.Unreplayed...)
		}
	}
	if lost.ReadBackups, lost.Problems = err == nil, problems; err != nil {
		lost.Problems = append(problems, fmt.Sprintf("the later backups cannot be read, so later changes and invoices are unknown: %v", err))
	}
}

// readRecorded returns the commands of recordedFile, of which the statement names the number.
func readRecorded(dir string, want uint64) (commands [][]byte, _ error) {
	if want == 0 {
		return nil, nil
	}
	f, err := os.Open(filepath.Join(dir, recordedFile))
	if err != nil {
		return nil, fmt.Errorf("%w; if this restore is already finished, start its nodes", err)
	}
	defer f.Close()
	for in := cbor.NewDecoder(bufio.NewReader(f)); ; {
		var command []byte
		if err := in.Decode(&command); errors.Is(err, io.EOF) && uint64(len(commands)) == want {
			return commands, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s is damaged after %d of %d commands; prepare the restore again", f.Name(), len(commands), want)
		}
		commands = append(commands, command)
	}
}
