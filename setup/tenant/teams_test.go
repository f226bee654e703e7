package tenant

import (
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/admin/budgetedit"
	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/lane"
)

func TestTeamNamesAndBudgets(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	describe := func(names ...string) {
		var teams []string
		for _, name := range names {
			teams = append(teams, "{name: "+name+", group: "+name+", budget: 5USD/7d}")
		}
		r.describe("ada", strings.Join(teams, ", "))
	}
	describe("payments", "payments/cards")
	r.apply("create the tenant")
	r.apply()

	read := r.reader()
	orPanic(0, team.CreateAccount(t.Context(), change.SignedBy(read.authority), nhi.ID{7}, nhi.ID{}, "research"))
	describe("payments", "Payments")
	r.wantRefusal(`teams[1].name is "Payments": the name "Payments" can be mistaken for that of team "payments"`)
	describe("payments", "Research")
	r.wantRefusal(`can be mistaken for that of team "research"`)
	describe("payments", "research")
	r.wantRefusal(`an account named "research" exists`)

	// Release 0.6 created such teams.
	orPanic(0, team.CreateAccount(t.Context(), change.SignedBy(read.authority), spec.TeamAccount(read.id, "Payments"), read.id, "Payments"))
	describe("payments", "payments/cards", "Payments")
	r.apply("create quota Payments:cost_usd/7d: 5.00 USD", "set the supervision of Payments", "create sign-in rule Payments")
	if want := `warning: ` + r.cfg.File.Path + `: line 7: teams[2].name`; !strings.Contains(r.printed, want) {
		t.Errorf("got %q, want %q", r.printed, want)
	}

	week := parseBudget("5USD/7d")
	orPanic(0, budgetedit.Raise(t.Context(), change.SignedBy(read.authority), kind.RaiseBody{
		Account: spec.TeamAccount(read.id, "Payments"), Meter: week.Meter, Period: week.Period, By: 2e9, Until: read.now().Add(time.Hour).UnixNano(), Reason: "launch",
	}))
	r.edit("group: Payments, budget: 5USD", "group: Payments, budget: 6USD")
	r.apply("change quota Payments:cost_usd/7d: 6.00 USD")
	if c := orPanic(limits.Read(t.Context(), read.conn, read.id, spec.TeamAccount(read.id, "Payments"), ""))[0]; c.GetLimit() != 8e9 {
		t.Errorf("got %v, want the new budget and the raise", c)
	}

	// A budget that no longer blocks differs from the file, although its amount is the same.
	weak := *parseBudget("5USD/7d")
	weak.Account = spec.TeamAccount(read.id, "payments")
	weak.Mode = kind.Observe
	weak.Thresholds = budgets.DefaultThresholds()
	orPanic(0, budgetedit.Set(t.Context(), change.SignedBy(read.authority), weak))
	r.apply()
	if !strings.Contains(r.printed, "kept: budget of payments: changed outside") {
		t.Errorf("got %q, want a note about the budget", r.printed)
	}
	r.describe("ada", "{name: payments, group: payments, budget: 4USD/7d}")
	r.wantRefusal(`which is now "5.00 USD/7d with options from the CLI"`)
	weak.Mode = kind.Block
	orPanic(0, budgetedit.Set(t.Context(), change.SignedBy(read.authority), weak))

	// wantStale applies a plan after something has happened while it waited for confirmation.
	wantStale := func(want string, meanwhile func()) {
		t.Helper()
		plan := orPanic(NewPlan(t.Context(), r.cfg))
		meanwhile()
		if err := plan.Apply(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		plan.Close(t.Context())
	}
	describe("payments", "qa")
	wantStale(`an account named "qa"`, func() {
		orPanic(0, team.CreateAccount(t.Context(), change.SignedBy(read.authority), nhi.ID{8}, nhi.ID{}, "qa"))
	})
	describe("payments", "sales")
	wantStale("another run of setup", func() { orPanic(0, r.run(t.Context())) })
}
