package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/transparency-dev/merkle/compact"
	"github.com/transparency-dev/merkle/rfc6962"
)

// tree is the state machine: an RFC 6962 tree over the entries of every command, in memory.
type tree struct {
	size int
	rng  *compact.Range
}

func newTree() *tree {
	f := compact.RangeFactory{Hash: rfc6962.DefaultHasher.HashChildren}
	return &tree{rng: f.NewEmptyRange(0)}
}

// ApplyBatch is raft.BatchingFSM.
func (t *tree) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	for i, l := range logs {
		if l.Type == raft.LogCommand {
			out[i] = t.Apply(l)
		}
	}
	return out
}

// Apply is raft.FSM.
func (t *tree) Apply(l *raft.Log) any {
	for b := l.Data; len(b) >= t.size; b = b[t.size:] {
		if err := t.rng.Append(rfc6962.DefaultHasher.HashLeaf(b[:t.size]), nil); err != nil {
			return err
		}
	}
	return nil
}

func (t *tree) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("no snapshots are taken") }
func (t *tree) Restore(r io.ReadCloser) error       { return errors.New("no snapshots are taken") }

// bareRaft is three nodes of the plain library on loopback connections, each with its log on disk.
func bareRaft(ctx context.Context, o options) (_ result, err error) {
	var closers []func() error
	defer func() {
		for i := len(closers) - 1; i >= 0; i-- {
			err = errors.Join(err, closers[i]())
		}
	}()
	var nodes []*raft.Raft
	var configuration raft.Configuration
	type member struct {
		cfg   *raft.Config
		wal   *wal.WAL
		trans *raft.NetworkTransport
		fsm   *tree
	}
	var members []member
	for i := range 3 {
		dir := filepath.Join(o.dir, strconv.Itoa(i))
		if err := os.Mkdir(dir, 0o700); err != nil {
			return result{}, err
		}
		w, err := wal.Open(dir)
		if err != nil {
			return result{}, err
		}
		closers = append(closers, w.Close)
		quiet := hclog.New(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Error})
		trans, err := raft.NewTCPTransportWithLogger("127.0.0.1:0", nil, 3, 10*time.Second, quiet)
		if err != nil {
			return result{}, err
		}
		closers = append(closers, trans.Close)
		cfg := raft.DefaultConfig()
		cfg.LocalID, cfg.Logger = raft.ServerID(strconv.Itoa(i)), quiet
		cfg.BatchApplyCh, cfg.MaxAppendEntries, cfg.SnapshotThreshold, cfg.SnapshotInterval = true, 256, 1<<40, 24*time.Hour
		members = append(members, member{cfg, w, trans, &tree{size: o.small, rng: newTree().rng}})
		configuration.Servers = append(configuration.Servers, raft.Server{ID: cfg.LocalID, Address: trans.LocalAddr()})
	}
	for i, m := range members {
		logs, err := raft.NewLogCache(4096, m.wal)
		if err != nil {
			return result{}, err
		}
		snaps := raft.NewInmemSnapshotStore()
		if i == 0 {
			if err := raft.BootstrapCluster(m.cfg, logs, m.wal, snaps, m.trans, configuration); err != nil {
				return result{}, err
			}
		}
		r, err := raft.NewRaft(m.cfg, m.fsm, logs, m.wal, snaps, m.trans)
		if err != nil {
			return result{}, err
		}
		nodes = append(nodes, r)
		closers = append(closers, func() error { return r.Shutdown().Error() })
	}
	leader, err := leads(ctx, nodes)
	if err != nil {
		return result{}, err
	}
	r := result{
		Name: "hashicorp/raft, raft-wal, a bare tree, three nodes", Unit: "entries/s",
		Note: fmt.Sprintf("%d bytes each, %d to a command, %d under way", o.small, o.batch, o.flight),
	}
	err = r.drive(ctx, o.time, o.flight, o.batch, func(context.Context, int, int) error {
		f := leader.Apply(entry(o.small*o.batch), 10*time.Second)
		if err := f.Error(); err != nil {
			return fmt.Errorf("apply: %w", err)
		}
		if err, ok := f.Response().(error); ok {
			return err
		}
		return nil
	})
	if err != nil {
		return result{}, err
	}
	if err := leader.Barrier(time.Minute).Error(); err != nil {
		return result{}, err
	}
	return r, nil
}

func leads(ctx context.Context, nodes []*raft.Raft) (*raft.Raft, error) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, r := range nodes {
			if r.State() == raft.Leader && r.Barrier(time.Second).Error() == nil {
				return r, nil
			}
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-tick.C:
		}
	}
}
