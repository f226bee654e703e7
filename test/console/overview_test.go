//go:build unix

package console

import (
	"encoding/csv"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// seedBudgets creates the team research with the agents scout and miner, which belongs to the member
// dev-approver, and the team sales with pitch. scout is refused twice at 41% of its budget. pitch
// reports far more than its budget.
func seedBudgets(t *testing.T) *devCluster {
	d := startReports(t)
	for _, command := range []string{
		"dev clock advance next-month", // so that no day ends during the test
		"account create --name research", "account create --name sales", "budget set research 100USD/month", "budget set sales 50USD/month",
		"agent create scout --account research --budget 10USD/total", "agent create pitch --account sales --budget 1USD/total",
		"agent create miner --account research --budget 5USD/total --as dev-approver", "role set dev-approver member",
		"usage add cost_usd=4.1USD --agent scout", "usage add cost_usd=4.5USD --agent miner",
	} {
		d.creto(t, strings.Fields(command)...)
	}
	for range 2 {
		cmd := exec.CommandContext(t.Context(), d.bin, "usage", "add", "cost_usd=6USD", "--agent", "scout")
		cmd.Env = d.environ()
		if out, err := cmd.CombinedOutput(); err == nil {
			t.Fatalf("usage above the budget was accepted: %s", out)
		}
	}
	token := d.creto(t, "agent", "env", "pitch", "--api", "-q")
	post := func(path, body string) string {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, d.process.Ready.API+"/v1/tenants/-/"+path, strings.NewReader(body))
		check(t, err)
		req.Header.Set("Authorization", "Bearer "+token)
		res, err := http.DefaultClient.Do(req)
		check(t, err)
		defer res.Body.Close()
		answer, err := io.ReadAll(res.Body)
		if check(t, err); res.StatusCode != http.StatusOK {
			t.Fatalf("%s: got status %d: %s", path, res.StatusCode, answer)
		}
		return string(answer)
	}
	id := find(`"reservation_id":\s*"(\d+)`, post("reservations", `{"idempotency_key": "1", "amount": "1", "currency": "USD"}`))[0]
	post("reservations/"+id+"/settle", `{"amount": "1000"}`)
	return d
}

