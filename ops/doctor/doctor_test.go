package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/level"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

var now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

func in(d time.Duration) int64 { return now.Add(d).UnixNano() }

// healthy returns three nodes, a, b and c. Node a leads.
func healthy() (nodes []Node) {
	var members []*cretov1.Member
	var clocks []*cretov1.ClockState
	for _, id := range []string{"a", "b", "c"} {
		members = append(members, &cretov1.Member{NodeId: id, Voter: true, Leader: id == "a", Known: true, Healthy: true})
		clocks = append(clocks, &cretov1.ClockState{NodeId: id, State: "agrees", Leap: "smear"})
	}
	for _, m := range members {
		nodes = append(nodes, Node{ID: m.NodeId, Addr: m.NodeId + ":7401", Status: &cretov1.StatusResponse{
			NodeId: m.NodeId, LeaderId: "a", Members: members, FailureTolerance: 1, Version: "v1", ActiveLevel: level.Supported, SupportedLevel: level.Supported,
			SystemTimeNs: in(0), Time: &cretov1.TimeStatus{Clocks: clocks, OwnMaxErrorNs: int64(100 * time.Millisecond)},
			DiskFreeBytes: 50 << 30, DiskReserveBytes: 8 << 30,
			CertificateIssuedNs: in(-14 * day), CertificateExpiresNs: in(16 * day), CaExpiresNs: in(900 * day), HasCa: true,
			Backup: &cretov1.BackupStatus{EveryNs: int64(day), LastNs: in(-day), Keyring: true},
		}})
	}
	return nodes
}

// problems returns "level check node" for each finding that is not OK, and requires a fix for it.
func problems(t *testing.T, r *Report) (out []string) {
	t.Helper()
	for _, f := range r.Findings {
		if f.Level == OK {
			continue
		}
		out = append(out, strings.TrimSpace(fmt.Sprint(f.Level, " ", f.Check, " ", f.Node)))
		if !strings.Contains(f.Fix, "`") {
			t.Errorf("%+v names no command or setting", f)
		}
		if _, err := os.Stat("../../docs/runbooks/" + f.Runbook + ".md"); f.Runbook != "" && err != nil {
			t.Error(err)
		}
	}
	return out
}

