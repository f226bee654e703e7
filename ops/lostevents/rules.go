package lostevents

import (
	"fmt"
	"slices"
	"strings"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/twoadmins"
)

// rule says how to list an event. Its strings are phrases for kinds.Render, with the formats of
// changes.format. Commands use IDs, because a name can be ambiguous.
type rule struct {
	text, repeat string
	// lifts marks an event that restricts nothing. It is listed only after a change of the same
	// subject, which it replaces. If it has no text, neither is listed.
	lifts   bool
	subject string
	// onlyKnown omits an event about something that is newer than the backup.
	onlyKnown bool
}

// event is an accepted event with its body.
type event struct {
	*segment.Event
	encoded []byte
	body    map[string]any
	changes *changes
}

func (e *event) has(field string) bool { return e.body[field] != nil && e.body[field] != false }

// ifKnown returns a rule for things that are not created again after a restore.
func ifKnown(text, repeat string) func(*event) rule {
	return func(*event) rule { return rule{text: text, repeat: repeat, onlyKnown: true} }
}

// toggle returns the rule of a state that events turn on and off.
func toggle(subject string, restricts func(*event) bool, on rule) func(*event) rule {
	on.subject = subject
	return func(e *event) rule {
		if restricts(e) {
			return on
		}
		return rule{subject: subject, lifts: true}
	}
}

func with(field string) func(*event) bool    { return func(e *event) bool { return e.has(field) } }
func without(field string) func(*event) bool { return func(e *event) bool { return !e.has(field) } }

func of(kinds ...string) func(*event) bool {
	return func(e *event) bool { return slices.Contains(kinds, e.Leaf.Kind) }
}

func say(text, repeat string) rule { return rule{text: text, repeat: repeat} }

const (
	statusFlags  = "[ --reason {reason}][ --compromised-since {compromised_since}]"
	grantInstead = "grant the roles that are needed with creto role set"
	resend       = "have the identity provider send it again"
	inviteAgain  = "invite them again with creto approver invite, because an earlier link or account can work again"
)

var (
	suspension = toggle("status {id}", of(registry.KindSuspend, registry.KindSuspended),
		say("Suspended {id:identity}", "creto identity suspend {id}"+statusFlags))
	legalHold = toggle("hold {id}", of(ledger.KindHoldSet),
		say("Set the legal hold {id}", "creto retention hold[ --reason {reason}]"))
)

func revocation(e *event) rule {
	r := say("Revoked[ the key {key} of] {id:identity}", "creto identity revoke {id}[ --key-id {key}]"+statusFlags)
	if !e.has("key") {
		r.subject = "status {id}"
	}
	return r
}

// ruleOf returns nil for a kind that the review omits.
func ruleOf(kind string) func(*event) rule {
	if k := kinds.Of(kind); k.Lost != "" {
		return func(*event) rule { return rule{text: k.Lost, repeat: k.Repeat, onlyKnown: k.OnlyKnown} }
	}
	return rules[kind]
}

