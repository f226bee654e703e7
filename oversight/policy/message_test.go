package policy

import (
	"strings"
	"testing"

	message "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
)

const messageChains = "[{name: review, steps: [{eligible: [ada], approve: 1, deny: 1, timeout: 1h}]}]"

func TestExplainMessage(t *testing.T) {
	open, reviewed := message.Resource(nhi.ID{7}), message.Resource(nhi.ID{8})
	s := Source{
		Hard:   authz.DefaultHard + `@id("small") forbid (principal, action == Action::"message.send", resource) when { context.size > 4096 };`,
		Soft:   `@id("ask") @oversight("review") forbid (principal, action == Action::"message.send", resource == Resource::"` + reviewed + `");`,
		Chains: messageChains,
	}
	b, err := s.Body(PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	if got := s.Lint(); len(got) != 1 || !strings.Contains(got[0], noMessageApproval) {
		t.Errorf("got warnings %q, want one about the soft rule", got)
	}
	p, err := Compile(b)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		resource   string
		parameters any
		want       Outcome
	}{{open, nil, Allow}, {open, map[string]int{"size": 5000}, Deny}, {reviewed, nil, Approval}} {
		e, err := p.Explain(Action{Operation: message.Send, Resource: c.resource, Parameters: c.parameters})
		if err != nil || e.Outcome != c.want || len(e.Obstacles) > 0 != (c.want == Approval) {
			t.Errorf("%+v: got %+v, %v", c, e, err)
		}
	}
}

func TestLintMessageRules(t *testing.T) {
	const send = `action == Action::"message.send", resource`
	for rule, want := range map[string]string{
		send + ` == Resource::"mailbox/bot")`:                                 "use the recipient's ID",
		send + `) when { resource in [Resource::"mailbox/bot"] }`:             "use the recipient's ID",
		send + ` in Account::"a")`:                                            `use Resource::"mailbox/ID"`,
		`action == Action::"message.open", resource)`:                         `use Action::"message.send"`,
		send + ` == Resource::"` + message.Resource(nhi.ID{1}) + `")`:         "",
		`action == Action::"mail.read", resource == Resource::"mailbox/bot")`: "",
	} {
		s := Source{Hard: `@id("a") forbid (principal, ` + rule + ";"}
		if got := strings.Join(s.Lint(), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", rule, got, want)
		}
	}
}
