package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/ops/diskgrowth"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// backupHeadroom is the space that a backup leaves free beyond the disk reserve. The backup
// directory may share a file system with the data directory.
const backupHeadroom = 128 << 20

// dataDisk has the services that share the space of the data disk with the ledger, and watch it.
type dataDisk struct {
	backups *backups.Scheduler // nil if the node has no local backups to write or delete
	growth  *diskgrowth.Tracker
}

// openBackups creates the schedulers that node.yaml asks for, and the disk's forecast.
func (s *Server) openBackups() (err error) {
	s.disk.growth = diskgrowth.Open(s.cfg.Path(datadir.DiskGrowthFile))
	if s.remoteBackups, err = newRemoteBackups(backupSource{s}); err != nil {
		return err
	}
	s.metrics.all = append(s.metrics.all, s.remoteBackups.metrics()...)
	c := s.cfg.Backup
	if c.Dir == "" {
		if s.cfg.Backups == "" || !s.cfg.FromSetup() {
			return nil
		}
		// Backups from before the file had `backups` take room, and their keyrings must still expire.
		c.Dir, c.KeyringDir = datadir.BackupDir, datadir.KeyringDir
	}
	cfg := backups.Config{
		Dir: s.cfg.Path(c.Dir), DataDir: s.cfg.DataDir, Every: c.Every, Keep: c.Keep,
		Node: s.identity.ID, Source: backupSource{s}, Logger: s.log,
		CheckSpace: func(dir string) error { return CheckBackupSpace(&s.cfg, dir) },
		HasRemote:  s.cfg.Backups != "",
		LowOnSpace: func() bool { // from where `creto doctor` warns
			free, reserve, err := consensus.DiskSpace(s.cfg.DataDir, s.cfg.Disk.MinFreePercent)
			return err == nil && free < reserve+max(reserve, backupHeadroom)
		},
	}
	cfg.KeyringDir = s.cfg.Path(cmp.Or(c.KeyringDir, datadir.KeyringDir))
	if c.KeyringDir == "" { // a state file without a keyring would restore no addenda
		if err := os.MkdirAll(cfg.KeyringDir, 0o700); err != nil {
			return fmt.Errorf("create the default backup.keyring_dir: %w", err)
		}
	}
	s.disk.backups = backups.New(cfg)
	return nil
}

// CheckBackupSpace returns an error if a node with this configuration would not write more of a
// backup to dir.
func CheckBackupSpace(cfg *datadir.Config, dir string) error {
	free, reserve, err := consensus.DiskSpace(dir, cfg.Disk.MinFreePercent)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if err == nil && free < reserve+backupHeadroom {
		return fmt.Errorf("backup directory %s is full: a backup must leave %d MiB free", dir, (reserve+backupHeadroom)>>20)
	}
	return err
}

// backupSource implements [backups.Cluster].
type backupSource struct{ *Server }

func (s backupSource) LedgerTime() (time.Time, error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return time.Time{}, err
	}
	defer snap.Close()
	return time.Unix(0, snap.Time()), nil
}

func (s backupSource) catchUp(ctx context.Context) error {
	if err := s.barrier(ctx); err != nil {
		return fmt.Errorf("cannot confirm that this node is up to date: %w", err)
	}
	return nil
}

// checkVote catches up, and fails if no trust file could verify this node's backups.
func (s backupSource) checkVote(ctx context.Context) error {
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	trust, err := s.Trust()
	if err == nil && !slices.ContainsFunc(trust.Receipts, func(key verify.TrustReceiptKey) bool { return key.Node == s.identity.ID }) {
		err = backups.ErrNoVote
	}
	return err
}

func (s backupSource) Open(ctx context.Context, content backup.Content) (io.ReadCloser, error) {
	if err := s.checkVote(ctx); err != nil {
		return nil, err
	}
	return s.openBackup(ctx, content, nil)
}

func (s backupSource) KeyringLifetime() (time.Duration, error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return 0, err
	}
	terms, err := snap.Terms()
	return time.Duration(terms.BackupDays) * 24 * time.Hour, errors.Join(err, snap.Close())
}

// backupStatus returns nil if the node has no schedule.
func (s *Server) backupStatus() *cretov1.BackupStatus {
	if s.disk.backups == nil || s.cfg.Backup.Dir == "" {
		return nil
	}
	st := s.disk.backups.Status()
	out := &cretov1.BackupStatus{
		EveryNs: int64(s.cfg.Backup.Every), LastFile: strings.ToValidUTF8(st.File, "?"), Keyring: s.cfg.Backup.KeyringDir != "",
		OverdueKeyrings: uint32(st.OverdueKeyrings), LastNs: nanosOrZero(st.Last), OnDataDisk: st.OnDataDisk, EvictedNs: nanosOrZero(st.Evicted),
	}
	if st.Err != nil {
		out.Error = strings.ToValidUTF8(st.Err.Error(), "?")
	}
	return out
}

func (s *Server) backupMetrics() []prometheus.Collector {
	status := func() backups.Status {
		if s.disk.backups == nil {
			return backups.Status{}
		}
		return s.disk.backups.Status()
	}
	gauge := func(name, help string, f func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, f)
	}
	return []prometheus.Collector{
		gauge("creto_backup_interval_seconds", "Interval between scheduled backups; 0 without a schedule.", s.cfg.Backup.Every.Seconds),
		gauge("creto_backup_last_success_seconds", "Unix time of the newest verified backup; 0 if there is none.", func() float64 {
			return float64(max(0, status().Last.Unix()))
		}),
		gauge("creto_backup_bytes", "Size of the newest verified backup.", func() float64 { return float64(status().Bytes) }),
		gauge("creto_backup_overdue_keyrings", "Keyrings in the keyring directory that are older than the retention terms allow.", func() float64 {
			return float64(status().OverdueKeyrings)
		}),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "creto_backup_failures_total", Help: "Failed attempts at a scheduled backup.",
		}, func() float64 { return float64(status().Failures) }),
	}
}
