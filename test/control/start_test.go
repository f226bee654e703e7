package control

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/twoadmins"
	"github.com/creto-systems/creto/test/lane"
)

// startWaiting is the first step of a sequence in which the rule starts by itself.
const startWaiting = "start with one admin"

// startActions are not among companyActions, so that the seeds of those keep their sequences.
var startActions = []companyAction{
	{startWaiting, 0, (*company).startWaiting, nil},
	{"want or cancel the rule", 6, byAdmin((*company).wantRule), []string{twoadmins.KindWant}},
}

// startWaiting leaves the first admin alone, and asks for the rule as setup does.
func (c *company) startWaiting(s step) bool {
	for _, name := range admins[1:] {
		m := c.own(name).member
		c.require(c.p.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: m.id, Roles: []roles.Role{roles.Member}})
		m.admin = false
	}
	c.require(c.p.Authority, twoadmins.KindWant, &twoadmins.WantBody{Wanted: true})
	c.h.ruleWaits = true
	c.followStart()
	return c.tell("the rule waits for a second admin")
}

func (c *company) wantRule(sender, step) (string, []edit) {
	wanted := !c.h.ruleWaits && !c.h.ruleOn
	text := map[bool]string{true: "ask for the rule", false: "cancel the rule"}[wanted]
	return text, []edit{{kind: twoadmins.KindWant, body: &twoadmins.WantBody{Wanted: wanted}, need: oneAdmin, effect: func(ledger.EventResult) {
		c.h.ruleWaits = wanted
	}}}
}

// followStart follows each change. The rule must start for two admins about whom there is no doubt, and
// must not start for one human. In between, the oracle takes the product's answer.
func (c *company) followStart() {
	var on bool
	c.p.WithView(c.p.Tenant, func(v ledger.View) { on = ledger.TwoAdmins(v) })
	if !c.h.ruleWaits {
		if on != c.h.ruleOn {
			c.report(differ("unasked switch", "the rule is on: %t", on))
		}
		return
	}
	holders, certain, confirmers := map[human]bool{}, 0, 0
	for _, m := range c.members {
		if !m.admin || m.status != active || len(m.passkeys) == 0 {
			continue
		}
		confirmers++
		for _, p := range m.passkeys {
			holders[p.holder] = true
		}
		if len(m.joined) == 0 && !m.seenLink && !m.second {
			certain++
		}
	}
	excused := slices.ContainsFunc(admins, func(h human) bool { return holders[h] && c.h.doubled[h] })
	switch {
	case on && (confirmers < 2 || len(holders) < 2 && !excused):
		c.report(differ("start for one human", "the rule has started, but the admins' passkeys are with %v", holders))
	case !on && certain >= 2:
		c.report(differ("missed start", "the rule waits, but %d admins have their own passkeys", certain))
	case !on && confirmers >= 2:
		c.seen["wait for admins with a common holder"]++
	}
	if on {
		c.h.ruleOn, c.h.ruleWaits = true, false
		c.seen["start"]++
		c.tell("  the rule starts")
	}
}

// generateStart returns a seed's steps, many of which are about admins.
func generateStart(seed uint64) []step {
	names := slices.Repeat([]string{"add a person", "set roles"}, 10)
	for _, a := range slices.Concat(companyActions, startActions) {
		names = append(names, slices.Repeat([]string{a.name}, a.weight)...)
	}
	steps := draw(rand.New(rand.NewPCG(seed, 101)), names)
	steps[0] = step{action: startWaiting}
	return steps
}

const startSeeds = 16

// TestRuleStartsForTwoHumans checks when the rule starts, and that it then holds against credentials
// that an admin obtained while they were alone.
func TestRuleStartsForTwoHumans(t *testing.T) {
	lane.Volume(t)
	wanted := []string{"start", "wait for admins with a common holder", "want or cancel the rule", "refused second identity"}
	explore(t, startSeeds, generateStart, wanted, func(steps []step) result { return playCompany(t, steps, fault{}) })
}

func TestStartModelFindsForgottenInviter(t *testing.T) {
	lane.Volume(t)
	f := fault{want: "start for one human", forgetsInviter: true}
	find(t, startSeeds, generateStart, f.want, func(steps []step) result { return playCompany(t, steps, f) })
}
