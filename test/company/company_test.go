//go:build linux

package company

import (
	"cmp"
	"flag"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// chapters run in this order on one cluster. Each story is in its own file, chapter_*_test.go.
var chapters = []chapter{
	{name: "an engineer's day", story: engineersDay},
	{name: "attachments", story: attachments},
	{name: "every team", story: everyTeam},
	{name: "a team of 150", story: largeTeam},
	{name: "a team from the console", story: consoleTeam},
	{name: "a budget request", story: budgetRequest},
	{name: "a manager's view", story: managersView},
	{name: "names in tables", story: namesInTables},
	{name: "long lists", story: longLists},
	{name: "cost by repository", story: costByRepository},
	{name: "the limits of a token", story: tokenLimits},
	{name: "a change of team", story: changeOfTeam},
	{name: "people change all day", story: peopleChange},
	{name: "a leaver", story: leaver},
	{name: "a return", story: personReturns},
	{name: "a host stops", story: hostStops, leaves: stoppedHost},
	{name: "the host returns", story: hostReturns},
	{name: "a stream breaks", story: streamBreaks, leaves: unresolvedCall},
	{name: "the call is resolved", story: callIsResolved},
	{name: "month end", story: monthEnd},
	{name: "a price arrives late", story: priceArrivesLate},
	{name: "an investigation", story: investigation},
	{name: "a search for a command", story: searchForCommand},
	{name: "where it runs", story: whereItRuns},
	{name: "a person's own program", story: ownPrograms},
	{name: "a host is replaced", story: hostIsReplaced},
	{name: "a restore is tested", story: restoreIsTested},
	{name: "every host is lost", story: everyHostIsLost},
	{name: "routine changes", story: routineChanges},
	{name: "two workstations", story: twoWorkstations},
	{name: "a bad week", story: badWeek},
	{name: "a drain is forgotten", story: drainIsForgotten},
	{name: "a team with seats", story: teamWithSeats},
	{name: "a self-hosted model", story: selfHostedModel},
	{name: "a provider's outage", story: providerOutage},
	{name: "hosted search", story: hostedSearch},
	{name: "restrictions stay", story: restrictionsStay},
	{name: "a workload is renewed", story: workloadIsRenewed},
	{name: "two people", story: twoPeople},
	{name: "an admin's commands", story: adminCommands},
	{name: "a team is renamed", story: teamIsRenamed},
	{name: "weakening is announced", story: weakeningIsAnnounced},
	{name: "a hook stops working", story: hookStopsWorking, leaves: missingHook},
	{name: "the control record", story: controlRecord, leaves: missingHook},
	{name: "the platform lead leaves", story: platformLeadLeaves, leaves: missingHook},
}

type chapter struct {
	name  string
	story func(*testing.T, *company)
	// leaves is all that is wrong after the story, including what earlier chapters left.
	leaves fault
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
}{
	{"every host serves a call", checkHosts, 1},
	{"a force-push waits", checkSupervision, 1},
	{"the ledger equals the bills", checkBills, 1},
	{"the first evidence verifies", checkEvidence, 6}, // a log that was changed stays changed
	{"doctor tells the truth", checkDoctor, 1},
	{"setup tells the truth", checkSetup, 1},
}

var (
	peopleFlag = flag.Int("people", 300, "number of people in TestCompany")
	teamsFlag  = flag.Int("teams", 6, "number of teams in TestCompany")

	transcriptFlag = flag.Bool("transcript", false, "log every command and its output")
)

func TestCompany(t *testing.T) {
	lane.E2E(t)
	runChapters(t, startCompany(t, size{people: *peopleFlag, teams: *teamsFlag}, trustJobs(t)))
}

func TestLargeCompany(t *testing.T) {
	lane.Long(t)
	runChapters(t, startCompany(t, size{people: 3000, teams: 195}, trustJobs(t))) // the chapters add five more
}

// runChapters continues after a failure for as long as the hosts serve calls, which is the first check.
// A check that has failed is skipped from then on, because it would report the same fault again.
func runChapters(t *testing.T, c *company) {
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
				check.run(t, c, ch.leaves)
			})
			if !passed {
				failedIn[check.name] = ch.name
			}
		}
	}
	var firstFailure string
	for i, ch := range chapters {
		passed := t.Run(ch.name, func(t *testing.T) {
			if name := failedIn[checks[0].name]; name != "" {
				t.Skipf("did not run, because the chapter %q left a host that serves no calls", name)
			}
			if firstFailure != "" {
				t.Logf("a failure here may follow from that of the chapter %q", firstFailure)
			}
			defer runChecks(t, i+1, ch) // also after t.Fatal, and before the story's cleanup
			ch.story(t, c)
		})
		if !passed {
			firstFailure = cmp.Or(firstFailure, ch.name)
		}
	}
}
