package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/backups"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/test/lane"
)

// The leader reports a missing directory, and writes a backup on request once it exists. A cluster
// restored from the newest backup can read an addendum, and names its own backups apart.
func TestRemoteBackupRestores(t *testing.T) {
	lane.Integration(t)
	dir := t.TempDir()
	remote := filepath.Join(dir, "remote")
	url := "file:///" + strings.TrimPrefix(filepath.ToSlash(remote), "/")
	s := &savedCluster{dir: filepath.Join(dir, "old"), text: "written before the remote backup"}
	c := startDev(t, DevConfig{Dir: s.dir, Nodes: 1, configure: func(_ int, cfg *datadir.Config) { cfg.Backups = url }})
	admin := c.dial(0, "", true)
	service := cretov1.NewRemoteBackupServiceClient(admin)
	if _, err := service.WriteRemoteBackup(t.Context(), &cretov1.WriteRemoteBackupRequest{}); err == nil || !strings.Contains(err.Error(), remote+" does not exist") {
		t.Fatalf("got %v, want the missing directory", err)
	}
	if err := os.Mkdir(remote, 0o700); err != nil {
		t.Fatal(err)
	}
	s.index = c.withAddendum(c.dial(0, c.ReadToken, false), c.AuthorityKey, registers(c, nhi.ID{1, 1}), s.text)
	written, err := service.WriteRemoteBackup(t.Context(), &cretov1.WriteRemoteBackupRequest{})
	if err != nil {
		t.Fatal(err)
	}
	status, err := cretov1.NewClusterServiceClient(admin).Status(t.Context(), &cretov1.StatusRequest{})
	if b := status.GetRemoteBackup(); err != nil || b.GetLastName() != written.GetName() || b.GetListedNs() == 0 || !b.GetOnDataDisk() {
		t.Errorf("got %v, %v, want %s on the data disk", b, err, written.GetName())
	}
	s.admin = c.adminKeyFile()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}

	newest, err := backups.FetchNewest(t.Context(), url, backups.FetchConfig{Ledger: nhi.Digest(status.GetLedgerId()), Dir: t.TempDir(), Warn: func(warning string) { t.Error(warning) }})
	if err != nil {
		t.Fatal(err)
	}
	s.backup, s.keyring = newest.State, newest.Keyring
	to := filepath.Join(dir, "new")
	cfg := s.config(to)
	cfg.KEKs = listOf(t, filepath.Join(s.dir, "node1"), []datadir.KEKConfig{{File: datadir.KEKFile}})
	r, err := offline.PrepareRestore(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	restored := s.begin(t, to, r)
	s.opens(t, restored)
	if l, err := (backupSource{restored.Servers()[0]}).Ledger(t.Context()); err != nil || l.Restore == "" || !l.HasTenant {
		t.Errorf("got %+v, %v, want a restored ledger with a tenant", l, err)
	}
}
