package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newTenant answers the reads of team.Read as a cluster does for a tenant without teams or a policy.
type newTenant struct{ grpc.ClientConnInterface }

func (newTenant) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch r := reply.(type) {
	case *cretov1.GetPolicyResponse:
		r.Hard = authz.DefaultHard
	case *cretov1.GetTenantResponse:
		r.ActiveLevel = level.V7
	}
	return nil
}

// sharedPolicy is what setup publishes when the first team enforces.
var sharedPolicy = sync.OnceValue(func() kind.PublishBody {
	ctx := context.Background()
	tenant := must(team.Read(ctx, policy.Cluster{Conn: newTenant{}}))
	must(tenant.PlanRecord(nhi.ID{1}, team.NewRecord(callerteam.Enforce, nil, nil, everyone)))
	steps := must(tenant.PlanPolicy(ctx)).Steps
	return *must(kind.DecodePublishBody(steps[len(steps)-1].Event.Body))
})

const asksTeam = `@oversight("` + team.Chain + `")`

const ownRuleText = `
@id("` + ownRule + `")
` + asksTeam + `
forbid (principal, action == Action::"tool.Bash", resource)
` + callerteam.EnforceCondition + `
when { context has parsed && context.parsed.commands.contains("make deploy") };
`

// policyBody writes the model's rules as an admin would, by editing the shared policy.
func policyBody(rules map[string]rule) *kind.PublishBody {
	body := sharedPolicy()
	if rules[forcePush.rule].removed {
		body.Soft = ""
	}
	if !rules[ownRule].removed {
		body.Soft += ownRuleText
	}
	for _, id := range slices.Sorted(maps.Keys(rules)) {
		if !rules[id].removed {
			body.Soft = editRule(body.Soft, id, rules[id])
		}
	}
	return &body
}

func editRule(soft, id string, r rule) string {
	heading := `@id("` + id + `")`
	before, rest, found := strings.Cut(soft, heading)
	text, after, _ := strings.Cut(rest, ";\n")
	if !found || !strings.Contains(text, asksTeam) {
		panic(fmt.Errorf("the shared policy has no rule %s that asks the team", id))
	}
	if r.ownerOnly {
		text = strings.Replace(text, asksTeam, `@oversight("owner")`, 1)
	}
	if r.except != nil {
		text += fmt.Sprintf("\nunless { principal in Group::\"team/%s\" }", r.except.id)
	}
	return before + heading + text + ";\n" + after
}

// publish replaces the policy with an edited copy.
func (r *run) publish(edit func(rules map[string]rule)) bool {
	rules := maps.Clone(r.o.rules)
	edit(rules)
	if maps.Equal(rules, r.o.rules) {
		return false
	}
	r.require(r.p.Authority, kind.Publish, policyBody(rules))
	r.o.rules = rules
	r.o.periods[len(r.o.periods)-1].edited = true
	return true
}

// changeRule edits the rule about a command, if the policy has it.
func (r *run) changeRule(s step, change func(*rule)) (id string, done bool) {
	id = pick(ruled, s.a).rule
	return id, r.publish(func(rules map[string]rule) {
		if edited := rules[id]; !edited.removed {
			change(&edited)
			rules[id] = edited
		}
	})
}

func (r *run) addException(s step) bool {
	team := pick([]*account{r.shared[0], r.shared[0], pick(r.shared, s.c)}, s.b)
	id, done := r.changeRule(s, func(edited *rule) { edited.except = team })
	return done && r.tell("except %s from the rule %s", team.name, id)
}

func (r *run) askOwnerOnly(s step) bool {
	id, done := r.changeRule(s, func(edited *rule) { edited.ownerOnly = true })
	return done && r.tell("let the rule %s ask only the owner", id)
}

func (r *run) addOwnRule(step) bool {
	return r.publish(func(rules map[string]rule) { rules[ownRule] = rule{} }) && r.tell("add the company's own rule")
}

func (r *run) removeRules(step) bool {
	done := r.publish(func(rules map[string]rule) {
		for id := range rules {
			rules[id] = rule{removed: true}
		}
	})
	return done && r.tell("remove all approval rules")
}

func (r *run) restoreRules(step) bool {
	return r.publish(func(rules map[string]rule) { maps.Copy(rules, sharedRules()) }) && r.tell("restore the shared rules")
}
