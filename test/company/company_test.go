//go:build linux

package company

import (
	"cmp"
	"flag"
	"reflect"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// Many chapters need these two.
const (
	firstDay     = "an engineer's day" // signs in Ada, Ben and the outside auditor
	budgetRaised = "a budget request"  // signs in Eve, and makes Mia her manager
)

// chapters run in this order on one cluster. Each story is in its own file, chapter_*_test.go.
var chapters = []chapter{
	{name: firstDay, story: engineersDay},
	{name: "attachments", story: attachments, needs: []string{firstDay}},
	{name: "every team", story: everyTeam},
	{name: "a team of 150", story: largeTeam, needs: []string{firstDay}},
	{name: "a team from the console", story: consoleTeam, needs: []string{firstDay}},
	{name: budgetRaised, story: budgetRequest},
	{name: "a manager's view", story: managersView, needs: []string{firstDay, budgetRaised}},
	{name: "names in tables", story: namesInTables, needs: []string{firstDay, budgetRaised}},
	{name: "long lists", story: longLists},
	{name: "cost by repository", story: costByRepository, needs: []string{firstDay}},
	{name: "the limits of a token", story: tokenLimits, needs: []string{firstDay}},
	{name: "a change of team", story: changeOfTeam, needs: []string{firstDay, budgetRaised}},
	{name: "people change all day", story: peopleChange},
	{name: "a leaver", story: leaver},
	{name: "a return", story: personReturns, needs: []string{budgetRaised}},
	{name: "a host stops", story: hostStops, leaves: stoppedHost, needs: []string{firstDay}},
	{name: "the host returns", story: hostReturns},
	{name: "a stream breaks", story: streamBreaks, leaves: unresolvedCall, needs: []string{firstDay}},
	{name: "the call is resolved", story: callIsResolved, needs: []string{"a stream breaks"}},
	{name: "month end", story: monthEnd, needs: []string{firstDay, "every team"}},
	{name: "a price arrives late", story: priceArrivesLate, needs: []string{"month end"}},
	{name: "an investigation", story: investigation, needs: []string{firstDay}},
	{name: "a search for a command", story: searchForCommand, needs: []string{firstDay}},
	{name: "credentials in calls", story: credentialsInCalls},
	{name: "where it runs", story: whereItRuns, needs: []string{firstDay}},
	{name: "a person's own program", story: ownPrograms},
	{name: "a host is replaced", story: hostIsReplaced, needs: []string{firstDay}},
	{name: "a restore is tested", story: restoreIsTested},
	{name: "every host is lost", story: everyHostIsLost, needs: []string{firstDay, "a host is replaced"}},
	{name: "routine changes", story: routineChanges},
	{name: "two workstations", story: twoWorkstations},
	{name: "a bad week", story: badWeek},
	{name: "a drain is forgotten", story: drainIsForgotten},
	{name: "a team with seats", story: teamWithSeats},
	{name: "a self-hosted model", story: selfHostedModel, needs: []string{firstDay}},
	{name: "a provider's outage", story: providerOutage, needs: []string{firstDay, "a self-hosted model"}},
	{name: "a guarded fallback", story: guardedFallback, needs: []string{firstDay}},
	{name: "hosted search", story: hostedSearch, needs: []string{firstDay}},
	{name: "restrictions stay", story: restrictionsStay},
	{name: "a workload is renewed", story: workloadIsRenewed},
	{name: "two people", story: twoPeople, needs: []string{firstDay}},
	{name: "an admin's commands", story: adminCommands, needs: []string{budgetRaised}},
	{name: "large changes", story: largeChanges, needs: []string{"an admin's commands"}},
	{name: "a team is renamed", story: teamIsRenamed, needs: []string{"routine changes"}},
	{name: "a reorganization", story: reorganization},
	{name: "ways around the rule", story: waysAroundTheRule, needs: []string{"an admin's commands"}},
	{name: "a service is sold", story: serviceIsSold, needs: []string{"every team"}},
	{name: "amounts with units", story: amountsWithUnits},
	{name: "supplied data", story: suppliedData},
	{name: "a leaked reservation", story: leakedReservation},
	{name: "weakening is announced", story: weakeningIsAnnounced},
	{name: "a hook stops working", story: hookStopsWorking, leaves: missingHook},
	{name: "the control record", story: controlRecord, leaves: missingHook, needs: []string{
		budgetRaised, "every host is lost", "weakening is announced", "a hook stops working",
	}},
	{name: "the platform lead leaves", story: platformLeadLeaves, leaves: missingHook, needs: []string{firstDay}},
}

type chapter struct {
	name  string
	story func(*testing.T, *company)
	// leaves is all that is wrong after the story, including what earlier chapters left.
	leaves fault
	// needs names the earlier chapters whose people, files or events the story uses.
	needs []string
}

// A fault is what a chapter leaves wrong on purpose. The zero value is a healthy cluster.
type fault struct {
	stoppedHosts int
	heldCalls    int // calls that still hold money, besides spares
	// doctor has patterns for "CHECK: MESSAGE". Each must match a warning or failure, and each
	// warning or failure must match one.
	doctor []string
	// setup is a pattern for its output. If it is empty, the cluster must match the file.
	setup string
}

// checks run between the chapters. Each is in its own file, check_*_test.go.
var checks = []struct {
	name  string
	run   func(*testing.T, *company, fault)
	every int // it follows every nth chapter, and the last
	needs []string
}{
	{name: "every host serves a call", run: checkHosts, every: 1},
	{name: "a force-push waits", run: checkSupervision, every: 1},
	{name: "the ledger equals the bills", run: checkBills, every: 1},
	// A log that was changed stays changed.
	{name: "the first evidence verifies", run: checkEvidence, every: 6, needs: []string{firstDay}},
	{name: "doctor tells the truth", run: checkDoctor, every: 1},
	{name: "setup tells the truth", run: checkSetup, every: 1},
	{name: "logs and mails have no secrets", run: checkSecrets, every: 6}, // they only grow
}

var (
	peopleFlag = flag.Int("people", 300, "number of people in TestCompany")
	teamsFlag  = flag.Int("teams", 6, "number of teams in TestCompany")

	transcriptFlag = flag.Bool("transcript", false, "log every command and its output")
)

func TestCompany(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "sdk/python")
	runChapters(t, startCompany(t, size{people: *peopleFlag, teams: *teamsFlag}, trustJobs(t)))
}

