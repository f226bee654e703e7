//go:build linux

package company

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

// monthEnd: finance divides the cost among the teams and checks the providers' bills. The operator
// archives the log, and an auditor makes packs, which verify offline like the archive. Fay and Audrey
// have only their groups at the identity provider.
//
// The cluster runs on the real clock, so the period is the days since the company was founded.
func monthEnd(t *testing.T, c *company) {
	from, to := c.founded.UTC().Format(time.DateOnly), time.Now().UTC().AddDate(0, 0, 2).Format(time.DateOnly)
	finance, auditor := c.hireInto(t, "fay", "fin"), c.hireInto(t, "audrey", "audit")
	finance.signIn(t)
	finance.login(t)
	auditor.login(t)

	// The statement has every team, and adds up to each provider's bill.
	query := url.Values{"format": {"csv"}, "table": {"statement"}, "from": {from}, "to": {to}}
	statement := finance.browser.Get(t, c.console("/spend?"+query.Encode())).Body
	byTeam, billed := sumCost(t, statement, "team"), map[string]int64{}
	for _, team := range c.teams {
		if byTeam[team] == 0 {
			t.Fatalf("the statement has no cost of %s:\n%s", team, statement)
		}
	}
	for _, call := range c.bills() {
		billed[call.provider] += call.Cost
	}
	if diff := cmp.Diff(billed, sumCost(t, statement, "provider")); diff != "" {
		t.Fatalf("cost by provider (-bills +statement):\n%s", diff)
	}

	exported := finance.try(t, "usage", "statement", "--from", from, "--to", to)
	if exported.code != 0 || !cmp.Equal(byTeam, sumCost(t, exported.stdout, "team")) {
		t.Fatalf("want the console's cost by team, %v:\n%s", byTeam, exported)
	}
	wantText(t, exported.stdout, address("ada"))

	// Without the finance role, a script cannot take a person's own rows for the company's.
	own := c.people["ada"].try(t, "usage", "statement", "--from", from, "--to", to)
	if own.code != 9 || len(sumCost(t, own.stdout, "person")) != 1 {
		t.Fatalf("want only ada's rows, and exit code 9:\n%s", own)
	}
	wantText(t, own.stderr, "creto login --role finance")

	// Every line of the providers' files matches a call, and the ledger records who compared them.
	for name, p := range c.providers {
		// The gateway records a probe some time after the provider has billed it.
		expect.Eventually(t, "the reconciliation with "+name, func() error {
			lines := billLines(p.Bill(), c.founded)
			finance.write(t, name+".csv", "request_id,time,model,input_tokens,output_tokens,cost\n"+strings.Join(lines, ""))
			r := finance.try(t, "inference", "reconcile", name+".csv", "--deployment", name,
				"--from", from, "--to", to, "-o", "json")
			var result struct {
				Matched int
				Counts  struct {
					Probes int `json:"probe_lines"`
				}
			}
			err := json.Unmarshal([]byte(r.stdout), &result)
			if err != nil || r.code != 0 || result.Matched == 0 || result.Matched+result.Counts.Probes != len(lines) {
				return fmt.Errorf("want all %d lines to match:\n%s", len(lines), r)
			}
			return nil
		})
	}

	wantText(t, finance.browser.Get(t, c.console("/spend")).Body, "and <bdi>"+address("fay")+"</bdi> <a")
	if r := finance.try(t, "audit", "pack", "--from", from, "--out", "pack"); r.code == 0 {
		t.Fatalf("want finance refused the log:\n%s", r)
	}

	skippedChargeFails(t, c, finance, auditor)

	// Without this command, the cluster would archive the last events within an hour.
	events := find(t, c.operator.authority.creto(t, "ledger", "archive"), `archived to index +([1-9]\d*)`)
	c.evidence.verify(t, c.archive, "every event of tenant "+c.tenant+" before index "+events+" ")

	auditor.creto(t, "inference", "reconcile", finance.path("openai.csv"), "--deployment", "openai", "--from", from, "--to", to,
		"--pack", auditor.path("openai"))
	c.evidence.verify(t, auditor.path("openai"), "0 different", finance.id+" recorded them")

	auditor.creto(t, "audit", "pack", "--from", from, "--out", "pack")
	total := provider.Dollars(billed["anthropic"] + billed["openai"])
	c.evidence.verify(t, auditor.path("pack"), "model calls: "+total+" USD for the period's calls")

	// The price book does not list this model yet, and the statement says so.
	c.people["ada"].runClaude(t).claude(t, "Hello.", object{"model": provider.NewClaude}).wantAnswer(t)
	checkBills(t, c, fault{})
	exported = finance.try(t, "usage", "statement", "--from", from, "--to", to)
	wantText(t, exported.stderr, "some rows have an estimated price")
	find(t, exported.stdout, `(,agent_id)\r?\n`) // the released columns
	exported = finance.try(t, "usage", "statement", "--from", from, "--to", to, "--mark-estimates")
	estimated := sumCost(t, exported.stdout, "estimated_price")["true"]
	if estimated == 0 || estimated != sumCost(t, exported.stdout, "model")[provider.NewClaude] {
		t.Fatalf("want only the new model's price marked as estimated:\n%s", exported)
	}
	wantText(t, finance.browser.Get(t, c.console("/spend?estimates=1&"+query.Encode())).Body, ",agent_id,estimated_price")

	t.Run("the pack names who approved the force-push", func(t *testing.T) {
		ben := c.people["ben"].id
		find(t, readFile(t, auditor.path("pack/entries/approvals.csv")), ",approved,"+ben+",.*"+ben+": "+address("ben"))
	})
}

