package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/test/lane"
)

// What is wrong stands on top of a status, with a page of docs/runbooks that exists; what is well says so.
func TestFindProblems(t *testing.T) {
	lane.Reads(t, "docs/runbooks")
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	page := regexp.MustCompile(`\(runbook ([a-z-]+)\)$`)
	for _, tc := range []struct {
		name string
		edit func(v *statusView)
		want []string // pages
	}{
		{"well", func(*statusView) {}, nil},
		{"one node for tests", func(v *statusView) { v.Members, v.Tolerates, v.Test = v.Members[:1], 0, true }, nil},
		{"one node", func(v *statusView) { v.Members, v.Tolerates = v.Members[:1], 0 }, []string{"no-node-to-spare"}},
		{"no leader", func(v *statusView) { v.Leader, v.Tolerates = "", 0 }, []string{"no-leader"}},
		{"one down", func(v *statusView) { v.Tolerates, v.Members[2].Healthy = 0, false }, []string{"no-node-to-spare", "node-down"}},
		{"one far behind", func(v *statusView) { v.Members[2].Healthy, v.Members[2].NeedsState = false, true }, []string{"node-behind"}},
		{"full disk", func(v *statusView) { v.Members[2].Impairment = "disk_full" }, []string{"disk-full"}},
		{"slow disk", func(v *statusView) { v.Members[0].Impairment = "disk_slow" }, []string{"disk-slow"}},
		{"stale", func(v *statusView) { v.TimeQuality = "STALE" }, []string{"time-not-certified"}},
		{"stale on full disks", func(v *statusView) { v.TimeQuality, v.Members[0].Impairment = "STALE", "disk_full" }, []string{"disk-full", "disk-full"}},
		{"tainted test", func(v *statusView) { v.TimeQuality = "TAINTED TEST" }, []string{"time-tainted"}},
		{"a clock", func(v *statusView) { v.TimeStatus.Clocks[1].State = "outvoted" }, []string{"clock-disagrees"}},
		{"one epoch behind is under way", func(v *statusView) { v.Epoch++ }, nil},
		{"unpublished", func(v *statusView) { v.Epoch += 11 }, []string{"publishing-stalled"}},
		{"bad signature", func(v *statusView) { v.Audit.Bad = 1 }, []string{"bad-signature"}},
		{"witness", func(v *statusView) { v.Witnesses = []witnessView{{Name: "w", Failures: 5}} }, []string{"witness-fails"}},
		{"witness that fails for the first time", func(v *statusView) { v.Witnesses = []witnessView{{Name: "w", Failures: 1, Problem: "time-out"}} }, nil},
		{"witness that knows more", func(v *statusView) { v.Witnesses = []witnessView{{Name: "w", Problem: "has cosigned size 9"}} }, []string{"publishing-held"}},
		{"short-lived certificate", func(v *statusView) {
			v.CertIssued, v.CertExpires = cmdenv.Instant(now.Add(-2*time.Minute)), cmdenv.Instant(now.Add(4*time.Minute))
		}, nil},
		{"CA", func(v *statusView) { v.CAExpires = cmdenv.Instant(now.Add(100 * 24 * time.Hour)) }, []string{"certificate-expires"}},
		{"api_tls", func(v *statusView) { v.APICertExpires = cmdenv.Instant(now.Add(-time.Hour)) }, []string{"certificate-expires"}},
		{"certificate", func(v *statusView) { v.CertExpires = cmdenv.Instant(now.Add(time.Hour)) }, []string{"certificate-expires"}},
		{"unproven", func(v *statusView) { v.Unproven = true }, []string{"state-unproven"}},
	} {
		v := statusView{
			Leader: "a", Tolerates: 1, TimeQuality: "GOOD", Epoch: 7, PublishedEpoch: 7, CertExpires: cmdenv.Instant(now.Add(30 * 24 * time.Hour)),
			TimeStatus: &timeStatusView{Clocks: []clockStateView{{Node: "a", State: "agrees"}, {Node: "b", State: "agrees"}, {Node: "c", State: "agrees"}}},
		}
		for _, n := range []string{"a", "b", "c"} {
			v.Members = append(v.Members, memberView{Node: n, Voter: true, Leader: n == "a", Known: true, Healthy: true})
		}
		tc.edit(&v)
		var got []string
		for _, p := range findProblems(&v, now) {
			m := page.FindStringSubmatch(p)
			if m == nil {
				t.Fatalf("%s: %q names no page", tc.name, p)
			}
			if _, err := os.Stat(filepath.Join("../../../docs/runbooks", m[1]+".md")); err != nil {
				t.Errorf("%s: %v", tc.name, err)
			}
			got = append(got, m[1])
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
	if s := (problems{}).String(); !strings.HasPrefix(s, "none") {
		t.Errorf("got %q of no problems", s)
	}
	for n, want := range map[size]string{0: "0 B", 1023: "1023 B", 1024: "1.0 KiB", 31853572096: "29.7 GiB", 1 << 63: "8.0 EiB"} {
		if got := n.String(); got != want {
			t.Errorf("%d bytes: got %s, want %s", uint64(n), got, want)
		}
	}
}
