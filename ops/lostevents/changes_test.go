package lostevents

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/change/request"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// withoutRule has the kinds that restrict nothing, that are only in the system log, whose effect has a
// leaf of its own, or that are in the lists of usage, invoices and credit notes.
const withoutRule = `
access.agent access.connect access.profile access.read access.role_token access.rotate_tokens access.scim_link
access.sender_token access.sign_out access.token admin.act admin.finalize admin.join_token.add admin.join_token.redeem
admin.kek.rotate admin.log_key.add admin.log_key.retire admin.member admin.min_suite admin.node.add
admin.node.remove admin.read_token.add admin.retention.terms admin.tenant.create admin.tenant.limits
admin.tz admin.update.accept admin.update.enroll approval.comment approval.decide approval.report
approval.request approval.review approval.standing approval.void approval.vote approval.withdraw
approval.unchecked
approver.confirm approver.session attestation.sandbox book.propose book.store budget.request
change.accept change.chunk change.part change.request change.second channel.test checkpoint.mail control.statement
control.statement.v2 customer.assign customer.set delegation.assign delegation.guard delegation.register
delegation.subagent expiry.digest fund.open fund.topup identity.confirm identity.register
inference.progress inference.reconcile inference.reprice inference.reserve inference.resolve
inference.settle invoice.collect invoice.credit invoice.issue message.ack message.open message.prekeys
message.send meter.define node.diverged outbox.callback outbox.sent outbox.take plan.set quota.account
quota.account.customer quota.account.rename quota.close quota.correct quota.grant quota.raise
quota.release quota.renumber quota.reserve quota.settle quota.writeoff restore.change restore.coverage restore.number restore.review restore.usage sandbox.bind
sandbox.claim sandbox.create sandbox.extend sandbox.node sandbox.offer sandbox.sample sandbox.token
sandbox.usage setup.emergency setup.finalize setup.operator setup.run stripe.batch stripe.cancel stripe.notice
stripe.payment stripe.refresh stripe.resolve stripe.sent supervision.gap system.access.unconfirmed
system.approval.causes system.approval.closed system.approval.escalated system.approval.expired
system.approval.granted system.approval.lapsed system.approval.unknown system.archived
system.change.ended system.conflict system.erased system.erased.leaves system.genesis system.inference.resolved
system.kek.rotated system.lease.expired system.message.expired system.pruned system.quota.threshold
system.recovered system.restored system.sandbox.allocated system.sandbox.expired system.sandbox.gap
system.sandbox.node_lost system.sandbox.run system.skipped system.skipped.signed system.tenant.restored
system.time system.time.tainted system.update.accepted system.update.enrolled system.version time.anchor
supervision.tools time.clear time.dissent token.create upstream.record usage usage.external usage.import workload.exchange workload.job
`

func TestEveryKindIsClassified(t *testing.T) {
	harmless := strings.Fields(withoutRule)
	for _, name := range kinds.Names() {
		if rules[name] != nil && kinds.Of(name).Lost != "" {
			t.Errorf("%s has a rule, which its row's Lost phrase hides", name)
		}
		if (slices.Contains(harmless, name) || lost.Records(name)) == (ruleOf(name) != nil) {
			t.Errorf("%s must either have a Lost phrase or rule, or be in withoutRule", name)
		}
	}
}

// withChanges calls fn with a collector for the world's current state.
func (w *world) withChanges(fn func(c *changes)) {
	snap := w.Read()
	defer snap.Close()
	view := must(snap.View(must(snap.Tenant(w.Tenant))))
	fn(newChanges(view, snap.Time(), nil))
}

// fill gives a value to every field that a phrase can name.
func fill(v reflect.Value, flags bool) {
	switch {
	case v.CanUint():
		v.SetUint(1)
	case v.CanInt():
		v.SetInt(1)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(flags)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fallthrough
	case v.Kind() == reflect.Array:
		fill(v.Index(0), flags)
	}
}