func TestCheckCluster(t *testing.T) {
	lane.Reads(t, "docs/runbooks")
	type nodes = []Node
	all := func(edit func(*cretov1.StatusResponse)) func(nodes) {
		return func(ns nodes) {
			for _, n := range ns {
				edit(n.Status)
			}
		}
	}
	unreachable := errors.New("connection refused")
	for _, tt := range []struct {
		name string
		edit func(nodes)
		want string
	}{
		{"healthy", func(nodes) {}, ""},
		{"no leader", all(func(s *cretov1.StatusResponse) { s.LeaderId = "" }), "failure quorum"},
		{"no ledger yet", all(func(s *cretov1.StatusResponse) { s.ActiveLevel = 0 }), "failure quorum"},
		{"no certified time yet", all(func(s *cretov1.StatusResponse) { s.TimeQuality = "CARRIED" }), "failure clock"},
		{"cut off", func(n nodes) { n[1].Status.LeaderId = "" }, "failure node b"},
		{"down", func(n nodes) {
			n[0].Status.FailureTolerance, n[0].Status.Members[2].Healthy = 0, false
			n[2].Status, n[2].Err = nil, unreachable
		}, "warning quorum, failure node c"},
		{"unreachable from here only", func(n nodes) { n[2].Status, n[2].Err = nil, unreachable }, "warning node c"},
		{"refused", func(n nodes) {
			for i := range n {
				n[i].Status, n[i].Err = nil, status.Error(codes.PermissionDenied, "denied")
			}
		}, "failure access"},
		{"lagging", func(n nodes) { n[0].Status.Members[1].Healthy = false }, "warning node b"},
		{"drained", func(n nodes) { n[1].Status.Draining = true }, "warning node b"},
		{"other ledger", func(n nodes) { n[2].Status.LedgerId = []byte{1} }, "failure node c"},
		{"mail", all(func(s *cretov1.StatusResponse) { s.Alerts = &cretov1.AlertStatus{Recipients: 1} }), ""},
		{"mail for nobody", all(func(s *cretov1.StatusResponse) { s.Alerts = new(cretov1.AlertStatus) }), "warning alerts"},
		{"failed mail", func(n nodes) { n[1].Status.Alerts = &cretov1.AlertStatus{Recipients: 1, Error: "refused"} }, "warning alerts b"},
		{"missing old key", func(n nodes) {
			n[1].Status.KeyEncryption = &cretov1.KeyEncryptionStatus{Counted: true, Missing: map[string]uint64{"old": 3}}
		}, "warning kek b"},
		{"missing current key", func(n nodes) {
			n[1].Status.KeyEncryption = &cretov1.KeyEncryptionStatus{Counted: true, Missing: map[string]uint64{"new": 3}, MissingCurrent: "new"}
		}, "failure kek b"},
		{"version skew", func(n nodes) { n[1].Status.Version = "v2" }, "warning version"},
		{"not finalized", all(func(s *cretov1.StatusResponse) { s.SupportedLevel++ }), "warning version"},
		{"outvoted clock", func(n nodes) { n[0].Status.Time.Clocks[1].State = "outvoted" }, "failure clock b"},
		{"replaced key, seen by the leader", func(n nodes) { n[0].Status.Time.Clocks[1].State = "wrong_key" }, "failure key b"},
		{"replaced key, seen by the node", func(n nodes) {
			n[1].Status.Time.Clocks = []*cretov1.ClockState{{NodeId: "b", State: "wrong_key"}}
		}, "failure key b"},
		{"unsynchronized clock", func(n nodes) { n[1].Status.Time.OwnMaxErrorNs = int64(16 * time.Second) }, "warning clock b"},
		{"clock offset", func(n nodes) { n[2].ClockOffset = -time.Minute }, "warning clock c"},
		{"mixed leap modes", func(n nodes) { n[0].Status.Time.Clocks[1].Leap = "step" }, "failure clock"},
		{"disk filling", func(n nodes) { n[0].Status.DiskFreeBytes = 15 << 30 }, "warning disk a"},
		{"disk full", func(n nodes) { n[0].Status.DiskFreeBytes = 0 }, "failure disk a"},
		{"renewal overdue", func(n nodes) { n[1].Status.CertificateExpiresNs = in(3 * day) }, "warning certificate b"},
		{"certificate about to expire", func(n nodes) { n[1].Status.CertificateExpiresNs = in(time.Hour) }, "failure certificate b"},
		{"short-lived certificate", func(n nodes) {
			n[1].Status.CertificateIssuedNs, n[1].Status.CertificateExpiresNs = in(-time.Minute), in(4*time.Minute)
		}, ""},
		{"nothing renews", all(func(s *cretov1.StatusResponse) { s.HasCa = false }), "warning renewal"},
		{"Workload API", all(func(s *cretov1.StatusResponse) { s.HasCa, s.CaExpiresNs = false, 0 }), ""},
		{"CA expiring", all(func(s *cretov1.StatusResponse) { s.CaExpiresNs = in(100 * day) }), "warning ca"},
		{"API certificate expired", func(n nodes) { n[0].Status.ApiCertificateExpiresNs = in(-time.Second) }, "failure api_tls a"},
		{"no schedule", all(func(s *cretov1.StatusResponse) { s.Backup = nil }), "warning backup"},
		{"schedule on one node", func(n nodes) { n[0].Status.Backup, n[1].Status.Backup = nil, nil }, ""},
		{"first backup running", func(n nodes) { n[0].Status.Backup.LastNs = 0 }, "warning backup a"},
		{"one failed backup", func(n nodes) { n[0].Status.Backup.Error = "full" }, "warning backup a"},
		{"backups never worked", func(n nodes) { n[0].Status.Backup.Error, n[0].Status.Backup.LastNs = "full", 0 }, "failure backup a"},
		{"old backup", func(n nodes) { n[0].Status.Backup.LastNs = in(-37 * time.Hour) }, "failure backup a"},
		{"no keyring", func(n nodes) { n[0].Status.Backup.Keyring = false }, "failure keyring a"},
		{"overdue keyring", func(n nodes) { n[0].Status.Backup.OverdueKeyrings = 1 }, "failure keyring a"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, cluster := &Report{Now: now}, healthy()
			tt.edit(cluster)
			r.CheckCluster(cluster, nil)
			if got := strings.Join(problems(t, r), ", "); got != tt.want {
				t.Errorf("got %q, want %q: %+v", got, tt.want, r.Findings)
			}
		})
	}
}

