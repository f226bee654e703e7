//go:build linux

package company

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/internal/expect"
)

const scaleRounds = 9

// scaleSize returns the size of the smaller company, or a multiple of it.
func scaleSize(times int) size {
	if testing.Short() { // about the least that has the large team
		return size{people: 180 * times, teams: 12 * times}
	}
	return size{people: 300 * times, teams: 20 * times}
}

// A scaleTask prepares one use of a page or command, and returns the part to measure.
type scaleTask func(testing.TB, *busyCompany) func()

type namedTask struct {
	name string
	task scaleTask
}

// scaleTasks show a fixed amount, so they should cost about the same at each size.
var scaleTasks = []namedTask{
	{"Overview", openPage("admin", "/overview")},
	{"own Overview", openPage("engineer", "/overview")},
	{"Spend", openPage("finance", "/spend")},
	{"own Spend", openPage("engineer", "/spend")},
	{"Models", openPage("admin", "/models")},
	{"People", openPage("admin", "/people")},
	{"one person", openPage("admin", "/people?q=eve")},
	{"Agents", openPage("admin", "/agents")},
	{"one agent", openPage("admin", "/agents?q=eve")},
	{"Teams", openPage("admin", "/teams")},
	{"Budgets", openPage("admin", "/budgets")},
	{"Policy", openPage("admin", "/policy")},
	{"Account", openPage("engineer", "/account")},
	{"Controls", openPage("admin", "/controls")},
	{"Approvals", openPage("admin", "/approvals")},
	{"Denials", openPage("admin", "/denials")},
	{"Events", openPage("admin", "/events")},
	{"Timeline", openPage("admin", "/timeline?agent=AGENT")},
	{"Changes", openPage("admin", "/events?changes=on")},
	{"Sessions", openPage("finance", "/sessions")},
	{"Activity", openPage("investigator", "/activity")},
	{"suggestions", openPage("admin", "/suggest?kind=people&q=engineering")},
	{"own search", runCreto("engineer", "activity package7")},
	{"policy review", func(t testing.TB, c *busyCompany) func() {
		form := c.admin.draftHardRule(t, c.company, `@id("no-shell") forbid (principal, action == Action::"tool.Bash", resource);`)
		return func() {
			wantText(t, c.admin.browser.Post(t, c.console("/policy/review"), form).Body, "This is a sample")
		}
	}},
	{"cost by model", runCreto("finance", "usage cost --group-by model")},
	{"cost of one agent", runCreto("finance", "usage cost --agent AGENT --group-by session")},
	{"budget get", runCreto("engineer", "budget get")},
	{"approval list", runCreto("engineer", "approval list")},
	{"tenant doctor", func(t testing.TB, c *busyCompany) func() {
		return func() { c.operator.authority.creto(t, "doctor", "--tenant-only") }
	}},
	{"100 SCIM users", func(t testing.TB, c *busyCompany) func() {
		return func() {
			_, err := c.directory.scim(http.MethodGet, "/Users?startIndex=101&count=100", nil)
			expect.NoError(t, err)
		}
	}},
	{"first login", func(t testing.TB, c *busyCompany) func() {
		hire := c.hireOne(t)
		return func() { hire.loginWithoutCommand(t) }
	}},
	// It comes last, because its spares stay open for a minute.
	{"busy Overview", func(t testing.TB, c *busyCompany) func() {
		c.callFromTenth(t)
		time.Sleep(2 * time.Second) // until the settlements are committed and audited
		return openPage("admin", "/overview")(t, c)
	}},
}

// wholeCompanyTasks read everything, so they run once, in the large company.
var wholeCompanyTasks = []namedTask{
	{"search of all calls", runCreto("investigator", "activity package7 -o csv")},
	{"Activity export", exportPage("investigator", "/activity?format=csv", turnsPerPerson)},
	{"Spend export", exportPage("finance", "/spend?format=csv", oneRow)},
	{"People export", exportPage("admin", "/people?format=csv", oneRow)},
	{"Agents export", exportPage("admin", "/agents?format=csv", oneRow)},
}

