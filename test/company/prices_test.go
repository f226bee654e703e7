//go:build linux

package company

import (
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestAnnouncedPrices has two admins with only their logins. The vendor doubles a price after their last
// run of setup.
func TestAnnouncedPrices(t *testing.T) {
	lane.E2E(t)
	start := time.Now()
	c := startCompany(t, size{people: len(cast), teams: 2}, func(c *company) { c.withoutKeys = true })
	pair := &adminPair{company: c, deputy: c.newPerson("deputy", ""), auditor: c.hireInto(t, "aude", "audit")}
	s := &quarter{upstreams: &upstreams{adminPair: pair, ada: c.people["ada"]}}
	c.operator.edit(t, "admins: [", "admins: [deputy@example.com, ")
	s.deputy.acceptInvitation(t, c.operator.creto(t, "setup", "creto.yaml", "--yes"))
	c.admin.approvePrices(t)
	c.admin.loginAs(t, "tenant-admin")
	s.ada.login(t)
	s.auditor.login(t)
	s.turnOn(t)
	s.putFileAway(t)

	// A wrong price is rejected in the console, and another is withdrawn with a login.
	const addBirch = "price add-model birch --output 15 --cache-read 1 --cache-write 1 -q --input "
	s.admin.change(t, addBirch+"300")
	s.deputy.wantText(t, "/prices", "Proposed by|"+address(s.admin.name))
	s.deputy.decidePrices(t, "reject")
	wantText(t, s.admin.change(t, "price reject "+s.admin.change(t, addBirch+"30")), "withdrawn")
	s.deputy.wantText(t, "/prices", "No prices are waiting")

	// The steps until then are fewer than those so far, which show how busy the machine is.
	doubles := time.Now().Add(max(2*time.Minute, 3*time.Since(start))).UTC().Truncate(time.Second)
	s.first.write(t, "prices.json", announceDoubling(t, readFile(t, s.first.path("prices.json")), provider.GPT, doubles))
	output, _ := s.run(t, s.first, 1)
	wantText(t, output, "1 changed (from "+doubles.Format(time.RFC3339)+")", "The prices are waiting")
	s.deputy.decidePrices(t, "approve")
	s.admin.change(t, addBirch+"3")
	s.deputy.decidePrices(t, "approve")
	s.wantMatch(t, s.first)

	before := s.chargeOverBill(t)
	if time.Now().After(doubles) {
		t.Fatal("the test was too slow to call the model before its price changed")
	}
	time.Sleep(time.Until(doubles.Add(time.Second)))
	if after := s.chargeOverBill(t); before != 1 || after != 2 {
		t.Errorf("calls cost %g and then %g times the first price, want 1 and 2", before, after)
	}
	wantText(t, s.admin.creto(t, "price", "show", "models"), "birch", doubles.Format(time.RFC3339))
	wantText(t, s.admin.try(t, "doctor", "--tenant-only").stdout, `price book "models" was last updated`)
	s.wantMatch(t, s.first)
}

// announceDoubling returns a list in which each token price of a model doubles at a time.
func announceDoubling(t *testing.T, text, model string, at time.Time) string {
	var list map[string]object
	expect.NoError(t, json.Unmarshal([]byte(text), &list))
	change := object{"effective_at": at.Format(time.RFC3339)}
	for key, value := range list[model] {
		if n, ok := value.(float64); ok && strings.Contains(key, "cost") && strings.Contains(key, "token") {
			change[key] = 2 * n
		}
	}
	list[model]["scheduled_pricing"] = []object{change}
	return string(marshal(t, list))
}

// chargeOverBill calls every host, and divides what the budget was charged by the bill of the provider,
// whose prices never change.
func (s *quarter) chargeOverBill(t *testing.T) float64 {
	spent := func() int64 {
		var budgets []struct{ Spent string }
		s.admin.cretoJSON(t, &budgets, "budget", "get", "engineering")
		return billionths(t, budgets[0].Spent)
	}
	openai := s.providers["openai"]
	start, earlier := spent(), len(openai.Bill().Calls)
	if !s.answeredBy(t, openai) {
		t.Fatal("the provider did not answer every call")
	}
	expect.Until(t, "the calls are settled", func() bool {
		var open []any
		s.admin.cretoJSON(t, &open, "inference", "calls")
		return len(open) == 0
	})
	var billed int64
	for _, call := range openai.Bill().Calls[earlier:] {
		billed += call.Cost
	}
	return float64(spent()-start) / float64(billed)
}

// decidePrices posts the form of the Prices page that ends in "approve" or "reject", with all its versions.
func (p *person) decidePrices(t *testing.T, action string) {
	t.Helper()
	page := p.browser.Get(t, p.company.console("/prices")).Body
	var later []string
	for _, m := range regexp.MustCompile(`name="later" value="(\w+)"`).FindAllStringSubmatch(page, -1) {
		if !slices.Contains(later, m[1]) {
			later = append(later, m[1])
		}
	}
	p.browser.Confirm(t, p.company.console(find(t, page, `/prices/\w{64}/`+action)), url.Values{"later": later})
}
