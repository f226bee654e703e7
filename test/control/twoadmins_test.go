package control

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	changerequest "github.com/creto-systems/creto/access/change/request"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

type companyAction struct {
	name   string
	weight int
	do     func(*company, step) (done bool)
	kinds  []string // of the events that it is the generator of
}

// startWithRule is the action with which a sequence starts under the rule. It has no weight.
const startWithRule = "start with the rule on"

var companyActions = []companyAction{
	{"force-push", 5, (*company).forcePush, nil},
	{"start a call", 3, (*company).startCall, nil},
	{"finish a call", 2, (*company).finishCall, nil},
	{"approve in advance", 2, (*company).approveInAdvance, nil},

	{"invite", 12, byAdmin((*company).invite), []string{kind.Invite, kind.Enroll}},
	{"add a person", 3, byAdmin((*company).addPerson), nil},
	{"redeem an invitation", 4, (*company).redeem, nil},
	{"sign in with a second account", 3, (*company).secondAccount, nil},
	{"log in", 3, (*company).login, nil},
	{"join", 3, byAdmin((*company).join), []string{kind.Join}},
	{"set roles", 3, byAdmin((*company).setRoles), []string{ledger.KindRoleSet}},
	{"set groups", 2, byAdmin((*company).setGroups), []string{kind.SetApprover}},
	{"revoke a passkey", 2, byAdmin((*company).revokePasskey), []string{kind.RevokePasskey}},
	{"set a substitute", 3, byAdmin((*company).setSubstitute), []string{kind.Away}},
	{"name an own substitute", 1, (*company).nameOwnSubstitute, nil},
	{"suspend, revoke or resume", 5, byAdmin((*company).setStatus), []string{registry.KindResume}},
	{"revoke oneself", 1, byAdmin((*company).revokeSelf), []string{registry.KindRevoke}},

	{"new agent", 7, byAdmin((*company).newAgent), []string{registry.KindRegister, registry.KindAssignLink, registry.KindRegisterLink}},
	{"add a delegation", 3, byAdmin((*company).addDelegation), nil},
	{"renew a delegation", 2, byAdmin((*company).renew), nil},
	{"redelegate", 2, (*company).redelegate, nil},
	{"revoke a delegation", 1, byAdmin((*company).revokeDelegation), nil},
	{"new token", 4, byAdmin((*company).newToken), []string{registry.KindTokenCreate}},
	{"bind a workload", 5, byAdmin((*company).bind), []string{workload.KindBind}},
	{"rebind or hand over", 3, byAdmin((*company).rebind), nil},
	{"unbind a workload", 1, byAdmin((*company).unbind), nil},
	{"map a starter", 2, byAdmin((*company).mapStarter), []string{workload.KindStarters}},
	{"start a job", 5, (*company).startJob, nil},
	{"flip a kill switch", 5, byAdmin((*company).flipSwitch), []string{kind.Stop}},

	{"set a team", 3, byAdmin((*company).setTeam), []string{kind.SetTeam}},
	{"set managers", 1, byAdmin((*company).setManagers), []string{kind.SetManagers}},
	{"move an account", 2, byAdmin((*company).moveAccount), []string{meterkind.MoveAccount}},
	{"close an account", 1, byAdmin((*company).recreateAccount), nil},
	{"set a limit", 1, byAdmin((*company).setLimit), nil},
	{"set sign-in rules", 2, byAdmin((*company).setSignInRules), []string{access.Rules}},
	{"publish", 3, byAdmin((*company).publish), []string{kind.Publish}},

	{"switch the rule", 2, byAdmin((*company).switchRule), []string{ledger.KindTenantTwoAdmins}},
	{"confirm later", 4, (*company).confirmLater, []string{changerequest.KindAccept}},
	{"wait", 1, (*company).wait, nil},
	{startWithRule, 0, (*company).startWithRule, nil},
}

// fault puts back a defect, so that a test can show that the sequences find it. Only the mismatch that
// it causes is reported. The zero value changes nothing.
type fault struct {
	name string
	want string // the kind of the mismatch
	skip uint64 // seeds that are known not to find it, which only saves time

	hidesTakeovers    bool
	skipsLinkedPeople bool
	forgetsInviter    bool
	hasNoGate         bool
}

