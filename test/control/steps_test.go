package control

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger/adminkinds"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// step is one action. Any numbers are valid for any action, so that a sequence stays valid when
// shrinking removes steps. An action that cannot happen does nothing.
type step struct {
	action  string
	a, b, c int
}

// String returns the step as an element of regressions.
func (s step) String() string { return fmt.Sprintf("{%q, %d, %d, %d},", s.action, s.a, s.b, s.c) }

type action struct {
	name   string
	weight int
	do     func(*run, step) (done bool)
	kinds  []string // of the events that it is the generator of
}

// raiseLevel is the action with which a sequence starts at level 7. It has no weight.
const raiseLevel = "raise the level"

var actions = []action{
	{"call", 30, (*run).call, []string{kind.Standing}},
	{"start a call", 6, (*run).startCall, nil},
	{"finish a call", 6, (*run).finishCall, nil},
	{"revoke an Always grant", 2, (*run).revokeAlways, []string{kind.RevokeStanding}},

	{"set supervision", 4, (*run).setSupervision, []string{kind.SetTeam}},
	{"move a shared account", 3, (*run).moveSharedAccount, []string{meterkind.MoveAccount}},
	{"move an agent's account", 3, (*run).moveAgentAccount, nil},
	{"nest an agent's account", 1, (*run).nestAgentAccount, nil},

	{"reorder sign-in rules", 2, (*run).reorderSignIn, []string{access.Rules}},
	{"change a sign-in rule's account", 2, (*run).repointSignIn, nil},
	{"change a sign-in rule's supervision", 1, (*run).toggleSignIn, nil},
	{"log in", 7, (*run).login, nil},
	{"change groups by sign-in", 2, (*run).changeGroupsBySignIn, []string{access.Person}},
	{"change groups by SCIM", 2, (*run).changeGroupsBySCIM, []string{access.SCIMMember}},
	{"activate or deactivate by SCIM", 1, (*run).toggleBySCIM, nil},

	{"new agent", 4, (*run).newAgent, []string{registry.KindAssignLink, registry.KindRegisterLink}},
	{"add a delegation", 2, (*run).addDelegation, nil},
	{"new workload", 2, (*run).newWorkload, []string{workload.KindBind}},
	{"start a job", 2, (*run).startJob, nil},
	{"unbind a workload", 1, (*run).unbind, []string{workload.KindUnbind}},
	{"revoke a delegation", 2, (*run).revokeDelegation, []string{registry.KindRevokeLink}},
	{"suspend or revoke an agent", 2, (*run).setAgentStatus, []string{registry.KindSuspend, registry.KindRevoke}},
	{"suspend or revoke a person", 1, (*run).setPersonStatus, nil},
	{"resume", 2, (*run).resume, []string{registry.KindResume}},

	{"add an exception", 3, (*run).addException, []string{kind.Publish}},
	{"ask only the owner", 3, (*run).askOwnerOnly, nil},
	{"add an own rule", 2, (*run).addOwnRule, nil},
	{"remove all rules", 1, (*run).removeRules, nil},
	{"restore the rules", 2, (*run).restoreRules, nil},

	{"new period", 4, (*run).newPeriod, nil},
	{"wait", 1, (*run).wait, nil},
	{raiseLevel, 0, (*run).raiseLevel, nil},
}

// withoutGenerator says why no action submits some kinds of configuration, or some protected kinds.
var withoutGenerator = map[string][]string{
	"only the authority can sign it, and the rule does not bind the authority": {
		"admin.erase.tenant", "admin.tenant.delegate", "admin.tenant.member_default", "admin.tenant.strict",
	},
	"it gives roles to the provider's groups, and the steps give the same roles directly": {"access.group_roles"},
	"it only changes who can send a request, which admins still confirm":                  {"change.settings"},
	"only a key's holder or the authority can replace the key, so it has no new holder":   {registry.KindRotate},
	"it only confirms what a registrar made, and the steps have no registrar":             {registry.KindConfirm},
	"it only ends the pause after a restore, and the steps have no restore":               {"restore.review"},
	"only a node signs it, and package domains tests that":                                {"upstream.record"},
	"it only allows an upgrade, and no step depends on who raises the level":              {"setup.finalize"},
	"it only routes notices": {"channel.set", "channel.remove"},
	"it only removes old records": {
		"admin.retention.set", "admin.erase.subject", "admin.hold.release", registry.KindErase,
	},
	"it only changes a name":                  {"quota.account.rename"},
	"it only applies to calls from sandboxes": {"sandbox.template"},
}

// TestEveryKindHasAGeneratorOrAReason requires an action of either model for each kind of configuration,
// and one of the company for each kind that the rule of two admins can protect.
func TestEveryKindHasAGeneratorOrAReason(t *testing.T) {
	var ofRun, ofCompany, excused []string
	for _, a := range actions {
		ofRun = append(ofRun, a.kinds...)
	}
	ofRun = append(ofRun, control.KindTools) // see toolActions
	for _, a := range companyActions {
		ofCompany = append(ofCompany, a.kinds...)
	}
	for _, a := range siteActions {
		ofCompany = append(ofCompany, a.kinds...)
	}
	for _, names := range withoutGenerator {
		excused = append(excused, names...)
	}
	needed := adminkinds.Where(func(row adminkinds.Row) bool { return row.Exempt != adminkinds.Always })
	for _, name := range kinds.Names() {
		if control.IsConfiguration(name) && !slices.Contains(ofRun, name) {
			needed = append(needed, name)
		}
	}
	for _, name := range needed {
		if !slices.Contains(ofCompany, name) && !slices.Contains(excused, name) {
			t.Errorf("%s has no generator; add it to companyActions or to withoutGenerator", name)
		}
	}
	for _, name := range excused {
		if !slices.Contains(needed, name) || slices.Contains(ofCompany, name) {
			t.Errorf("%s needs no reason; remove it from withoutGenerator", name)
		}
	}
}

const sequenceLength = 40

// generate returns a seed's steps. Every third sequence raises the level in its first half.
func generate(seed uint64) (steps []step) {
	random := rand.New(rand.NewPCG(seed, 97))
	var names []string
	for _, a := range actions {
		names = append(names, slices.Repeat([]string{a.name}, a.weight)...)
	}
	steps = draw(random, names)
	if seed%3 == 0 {
		steps[random.IntN(sequenceLength/2)] = step{action: raiseLevel}
	}
	return steps
}

// draw returns a sequence of the named actions.
func draw(random *rand.Rand, names []string) (steps []step) {
	for range sequenceLength {
		steps = append(steps, step{names[random.IntN(len(names))], random.IntN(1000), random.IntN(1000), random.IntN(1000)})
	}
	return steps
}
