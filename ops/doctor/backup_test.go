package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ops/backups"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestRemoteBackups(t *testing.T) {
	type remote = cretov1.RemoteBackupStatus
	loopback := func(n []Node) {
		for _, m := range n[0].Status.Members {
			m.RaftAddr = "127.0.0.1:7400"
		}
	}
	without := func(n []Node) {
		for _, node := range n {
			node.Status.RemoteBackup = nil
		}
	}
	for _, tt := range []struct {
		name string
		edit func(n []Node, leader *remote)
		want string // the start of the only backup or keyring problem
	}{
		{"healthy", func([]Node, *remote) {}, ""},
		{"only remote", func(n []Node, _ *remote) { n[0].Status.Backup, n[1].Status.Backup, n[2].Status.Backup = nil, nil, nil }, ""},
		{"not listed", func(_ []Node, b *remote) { b.ListedNs, b.LastNs = 0, 0 }, "warning s3://b: the leader has not listed"},
		{"cannot list", func(_ []Node, b *remote) { b.ListedNs, b.LastNs, b.Error = 0, 0, "denied" }, "failure s3://b: the leader has not listed"},
		{"none yet", func(_ []Node, b *remote) { b.LastNs = 0 }, "warning s3://b: there is no backup yet"},
		{"one failure", func(_ []Node, b *remote) { b.Error = "denied" }, "warning s3://b: the newest backup is 60 minutes old, but"},
		{"overdue", func(_ []Node, b *remote) { b.LastNs = in(-2 * time.Hour) }, "failure s3://b: the newest backup is 2 hours old"},
		{"continuous", func(_ []Node, b *remote) { b.EveryNs, b.LastNs = int64(time.Minute), in(-90*time.Second) }, ""},
		{"continuous and behind", func(_ []Node, b *remote) { b.EveryNs, b.LastNs = int64(time.Minute), in(-5*time.Minute) },
			"failure s3://b: a restore would lose the last 5 minutes, but an upload is due every 1m0s"},
		{"rolled back", func(_ []Node, b *remote) { b.Error = "the ledger was rolled back: why" }, "failure s3://b: the ledger was rolled back: why; agents are refused"},
		{"replaced", func(_ []Node, b *remote) { b.Error = backups.ErrReplaced.Error() }, "failure s3://b: a restore has replaced this cluster; agents are refused"},
		{"other writer", func(_ []Node, b *remote) { b.Error = backups.ErrOtherWriter.Error() }, "warning s3://b: the newest backup is 60 minutes old; another cluster"},
		{"cold", func(_ []Node, b *remote) { b.Error = backups.ErrCold.Error() }, "failure s3://b: a restore cannot read"},
		{"default keyring_dir", func(n []Node, _ *remote) {
			without(n)
			n[1].Status.Backup.OnDataDisk, n[1].Status.Backup.Keyring = false, false
		},
			"failure is backed up only to the data directory"},
		{"damaged log object", func(_ []Node, b *remote) { b.DamagedLogs = []string{"a.creto-log"} }, "warning damaged log objects: 1, such as a.creto-log"},
		{"overdue keyring", func(_ []Node, b *remote) { b.OverdueKeyrings = 1 }, "failure keyrings at s3://b"},
		{"leader is down", func(n []Node, _ *remote) { n[0].Status = nil }, "warning remote backups were not checked"},
		{"settings differ", func(n []Node, _ *remote) { n[2].Status.RemoteBackup = nil }, "warning the `backups` settings differ: none on c:7401"},
		{"default of setup", func(n []Node, _ *remote) { without(n) }, "warning backups are only on the data disks"},
		{"one other disk", func(n []Node, _ *remote) { without(n); n[1].Status.Backup.OnDataDisk = false }, ""},
		{"unshared directory", func(_ []Node, b *remote) { b.OnDataDisk = true }, "warning backups are only on the data disks"},
		{"trial", func(n []Node, b *remote) { loopback(n); b.OnDataDisk = true }, ""},
		{"trial without backups", func(n []Node, _ *remote) { loopback(n); without(n) }, "warning backups are only on the data disks"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, nodes := &Report{Now: now}, healthy()
			for _, n := range nodes {
				n.Status.Backup.OnDataDisk, n.Status.RemoteBackup = true, &remote{Url: "s3://b"}
			}
			leader := nodes[0].Status.RemoteBackup
			leader.EveryNs, leader.LastNs, leader.ListedNs = int64(time.Hour), in(-time.Hour), in(0)
			tt.edit(nodes, leader)
			r.CheckCluster(nodes, nil)
			r.Findings = slices.DeleteFunc(r.Findings, func(f Finding) bool { return f.Level == OK || f.Check != "backup" && f.Check != "keyring" })
			if got := problems(t, r); len(got) != min(1, len(tt.want)) {
				t.Fatalf("got %+v, want %q", r.Findings, tt.want)
			}
			for _, f := range r.Findings {
				if got := string(f.Level) + " " + f.Message; !strings.HasPrefix(got, tt.want) {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			}
		})
	}
}
