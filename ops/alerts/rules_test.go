package alerts

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func TestFullDiskIsMailedTwiceAndNamesNoOtherCause(t *testing.T) {
	w := newWorld(t)
	free := uint64(150)
	w.edit = func(st *cretov1.StatusResponse) {
		st.DiskFreeBytes, st.DiskReserveBytes = free, 100
		if free < 100 {
			st.TimeQuality, st.Gateways[0].ClusterError = "STALE", "disks"
			st.Members[2].Impairment = "disk_full"
		}
	}
	w.want("Alert: disk")
	free = 50
	w.want("Alert: disk")
	w.wantText("below the reserve", "disk-full.md")
	free = 500
	w.want("Resolved: disk")
}

func TestUnsureClocksAndTheirEffectShareAMessage(t *testing.T) {
	w := newWorld(t)
	w.edit = func(st *cretov1.StatusResponse) {
		st.TimeQuality, st.Gateways[0].ClusterError = "STALE", "clocks"
		st.Time = &cretov1.TimeStatus{OwnMaxErrorNs: int64(16 * time.Second)}
	}
	w.want("Alert: clock")
	w.wantText("model calls", "a may be off by 16s", "chrony")
	w.edit = nil
	w.want("Resolved: clock")
}

func TestEachDeploymentHasItsOwnMessages(t *testing.T) {
	w := newWorld(t)
	failing := map[string]string{"first": "timeout"}
	w.edit = func(st *cretov1.StatusResponse) { st.Gateways[0].FailingDeployments = failing }
	w.want("Alert: deployment")
	failing["second"] = "timeout"
	w.want("Alert: deployment")
	failing["first"] = "" // after a restart
	w.want()
	delete(failing, "first")
	w.want("Resolved: deployment")
	w.wantText(`"first"`)
}

func TestResolvedBackupNamesTheFailureThatEnded(t *testing.T) {
	w := newWorld(t)
	cause := "the directory does not exist"
	w.edit = func(st *cretov1.StatusResponse) {
		st.RemoteBackup = &cretov1.RemoteBackupStatus{Url: "file:///b", EveryNs: int64(time.Hour), LastNs: w.now.UnixNano(), ListedNs: 1, OnDataDisk: true, Error: cause}
	}
	w.want("Alert: backup")
	cause = ""
	w.want("Resolved: backup")
	w.wantText("the directory does not exist")
}

func TestMissingKeyLastsThroughARestart(t *testing.T) {
	w := newWorld(t)
	keys := &cretov1.KeyEncryptionStatus{Counted: true, Missing: map[string]uint64{"old": 3}}
	w.edit = func(st *cretov1.StatusResponse) {
		if st.GetNodeId() == "a" {
			st.KeyEncryption = keys
		}
	}
	w.want("Alert: kek a")
	keys = new(cretov1.KeyEncryptionStatus)
	w.want()
	keys = &cretov1.KeyEncryptionStatus{Counted: true}
	w.want("Resolved: kek a")
}

func TestDocsGiveEachReason(t *testing.T) {
	lane.Reads(t, "docs/operations/alerts.md")
	page, err := os.ReadFile("../../docs/operations/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range []map[string]string{unmailed, unmailedWarnings} {
		for check, reason := range table {
			if !regexp.MustCompile("(?m)^\\|.*`" + check + "`.* \\| " + regexp.QuoteMeta(reason)).Match(page) {
				t.Errorf("the page has no row for %s with the reason %q", check, strings.ToLower(reason))
			}
		}
	}
}

func TestForecastIsMailedBeforeTheDiskWarning(t *testing.T) {
	w := newWorld(t)
	days, free := uint64(30), uint64(1000)
	w.edit = func(st *cretov1.StatusResponse) {
		st.DiskFreeBytes, st.DiskReserveBytes, st.DiskGrowthBytes, st.DiskDaysLeft = free, 100, 2<<30, days
	}
	w.want()
	days = 29
	w.want("Alert: capacity")
	w.wantText("will be full by", "2.0 GiB a day", "`keep_local`", "larger disk")
	free = 150
	w.want("Alert: disk")
	days, free = 400, 1000
	w.want("Resolved: capacity, disk")
}

func TestSlowAndDeletedBackupsAreMailed(t *testing.T) {
	w := newWorld(t)
	var slow bool
	var evicted int64
	w.edit = func(st *cretov1.StatusResponse) {
		now, every := w.now.UnixNano(), int64(3*time.Hour)
		st.RemoteBackup = &cretov1.RemoteBackupStatus{Url: "s3://b", EveryNs: every, LastNs: now, ListedNs: now, Slow: slow}
		if st.NodeId == "a" {
			st.Backup = &cretov1.BackupStatus{EveryNs: every, LastNs: now, EvictedNs: evicted}
		}
	}
	w.want()
	slow = true
	w.want("Alert: backup")
	w.wantText("no longer hourly", "every 3 hours")
	evicted = w.now.UnixNano()
	w.want("Alert: backup a")
	w.wantText("deleted local backups")
	evicted -= int64(6 * time.Hour)
	w.want("Resolved: backup a")
}
