//go:build linux

package company

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

// priceArrivesLate: at month end, Ada used a model at twice its price. Now the price list has it, and the
// operator only runs setup. The statement, the budgets, the overview and the reconciliation then equal
// the providers' bills.
func priceArrivesLate(t *testing.T, c *company) {
	var list map[string]json.RawMessage
	expect.NoError(t, json.Unmarshal([]byte(readFile(t, c.operator.path("prices.json"))), &list))
	list[provider.NewClaude] = list[provider.Claude]
	c.operator.write(t, "prices.json", string(marshal(t, list)))
	c.setupOverSSH(t, func() {})

	billed := map[string]int64{}
	for _, call := range c.bills() {
		if call.Model == provider.NewClaude {
			call.Cost /= 2
		}
		billed[call.provider] += call.Cost
	}
	finance := c.hireInto(t, "finn", "controlling")
	finance.login(t)
	from, to := c.founded.UTC().Format(time.DateOnly), time.Now().UTC().AddDate(0, 0, 2).Format(time.DateOnly)
	r := finance.try(t, "usage", "statement", "--from", from, "--to", to)
	if diff := cmp.Diff(billed, sumCost(t, r.stdout, "provider")); diff != "" || strings.Contains(r.stderr, "estimated") {
		t.Errorf("cost by provider (-bills +statement):\n%s%s", diff, r.stderr)
	}
	wantBudgetsEqual(t, c, finance, sumMonth(t, r.stdout, "team", time.Now().UTC().Format("2006-01")))

	auditor := c.hireInto(t, "abel", "audit")
	auditor.login(t)
	lines := billLines(c.providers["anthropic"].Bill(), c.founded)
	auditor.write(t, "late.csv", "request_id,time,model,input_tokens,output_tokens,cost\n"+strings.Join(lines, ""))
	reconcile := []string{"inference", "reconcile", auditor.path("late.csv"), "--deployment", "anthropic", "--from", from, "--to", to}
	find(t, finance.creto(t, reconcile...), `calls with a later price +\d+, charged`)
	auditor.creto(t, append(reconcile, "--pack", auditor.path("late"))...)
	c.evidence.verify(t, auditor.path("late"), "0 different", "calls with a later price")

	wantText(t, c.operator.authority.creto(t, "price", "add-model", provider.NewClaude, "--from", "prices.json", "--effective", from),
		"nothing was changed", "--effective was not applied")
}

// sumMonth is sumCost for the rows of one month.
func sumMonth(t *testing.T, statement, column, month string) map[string]int64 {
	lines := strings.SplitAfter(statement, "\n")
	rows := slices.DeleteFunc(lines[1:], func(line string) bool { return !strings.HasPrefix(line, month) })
	return sumCost(t, lines[0]+strings.Join(rows, ""), column)
}

// wantBudgetsEqual waits until each team's budget has spent its cost, and the overview their sum.
func wantBudgetsEqual(t *testing.T, c *company, finance *person, costs map[string]int64) {
	finance.signIn(t)
	expect.Eventually(t, "budgets and the overview equal the statement", func() error {
		var total int64
		for team, cost := range costs {
			var budgets []struct{ Spent string }
			c.operator.authority.cretoJSON(t, &budgets, "budget", "get", team)
			if total += cost; billionths(t, budgets[0].Spent) != cost {
				return fmt.Errorf("%s has spent %s USD, want %s", team, budgets[0].Spent, provider.Dollars(cost))
			}
		}
		shown := find(t, finance.browser.Get(t, c.console("/")).Body, `(?s)id="total-spent".*?<data value="([^"]+)"`)
		if billionths(t, shown) != total {
			return fmt.Errorf("the overview shows %s USD, want %s", shown, provider.Dollars(total))
		}
		return nil
	})
}
