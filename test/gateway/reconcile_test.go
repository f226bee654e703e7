package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/evidence/reconcile"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

func TestReconcile(t *testing.T) {
	lane.E2E(t)
	reconcileCalls(t, 40, 4)
}

func TestReconcileAtScale(t *testing.T) {
	lane.Long(t)
	reconcileCalls(t, 100_000, 20)
}

// reconcileCalls hides 7 direct calls, one doubled price and broken streams among other calls.
func reconcileCalls(t *testing.T, calls, broken int) {
	s := startTenant(t).newScenario(t)
	p, a := s.newProvider(), s.newAgent(0)
	g := s.newGateway(withDefaults(passThrough(p, nil)))
	start := time.Now()
	var load sync.WaitGroup
	for range broken {
		load.Go(func() {
			for i := range calls/broken - 1 {
				r := request{api: []string{chat, messages}[i%2], script: fmt.Sprintf("input=%d cache_read=%d output=%d", 20+i%7, i%3, 1+i%9)}
				if reply, err := g.try(t.Context(), a, r); err != nil || reply.StatusCode != http.StatusOK {
					t.Errorf("got %v, %v, want a reply", reply, err)
					return
				}
			}
		})
	}
	load.Wait()
	for i := range broken {
		_, _ = g.try(t.Context(), a, request{api: []string{chat, messages}[i%2], stream: true, script: "input=30 cache_read=4 output=50 fail=drop"})
		g.succeed(a, request{script: "output=3"})
	}
	var direct []string
	for range 7 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.URL+chat, bytes.NewReader(request{}.encode()))
		must(t, err)
		req.Header.Set("Authorization", "Bearer "+providerKey)
		resp, err := httpClient.Do(req)
		must(t, err)
		must(t, resp.Body.Close())
		direct = append(direct, resp.Header.Get("X-Request-Id"))
	}
	awaitUnresolved := func(n int) {
		waitFor(t, "only the broken streams to be open", func() bool {
			open := s.openCalls()
			for _, c := range open {
				if !c.GetUnresolved() {
					return false
				}
			}
			return len(open) == n
		})
	}
	awaitUnresolved(broken)

	bill, doubled := p.Bill(), 11
	file := []string{"request_id,time,model,input_tokens,output_tokens,cache_read_tokens,cache_write_tokens,cost"}
	var throughGateway, probes int64
	for i, c := range bill.Calls {
		if bytes.Contains(c.Body, []byte("Say OK.")) {
			probes++
		} else if !slices.Contains(direct, c.RequestID) {
			throughGateway += c.Cost
		}
		if i == doubled {
			c.Cost *= 2
		}
		file = append(file, fmt.Sprintf("%s,%s,%s,%d,%d,%d,%d,%s", c.RequestID, start.Format(time.RFC3339), c.Model,
			c.Tokens.Input, c.Tokens.Output, c.Tokens.CacheRead, c.Tokens.CacheWrite, provider.Dollars(c.Cost)))
	}
	writeFile(t, s.path("bill.csv"), strings.Join(file, "\n"))
	period := []string{"--from", start.Add(-time.Hour).Format(time.RFC3339), "--to", start.Add(6 * time.Hour).Format(time.RFC3339)}
	run := func(n *tenant, args ...string) (r reconcile.Result) {
		t.Helper()
		began := time.Now()
		out := n.runDifferent(t, slices.Concat([]string{"inference", "reconcile", "-o", "json", "bill.csv"}, period, args)...)
		must(t, json.Unmarshal([]byte(out), &r))
		t.Logf("reconcile %v took %s", args, time.Since(began))
		return r
	}
	ids := func(findings []reconcile.Finding) (ids []string) {
		for _, f := range findings {
			ids = append(ids, f.RequestID)
		}
		return ids
	}

	s.run(t, "token", "create", "--role", "billing", "--out", "billing.token")
	finance := *s.tenant
	finance.env = slices.DeleteFunc(slices.Clone(s.env), func(v string) bool {
		return strings.HasPrefix(v, "CRETO_AUTHORITY=") || strings.HasPrefix(v, "CRETO_CERT=") || strings.HasPrefix(v, "CRETO_KEY=")
	})
	finance.env = append(finance.env, "CRETO_TOKEN_FILE=billing.token")
	var before reconcile.Result
	waitFor(t, "the log to have every probe", func() bool {
		before = run(&finance)
		return before.Counts.Probes == uint64(probes)
	})
	if diff := cmp.Diff(direct, ids(before.OnlyProvider)); diff != "" {
		t.Errorf("calls only at the provider (-want +got):\n%s", diff)
	}
	equal(t, "with a billing token", [4]uint64{before.Matched, before.Counts.Different, before.Counts.OnlyCreto, before.Entry}, [4]uint64{uint64(calls - 1), uint64(broken + 1), 0, 0})
	if probes == 0 {
		t.Error("the gateway sent no probe")
	}
	recent := strings.Replace(file[len(file)-1], start.Format(time.RFC3339), start.Add(5*time.Hour).Format(time.RFC3339), 1)
	writeFile(t, s.path("recent.csv"), file[0]+"\nreq_running"+recent[strings.Index(recent, ","):])
	if _, err := finance.try(t.Context(), slices.Concat([]string{"inference", "reconcile", "recent.csv"}, period)...); !strings.Contains(fmt.Sprint(err), "still running") {
		t.Errorf("got %v, want a warning about recent calls", err)
	}
	if _, err := finance.try(t.Context(), "inference", "reconcile", "bill.csv", "--resolve"); !strings.Contains(fmt.Sprint(err), "only a tenant admin") || len(s.openCalls()) != broken {
		t.Errorf("got %v, want a token without a key to resolve nothing, and to be told who can", err)
	}

	after := run(s.tenant, "--resolve", "--pack", "pack")
	equal(t, "after --resolve", [4]uint64{after.Resolved, after.Matched, after.Counts.OnlyProvider, after.Counts.OnlyCreto}, [4]uint64{uint64(broken), uint64(calls + broken - 1), 7, 0})
	if diff := cmp.Diff([]string{bill.Calls[doubled].RequestID}, ids(after.Different)); diff != "" {
		t.Errorf("different calls (-want +got):\n%s", diff)
	}
	spent, held, _ := s.budget(s.team, "total")
	equal(t, "spent and held", [2]int64{spent, held}, [2]int64{throughGateway, 0})
	again := run(s.tenant, "--resolve")
	equal(t, "a second run", [2]uint64{again.Resolved, again.Entry}, [2]uint64{0, after.Entry})

	s.run(t, "ledger", "trust", "--out", "trust.txt")
	verify := func() (string, error) { return s.try(t.Context(), "verify", "pack", "--trust", "trust.txt") }
	if out, err := verify(); err != nil || !strings.Contains(out, "1 different, 7 only at the provider") || !strings.Contains(out, "providers do not sign") {
		t.Errorf("got %s, %v, want a valid pack", out, err)
	}
	for name, edit := range map[string][2]string{
		"provider/bill.csv": {direct[0], "req_other"}, "differences.csv": {direct[0], "req_other"},
		"log.creto-complete":  {bill.Calls[0].RequestID, strings.ToUpper(bill.Calls[0].RequestID)},
		"reconciliation.json": {fmt.Sprintf(`"%d"`, after.Entry), fmt.Sprintf(`"%d"`, after.Entry-1)},
	} {
		path := s.path("pack/" + name)
		original, err := os.ReadFile(path)
		must(t, err)
		writeFile(t, path, strings.Replace(string(original), edit[0], edit[1], 1))
		if out, err := verify(); err == nil || !strings.HasPrefix(out, "FAIL") {
			t.Errorf("after an edit of %s: got %s, %v, want a failure", name, out, err)
		}
		writeFile(t, path, string(original))
	}

	// Verification adds up an export's parts too.
	const part = "ChargePeriodStart,ChargePeriodEnd,ServiceName,ChargeDescription,BillingCurrency,BilledCost\n" +
		"2026-03-14,2026-03-15,Amazon Bedrock,Claude Haiku 4.5,USD,"
	writeFile(t, s.path("part_0.csv"), part+"1")
	writeFile(t, s.path("part_1.csv"), part+"2")
	if out := s.runDifferent(t, "inference", "reconcile", "part_0.csv", "part_1.csv", "--pack", "parts"); !strings.Contains(out, "3.00 USD") {
		t.Errorf("got %s, want the sum of both parts", out)
	}
	s.run(t, "verify", "parts", "--trust", "trust.txt")

	// A call that the files lack costs nothing only if it got no answer and complete files cover it.
	_, _ = g.try(t.Context(), a, request{script: "fail=drop"})
	awaitUnresolved(1)
	writeFile(t, s.path("later.csv"), file[0]+"\nreq_later,"+start.Add(5*time.Hour).Format(time.RFC3339)+",other,1,1,0,0,1")
	open := run(s.tenant, "later.csv", "--resolve")
	equal(t, "without --complete", [2]uint64{open.Resolved, open.Counts.OnlyCreto}, [2]uint64{0, 1})
	// A direct call of the same model and time could be this one.
	file = slices.DeleteFunc(file, func(line string) bool { return slices.Contains(direct, strings.Split(line, ",")[0]) })
	writeFile(t, s.path("bill.csv"), strings.Join(file, "\n"))
	equal(t, "resolved with an older file", run(s.tenant, "--resolve", "--complete").Resolved, 0)
	complete := run(s.tenant, "later.csv", "--resolve", "--complete")
	equal(t, "with --complete", [2]uint64{complete.Resolved, complete.Counts.OnlyCreto}, [2]uint64{1, 0})
	spent, held, _ = s.budget(s.team, "total")
	equal(t, "spent and held at the end", [2]int64{spent, held}, [2]int64{throughGateway, 0})
	t.Log(finance.runDifferent(t, slices.Concat([]string{"inference", "reconcile", "bill.csv", "--as", "owner", "--time-zone", "UTC"}, period)...))
}