var faults = []fault{
	{name: "the record does not mark a takeover", want: "unnamed credential, " + byTakeover, hidesTakeovers: true},
	{name: "a second account is not held", want: "unnamed credential, " + bySecondAccount, skip: 20, skipsLinkedPeople: true},
	{name: "the ledger forgets who saw a link", want: "too few humans", skip: 19, forgetsInviter: true},
	{name: "nothing enforces the rule", want: "too few humans", hasNoGate: true},
}

func (f fault) editKinds(kinds []ledger.Kind) {
	if f.hasNoGate {
		kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == changerequest.KindSecond })].Gate = nil
	}
}

// playCompany runs steps, and then checks that the record explains each call that had too few humans.
func playCompany(t *testing.T, steps []step, f fault) (played result) {
	played.steps = steps
	cleanups := &cleaner{TB: t}
	defer cleanups.run()
	c := newCompany(newProduct(cleanups, level.Supported, f.editKinds), f)
	defer func() { played.end(c.run, recover()) }()
	all := slices.Concat(companyActions, startActions)
	for _, s := range steps {
		c.p.Advance(time.Second)
		if all[slices.IndexFunc(all, func(a companyAction) bool { return a.name == s.action })].do(c, s) {
			c.seen[s.action]++
		}
	}
	c.p.Advance(time.Second)
	c.forcePushAll()
	c.p.Advance(time.Second)
	changes := c.p.record(0, c.p.Now).changes
	if f.hidesTakeovers {
		for _, r := range changes {
			for column, text := range r {
				r[column] = strings.ReplaceAll(text, takeoverMark, "")
			}
		}
	}
	for _, found := range c.h.compare(changes) {
		c.report(found)
	}
	return played
}

// generateCompany returns a seed's steps. Two sequences in three start with the rule on.
func generateCompany(seed uint64) (steps []step) {
	var names []string
	for _, a := range companyActions {
		names = append(names, slices.Repeat([]string{a.name}, a.weight)...)
	}
	steps = draw(rand.New(rand.NewPCG(seed, 99)), names)
	if seed%3 != 0 {
		steps[0] = step{action: startWithRule}
	}
	return steps
}

// companyRegressions are sequences that have found defects.
var companyRegressions = [][]step{
	// An admin takes the token of a colleague's agent, revokes their own identity, and approves with a
	// second account, which no longer matches anybody.
	{{startWithRule, 0, 0, 0}, {"new agent", 23, 406, 317}, {"revoke oneself", 358, 869, 449}},
}

const companySeeds = 30

// TestOneHumanIsNeverEnough checks that no human runs a force-push alone under the rule of two admins,
// and that the record names the credential with which one does so otherwise. It runs fixed seeds.
// CRETO_CONTROL_FOR=20m runs new ones for that long.
func TestOneHumanIsNeverEnough(t *testing.T) {
	lane.Volume(t)
	playSteps := func(steps []step) result { return playCompany(t, steps, fault{}) }
	for _, steps := range companyRegressions {
		if played := playSteps(steps); played.found != nil {
			t.Error(played)
		}
	}
	explore(t, companySeeds, generateCompany, wantedOfCompany(), playSteps)
}

// wantedOfCompany returns the steps and outcomes that the sequences must exercise.
func wantedOfCompany() []string {
	names := []string{
		"held call with key=true", "held call with key=false",
		"call with enough humans", "call with a borrowed credential", "call after an agreed weakening",
		"refused borrowed vote", "refused second identity", "held sign-in", "break-glass", "renewal", "hand-over",
		"redeemed by the inviter", "redeemed by the person", "redeemed with mailed=true", "redeemed with mailed=false",
		"redeemed through no account", "redeemed through another account", "redeemed through the linked account",
		"accepted " + withSecond, "accepted " + withDeferred,
	}
	for _, route := range []string{withOwnKey, withPasskey, withRequest} {
		names = append(names, "accepted "+route, "refused "+route)
	}
	for _, a := range companyActions {
		names = append(names, a.name)
		for _, name := range a.kinds {
			row, _ := adminkinds.Of(name)
			if row.Exempt != adminkinds.Always && row.Confirmable != 0 {
				names = append(names, outcomeOf(name, 0), outcomeOf(name, 2))
			}
			if row.Exempt == adminkinds.ByBody {
				names = append(names, outcomeOf(name, 1))
			}
		}
	}
	return names
}

func TestCompanyModelFindsFaults(t *testing.T) {
	lane.Volume(t)
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			generate := func(seed uint64) []step { return generateCompany(f.skip + seed) }
			find(t, companySeeds, generate, f.want, func(steps []step) result { return playCompany(t, steps, f) })
		})
	}
}
