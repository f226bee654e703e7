package server

import (
	"bytes"
	"crypto/rand"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/gap"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

const pushCommand = "=git push --force\n\"origin\"; -main \u202e"

// enforceShell sends shell commands to bob, and returns a team.
func (e *evidenceTest) enforceShell() nhi.ID {
	chain := kind.Chain{
		Name: "one", Steps: []kind.Step{{Eligible: []nhi.ID{e.bob.id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
		MinAssurance: kind.AssuranceSession, BreakGlass: []nhi.ID{e.dee.id},
	}
	e.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: must(kind.EncodeChains([]kind.Chain{chain})),
		Soft: `@id("push") @oversight("one") forbid (principal, action == Action::"tool.Bash", resource) when { context.command like "*push*" };
@id("rule-one") @oversight("one") forbid (principal, action == Action::"one", resource);`,
	})
	team := nhi.ID{0: 7}
	e.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"})
	e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: team, Supervision: "enforce", Groups: []string{"finance"}})
	return team
}

func (e *evidenceTest) shell(command string) uint64 {
	from := origin.Origin{Client: "claude-code", Directory: "/src", Repository: "example.test/shop", Branch: "main"}
	r := must(e.agent.RequestApproval(e.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: e.Tenant[:], IdempotencyKey: rand.Text(), ExecutionId: rand.Text(), Memory: from.References(),
		Action: &cretov1.ApprovalAction{Operation: "tool.Bash", Parameters: string(must(json.Marshal(map[string]string{"command": command}))), Erasable: true},
	}))
	return r.GetDetail().GetApproval().GetRequestId()
}

func (e *evidenceTest) approvedPush() uint64 {
	id := e.shell(pushCommand)
	e.decide(e.bob, kind.AssuranceSession, kind.Approve, id)
	e.report(id, e.claim(id), "executed")
	return id
}

// controlRecord is a written directory.
type controlRecord struct {
	*controls.Summary
	t   testing.TB
	dir string
}

func (e *evidenceTest) controlRecord(r controls.Request) controlRecord {
	e.t.Helper()
	r.Tenant = e.Tenant
	dir := filepath.Join(e.t.TempDir(), "record")
	s, err := controls.Write(e.t.Context(), e.auditor, r, e.trust(e.admin), dir)
	e.check(err)
	return controlRecord{s, e.t, dir}
}

// keepRecord saves a record with -update, for the tests of the three verifiers.
func (e *evidenceTest) keepRecord(r controlRecord, name string) {
	if *update {
		golden := "../evidence/testdata/" + name
		e.check(errors.Join(os.RemoveAll(golden), os.CopyFS(golden, os.DirFS(r.dir))))
		trust := must(cretov1.NewLedgerServiceClient(e.admin).GetTrust(e.t.Context(), &cretov1.GetTrustRequest{}))
		e.check(os.WriteFile(golden+"-trust.txt", []byte(trust.GetTrust()), 0o644))
	}
}

func (r controlRecord) read(name string) []byte { return must(os.ReadFile(filepath.Join(r.dir, name))) }

