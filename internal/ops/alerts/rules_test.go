package alerts

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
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

func TestDocsGiveEachReason(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations/alerts.md")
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
