package control

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	access "github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/internal/access/workload"
	"github.com/creto-systems/creto/internal/oversight/control"
	"github.com/creto-systems/creto/internal/timeline/kinds"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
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

// withoutGenerator says why no action submits some kinds of configuration.
var withoutGenerator = map[string][]string{
	"it can give one human a second identity or vote, which the record does not detect yet": {
		kind.Invite, kind.Enroll, kind.Away, kind.Join, workload.KindStarters,
	},
	"it changes who can approve, but not whether a call waits": {
		kind.SetApprover, kind.SetManagers, kind.RevokePasskey,
	},
	"it changes who can read or sign other events, and the steps sign those with full rights": {
		control.KindRoles, "access.group_roles", "admin.tenant.delegate", "admin.tenant.member_default", "admin.tenant.strict",
		"change.accept", "change.settings",
	},
	"it only refuses calls":       {kind.Stop},
	"it only routes notices":      {"channel.set", "channel.remove"},
	"it only removes old records": {"admin.retention.set"},
}

func TestEveryConfigurationKindHasAGeneratorOrAReason(t *testing.T) {
	covered := map[string]int{}
	for _, a := range actions {
		for _, name := range a.kinds {
			covered[name]++
		}
	}
	for _, names := range withoutGenerator {
		for _, name := range names {
			covered[name]++
			if !control.IsConfiguration(name) {
				t.Errorf("%s is not a kind of configuration; remove it from withoutGenerator", name)
			}
		}
	}
	for _, name := range kinds.Names() {
		if control.IsConfiguration(name) && covered[name] != 1 {
			t.Errorf("%s is in actions and withoutGenerator %d times, want once", name, covered[name])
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
	for range sequenceLength {
		steps = append(steps, step{names[random.IntN(len(names))], random.IntN(1000), random.IntN(1000), random.IntN(1000)})
	}
	if seed%3 == 0 {
		steps[random.IntN(sequenceLength/2)] = step{action: raiseLevel}
	}
	return steps
}