// want compares some columns of a CSV file, with each row's cells joined by "|".
func (r controlRecord) want(file, columns string, want ...string) {
	r.t.Helper()
	rows := must(csv.NewReader(bytes.NewReader(bytes.TrimPrefix(r.read(file), []byte("\ufeff")))).ReadAll())
	var got []string
	for _, row := range rows[1:] {
		var cells []string
		for _, column := range strings.Fields(columns) {
			cells = append(cells, row[slices.Index(rows[0], column)])
		}
		got = append(got, strings.Join(cells, "|"))
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("%s: got\n%s\nwant\n%s", file, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestControlRecord(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	team := e.enforceShell()
	e.enroll(e.dee)
	e.approvedPush()
	earlier := e.shell("git push earlier")
	from := e.Clock.Now().UnixNano()

	e.decide(e.bob, kind.AssuranceSession, kind.Approve, earlier)
	e.approvedPush()
	e.shell("ls")
	late := e.open("one")
	e.decide(e.bob, kind.AssuranceSession, kind.Deny, e.shell("git push denied"))
	urgent := e.shell("git push now")
	beforeBreakGlass := e.Clock.Now().UnixNano()
	e.decide(e.dee, kind.AssurancePasskey, kind.BreakGlass, urgent)
	e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: team, Supervision: "record", Groups: []string{"finance"}})
	e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: team, Supervision: "enforce", Groups: []string{"finance"}, People: []nhi.ID{e.dee.id}})
	e.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: e.cy.id, Roles: []roles.Role{roles.TenantAdmin}})
	token := e.newToken(registry.TokenCreateBody{Agent: e.bot.id, Link: e.link, Account: e.Tenant, Actions: []string{"approval.*"}})
	must(cretov1.NewSupervisionServiceClient(e.dial(0, token, false)).ReportSupervisionGap(t.Context(),
		&cretov1.ReportSupervisionGapRequest{Tenant: e.Tenant[:], Type: gap.HookMissing, Client: "claude"}))
	to := e.Clock.Now().UnixNano()
	e.decide(e.bob, kind.AssuranceSession, kind.Approve, late)
	e.approvedPush()

	r := e.controlRecord(controls.Request{From: from, To: to})
	r.want(controls.ApprovalsFile, "person agent arguments repository rules decision decided_by method outcome",
		`ada|bot|'=git push --force\n"origin";' -main \u202e|example.test/shop|push|approved|bob|session|executed`,
		`ada|bot|{"amount":500}||rule-one|approved|bob|session|approved`,
		`ada|bot|git push denied|example.test/shop|push|denied|bob|session|denied`,
		`ada|bot|git push now|example.test/shop|push|break-glass|dee|passkey|approved`)
	r.want(controls.PeriodsFile, "supervision approvers approval_rules",
		"||push, rule-one", "enforce|group finance|", "record|group finance|", "enforce|group finance, dee|")
	r.want(controls.ChangesFile, "author weakens",
		"the authority's key|lowered supervision", "the authority's key|widened the approvers", "the authority's key|added an admin")
	r.want(controls.GapsFile, "type agent", "break-glass|bot", "hook_missing|bot")
	if page := string(r.read(controls.ReportFile)); r.Unenforced.Count != 1 || !strings.Contains(page, `<b class="flag">record</b>`) {
		t.Errorf("got %d times without enforcement, want the one with the supervision record in:\n%s", r.Unenforced.Count, page)
	}
	if !r.Complete || bytes.Contains(r.read(controls.RecordFile), []byte("git push earlier")) {
		t.Errorf("got %v, want a complete record without the earlier request", r.Warnings)
	}
	r.want(controls.EscapesFile, "request")
	for range 100 {
		e.shell("ls")
	}
	again := e.controlRecord(controls.Request{From: from, To: to})
	if grown := len(again.read(controls.RecordFile)) - len(r.read(controls.RecordFile)); grown > 500 || again.Statement != r.Statement {
		t.Errorf("got %d more bytes and statement %d after routine calls, want the same record and statement %d", grown, again.Statement, r.Statement)
	}
	bare := e.controlRecord(controls.Request{From: from, To: to, WithoutNames: true, WithoutArguments: true})
	if file := bare.read(controls.RecordFile); bare.WithoutArguments != 4 || bytes.Contains(file, []byte("git push")) || bytes.Contains(file, []byte("\x63bob")) {
		t.Errorf("got %d requests without arguments, want 4 and neither a command nor a name in the file", bare.WithoutArguments)
	}
	afterRequest := e.controlRecord(controls.Request{From: beforeBreakGlass, To: to})
	afterRequest.want(controls.ApprovalsFile, "request")
	afterRequest.want(controls.GapsFile, "type", "break-glass", "hook_missing")
	for _, role := range []roles.Role{roles.Billing, roles.Security} {
		if err := controls.Download(t.Context(), e.withRole(role), controls.Request{Tenant: e.Tenant}, must(os.Create(filepath.Join(t.TempDir(), "record")))); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want PermissionDenied", role, err)
		}
	}
}

