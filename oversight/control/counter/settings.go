package counter

import (
	"slices"
	"strings"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
)

// settingKinds have values that the chain Configuration lacks. Each change of those is mailed.
var settingKinds = []string{
	access.Rules, access.GroupRoles, ledger.KindTenantStrict, ledger.KindTenantDelegate, ledger.KindTenantMemberDefault,
	workload.KindStarters, ledger.KindRetentionSet, ledger.KindTenantTwoAdmins,
}

// IsSetting reports whether the body of an event of a kind can change the chain control.States.
func IsSetting(kind string) bool { return slices.Contains(settingKinds, kind) }

// linkSetting links the values of an event of the settingKinds.
func (u *update) linkSetting(ev *ledger.Event) {
	switch ev.Kind {
	case workload.KindStarters:
		b := unmarshal[workload.StartersBody](ev.Body)
		u.linkState(control.State{Type: control.StartersState, Name: b.Name, Required: b.Required, Claims: b.Claims, Users: b.Users, People: b.People})
	case ledger.KindRetentionSet:
		days := make(map[string]uint64)
		for _, c := range unmarshal[ledger.RetentionBody](ev.Body).Classes {
			days[c.Class.String()] = c.Days
		}
		u.linkState(control.State{Type: control.RetentionState, Days: days})
	case ledger.KindTenantTwoAdmins:
		u.linkState(control.State{Type: control.TwoAdminsState, On: unmarshal[ledger.TenantTwoAdminsBody](ev.Body).Enabled})
	default:
		u.linkAccess()
	}
}

// linkAccess links the sign-in rules, the roles of groups and the tenant's switches.
func (u *update) linkAccess() {
	rules := control.State{Type: control.SignInState}
	for _, rule := range signin.Rules(u.view).Rules {
		u.linkAccount(rule.Account)
		rules.Rules = append(rules.Rules, control.SignInRule{
			Group: rule.Group, Account: rule.Account, Supervised: slices.Contains(rule.Actions, callerteam.SupervisedAction),
		})
	}
	u.linkState(rules)

	groups := make(map[string]string)
	for _, g := range signin.GroupRoles(u.view).Groups {
		var names []string
		for _, role := range g.Roles {
			names = append(names, role.String())
		}
		groups[g.Group] = strings.Join(names, ", ")
	}
	u.linkState(control.State{Type: control.GroupRolesState, Values: groups})

	u.linkState(control.State{Type: control.SwitchesState, Values: map[string]string{
		"least privilege":         either(ledger.StrictAccess(u.view), "on", "off"),
		"management by admins":    either(ledger.DelegatedAdmin(u.view), "on", "off"),
		"the default member role": either(ledger.MemberDefault(u.view), "on", "off"),
	}})
}

// linkRename needs the view from before the event, which has the old name.
func (u *update) linkRename(ev *ledger.Event) {
	account, ok := meter.LookupAccount(u.view, unmarshal[meterkind.RenameAccountBody](ev.Body).Account)
	if ok && oversight.TeamOf(u.view, account.ID) != nil {
		u.append(control.States, 0, &control.State{
			Type: control.RenameState, Subject: account.ID, Actor: u.actor, NamedAt: meter.NameIndex(u.view, account),
		})
	}
}
