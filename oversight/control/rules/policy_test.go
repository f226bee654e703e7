package rules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
)

var (
	ada, bo, cy = nhi.ID{0xa}, nhi.ID{0xb}, nhi.ID{0xc}
	engineering = nhi.ID{0xe}
)

func personName(id nhi.ID) string { return map[nhi.ID]string{ada: "ada", bo: "bo", cy: "cy"}[id] }

func parse(t *testing.T, b kind.PublishBody) *Policy {
	t.Helper()
	body, err := b.Encode()
	if err != nil {
		t.Fatal(err)
	}
	p, err := Parse(body)
	if err != nil {
		t.Fatalf("%v in:\n%s\n%s", err, b.Hard, b.Soft)
	}
	return p
}

func encodeChains(t *testing.T, chains ...kind.Chain) []byte {
	t.Helper()
	encoded, err := kind.EncodeChains(chains)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

func encodeTotals(t *testing.T, totals ...kind.Total) []byte {
	t.Helper()
	encoded, err := kind.EncodeTotals(totals)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

// starter returns the engineering starter, limited to the teams that enforce as setup does it.
func starter(t *testing.T) kind.PublishBody {
	t.Helper()
	source, err := policy.Starter("engineering")
	if err != nil {
		t.Fatal(err)
	}
	source.Soft = strings.ReplaceAll(source.Soft, ", resource)\n", ", resource)\n"+callerteam.EnforceCondition+"\n")
	b, err := source.Body(func(string) (nhi.ID, error) { return ada, nil })
	if err != nil {
		t.Fatal(err)
	}
	return *b
}

// withException exempts a team from the rule destructive-git.
func withException(t *testing.T, b kind.PublishBody, team nhi.ID) kind.PublishBody {
	t.Helper()
	above, rest, found := strings.Cut(b.Soft, `@id("destructive-git")`)
	if !found {
		t.Fatal("the policy has no rule destructive-git")
	}
	b.Soft = above + `@id("destructive-git")` + strings.Replace(rest, "};", fmt.Sprintf("}\nunless { principal in Group::\"team/%s\" };", team), 1)
	return b
}

// twoSteps asks two of two people, and then one of three.
func twoSteps() kind.Chain {
	return kind.Chain{Name: "tools", Hold: int64(10 * time.Minute), Steps: []kind.Step{
		{Eligible: []nhi.ID{ada, bo}, Approve: 2, Deny: 1, Timeout: int64(time.Hour)},
		{Eligible: []nhi.ID{cy}, Approve: 1, Deny: 1, Timeout: int64(24 * time.Hour)},
	}}
}

func TestParseRefusesBadInput(t *testing.T) {
	bodies := [][]byte{nil, []byte("not CBOR")}
	for _, b := range []kind.PublishBody{{Hard: "permit"}, {Soft: strings.Repeat("(", 50_000)}, {Totals: []byte("x")}} {
		body, err := b.Encode()
		if err != nil {
			t.Fatal(err)
		}
		bodies = append(bodies, body)
	}
	for _, body := range bodies {
		if _, err := Parse(body); err == nil {
			t.Errorf("Parse accepted %.40q", body)
		}
	}
}

func TestText(t *testing.T) {
	chain := twoSteps()
	chain.BreakGlass = []nhi.ID{cy}
	chain.MaxStanding = int64(7 * 24 * time.Hour)
	chain.Channels = []string{"slack", "email"}
	chain.Steps[0].Groups = []string{"sre"}
	chain.Steps[0].Remind = int64(90 * time.Second)
	chain.Steps[1].Eligible = nil
	chain.Steps[1].Team = true
	p := parse(t, kind.PublishBody{
		Hard:   "// Hidden\rtext\r\n@id(\"all\")\r\npermit (principal, action, resource);\r\n",
		Soft:   "/*\nApproval chains\n*/\n\n" + `@id("ask") @oversight("owner") forbid (principal, action == Action::"pay", resource);`,
		Chains: encodeChains(t, chain),
		Totals: encodeTotals(t,
			kind.Total{Name: "calls", Operations: []string{"pay"}, Scope: kind.ScopeTenant, Window: int64(time.Hour)},
			kind.Total{Name: "paid", Operations: []string{"pay", "refund"}, Amount: "amount", Decimals: 2, GroupBy: []string{"payee"}, Scope: kind.ScopeAgent, Period: kind.PeriodDay}),
	})
	const want = `Hard rules (permit or refuse)

  // Hidden\u{d}text
  @id("all")
  permit (principal, action, resource);

Soft rules (require approval)

  /*
  Approval chains
  */

  @id("ask") @oversight("owner") forbid (principal, action == Action::"pay", resource);

Approval chains

  The chain tools:
    Step 1 asks ada, bo and the group sre.
      It needs 2 approvals within 1 hour, and ends with 1 denial.
      It sends a reminder every 90 seconds.
    Step 2 also asks the approvers of the requester's team.
      It needs 1 approval within 1 day, and ends with 1 denial.
    The minimum assurance of a vote is passkey.
    An approved call is held for 10 minutes.
    A standing grant of up to 7 days counts as an approval.
    In an emergency, cy can approve alone (break-glass).
    Notifications use slack, then email.
  The built-in chain owner asks the agent's owner, and no second person.

Running totals

  The total calls is the number of calls of pay, for each tenant, in the last 1 hour.
  The total paid is the sum of amount, with 2 decimals, over the calls of pay and refund, for each agent and payee, in the calendar day.
`
	if got := p.Text(personName); got != want {
		t.Errorf("wrong text:\n%s", Diff(want, got))
	}
	if got := p.Text(func(nhi.ID) string { return "a\nb" }); !strings.Contains(got, `In an emergency, a\u{a}b can`) {
		t.Errorf("a name broke a line:\n%s", got)
	}
	if got := p.Text(func(nhi.ID) string { return "" }); !strings.Contains(got, cy.String()) {
		t.Errorf("a person without a name has no ID:\n%s", got)
	}
	if got := Default().Text(personName); strings.Count(got, "  None.\n") != 3 {
		t.Errorf("the default policy does not have three empty sections:\n%s", got)
	}
}