func TestOverview(t *testing.T) {
	lane.E2E(t)
	d := seedBudgets(t)
	admin, member := newViewer(t, d, "dev-owner"), newViewer(t, d, "dev-approver")
	ids := make(map[string]string)
	// table returns path, refusals, limit, spent, over and remaining of each row.
	table := func(v *viewer, query string) (rows []string) {
		t.Helper()
		records, err := csv.NewReader(strings.NewReader(v.get("budgets?format=csv"+query, 200))).ReadAll()
		check(t, err)
		for _, r := range records[1:] {
			ids[r[2]], rows = r[1], append(rows, strings.Join([]string{r[3], r[4], r[8], r[9], r[10], r[12]}, " "))
		}
		return rows
	}
	wantTable := func(v *viewer, query string, want ...string) {
		t.Helper()
		if got := table(v, query); !slices.Equal(got, want) {
			t.Errorf("budgets%s: got %q, want %q", query, got, want)
		}
	}
	research := []string{"/research 2 100 8.6 0 91.4", "/research/scout 2 10 4.1 0 5.9", "/research/miner 0 5 4.5 0 0.5"}
	wantTable(admin, "", append(research, "/sales 0 50 1000 999 49", "/sales/pitch 0 1 1000 999 0")...)
	wantTable(admin, "&account=research", research...)
	wantTable(admin, "&account=scout", research[:2]...)
	admin.get("budgets?account=sales", 200, "1.00+ 999.00 over")
	var rows []struct{ Spent, Over, Remaining string }
	check(t, json.Unmarshal([]byte(d.creto(t, "budget", "get", "sales", "-o", "json")), &rows))
	if len(rows) != 1 || rows[0].Spent != "1000.00" || rows[0].Over != "999.00" || rows[0].Remaining != "49.00" {
		t.Errorf("budget get: got %+v, want 1000.00 spent, 999.00 over and 49.00 remaining", rows)
	}
	page := admin.get("overview", 200, "Spent this month", "9.60 USD", "of 150.00 in 2 budgets", "2 refused today", " of 3 voters",
		"You are blocked by the budget of scout", "scout in research\n  blocked", "1.00 USD a day without the overage")
	if got, want := find(`id="risk-([^"]*)`, page), []string{ids["scout"], ids["pitch"], ids["miner"]}; !slices.Equal(got, want) {
		t.Errorf("near their limit: got %v, want %v", got, want)
	}

	// A member sees their own agent and the shared budget above it, without other agents' refusals.
	for _, query := range []string{"", "&account=research", "&account=miner"} {
		wantTable(member, query, "/research 0 100 8.6 0 91.4", research[2])
	}
	page = member.get("overview", 200, "Nothing is waiting for you", "miner", "4.50 USD", "running low")
	for _, other := range []string{"scout", "pitch", "sales"} {
		if strings.Contains(page, other) || strings.Contains(page, ids[other]) {
			t.Errorf("a member's overview shows %s", other)
		}
		member.get("budgets?account="+other, 400, "not the account of one of your")
		member.get("budgets?format=csv&account="+ids[other], 400)
	}
	post := func(v *viewer, name, form string, status int, want string) {
		t.Helper()
		values, err := url.ParseQuery("passkey=prepare&" + form)
		check(t, err)
		res, err := v.client.PostForm(v.base+"budgets/"+ids[name]+"/edit", values)
		check(t, err)
		defer res.Body.Close()
		if body, _ := io.ReadAll(res.Body); res.StatusCode != status || !strings.Contains(string(body), want) {
			t.Errorf("%s: got status %d, want %d and %q in:\n%s", form, res.StatusCode, status, want, body)
		}
	}
	for _, name := range []string{"miner", "scout"} {
		post(member, name, "do=set&amount=9&currency=USD&period=total", 403, "do not permit changing budgets")
	}
	member.get("budgets/"+ids["scout"]+"/edit", 404)
	for _, path := range []string{"overview", "budgets", "budgets/" + ids["miner"] + "/edit"} {
		link := "/budgets/" + ids["miner"] + "/request"
		if page := member.get(path, 200, "Request more"); !strings.Contains(page, link) || strings.Contains(page, `name="do"`) {
			t.Errorf("%s: a member has no link to %s, or can change a budget", path, link)
		}
		if strings.Contains(admin.get(path, 200), link) {
			t.Errorf("%s: an admin has a link to %s", path, link)
		}
	}
	admin.get("budgets/x/edit", 404)
	admin.get("changes?after=x", 400)

	// Spending ends the long poll and is shown at once. Another agent's does not wake a member's page.
	changedAt := func(v *viewer) string { return v.get("changes?after=0", 200) }
	mine, all := changedAt(member), changedAt(admin)
	d.creto(t, "usage", "add", "cost_usd=0.1USD", "--agent", "scout")
	admin.get("changes?after="+all, 200)
	wantTable(admin, "&account=scout", "/research 2 100 8.7 0 91.3", "/research/scout 2 10 4.2 0 5.8")
	if got := changedAt(member); got != mine {
		t.Errorf("a member's last change: got %s, want %s", got, mine)
	}
	d.creto(t, "usage", "add", "cost_usd=0.5USD", "--agent", "miner")
	member.get("changes?after="+mine, 200)
	member.get("overview", 200, "exhausted")

	// Raises and refusal counts end without an event.
	d.creto(t, "budget", "raise", "miner", "+2USD", "--for", "800h", "--reason", "launch") // from the real time
	admin.get("budgets?account=miner", 200, "raised", "7.00 USD")
	d.creto(t, "dev", "clock", "advance", "800h")
	admin = newViewer(t, d, "dev-owner")
	if page := admin.get("budgets", 200); strings.Contains(page, "raised") || strings.Contains(page, "refused today") {
		t.Error("a later day still shows a raise or refusals")
	}

	seedForecast(t, d)
	admin = newViewer(t, d, "dev-owner")
	for _, path := range []string{"overview", "budgets", "budgets/" + ids["sales"] + "/edit"} {
		admin.get(path, 200, "at risk", "At this rate it runs out by")
	}
	admin.get("budgets?account=research", 200, "At this rate it lasts")
	admin.get("overview", 200, "900 of 1,000 tokens per month", "Refused today1 ", "40.50 USD", "of 150.00 in 2 budgets")
	// A team shows its money first, even if another quota is tighter.
	d.creto(t, "quota", "set", "research", "tokens", "10", "--period", "month")
	d.creto(t, "usage", "add", "tokens=9", "--agent", "scout")
	row := find(`id="spend-`+ids["research"]+`"(.*?)</li>`, admin.get("overview", 200, "0.14 USD a day"))[0]
	if money, quota := strings.Index(row, ">USD<"), strings.Index(row, ">tokens<"); money < 0 || quota < money {
		t.Errorf("want the budget and then the quota in:\n%s", row)
	}
	admin.get("budgets?account=counter", 200, "1,000 tokens", "1 refused today")
	var agent struct{ ID string }
	check(t, json.Unmarshal([]byte(d.creto(t, "agent", "show", "counter", "-o", "json")), &agent))
	admin.get("agents/"+agent.ID, 200, "900 of 1,000 tokens per month")
	if got := admin.get("budgets?format=csv&account=counter", 200); !strings.Contains(got, ",1,,month,block,,,,,,") || !strings.Contains(got, ",tokens,1000,900,0,100") {
		t.Errorf("got %s, want the quota only in its own columns", got)
	}

	d.creto(t, "dev", "clock", "advance", "next-month")
	d.creto(t, "usage", "add", "cost_usd=5USD", "--agent", "closer")
	newViewer(t, d, "dev-owner").get("overview", 200, "5.00 USD a day, up from 1.", "0.00 USD a day, down from 0.0", "Nothing is waiting for you")
}

// seedForecast moves to day 7 of a month, on which sales has spent 79% and research 1%. The agent
// counter has used 90% of a token quota, and is refused once.
func seedForecast(t *testing.T, d *devCluster) {
	for _, command := range []string{
		"dev clock advance next-month", "dev clock advance 150h", "agent create closer --account sales", "agent create counter --quota tokens=1000/month",
		"usage add cost_usd=39.5USD --agent closer", "usage add cost_usd=1USD --agent scout", "usage add tokens=900 --agent counter",
	} {
		d.creto(t, strings.Fields(command)...)
	}
	cmd := exec.CommandContext(t.Context(), d.bin, "usage", "add", "tokens=200", "--agent", "counter")
	cmd.Env = d.environ()
	if out, err := cmd.CombinedOutput(); err == nil {
		t.Fatalf("usage above the quota was accepted: %s", out)
	}
}

func TestOverviewInBrowser(t *testing.T) {
	lane.System(t)
	seedBudgets(t).runScript(t, "overview.mjs")
}

func TestFirstVisit(t *testing.T) {
	lane.System(t)
	startReports(t).runScript(t, "firstvisit.mjs")
}
