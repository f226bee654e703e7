package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
)

const tokenPrices = `id: standard
currency: EUR
effective: 2026-01-01
charges:
  - {id: input tokens, meter: llm_tokens_input, tiers: [{price: 2, per: 1000}]}
`

// Two customers subscribe on the 20th, with 10,000 tokens in each period. Both use that many on the
// 1st of the next month, but Busy has used up its period before.
func TestReleasedCLIInvoicesPeriodsFromMidMonth(t *testing.T) {
	lane.E2E(t)
	released, err := cluster.ReleaseBinary(t.TempDir(), cluster.LatestRelease)
	check(t, err)
	current, home := currentBinary(t), t.TempDir()
	env := []string{"HOME=" + home, "PATH=" + os.Getenv("PATH")}
	run := func(bin, line string, code int, patterns ...string) string {
		t.Helper()
		cmd := exec.Command(bin, strings.Fields(line)...)
		cmd.Dir, cmd.Env = home, env
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != code {
			t.Fatalf("%s %s: got the exit code %d, want %d:\n%s", bin, line, got, code, out)
		}
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).Match(out) {
				t.Errorf("%s %s: got no match for %q:\n%s", bin, line, pattern, out)
			}
		}
		return string(out)
	}
	writeText(t, filepath.Join(home, "prices.yaml"), tokenPrices)
	run(current, "dev --detach --port 0 --prices prices.yaml", 0)
	t.Cleanup(func() { run(current, "dev stop", 0) })
	run(current, "meter define llm_tokens_input --unit token", 0)
	run(current, "plan set pro --currency EUR --fee base=10 --included llm_tokens_input=10000 --book prices.yaml", 0)
	run(current, "dev clock advance next-month", 0)
	run(current, "dev clock advance 456h", 0)
	for _, name := range []string{"Busy", "Calm"} {
		run(current, "customer create --currency EUR --name "+name, 0)
		run(current, "subscription create "+name+" pro", 0)
	}
	const (
		use   = "usage add llm_tokens_input=10000 --as dev-owner --account "
		issue = "invoice run --period last --issue --as dev-owner --out invoices"
	)
	first := regexp.MustCompile(`(?m)^\d+$`).FindString(run(current, use+"Busy -q", 0))
	run(current, "dev clock advance next-month", 0)
	run(released, issue, 0, `Busy +issued +INV-000001 +10\.00`, `Calm +issued +INV-000002 +10\.00`)

	run(current, use+"Busy", 0)
	run(current, use+"Calm", 0)
	run(current, "dev clock advance next-month", 0)
	run(released, issue+" --customer Calm", 0, `Calm +issued +INV-000003 +10\.00`)
	run(released, "ledger trust --out trust.txt", 0)
	run(released, "invoice verify invoices/INV-000003.json --trust trust.txt", 0)

	// The release computes this one itself, by calendar month.
	for _, variable := range regexp.MustCompile(`(CRETO_\w+)='?([^'\n]*)`).FindAllStringSubmatch(run(current, "env", 0), -1) {
		env = append(env, variable[1]+"="+variable[2])
	}
	var month struct{ From, To string }
	check(t, json.Unmarshal([]byte(readText(t, filepath.Join(home, "invoices/INV-000003.json"))), &month))
	run(current, "ledger export --payloads --out month.log --from "+month.From+" --to "+month.To, 0)
	run(released, "invoice make --customer Busy --log month.log --book prices.yaml --trust trust.txt --out busy.json", 0, `total +10\.00`)
	run(released, "invoice issue busy.json --as dev-owner", 2, "wrong included units")

	run(released, issue, 0, `Busy +issued +INV-000004 +30\.00`)
	run(released, "invoice verify invoices/INV-000004.json --trust trust.txt", 0)
	run(current, "invoice verify invoices/INV-000004.json --trust trust.txt", 0, "its correction gives the right amount")

	// Reversing the first month's usage frees the units that the correction has billed.
	run(current, "usage reverse "+first+" --reason test", 0)
	run(current, "dev clock advance next-month", 0)
	run(released, issue+" --customer Busy", 0, `Busy +issued +INV-000005 +0\.00`, `exceeds this invoice by 10 EUR`)
	run(released, "invoice verify invoices/INV-000005.json --trust trust.txt --adjust invoices/INV-000004.json,invoices/INV-000004.creto-invoice", 0,
		`the amount of "reversed usage of INV-000004" is not checked`)
}
