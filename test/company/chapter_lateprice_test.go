//go:build linux

package company

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

// priceArrivesLate: at month end, Ada used a model at twice its price. Now the price list has it, and the
// operator only runs setup. Finance's statement then equals the providers' bills.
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
	wantText(t, c.operator.authority.creto(t, "price", "add-model", provider.NewClaude, "--from", "prices.json", "--effective", from),
		"nothing was changed", "--effective was not applied")
}
