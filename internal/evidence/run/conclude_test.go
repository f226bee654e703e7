package run

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/evidence/container"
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
