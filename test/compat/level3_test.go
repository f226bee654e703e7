package compat

import (
	"regexp"
	"strings"
	"time"
)

// continueOversight reports a claimed action, uses up a standing grant and clears a kill switch.
// After a restore, the grant no longer votes.
func (u *user) continueOversight(restored bool) {
	u.expect("approval report $APPROVED --result executed $AS_AGENT --token $CLAIM_TOKEN", "state", "executed")
	u.expect("verify --trust current-trust.txt "+u.run("approval evidence $APPROVED -q"), "outcome", "executed")
	states := []string{"approved", "pending"} // the release used the first of two
	if restored {
		states = []string{"pending"}
	}
	for _, want := range states {
		id := u.run(`approval request pay rent:2 --params {"amount":150} -q $AS_AGENT`)
		u.expect("approval show "+id, "state", want)
	}
	const request = `approval request pay invoice:11 --params {"amount":150} --agent stopped`
	if out, err := u.connected(request).CombinedOutput(); err == nil || !strings.Contains(string(out), "kill switch") {
		u.t.Errorf("creto %s: got %v, want a refusal by the kill switch:\n%s", request, err, out)
	}
	u.run("kill-switch clear stopped")
	u.expect("approval show "+u.run(request+" -q"), "state", "pending")
}

// continueSandboxes exports the sandbox that has ended, and extends the one that is running.
func (u *user) continueSandboxes() {
	u.run("sandbox evidence $ENDED_SANDBOX --out ended.creto-sandbox")
	u.expect("verify ended.creto-sandbox --trust current-trust.txt", "end", "killed")
	u.run("sandbox extend $RUNNING_SANDBOX 20h --agent peer")
	if out := u.run("sandbox show $RUNNING_SANDBOX -o json"); !strings.Contains(out, `"expires": "2024-03-03T07:`) {
		u.t.Errorf("extended sandbox: want it to expire 20 hours after the release stopped, got:\n%s", out)
	}
}

// closeMarch checks the timers that passDeadlines has fired, and invoices the month that the
// release began.
func (u *user) closeMarch() {
	u.await("sandbox show $RUNNING_SANDBOX", "state", "expired")
	u.run("sandbox evidence $RUNNING_SANDBOX --out lost.creto-sandbox")
	u.expect("verify lost.creto-sandbox --trust current-trust.txt", "end", "unreported")

	u.run("invoice download US-000001 --out downloaded")
	if got, want := readText(u.t, u.files, "downloaded/US-000001.json"), readText(u.t, u.files, "evidence/US-000001.json"); got != want {
		u.t.Errorf("stored invoice: got %s, want %s", got, want)
	}
	u.run("invoice verify downloaded/US-000001.json")
	u.Clock.Advance(30 * 24 * time.Hour)
	issued := u.run("invoice run --period 2024-03 --customer Globex --book list --series US --issue --out march")
	file := regexp.MustCompile(`march/US-(000002|\w+-000001)\.json`).FindString(issued) // a restore starts a new series
	// The spooled and the new call cost 0.04 each, the resolved one 0.07, and three messages 0.03.
	u.expect("invoice verify "+file, "total", "0.18")
	// February adds a call at 0.04, a message at 0.01 and a sandbox at 0.000255028.
	u.expect("budget get bot", "spent", "0.230255028")
	u.expect("budget get bot", "held", "0.00")
}
