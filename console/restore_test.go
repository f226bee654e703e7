package console

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	metering "github.com/creto-systems/creto/meter"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/restorereview"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestPagesExplainARestore(t *testing.T) {
	engine, err := roles.New()
	if err != nil {
		t.Fatal(err)
	}
	const cutoff = 1_800_000_000_000_000_000
	reopened := &oversight.Approval{ID: 7, State: kind.StatePending, Deadline: cutoff + 1, Restores: []ledger.Restore{{Cutoff: cutoff}}}
	later := &oversight.Approval{ID: 8, State: kind.StatePending, Deadline: cutoff + 1, AfterRestoreTo: cutoff}
	controls := &controlsPage{Approvals: true, GetControlsResponse: &cretov1.GetControlsResponse{
		KillSwitches: []*cretov1.KillSwitch{{}}, StandingGrants: []*cretov1.StandingGrant{{RestoredToNs: cutoff}},
	}}
	spend := reportPage{Query: url.Values{}, Report: &report.Spend{Reconciliation: &report.Reconciliation{
		ReconcileBody: &meter.ReconcileBody{OnlyProvider: 200},
		Gaps:          []modelcall.Gap{{Cause: "restore", From: time.Unix(0, cutoff), To: time.Unix(60, cutoff)}},
	}}}
	read := []restorereview.Listed{{ID: 5, Item: &restorereview.Item{Class: restorereview.Coverage, Text: "The restore read the archive"}}}
	review := func(index uint64, items []restorereview.Listed) *restorePage {
		last := ledger.Restore{Index: index, Cutoff: cutoff}
		return &restorePage{Restore: last, Pending: true, Coverage: coverageOf(items, last)}
	}
	const unchecked = "no later backups and no archive, so everything after 2027-01-15 08:00:00 UTC is unchecked"
	for _, c := range []struct {
		page, block string
		data        any
		want        string
	}{
		{"approval", "decision", &approvalPage{Approval: reopened, Detail: new(cretov1.ApprovalDetail)}, kind.RestoreNotice(cutoff)},
		{"queue", "content", &queuePage{Rows: []queueRow{{Approval: reopened}}}, kind.RestoreNotice(cutoff)},
		{"approval", "decision", &approvalPage{Approval: later, Detail: new(cretov1.ApprovalDetail)}, kind.RepeatNotice(cutoff)},
		{"queue", "content", &queuePage{Rows: []queueRow{{Approval: later}}}, kind.RepeatNotice(cutoff)},
		{"controls", "content", controls, "it no longer votes"},
		{"controls", "content", controls, "By a restore"},
		{"restore", "content", review(4, nil), unchecked},
		{"restore", "content", review(4, read), "The restore read the archive"},
		{"restore", "content", review(9, read), unchecked}, // only an earlier restore has read anything
		{"spend", "content", spend, "A restore lost the calls from <time"},
	} {
		var html strings.Builder
		if err := parsedPage(t, c.page).ExecuteTemplate(&html, c.block, page{Session: &session{engine: engine}, Data: c.data}); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(html.String(), c.want) {
			t.Errorf("%s lacks %q:\n%s", c.page, c.want, &html)
		}
	}
}

func TestReservationsAreShownInTheirUnit(t *testing.T) {
	f := ledgertest.NewWith(t, ledgertest.Options{Level: ledger.SupportedLevel, Kinds: metering.New().Kinds()})
	f.WithView(f.Tenant, func(v ledger.View) {
		for name, want := range map[string]string{"cost_usd": "20.00 USD", "pages": "20,000,000,000 pages"} {
			if got := heldAmount(v, &metering.Lease{State: metering.LeaseOpen, Meter: name, Granted: 20e9}); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}
