//go:build linux

package company

import (
	"strings"
	"testing"
)

// resolvesFailedJob: a job fails after it may have spent money. Its reservation stays held, its retry
// does not run, and the operator of the pod settles it as the warning says.
func (s *services) resolvesFailedJob(t *testing.T) {
	const spending = "budget = client.budgets()[0]\nprint(budget.used, budget.reserved)\n"
	const job = `
import logging, sys
logging.basicConfig(stream=sys.stdout)
def job():
    with client.reserve_budget("4", idempotency_key="scan-7"):
        print("started")
        client.record({"gpu_seconds": 3600})
attempt(job)
attempt(job)
`
	before := strings.Fields(s.run(t, s.pod, spending))
	printed := s.run(t, s.pod, job)
	wantText(t, printed, "stays held", `write "3600 s" or "3.600 s"`, "ConflictError")
	if n := strings.Count(printed, "started"); n != 1 {
		t.Errorf("the job started %d times, want once:\n%s", n, printed)
	}
	change := func(used, held string) {
		t.Helper()
		program := "from decimal import Decimal as D\nb = client.budgets()[0]\n" +
			"print(f'{b.used - D(\"" + before[0] + "\"):.2f} {b.reserved - D(\"" + before[1] + "\"):.2f}')"
		if got, want := s.run(t, s.pod, program), used+" "+held+"\n"; got != want {
			t.Errorf("change of the spent and the held amount: got %q, want %q", got, want)
		}
	}
	change("0.00", "4.00")

	lease := strings.Fields(find(t, printed, `creto quota close \d+`))[3]
	wantText(t, s.pod.creto(t, "quota", "close", lease, "0.01USD"), "3.99 USD")
	change("0.01", "0.00")
}
