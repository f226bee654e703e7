//go:build unix

package docs

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

const billingGuide = "docs/guides/billing.md"

// afterPayment continues on the guide's last cluster. Only webhooks can report these changes in time.
const afterPayment = `
await() { until [ "$(creto invoice show "$1" -o json | jq -r '.state + " " + .payment')" = "$2" ]; do sleep 0.2; done; }
stripe_api /v1/refunds -d payment_intent=pi_fake1 -d amount=380
await INV-000001 'paid partially_refunded'
test "$(creto invoice list -o jsonl | jq -r .refunded)" = 3.80
creto invoice collect INV-000001 --as clerk

stripe_api "/v1/customers/$CUSTOMER" -d 'invoice_settings[default_payment_method]=pm_card_authenticationRequired'
creto usage add llm_tokens_input=500 --account Acme --as clerk
creto dev clock advance next-month
creto invoice run --period last --issue --tax none --out collected --as clerk
creto stripe unlink Acme --payments-only --as clerk
creto invoice run --period last --issue --collect --out collected --as clerk 2>unlinked.txt && exit 1
grep "1 of 1 invoices are issued but unpaid" unlinked.txt
creto stripe link Acme "$CUSTOMER" --payments-only --as clerk
creto invoice collect INV-000002 --as clerk && exit 1 || test $? = 2
await INV-000002 'issued requires_action'
stripe_api /fake/pi_fake2/complete -X POST
await INV-000002 'paid succeeded'
creto invoice run --period last --issue --collect --out collected --as clerk
test "$(stripe_api /v1/payment_intents | jq -c '[.data[].amount_received, .has_more]')" = '[100,2380,false]'
test "$(creto stripe customers --payments-only -o jsonl | jq -r .stripe_id)" = "$CUSTOMER"
`

func TestBillingGuideOutput(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "docs/guides/billing.md", "test/fakes/stripe")
	lane.Program(t, "curl")
	lane.Program(t, "jq")
	page := read(t, billingGuide)
	bin := binaryDir(t)
	build := exec.CommandContext(t.Context(), "go", "build", "-o", bin, "./test/fakes/stripe/cmd/fake-stripe")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	out, err := runScript(t, FencedScript(page, "sh")+afterPayment, bin+":"+os.Getenv("PATH"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, fence := range []string{"text run", "text api", "text paid"} {
		shown := FencedScript(page, fence)
		if shown == "" {
			t.Errorf("the guide has no %q fence", fence)
		}
		for line := range strings.Lines(shown) {
			if !strings.Contains(out, line) {
				t.Errorf("the output lacks the line %q:\n%s", line, out)
			}
		}
	}
}

func TestBillingGuideStartIsShort(t *testing.T) {
	first, _, _ := strings.Cut(read(t, billingGuide), "\n## Verify an invoice")
	script := regexp.MustCompile(`(?s)<<'EOF'\n.*?\nEOF`).ReplaceAllString(FencedScript(first, "sh"), "")
	commands, verified := strings.Count(script, "\n"), strings.Count(script, "creto invoice verify ")
	if commands > 12 || verified != 2 {
		t.Errorf("got %d commands that verify %d invoices, want at most 12 that verify 2", commands, verified)
	}
}