// BenchmarkScale compares the nodes' CPU time for pages and commands in two companies, of which one
// has ten times the people, teams and calls. Run it with `make bench-scale`.
func BenchmarkScale(b *testing.B) {
	small := startBusyCompany(b, scaleSize(1))
	large := startBusyCompany(b, scaleSize(10))
	expect.Until(b, "the end of the background work after the load", func() bool { return large.idleCores(b) < 1.5*small.idleCores(b) })
	idle := map[*busyCompany]float64{small: small.idleCores(b), large: large.idleCores(b)}
	for _, s := range scaleTasks {
		b.Run(s.name, func(b *testing.B) { compareSizes(b, s.task, small, large, idle) })
	}
	for _, s := range wholeCompanyTasks {
		b.Run(s.name, func(b *testing.B) {
			cpu, elapsed := large.cost(b, s.task(b, large))
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(cpu, "large-ms")
			b.ReportMetric(elapsed, "elapsed-ms")
		})
	}
	b.Run("open Spend tab", large.measureOpenTab)
}

// compareSizes alternates between the companies, and reports medians. The first use of each, which
// can build an index, is reported separately.
func compareSizes(b *testing.B, task scaleTask, small, large *busyCompany, idle map[*busyCompany]float64) {
	samples := map[*busyCompany][]float64{}
	for range 1 + scaleRounds {
		for _, c := range []*busyCompany{small, large} {
			c.keepWorking(b)
			work := task(b, c)
			time.Sleep(300 * time.Millisecond) // the followers' share of that work is not the task's
			cpu, elapsed := c.cost(b, work)
			samples[c] = append(samples[c], cpu-idle[c]*elapsed)
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(samples[small][1:]), "small-ms")
	b.ReportMetric(median(samples[large][1:]), "large-ms")
	b.ReportMetric(samples[large][0], "first-large-ms")
	b.ReportMetric(median(samples[large][1:])/median(samples[small][1:]), "ratio")
}

func (c *busyCompany) reader(role string) *person {
	return map[string]*person{"admin": c.admin, "engineer": c.engineer, "finance": c.finance, "investigator": c.investigator}[role]
}

func openPage(role, path string) scaleTask {
	return func(t testing.TB, c *busyCompany) func() {
		return func() { c.reader(role).browser.Get(t, c.console(strings.ReplaceAll(path, "AGENT", c.agent))) }
	}
}

func oneRow() int { return 1 }

func exportPage(role, path string, rowsPerPerson func() int) scaleTask {
	return func(t testing.TB, c *busyCompany) func() {
		minRows := scaleSize(10).people * rowsPerPerson()
		return func() {
			if rows := strings.Count(c.reader(role).browser.Get(t, c.console(path)).Body, "\n") - 1; rows < minRows {
				t.Errorf("%s has %d rows, want at least %d", path, rows, minRows)
			}
		}
	}
}

func runCreto(role, args string) scaleTask {
	return func(t testing.TB, c *busyCompany) func() {
		return func() { c.reader(role).creto(t, strings.Fields(strings.ReplaceAll(args, "AGENT", c.agent))...) }
	}
}

// measureOpenTab reports the share of a core that an open Spend tab adds during two tool calls a second.
func (c *busyCompany) measureOpenTab(b *testing.B) {
	toolCalls := func() {
		c.people["cleo"].withHook(b, "tab", func(run func(string)) {
			tick := time.Tick(500 * time.Millisecond)
			for range 120 { // a minute, which is how often the page reloads without new spending
				run("git status")
				<-tick
			}
		})
	}
	var added []float64
	for range 3 {
		closed, _ := c.cost(b, toolCalls)
		ctx, closeTab := context.WithCancel(b.Context())
		var tab sync.WaitGroup
		open, elapsed := c.cost(b, func() {
			tab.Go(func() { c.followSpend(ctx, b) })
			toolCalls()
		})
		closeTab()
		tab.Wait()
		added = append(added, 100*(open-closed)/elapsed)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(added), "%-of-a-core")
}

// followSpend makes the requests of the page's script during one minute: it loads the page, polls,
// and loads it again if the poll reports a change.
func (c *busyCompany) followSpend(ctx context.Context, t testing.TB) {
	var after string
	for changed := true; ; {
		if changed {
			after = find(t, c.finance.browser.Get(t, c.console("/spend")).Body, `data-after="(\d+)"`)
		}
		poll, err := http.NewRequestWithContext(ctx, http.MethodGet, c.console("/changes?region=spend&after="+after), nil)
		expect.NoError(t, err)
		resp, err := c.finance.browser.Client.Do(poll)
		if ctx.Err() != nil {
			return
		}
		expect.NoError(t, err)
		expect.NoError(t, resp.Body.Close())
		changed = resp.StatusCode != http.StatusNoContent
	}
}
