package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestArchive(t *testing.T) {
	type settings = cretov1.ArchiveStatus
	status := func(lag time.Duration, err string) *settings {
		return &settings{Url: "s3://b", KeepLocalNs: int64(30 * day), LagNs: int64(lag), Error: err, CheckedNs: in(0)}
	}
	idle, unchecked, missing, unreadable := status(0, ""), status(0, ""), status(0, ""), status(0, "")
	unchecked.CheckedNs, missing.MissingObjects, missing.FirstMissing, unreadable.ReadError = 0, 2, "t/o", "denied"
	cold, lost, removed := status(0, ""), status(0, ""), &settings{HasOnlyCopy: true, ReadError: "no setting"}
	cold.ColdObjects, cold.FirstCold, lost.LostObjects = 3, "t/o", 4
	for _, c := range []struct {
		follower, leader *settings
		leaderDown       bool
		want             []string
	}{
		{},
		{follower: idle, leader: cold, want: []string{"failure: objects in s3://b that need a restore before a read: 3, including t/o"}},
		{follower: idle, leader: lost, want: []string{"warning: objects lost from s3://b, as an admin has accepted: 4"}},
		{follower: removed, leader: removed, want: []string{"failure: cannot read archived events", "failure: cannot read archived events"}},
		{follower: idle, leader: status(time.Hour, ""), want: []string{"ok: up to date: s3://b with keep_local 30d"}},
		{follower: idle, leader: unchecked, want: []string{"ok: not checked: the leader has not confirmed"}},
		{follower: idle, leader: missing, want: []string{"failure: objects missing from s3://b: 2, including t/o"}},
		{follower: unreadable, leader: idle, want: []string{"failure: cannot read archived events: denied"}},
		{follower: idle, leaderDown: true, want: []string{"ok: not checked"}},
		{follower: idle, leader: status(5*time.Hour, ""), want: []string{"warning: the oldest event that is not archived is 5 hours old"}},
		{follower: idle, leader: status(0, "access denied"), want: []string{"warning: the last attempt failed: access denied"}},
		{follower: idle, leader: status(2*day, "access denied"), want: []string{"failure: events have waited for 2 days: access denied"}},
		{follower: idle, want: []string{"warning: settings differ: no archive on n1; s3://b with keep_local 30d on n0"}},
		{follower: &settings{Url: "s3://c", KeepLocalNs: idle.GetKeepLocalNs()}, leader: idle, want: []string{"warning: settings differ"}},
		{
			follower: &settings{Url: "s3://b", KeepLocalNs: idle.GetKeepLocalNs(), KeepSignaturesNs: int64(2 * day)}, leader: idle,
			want: []string{"warning: settings differ: s3://b with keep_local 30d on n1; s3://b with keep_local 30d and keep_signatures 2d on n0"},
		},
		{follower: &settings{Url: "s3://b"}, leader: status(0, "timeout"), want: []string{"warning: settings differ", "warning: the last attempt failed"}},
	} {
		var nodes []Node
		for i, st := range []*settings{c.follower, c.leader} {
			if id := fmt.Sprint("n", i); i == 0 || !c.leaderDown {
				nodes = append(nodes, Node{ID: id, Addr: id, Status: &cretov1.StatusResponse{NodeId: id, LeaderId: "n1", Archive: st}})
			}
		}
		r := &Report{Now: now}
		r.CheckCluster(nodes, nil)
		var got []string
		for _, f := range r.Findings {
			if f.Check == "archive" {
				got = append(got, string(f.Level)+": "+f.Message)
			}
		}
		same := len(got) == len(c.want)
		for i := 0; same && i < len(got); i++ {
			same = strings.HasPrefix(got[i], c.want[i])
		}
		if !same {
			t.Errorf("follower %v, leader %v: got %q, want %q", c.follower, c.leader, got, c.want)
		}
	}
}
