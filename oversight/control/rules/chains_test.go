package rules

import (
	"reflect"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func asking(t *testing.T, chain string, chains ...kind.Chain) *Policy {
	t.Helper()
	soft := `@id("r") @oversight("` + chain + `") forbid (principal, action == Action::"pay", resource);`
	return parse(t, kind.PublishBody{Soft: soft, Chains: encodeChains(t, chains...)})
}

// chainChanges are edits of twoSteps, with the first difference and whether undoing them widens too.
var chainChanges = []struct {
	field      string
	edit       func(*kind.Chain)
	text       string
	widens     bool
	undoWidens bool
}{
	{"Chain.Name", func(c *kind.Chain) { c.Name = "other" }, "removed the chain tools", true, true},
	{"Chain.Hold", func(c *kind.Chain) { c.Hold = 0 }, "changed the hold of the chain tools from 10 minutes to none", true, false},
	{
		"Chain.MinAssurance", func(c *kind.Chain) { c.MinAssurance = kind.AssuranceSession },
		"changed the minimum assurance of the chain tools from passkey to session", true, false,
	},
	{
		"Chain.Channels", func(c *kind.Chain) { c.Channels = []string{"slack"} },
		"changed the channels of the chain tools from all channels to slack", true, true,
	},
	{"Chain.BreakGlass", func(c *kind.Chain) { c.BreakGlass = []nhi.ID{ada} }, "gave ada break-glass approval in the chain tools", true, false},
	{
		"Chain.MaxStanding", func(c *kind.Chain) { c.MaxStanding = int64(time.Hour) },
		"changed the longest standing grant of the chain tools from none to 1 hour", true, false,
	},
	{"Chain.Steps", func(c *kind.Chain) { c.Steps = c.Steps[:1] }, "removed step 2 of the chain tools", false, true},
	{"Step.Eligible", func(c *kind.Chain) { c.Steps[1].Eligible = []nhi.ID{bo, cy} }, "added bo to step 2 of the chain tools", true, false},
	// With fewer people or a higher quorum, a request can skip the first step.
	{"Step.Eligible", func(c *kind.Chain) { c.Steps[0].Eligible = []nhi.ID{ada, bo, cy} }, "added cy to step 1 of the chain tools", true, true},
	{
		"Step.Approve", func(c *kind.Chain) { c.Steps[0].Approve = 1 },
		"changed the required approvals of step 1 of the chain tools from 2 to 1", true, true,
	},
	{
		"Step.Approve", func(c *kind.Chain) { c.Steps[1].Approve = 2 },
		"changed the required approvals of step 2 of the chain tools from 1 to 2", false, true,
	},
	{"Step.Deny", func(c *kind.Chain) { c.Steps[0].Deny = 2 }, "changed the required denials of step 1 of the chain tools from 1 to 2", true, false},
	{
		"Step.Timeout", func(c *kind.Chain) { c.Steps[0].Timeout = int64(time.Second) },
		"changed the timeout of step 1 of the chain tools from 1 hour to 1 second", true, false,
	},
	{
		"Step.Timeout", func(c *kind.Chain) { c.Steps[1].Timeout = int64(time.Hour) },
		"changed the timeout of step 2 of the chain tools from 1 day to 1 hour", false, false,
	},
	{"Step.Groups", func(c *kind.Chain) { c.Steps[1].Groups = []string{"sre"} }, "added the group sre to step 2 of the chain tools", true, false},
	{
		"Step.Remind", func(c *kind.Chain) { c.Steps[0].Remind = int64(time.Minute) },
		"changed the reminder interval of step 1 of the chain tools from none to 1 minute", false, false,
	},
	{
		"Step.Team", func(c *kind.Chain) {
			c.Steps[1] = kind.Step{Team: true, Approve: 1, Deny: 1, Timeout: c.Steps[1].Timeout}
		},
		"added the approvers of the requester's team to step 2 of the chain tools", true, true,
	},
}

func TestChainChanges(t *testing.T) {
	for _, c := range chainChanges {
		edited := twoSteps()
		c.edit(&edited)
		before := asking(t, "tools", twoSteps())
		after := asking(t, "tools", edited)
		want := Difference{c.text, weakensIf(c.widens, WidensApprovers)}
		if got := before.Compare(after, personName); len(got) == 0 || got[0] != want || weakens(got) != c.widens {
			t.Errorf("%s: got %v, want %v", c.field, got, want)
		}
		if got := after.Compare(before, personName); len(got) == 0 || weakens(got) != c.undoWidens {
			t.Errorf("%s: undoing it gives %v", c.field, got)
		}
		if before.Text(personName) == after.Text(personName) {
			t.Errorf("%s: the text does not show the change", c.field)
		}
	}
}

func TestEveryFieldOfAChainIsJudged(t *testing.T) {
	judged := make(map[string]bool)
	for _, c := range chainChanges {
		judged[c.field] = true
	}
	for _, typ := range []reflect.Type{reflect.TypeFor[kind.Chain](), reflect.TypeFor[kind.Step]()} {
		for _, field := range reflect.VisibleFields(typ) {
			if name := typ.Name() + "." + field.Name; !judged[name] {
				t.Errorf("judge kind.%s in chains.go, show it in text.go, and add it to chainChanges", name)
			}
		}
	}
}

func TestAddedAndRemovedChains(t *testing.T) {
	builtIn := asking(t, "owner")
	unused := asking(t, "owner", twoSteps())
	checkDifferences(t, builtIn, unused, Difference{"added the chain tools, which asks ada, bo and cy", Neutral})
	checkDifferences(t, unused, builtIn, Difference{"removed the chain tools", Neutral})

	defined := asking(t, "owner", kind.AskOwner(ada))
	checkDifferences(t, builtIn, defined, Difference{"added the chain owner, which asks ada", WidensApprovers})
	checkDifferences(t, defined, builtIn, Difference{"removed the chain owner", WidensApprovers})
}