func TestControlRecordAfterEvictionErasureAndRetention(t *testing.T) {
	lane.Volume(t)
	a := newAgingTest(t)
	a.enforceShell()
	a.shell("terraform destroy")
	id := a.approvedPush()
	last := a.detail(id).GetReportIndex()
	a.byAuthority(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: a.ada.id})
	a.Clock.Advance(31 * testDay)
	a.await("the eviction", func(st ledger.ArchiveStatus) bool { return st.EvictedTo > last })
	eventually(t, "the erasure", func() bool { return a.detail(id).GetArgumentsErased() })
	const columns = "person arguments_state decided_by outcome"
	r := a.controlRecord(controls.Request{})
	r.want(controls.ApprovalsFile, columns, a.ada.id.String()+"|erased or withheld|bob|executed")
	r.want(controls.EscapesFile, "arguments_state rules effects", "erased or withheld|infrastructure-and-data|destructive-verb, infrastructure-destroy")
	if !r.Complete || a.reads.Load() != 0 {
		t.Errorf("got %v and %d downloads, want a complete record without the archive", r.Warnings, a.reads.Load())
	}

	a.restore(t)
	r = a.controlRecord(controls.Request{})
	if r.want(controls.GapsFile, "type", "restore"); r.Complete {
		t.Error("the record is complete despite the restore")
	}

	a.byAuthority(kind.Stop, level3Body{&kind.StopBody{Resume: true}}) // pruning waits for the review
	a.byAuthority(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainApprovals, Days: 365}}})
	a.Clock.Advance(340 * testDay)
	eventually(t, "the pruning", func() bool {
		_, err := cretov1.NewEventServiceClient(a.admin).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: a.Tenant[:], Index: id, WithoutSignature: true})
		return status.Code(err) == codes.OutOfRange
	})
	r = a.controlRecord(controls.Request{})
	if r.want(controls.ApprovalsFile, columns, a.ada.id.String()+"|removed by retention|bob|executed"); len(r.Warnings) != 2 {
		t.Errorf("got %q, want warnings about the restore and retention", r.Warnings)
	}
	r.want(controls.EscapesFile, "arguments_state rules", "removed by retention|infrastructure-and-data")
}

func TestControlRecordOfAnUpgradedCluster(t *testing.T) {
	lane.Integration(t)
	old := &oldRelease{level.V6}
	e := newEvidenceTestWith(t, old.config())
	team := e.enforceShell()
	for i := range 300 { // more than one statement adds
		e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: team, Supervision: "enforce", Groups: []string{fmt.Sprint("group", i)}})
	}
	e.approvedPush()
	from := e.Clock.Now().UnixNano()
	old.upgradeAndFinalize(e.cluster)
	e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: team, Supervision: "off", Groups: []string{"group299"}})

	r := e.controlRecord(controls.Request{From: from})
	r.want(controls.PeriodsFile, "supervision approvers", "|", "enforce|group group299", "off|group group299")
	r.want(controls.ChangesFile, "weakens", control.LoweredSupervision)
	if r.want(controls.GapsFile, "type", "not counted", "not counted"); r.Complete {
		t.Error("the record is complete for a time before level 7")
	}
}

// BenchmarkControlRecord compares the record of 100 approvals among 1,000 and 10,000 routine calls.
func BenchmarkControlRecord(b *testing.B) {
	measure := func(routine int) (size int, took time.Duration) {
		e := newEvidenceTestWith(b, DevConfig{Nodes: 1})
		defer e.Close()
		e.enforceShell()
		for range 100 {
			e.approvedPush()
			for range routine / 100 {
				e.shell("ls")
			}
		}
		size = len(e.controlRecord(controls.Request{}).read(controls.RecordFile)) // also waits for the statement's proof
		var times []time.Duration
		for range 9 {
			start := time.Now()
			e.controlRecord(controls.Request{})
			times = append(times, time.Since(start))
		}
		slices.Sort(times)
		return size, times[len(times)/2]
	}
	for b.Loop() {
		smallSize, smallTime := measure(1000)
		size, took := measure(10_000)
		b.ReportMetric(float64(size)/1000, "KB")
		b.ReportMetric(float64(took.Milliseconds()), "ms")
		b.ReportMetric(float64(size)/float64(smallSize), "size-ratio")
		b.ReportMetric(float64(took)/float64(smallTime), "time-ratio")
	}
}
