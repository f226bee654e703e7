//go:build unix

package console

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestEvictedDay is the small version of TestArchivedMonth in test/gateway.
func TestEvictedDay(t *testing.T) {
	lane.E2E(t)
	archive := t.TempDir()
	d := startReports(t, "--archive", "file://"+archive, "--keep-local", "2d")
	do := func(commands ...string) (out string) {
		t.Helper()
		for _, command := range commands {
			out = d.creto(t, strings.Fields(command)...)
		}
		return out
	}
	report := do("role set dev-owner billing developer approver", "role set dev-approver billing",
		"price publish testdata/prices.yaml --as dev-owner", "price approve testdata/prices.yaml --as dev-approver",
		"dev clock advance next-month", "agent create coder --budget 900USD/total",
		"usage add llm_tokens_input=1000000 --agent coder --dim model=large -q")
	do("dev clock advance 25h", "ledger archive")
	const cost, list = "usage cost -q", "event list --kind usage -o jsonl"
	wantCost, wantList := do(cost), do(list)
	newViewer(t, d, "dev-owner").get("spend?period=month", 200, "3.00 USD")

	do("dev clock advance 47h30m")
	expect.Until(t, "eviction", func() bool {
		var shown struct {
			Archive struct {
				Evicted int `json:"removed_from_nodes"`
			}
		}
		check(t, json.Unmarshal([]byte(do("retention show -o json")), &shown))
		return shown.Archive.Evicted == 1
	})

	days, err := filepath.Glob(filepath.Join(archive, "*", "*-02"))
	check(t, err)
	for _, day := range days {
		check(t, os.Rename(day, day+".away"))
	}
	admin := newViewer(t, d, "dev-owner")
	admin.get("spend?period=month", 200, "3.00 USD")
	admin.get("overview", 200, "Denials0 in the last 3 days")
	admin.get("events", 503, "Archive unavailable", "Show yesterday and today")
	admin.get("agents/"+do("agent show coder -q"), 200, "Stop agent", "Recent activity is not shown")
	if got := do(cost); got != wantCost {
		t.Errorf("got the cost %s without the archive, want %s", got, wantCost)
	}
	get := exec.CommandContext(t.Context(), d.bin, "event", "get", report)
	get.Env = d.environ()
	if out, err := get.CombinedOutput(); err == nil || !strings.Contains(string(out), "cannot read the archive") {
		t.Errorf("got %s, want an error about the archive", out)
	}
	for _, day := range days {
		check(t, os.Rename(day+".away", day))
	}

	if got := do(list); got != wantList {
		t.Errorf("got %s from the archive, want %s", got, wantList)
	}
	proof, trust := filepath.Join(d.dir, "report.creto-proof"), filepath.Join(d.dir, "archive-trust.txt")
	do("ledger proof "+report+" --out "+proof, "ledger trust --out "+trust, "verify --trust "+trust+" "+proof+" "+archive)
	if got := do("usage reverse --reason twice --as "+d.vars["CRETO_AUTHORITY"]+" "+report, cost); got != "0.00" {
		t.Errorf("got the cost %s after the reversal, want 0.00", got)
	}
}