// skippedChargeFails: a cloud's bill has a charge of a model service that names no model. The command,
// the console and the auditor's pack all say that it was not compared.
func skippedChargeFails(t *testing.T, c *company, finance, auditor *person) {
	day := c.founded.UTC().Format(time.DateOnly) + "," + c.founded.UTC().AddDate(0, 0, 1).Format(time.DateOnly)
	finance.write(t, "cloud.csv", "ChargePeriodStart,ChargePeriodEnd,BilledCost,BillingCurrency,ServiceName,ChargeDescription\n"+
		day+",4100,USD,Vertex AI,Video generation\n"+day+",12,USD,Cloud Storage,Standard storage\n")
	r := finance.try(t, "inference", "reconcile", "cloud.csv")
	if r.code != 15 {
		t.Fatalf("want the skipped charge to fail:\n%s", r)
	}
	find(t, r.stdout, `model_service +Vertex AI: Video generation +1 +(4100.00 USD)`)
	find(t, r.stdout, `other_service +Cloud Storage +1 +(12.00 USD)`)
	wantText(t, finance.browser.Get(t, c.console("/spend")).Body, "Rows skipped without a comparison: 2.")
	if r := auditor.try(t, "inference", "reconcile", finance.path("cloud.csv"), "--pack", auditor.path("cloud")); r.code != 15 {
		t.Fatalf("want a pack, and the difference in the exit code:\n%s", r)
	}
	c.evidence.verify(t, auditor.path("cloud"), "1 only at the provider", "rows skipped: 2", "4100.00 USD")
}

// sumCost adds up a statement's cost, in billionths of a dollar, by the values of a column.
func sumCost(t *testing.T, statement, column string) map[string]int64 {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(statement)).ReadAll()
	expect.NoError(t, err)
	key, cost := slices.Index(rows[0], column), slices.Index(rows[0], "cost")
	sums := map[string]int64{}
	for _, row := range rows[1:] {
		if amount := billionths(t, row[cost]); amount != 0 { // tool calls are free
			sums[row[key]] += amount
		}
	}
	return sums
}

// billLines returns the lines of a provider's file, without its free token counts. The fake records
// no times, so all lines get the same.
func billLines(bill provider.Bill, at time.Time) (lines []string) {
	for _, call := range bill.Calls {
		if call.Cost > 0 {
			lines = append(lines, fmt.Sprintf("%s,%s,%s,%d,%d,%s\n", call.RequestID, at.UTC().Format(time.RFC3339),
				call.Model, call.Tokens.Input, call.Tokens.Output, provider.Dollars(call.Cost)))
		}
	}
	return lines
}
