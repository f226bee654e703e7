package server

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/test/lane"
)

// A node keeps working without its backup directory, backs up once the directory exists, and a new
// cluster restored from those files can read an addendum.
func TestScheduledBackupRestores(t *testing.T) {
	lane.Integration(t)
	dir := t.TempDir()
	states, keyrings := filepath.Join(dir, "states"), t.TempDir()
	s := &savedCluster{dir: filepath.Join(dir, "old"), text: "written before the scheduled backup"}
	c := startDev(t, DevConfig{Dir: s.dir, Nodes: 1, configure: func(_ int, cfg *datadir.Config) {
		cfg.Backup = datadir.BackupConfig{Dir: states, KeyringDir: keyrings, Every: time.Hour}
	}})
	admin := cretov1.NewClusterServiceClient(c.dial(0, "", true))
	status := func() *cretov1.BackupStatus {
		r, err := admin.Status(t.Context(), &cretov1.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetBackup()
	}
	eventually(t, "the missing directory is reported", func() bool {
		return strings.Contains(status().GetError(), states+" does not exist")
	})
	s.index = c.withAddendum(c.dial(0, c.ReadToken, false), c.AuthorityKey, registers(c, nhi.ID{1, 1}), s.text)
	if err := os.Mkdir(states, 0o700); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a verified backup", func() bool { return status().GetLastNs() != 0 })
	s.backup, s.admin = status().GetLastFile(), c.adminKeyFile()
	s.keyring = filepath.Join(keyrings, strings.TrimSuffix(filepath.Base(s.backup), "backup")+"keyring")
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}

	to := filepath.Join(dir, "new")
	cfg := s.config(to)
	cfg.KEKs = listOf(t, filepath.Join(s.dir, "node1"), []datadir.KEKConfig{{File: datadir.KEKFile}})
	r, err := offline.PrepareRestore(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	s.opens(t, s.begin(t, to, r))
}

// A node without a quorum may have missed an erasure, so it must not write a new keyring.
func TestScheduledBackupNeedsAQuorum(t *testing.T) {
	lane.Integration(t)
	states := t.TempDir()
	c := startDev(t, DevConfig{Nodes: 3, configure: func(i int, cfg *datadir.Config) {
		if i == 0 {
			cfg.Backup = datadir.BackupConfig{Dir: states, Every: time.Second}
		}
	}})
	scheduler := c.Servers()[0].disk.backups
	eventually(t, "a verified backup", func() bool { return !scheduler.Status().Last.IsZero() })
	if err := errors.Join(c.StopNode(1), c.StopNode(2)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a refused backup", func() bool {
		err := scheduler.Status().Err
		return err != nil && strings.Contains(err.Error(), "cannot confirm that this node is up to date")
	})
}

func TestBackupConfigErrors(t *testing.T) {
	for settings, want := range map[string]string{
		"{every: 1h}":                 "backup.dir is missing",
		"{dir: b, every: 10ms}":       "backup.every is 10ms",
		"{dir: b, keep: -1}":          "backup.keep is -1",
		"{dir: b, keyring_dir: ./b/}": "store keyrings separately",
	} {
		cfg, err := datadir.ParseConfig([]byte("backup: " + settings))
		if err != nil {
			t.Fatal(err)
		}
		cfg.EnsureDefaults()
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}

func TestBackupTimeLimitGrowsWithTheState(t *testing.T) {
	for _, c := range []struct {
		bytes          uint64
		lifetime, want time.Duration
	}{
		{1 << 30, 0, 4 * time.Hour},
		{2 << 40, 35 * 24 * time.Hour, 36 * time.Hour},
		{2 << 40, 24 * time.Hour, 12 * time.Hour},
	} {
		if got := backupTimeLimit(c.bytes, c.lifetime); got != c.want {
			t.Errorf("%d bytes, keyrings for %v: got %v, want %v", c.bytes, c.lifetime, got, c.want)
		}
	}
}