func TestPhrasesNameExistingFields(t *testing.T) {
	field := regexp.MustCompile(`\{(\w+)`)
	newWorld(t).withChanges(func(c *changes) {
		for _, name := range kinds.Names() {
			ruleFor := ruleOf(name)
			if ruleFor == nil {
				continue
			}
			bodyType := reflect.TypeOf(kinds.Of(name).Body)
			encode := func(flags bool) ([]byte, map[string]any) {
				body := reflect.New(bodyType).Elem()
				for i := range body.NumField() {
					if body.Field(i).CanSet() {
						fill(body.Field(i), flags)
					}
				}
				encoded := canon.MustMarshal(body.Interface())
				return encoded, decodeBody(name, encoded)
			}
			for _, flags := range []bool{false, true} {
				encoded, body := encode(flags)
				r := ruleFor(&event{&segment.Event{Leaf: &verify.Leaf{Kind: name}}, encoded, body, c})
				for _, m := range field.FindAllStringSubmatch(r.text+r.repeat+r.subject, -1) {
					if body[m[1]] == nil {
						t.Errorf("%s: the body %v lacks the field %s", name, body, m[1])
					}
				}
			}
		}
	})
}

func (w *world) lostEvent(kind string, body any) *segment.Event {
	payload := canon.MustMarshal(body)
	if !strings.HasPrefix(kind, "system.") {
		ev := nhi.Event{V: 1, LedgerID: w.LedgerID, Tenant: w.Tenant, ID: [16]byte{1}, Kind: kind, Agent: w.Authority.ID, ClientTime: w.Now, Body: payload}
		payload = must(ev.Encode())
	}
	return &segment.Event{Leaf: &verify.Leaf{Kind: kind}, Payload: payload}
}

