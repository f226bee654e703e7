package run

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/sandbox/kind"
)

func TestRestoredRunIsNotCalledComplete(t *testing.T) {
	for _, restored := range []bool{false, true} {
		v := &verifier{
			report: container.NewReport(Kind), sandbox: new(verify.Report), record: newRecord(nil), end: kind.RunEndBody{Restored: restored},
		}
		if err := container.Run(v.report, []container.Step{{Name: "counts", Check: v.checkCounts}}); err != nil {
			t.Fatal(err)
		}
		v.conclude()
		complete := strings.Contains(strings.Join(v.report.Statement, " "), "is missing")
		if complete == restored || v.report.Steps[0].Skipped != restored {
			t.Errorf("restored %t: got %+v", restored, v.report)
		}
	}
}

func TestRestoredRunIsNotCalledWithinItsBudget(t *testing.T) {
	for _, restored := range []bool{false, true} {
		v := &verifier{
			report: container.NewReport(Kind), sandbox: new(verify.Report), record: newRecord(nil), end: kind.RunEndBody{Restored: restored}, budget: "5 USD",
		}
		if err := container.Run(v.report, []container.Step{{Name: "budget", Check: v.checkBudget}}); err != nil {
			t.Fatal(err)
		}
		v.conclude()
		v.concludeBudget()
		claims := strings.Join(append(v.summary.Budget.lines(), v.report.Statement...), " ")
		if strings.Contains(claims, " fit ") == restored || v.summary.Budget.ReservationsWithin == restored || v.report.Steps[0].Skipped != restored {
			t.Errorf("restored %t: got %s in %+v", restored, claims, v.report)
		}
	}
}