func TestClusterFromSetupSaysThatItMailsNobody(t *testing.T) {
	nodes := healthy()
	nodes[0].FromSetup = true
	r := &Report{Now: now}
	r.checkAlerts(nodes)
	if len(r.Findings) != 1 || r.Findings[0].Level != OK || !strings.Contains(r.Findings[0].Message, "no node mails") {
		t.Errorf("got %+v, want one finding that says so and changes no exit code", r.Findings)
	}
}

func TestFullDisksExplainUncertifiedTime(t *testing.T) {
	for _, quality := range []string{"STALE", "CARRIED"} {
		r, cluster := &Report{Now: now}, healthy()
		cluster[0].Status.TimeQuality, cluster[0].Status.Members[0].Impairment = quality, "disk_full"
		r.CheckCluster(cluster, nil)
		named := slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Check == "clock" && f.Runbook == "disk-full" && f.Fix == fixDisk })
		if got := problems(t, r); !named || !slices.Equal(got, []string{"failure clock"}) {
			t.Errorf("%s: got %+v, want one clock failure that names the disks", quality, r.Findings)
		}
	}
}

func TestSurvey(t *testing.T) {
	members := []*cretov1.Member{{NodeId: "a", GrpcAddr: "a:1"}, {NodeId: "b", GrpcAddr: "b:1"}, {NodeId: "c"}}
	ask := func(_ context.Context, addr string, _ ...grpc.CallOption) (*cretov1.StatusResponse, error) {
		id := map[string]string{"a:1": "a", "balancer:1": "a", "b:1": "b"}[addr]
		return &cretov1.StatusResponse{NodeId: id, Members: members, SystemTimeNs: time.Now().Add(-time.Hour).UnixNano()}, nil
	}
	var got []string
	for _, n := range Survey(t.Context(), []string{"a:1", "balancer:1"}, time.Minute, ask) {
		got = append(got, fmt.Sprintf("%s %s %v %v", n.ID, n.Addr, n.ClockOffset.Round(time.Hour), n.Err))
	}
	want := []string{"c  0s no responding node knows its gRPC address", "a a:1 -1h0m0s <nil>", "b b:1 -1h0m0s <nil>"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOneMissedCheckIsNoFinding(t *testing.T) {
	silent := func(st *cretov1.StatusResponse) { st.Time.Clocks[2].State = "silent" }
	lagging := func(st *cretov1.StatusResponse) { st.Members[2].Healthy = false }
	for name, c := range map[string]struct {
		fault        func(*cretov1.StatusResponse)
		lasts, takes time.Duration
		want         []string
	}{
		"healthy":     {fault: silent},
		"late clock":  {fault: silent, lasts: 2 * time.Second, takes: 2 * time.Second},
		"late log":    {fault: lagging, lasts: 2 * time.Second, takes: 2 * time.Second},
		"election":    {fault: func(st *cretov1.StatusResponse) { st.LeaderId = "" }, lasts: 2 * time.Second, takes: 2 * time.Second},
		"closed port": {fault: silent, lasts: time.Hour, takes: recheckLimit, want: []string{"warning clock c"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			ask := func(_ context.Context, addr string, _ ...grpc.CallOption) (*cretov1.StatusResponse, error) {
				st := healthy()[addr[0]-'a'].Status
				st.SystemTimeNs = time.Now().UnixNano()
				if time.Since(start) < c.lasts {
					c.fault(st)
				}
				return st, nil
			}
			r := &Report{Now: now}
			r.CheckCluster(SurveySettled(t.Context(), []string{"a:7401", "b:7401", "c:7401"}, time.Minute, ask), nil)
			if got := problems(t, r); !slices.Equal(got, c.want) || time.Since(start) != c.takes {
				t.Errorf("%s: got %q after %s, want %q after %s", name, got, time.Since(start), c.want, c.takes)
			}
		})
	}
}

// Node c hangs, and the leader notices that while the survey waits for it.
func TestHungNodeIsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ask := func(ctx context.Context, addr string, _ ...grpc.CallOption) (*cretov1.StatusResponse, error) {
			if addr == "c" { // without a port, so that nothing is dialed
				<-ctx.Done()
				return nil, ctx.Err()
			}
			st := healthy()[addr[0]-'a'].Status
			st.SystemTimeNs = time.Now().UnixNano()
			st.Members[2].GrpcAddr = "c"
			st.Members[2].Healthy = time.Since(start) < time.Second
			return st, nil
		}
		r := &Report{Now: now}
		r.CheckCluster(SurveySettled(t.Context(), []string{"a", "b"}, time.Minute, ask), nil)
		if got, want := problems(t, r), []string{"failure node c"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