func TestLargeCompany(t *testing.T) {
	lane.Long(t)
	runChapters(t, startCompany(t, size{people: 3000, teams: 185}, trustJobs(t))) // the chapters add teams, and 200 is the limit
}

// runChapters continues after a failure for as long as the hosts serve calls, which is the first check.
// A check that has failed is skipped from then on, because it would report the same fault again.
func runChapters(t *testing.T, c *company) {
	done := steps{}
	failedIn := map[string]string{} // the chapter in which a check failed
	runChecks := func(t *testing.T, number int, ch chapter) {
		for _, check := range checks {
			if number%check.every != 0 && number != len(chapters) {
				continue
			}
			passed := t.Run(check.name, func(t *testing.T) {
				if name := cmp.Or(failedIn[checks[0].name], failedIn[check.name]); name != "" {
					t.Skipf("did not run, because of a failed check in the chapter %q", name)
				}
				done.need(t, check.needs...)
				check.run(t, c, ch.leaves)
			})
			if !passed {
				failedIn[check.name] = ch.name
			}
		}
	}
	var firstFailure string
	var last chapter // whose story ran
	for i, ch := range chapters {
		passed := done.run(t, ch.name, func(t *testing.T) {
			if name := failedIn[checks[0].name]; name != "" {
				t.Skipf("did not run, because the chapter %q left a host that serves no calls", name)
			}
			// The story and its checks expect the fault that the previous chapter leaves, and no other.
			if i > 0 && !reflect.DeepEqual(last.leaves, chapters[i-1].leaves) {
				lane.Missing(t, "needs the cluster as %q leaves it, but the last chapter that ran is %q", chapters[i-1].name, last.name)
			}
			if firstFailure != "" {
				t.Logf("a failure here may follow from that of the chapter %q", firstFailure)
			}
			defer func() { // also after t.Fatal, and before the story's cleanup
				if !t.Skipped() {
					last = ch
					runChecks(t, i+1, ch)
				}
			}()
			ch.story(t, c)
		}, ch.needs...)
		if !passed {
			firstFailure = cmp.Or(firstFailure, ch.name)
		}
	}
	done.end(t)
}
