package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ops/backups"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// remoteBackups implements RemoteBackupService.
type remoteBackups struct {
	cretov1.UnsafeRemoteBackupServiceServer
	url    string
	bucket bucket.Bucket
	writer *backups.Remote // nil without the backups setting
}

// newRemoteBackups returns a service that refuses calls if the node has no backups setting.
func newRemoteBackups(source backupSource) (*remoteBackups, error) {
	r := &remoteBackups{url: source.cfg.Backups}
	if r.url == "" {
		return r, nil
	}
	objects, err := bucket.Open(r.url)
	if err != nil {
		return nil, fmt.Errorf("backups: %w", err)
	}
	cfg := backups.RemoteConfig{Bucket: objects, Cluster: source, Log: source, Logger: source.log}
	if dir := bucket.Dir(r.url); dir != "" {
		cfg.CheckSpace = func() error { return CheckBackupSpace(&source.cfg, dir) }
		cfg.OnDataDisk = func() bool { return backups.SameFileSystem(dir, source.cfg.DataDir) }
	}
	r.bucket, r.writer = objects, backups.NewRemote(cfg)
	source.machine.awaited.writer.Store(r.writer)
	source.machine.awaited.untracked = source.ledger.AppliedIndex()
	return r, nil
}

func (s backupSource) Leading() bool { return s.raft.Leading() }

func (s backupSource) Ledger(ctx context.Context) (out backups.Ledger, err error) {
	if err := s.catchUp(ctx); err != nil {
		return out, err
	}
	if out.KeyringLifetime, err = s.KeyringLifetime(); err != nil {
		return out, err
	}
	stats, err := s.ledger.StoreStats()
	if err != nil {
		return out, err
	}
	out.StateBytes = int64(stats.Size)
	snap, err := s.ledger.Read()
	if err != nil {
		return out, err
	}
	defer snap.Close()
	out.ID, out.Level, out.HasTenant = snap.LedgerID(), snap.Active(), snap.Slots() > ledger.SystemSlot+1
	err = out.ReadRestore(snap)
	return out, err
}

func (s backupSource) RestoreProof() ([]byte, error) {
	return restoreProof(s.ledger, s.logKeyHandovers)
}

var errNoRemoteBackups = &Error{
	Kind: KindConflict, Message: "this node has no backups setting",
	Hint: "set backups in creto.yaml and apply the update to every node, or set it in each node.yaml",
}

// WriteRemoteBackup returns when a new backup is complete.
func (r *remoteBackups) WriteRemoteBackup(ctx context.Context, _ *cretov1.WriteRemoteBackupRequest) (*cretov1.WriteRemoteBackupResponse, error) {
	if r.writer == nil {
		return nil, errNoRemoteBackups
	}
	switch name, size, err := r.writer.Write(ctx); {
	case err == nil:
		return &cretov1.WriteRemoteBackupResponse{Name: name, Bytes: uint64(size)}, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, backups.ErrNotLeader):
		return nil, &Error{Kind: KindUnavailable, Message: err.Error(), Cause: err, Hint: "call the leader, which creto cluster status shows"}
	case errors.Is(err, backups.ErrNoTenant), errors.Is(err, backups.ErrLocked), errors.Is(err, backups.ErrRolledBack), errors.Is(err, backups.ErrReplaced):
		return nil, &Error{Kind: KindConflict, Message: validText(err), Cause: err}
	default:
		return nil, &Error{Kind: KindUnavailable, Message: "cannot write the backup: " + validText(err), Cause: err, Hint: "the leader keeps retrying"}
	}
}

func (r *remoteBackups) current() backups.RemoteStatus {
	if r.writer == nil {
		return backups.RemoteStatus{}
	}
	return r.writer.Status()
}

// status returns nil if the node has no backups setting.
func (r *remoteBackups) status() *cretov1.RemoteBackupStatus {
	if r.writer == nil {
		return nil
	}
	st := r.current()
	out := &cretov1.RemoteBackupStatus{
		Url: strings.ToValidUTF8(r.url, "?"), EveryNs: int64(st.Every), Keep: backups.RemoteKeep, LastNs: nanosOrZero(st.Last), LastName: st.File,
		OverdueKeyrings: uint32(st.OverdueKeyrings), ListedNs: nanosOrZero(st.Listed), OnDataDisk: st.OnDataDisk,
		CheckError: r.bucket.LastCheck(), Slow: st.Slow, DamagedLogs: st.DamagedLogs,
	}
	if st.Err != nil {
		out.Error = validText(st.Err)
	}
	return out
}

func nanosOrZero(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func (r *remoteBackups) metrics() []prometheus.Collector {
	gauge := func(name, help string, f func(backups.RemoteStatus) int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(f(r.current())) })
	}
	return []prometheus.Collector{
		gauge("creto_remote_backup_interval_seconds", "Interval between remote backups; 0 on followers and without the backups setting.",
			func(st backups.RemoteStatus) int64 { return int64(st.Every / time.Second) }),
		gauge("creto_remote_backup_last_success_seconds", "Unix time of the newest remote backup; 0 on followers and if none is known.",
			func(st backups.RemoteStatus) int64 { return max(0, st.Last.Unix()) }),
		gauge("creto_remote_backup_bytes", "Size of the newest remote backup.",
			func(st backups.RemoteStatus) int64 { return st.Bytes }),
		gauge("creto_remote_backup_overdue_keyrings", "Remote keyrings that are older than the retention terms allow.",
			func(st backups.RemoteStatus) int64 { return int64(st.OverdueKeyrings) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "creto_remote_backup_failures_total", Help: "Failed attempts to list, write or prune remote backups.",
		}, func() float64 { return float64(r.current().Failures) }),
	}
}