func TestChanges(t *testing.T) {
	w := newWorld(t)
	bot := w.Register("bot", registry.Agent)
	link := w.Delegate(nil, w.ada, bot, nil)
	budget := func(limit uint64) *meter.QuotaBody {
		return &meter.QuotaBody{Account: w.Tenant, Meter: "cost_usd", Period: meter.Month, Limit: limit * 1e9, Mode: meter.Block}
	}
	w.Accepted(w.Submit(w.Event(w.Authority, meter.Set, budget(5000)))...)
	w.administer(ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.ada.ID, Roles: []roles.Role{roles.Auditor}})
	withOptions := budget(6000)
	withOptions.Thresholds, withOptions.Each = []uint16{80, 100}, new(uint64(1e9))
	newer := nhi.ID{9}
	short := strings.NewReplacer(w.ada.ID.String(), "ADA", bot.ID.String(), "BOT", w.Tenant.String(), "ROOT",
		link.ID.String(), "LINK", newer.String(), "NEWER", notInBackup, "NOTHING")

	w.withChanges(func(c *changes) {
		for _, step := range []struct {
			kind         string
			body, detail any
			want         string // empty if it is not listed
		}{
			{registry.KindResume, &registry.StatusBody{ID: w.ada.ID}, nil, ""},
			{registry.KindSuspended, &registry.StatusBody{ID: w.ada.ID, Reason: "scim"}, nil, "Suspended ADA: creto identity suspend ADA --reason scim"},
			{registry.KindResume, &registry.StatusBody{ID: w.ada.ID}, nil, ": "},
			{registry.KindRevoke, &registry.StatusBody{ID: newer}, nil, "Revoked NEWER: NOTHING"},
			{registry.KindRevokeLink, &registry.RevokeLinkBody{Link: link.ID}, nil, "Revoked a delegation to BOT: creto delegation revoke LINK"},
			{registry.KindRevokeLink, &registry.RevokeLinkBody{Link: nhi.LinkID{1}}, nil, ""},
			{registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: nhi.Digest{1}}, nil, ""},
			{registry.KindErase, &registry.EraseBody{Index: 1}, nil, "Erased the personal data of event 1: creto erase leaf 1"},
			{registry.KindErase, &registry.EraseBody{Index: 999}, nil, ""},
			{oversight.Denied, &oversight.Resolution{Request: 999}, nil, "Denied request 999: NOTHING"},
			{oversight.Claim, &oversight.ClaimBody{Request: 1}, nil, "Claimed request 1, so its action may have run; do not approve it again: creto approval cancel 1"},
			{oversight.Claim, &oversight.ClaimBody{Request: 999}, nil, ""},
			{access.SCIMUser, &access.SCIMUserBody{Human: w.ada.ID, Active: true}, nil, ""},
			{access.SCIMUser, &access.SCIMUserBody{Human: w.ada.ID}, nil, "SCIM deactivated ADA: " + resend},
			{workload.KindUnbind, &workload.UnbindBody{Name: "a'; b"}, nil, `Unbound the workload 'a'\''; b': creto workload unbind 'a'\''; b'`},
			{ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.ada.ID, Roles: []roles.Role{roles.Auditor}}, &ledger.RoleChange{Assigned: []roles.Role{roles.Auditor}}, ""},
			{ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.ada.ID, Roles: []roles.Role{roles.Billing, roles.Auditor}}, &ledger.RoleChange{Revoked: []roles.Role{roles.TenantAdmin}},
				"Set the roles of ADA to billing auditor, which took away tenant-admin: creto role set ADA billing auditor"},
			{ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.ada.ID}, nil, "Removed all roles of ADA: creto role set ADA --none"},
			{oversight.Stop, &oversight.StopBody{Agent: bot.ID}, nil, "Set the kill switch of BOT: creto kill-switch set BOT"},
			{oversight.Stop, &oversight.StopBody{Resume: true}, nil, ""},
			{workload.KindBind, &workload.BindBody{Name: "ci", Agent: newer}, nil, ""},
			{workload.KindBind, &workload.BindBody{Name: "ci", Agent: bot.ID}, nil,
				"Bound the workload ci to BOT, replacing any earlier binding: run creto setup with the current file, or repeat it with creto workload unbind and bind"},
			{oversight.Away, &oversight.AwayBody{Human: w.ada.ID}, nil, "Ended the absence of ADA: creto approver away ADA --clear"},
			{oversight.Away, &oversight.AwayBody{Human: w.ada.ID, Until: 1, Substitute: bot.ID}, nil,
				"Set the absence of ADA, with the substitute BOT: repeat it with creto approver away"},
			{oversight.Invite, &oversight.InviteBody{Human: newer}, nil, ""},
			{oversight.Invite, &oversight.InviteBody{Human: w.ada.ID}, nil, "Invited ADA, replacing any earlier invitation: " + inviteAgain},
			{oversight.Enroll, &oversight.EnrollBody{Human: w.ada.ID}, nil, ""},
			{oversight.Enroll, &oversight.EnrollBody{Human: w.ada.ID, Invitation: []byte("secret")}, nil,
				"ADA used an invitation or linked an account: " + inviteAgain},
			{request.KindClose, &request.CloseBody{Request: 999, State: request.Rejected}, nil, ""},
			{request.KindClose, &request.CloseBody{Request: 1, State: request.Rejected}, nil,
				"Closed change request 1 as rejected: if it is waiting again, reject it in the console"},
			{meter.StripeCustomer, &meter.StripeCustomerBody{Customer: newer}, nil,
				"Changed the Stripe link of the customer NEWER: repeat it with creto stripe link or unlink"},
			{meter.Set, budget(6000), nil, ""},
			{meter.Set, budget(0), nil, "Set the budget of ROOT to 0.00USD/month: creto budget set ROOT 0.00USD/month"},
			{meter.Set, budget(6000), nil, "Set the budget of ROOT to 6000.00USD/month: creto budget set ROOT 6000.00USD/month"},
			{meter.Set, withOptions, nil,
				"Set the budget of ROOT to 6000.00USD/month: creto budget set ROOT 6000.00USD/month --threshold 80 --threshold 100 --each 1.00USD"},
		} {
			e := w.lostEvent(step.kind, step.body)
			if step.detail != nil {
				e.Detail = canon.MustMarshal(step.detail)
			}
			c.list = nil
			if err := c.add(e); err != nil {
				t.Fatal(err)
			}
			var got string
			for _, change := range c.list {
				got += short.Replace(change.Text + ": " + change.Advice)
			}
			if got != step.want {
				t.Errorf("%s %+v: got %q, want %q", step.kind, step.body, got, step.want)
			}
		}
		if err := c.add(&segment.Event{Leaf: &verify.Leaf{Kind: "identity.future"}}); err == nil {
			t.Error("got no error for an unknown kind")
		}
	})
}

func TestChangesAreLimitedByKind(t *testing.T) {
	w := newWorld(t)
	w.withChanges(func(c *changes) {
		c.counts[oversight.Publish] = maxChanges
		for kind, body := range map[string]any{oversight.Publish: &oversight.PublishBody{}, registry.KindSuspend: &registry.StatusBody{ID: w.ada.ID}} {
			if err := c.add(w.lostEvent(kind, body)); err != nil {
				t.Fatal(err)
			}
		}
		if len(c.list) != 1 || c.list[0].Repeat.Kind != registry.KindSuspend {
			t.Errorf("got %+v, want only the suspension", c.list)
		}
		if diff := cmp.Diff([]string{"only the first 10000 of 10001 policy.publish events are listed"}, c.omitted()); diff != "" {
			t.Error(diff)
		}
	})
}
