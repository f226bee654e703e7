package server

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/creto-systems/creto/evidence/activity"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/origin"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	processes "github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
)

const testDay = 24 * time.Hour

type countedArchive struct {
	ledger.Archive
	reads *atomic.Int64
	down  *atomic.Bool
}

func (a countedArchive) Read(name string) ([]byte, error) {
	if a.down.Load() {
		return nil, errors.New("the bucket is down")
	}
	a.reads.Add(1)
	return a.Archive.Read(name)
}

// agingTest is a cluster with keep_local: 30d whose arguments expire after 90 days.
type agingTest struct {
	*evidenceTest
	cfg   DevConfig
	reads atomic.Int64
	down  atomic.Bool
}

func newAgingTest(t *testing.T) *agingTest {
	a := new(agingTest)
	a.cfg = DevConfig{Dir: t.TempDir(), Nodes: 1, Archive: "file://" + t.TempDir(), KeepLocal: 30 * testDay, edit: func(_ int, _ *datadir.Config, o *Options) {
		o.editLedger = func(c *ledger.Config) { c.Archive = countedArchive{c.Archive, &a.reads, &a.down} }
	}}
	a.evidenceTest = newEvidenceTestWith(t, a.cfg)
	a.byAuthority(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainArguments, Days: 90}}})
	return a
}

func (a *agingTest) toolCall(key string, from origin.Origin) *cretov1.RequestApprovalRequest {
	return &cretov1.RequestApprovalRequest{
		Tenant: a.Tenant[:], IdempotencyKey: key, ExecutionId: rand.Text(), CallId: key, Conversation: "chat", Memory: from.References(),
		Action: &cretov1.ApprovalAction{Operation: "tool.Bash", Parameters: `{"command":"make MARKER"}`, Erasable: true},
	}
}

func (a *agingTest) run(req *cretov1.RequestApprovalRequest) (id uint64, token string) {
	r := must(a.agent.RequestApproval(a.t.Context(), req))
	return r.GetDetail().GetApproval().GetRequestId(), r.GetClaim().GetFencingToken()
}

func (a *agingTest) await(what string, done func(ledger.ArchiveStatus) bool) {
	a.t.Helper()
	server := a.Servers()[0]
	eventually(a.t, what, func() bool {
		_, _ = server.archiver.Round(a.t.Context()) // the node's own rounds are seconds apart
		snap := must(server.ledger.Read())
		defer snap.Close()
		return done(must(snap.ArchiveStatus(must(snap.Tenant(a.Tenant)).Slot)))
	})
}

// wantLocalSearch checks that a search of some days finds a number of calls without the bucket.
func (a *agingTest) wantLocalSearch(days time.Duration, want int) {
	a.t.Helper()
	before := a.reads.Load()
	found, _ := a.search(a.ReadToken, activity.Search{From: a.Clock.Now().Add(-days * testDay).UnixNano()})
	if reads := a.reads.Load() - before; len(found.Calls) != want || reads != 0 {
		a.t.Errorf("search of %d days: got %d calls and %d downloads, want %d and none", days, len(found.Calls), reads, want)
	}
}

func (a *agingTest) wantVerified(bin string, id uint64, want string) {
	a.t.Helper()
	dir := a.t.TempDir()
	trust := must(cretov1.NewLedgerServiceClient(a.admin).GetTrust(a.t.Context(), &cretov1.GetTrustRequest{}))
	a.check(os.WriteFile(filepath.Join(dir, "trust.txt"), []byte(trust.GetTrust()), 0o600))
	a.check(os.WriteFile(filepath.Join(dir, "call.creto-approval"), a.fetch(id), 0o600))
	cmd := exec.CommandContext(a.t.Context(), bin, "verify", "--trust", "trust.txt", "call.creto-approval")
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		a.t.Errorf("request %d: got %v and no %q from creto verify:\n%s", id, err, want, out)
	}
}