// rules has the kinds whose phrase depends on the event.
var rules = map[string]func(*event) rule{
	registry.KindSuspend: suspension, registry.KindSuspended: suspension,
	registry.KindResume: suspension, registry.KindResumed: suspension,
	registry.KindRevoke: revocation, registry.KindRevoked: revocation,
	registry.KindRotate: func(*event) rule {
		return say("Replaced the key of {id:identity}", "copy the *.old file over the key file, and run creto key rotate")
	},

	ledger.KindRoleSet: roleRule,
	ledger.KindHoldSet: legalHold, ledger.KindHoldRelease: legalHold,
	ledger.KindTenantStrict: toggle("strict", with("strict"),
		say("Turned strict mode on", "creto tenant set --strict")),
	ledger.KindTenantMemberDefault: toggle("member default", with("enabled"),
		say("Made member the default role", "creto tenant set --strict")),
	ledger.KindTenantTwoAdmins: toggle("two admins", with("enabled"),
		say("Turned the rule of two admins on", "creto setup")),
	twoadmins.KindWant: toggle("two admins", with("wanted"),
		say("Set the rule of two admins to start", "creto setup")),
	ledger.KindTenantDelegate: toggle("delegated", without("delegated"),
		say("Turned delegated administration off", "creto tenant set --delegated-admin=false")),

	access.Person: personRule,
	access.AcceptAgent: toggle("accept {human} {agent}", with("withdraw"),
		say("{human:identity} withdrew their connections from {agent:identity}",
			"they repeat it on the console's Connections page")),
	access.SCIMUser: toggle("scim {human}", func(e *event) bool { return e.has("delete") || !e.has("active") },
		say("SCIM deactivated {human:identity}", resend)),
	access.SCIMGroup: toggle("group {group}", with("delete"),
		say("SCIM deleted the group {group}[, named {name}]", resend)),
	access.SCIMMember: toggle("member {human} {group}", without("member"),
		say("SCIM removed {human:identity} from the group {group}", resend)),

	meter.Set: quotaRule,
	meter.CloseAccount: toggle("account {account}", without("reopen"),
		say("Closed the account {account:account}", "creto account close {account}")),

	meter.MoveAccount: func(e *event) rule {
		if !e.has("parent") {
			return say("Moved the account {account:account} to the root", "creto account move {account} --to /")
		}
		return say("Moved the account {account:account} to {parent:account}", "creto account move {account} --to {parent}")
	},

	oversight.Stop: stopRule,
	oversight.SetApprover: func(e *event) rule {
		if !e.has("groups") {
			return say("Left {human:identity} without approver groups", "creto approver set {human} --group ''")
		}
		return say("Set the approver groups of {human:identity} to {groups}", "creto approver set {human} {groups:group}")
	},
	oversight.Away: func(e *event) rule {
		if !e.has("until") {
			return ifKnown("Ended the absence of {human:identity}", "creto approver away {human} --clear")(e)
		}
		return ifKnown("Set the absence of {human:identity}[, with the substitute {substitute:identity}]",
			"repeat it with creto approver away")(e)
	},
	oversight.Invite: ifKnown("Invited {human:identity}, replacing any earlier invitation", inviteAgain),
	oversight.Enroll: func(e *event) rule {
		var b oversight.EnrollBody // e.body omits the invitation's secret
		if canon.Unmarshal(e.encoded, &b) == nil && len(b.Invitation) == 0 && !e.has("subject") {
			return rule{lifts: true} // it only adds a passkey
		}
		return ifKnown("{human:identity} used an invitation or linked an account", inviteAgain)(e)
	},
	oversight.Join: toggle("", without("different"),
		say("Joined {human:identity} and {other:identity} as one person", "creto identity join {human} {other}")),

	message.Keys: func(e *event) rule {
		e.body["signer"] = e.Leaf.Agent
		return ifKnown("{signer:identity} published new messaging keys", "it publishes them again")(e)
	},
}

// personRule omits a person who first signed in after the backup, because no group of theirs comes back.
func personRule(e *event) rule {
	var b access.PersonBody
	if canon.Unmarshal(e.encoded, &b) == nil && people.Get(e.changes.view, b.Human).Subject == (nhi.Digest{}) {
		return rule{lifts: true}
	}
	return ifKnown("The identity provider changed the groups of {human:identity}",
		"have them sign in again, or run creto identity suspend {human} until they can")(e)
}

func stopRule(e *event) rule {
	if e.has("agent") {
		return toggle("stop {agent}", without("resume"),
			say("Set the kill switch of {agent:identity}", "creto kill-switch set {agent}"))(e)
	}
	return toggle("stop all", without("resume"),
		say("Set the kill switch of all agents", "creto kill-switch set --all"))(e)
}

func roleRule(e *event) rule {
	r := say("Set the roles of {id:identity} to {roles}", "creto role set {id} {roles}")
	if roles, _ := e.body["roles"].([]any); len(roles) == 0 {
		r = say("Removed all roles of {id:identity}", "creto role set {id} --none")
	}
	var change ledger.RoleChange
	if canon.Unmarshal(e.Detail, &change) == nil {
		if r.lifts = len(change.Revoked) == 0; !r.lifts {
			r.text += fmt.Sprintf(", which took away %s", strings.Trim(fmt.Sprint(change.Revoked), "[]"))
		}
	}
	if _, before, after, ok := e.roleChange(); ok && before&^after != 0 { // an earlier change took them away
		r.lifts = false
	}
	r.subject = "roles {id}"
	return r
}