func TestOldToolCallLeavesTheNodes(t *testing.T) {
	lane.E2E(t)
	bin := must(processes.Binary(t.TempDir()))
	a := newAgingTest(t)
	claude := origin.Origin{Client: "claude-code", Directory: "/src"}
	unreported, lateToken := a.run(a.toolCall("unreported", claude))
	refund, token := a.run(a.toolCall("refund", origin.Origin{}))
	a.report(refund, token, "executed")
	hooked, token := a.run(a.toolCall("hooked", claude))
	a.report(hooked, token, "executed")
	last := a.detail(hooked).GetReportIndex()

	a.Clock.Advance(3 * testDay)
	a.await("the signatures' eviction", func(st ledger.ArchiveStatus) bool { return st.SignaturesTo > last })
	a.wantLocalSearch(30, 3)
	rows := must((&timeline.Reader{Conn: a.auditor, Tenant: a.Tenant}).List(t.Context(), &cretov1.ListEventsRequest{Tenant: a.Tenant[:]}))
	must((&timeline.Reader{Conn: a.auditor, Tenant: a.Tenant}).Describe(t.Context(), rows.GetEvents()...))
	if n := a.reads.Load(); n != 0 {
		t.Errorf("got %d downloads before a proof was asked for, want none", n)
	}

	a.Clock.Advance(86 * testDay)
	a.await("the reports' eviction", func(st ledger.ArchiveStatus) bool { return st.EvictedTo > last })
	a.wantLocalSearch(90, 3)
	want := a.detail(hooked).GetApproval()

	a.Clock.Advance(11 * testDay)
	a.await("the calls' eviction", func(st ledger.ArchiveStatus) bool { return st.FinishedTo > last })
	a.wantLocalSearch(90, 0)
	if a.detail(refund); a.reads.Load() != 0 {
		t.Error("a call without a coding client has left the nodes")
	}
	a.agent = cretov1.NewApprovalServiceClient(a.dial(0, a.renewedToken(), false))
	a.run(a.toolCall("today", claude))
	a.down.Store(true)
	partial := activity.Search{Conn: a.admin, Tenant: a.Tenant[:], Limit: 10}
	if err := partial.Run(t.Context(), func(_, _ uint64) {}); len(partial.Calls) != 1 || !strings.Contains(fmt.Sprint(err), "older calls were not searched") {
		t.Errorf("without the archive: got %v and %v, want today's call and an error", partial.Calls, err)
	}
	a.down.Store(false)
	if diff := cmp.Diff(want, a.detail(hooked).GetApproval(), protocmp.Transform()); diff != "" || a.reads.Load() == 0 {
		t.Errorf("got %d downloads, want the same request from the archive (-before +after):\n%s", a.reads.Load(), diff)
	}
	if found, _ := a.search(a.ReadToken, activity.Search{Outcome: "executed"}); len(found.Calls) != 2 {
		t.Errorf("got %v, want both executed calls", found.Calls)
	}
	a.wantVerified(bin, hooked, "executed")
	a.wantVerified(bin, unreported, "unknown")

	_, err := a.agent.ReportApproval(t.Context(), &cretov1.ReportApprovalRequest{Tenant: a.Tenant[:], RequestId: unreported, FencingToken: lateToken, Result: "executed"})
	if err == nil || !strings.Contains(err.Error(), "NotFound") {
		t.Errorf("a late report: got %v, want NotFound", err)
	}
	if _, err := a.agent.RequestApproval(t.Context(), a.toolCall("refund", origin.Origin{})); err == nil || !strings.Contains(err.Error(), "may have run") {
		t.Errorf("a repeated refund: got %v, want it refused", err)
	}

	a.restore(t)
	a.wantVerified(bin, hooked, "executed")
}

// renewedToken returns a token under a new delegation, because the first ones have expired.
func (a *agingTest) renewedToken() string {
	link := a.delegate(a.admin, a.ada.id, a.ada.key, a.bot.id, a.bot.key)
	return a.newToken(registry.TokenCreateBody{Agent: a.bot.id, Link: link, Account: a.Tenant, Actions: []string{"approval.*"}})
}

// restore replaces the cluster with one from its backup.
func (a *agingTest) restore(t *testing.T) {
	dir := t.TempDir()
	saved := &savedCluster{dir: a.Dir, backup: filepath.Join(dir, "b.creto-backup"), keyring: filepath.Join(dir, "b.creto-keyring"), admin: a.adminKeyFile()}
	operator := a.dial(0, "", true)
	a.backupOf(operator, true, saved.keyring)
	a.backupOf(operator, false, saved.backup)
	a.check(a.Close())
	a.cfg.Dir, a.cfg.Clock = filepath.Join(dir, "new"), a.Clock
	prepare := saved.config(a.cfg.Dir)
	prepare.KEK = filepath.Join(saved.dir, "node1", datadir.KEKFile)
	a.cluster = saved.beginWith(t, a.cfg, must(offline.PrepareRestore(t.Context(), prepare)))
	a.admin, a.auditor = a.dial(0, a.ReadToken, false), a.withRole(roles.Auditor)
}
