package ledger

import (
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/level"
)

// Stored logs replay only if each released level confirms exactly what it did.
func TestReleasedLevelsConfirmTheSameKinds(t *testing.T) {
	released := []struct {
		since                        uint32
		needsRequest, needsTwoAdmins bool
		kinds                        string
	}{
		{4, false, false, `admin.read_token.add admin.read_token.remove admin.role.set approver.invite approver.passkey.revoke approver.set
			delegation.assign delegation.guard delegation.revoke identity.confirm identity.register identity.resume
			identity.revoke identity.suspend inference.resolve oversight.stop policy.publish quota.account
			quota.account.close quota.account.move quota.grant quota.raise quota.set quota.share token.create token.revoke
			workload.bind workload.unbind`},
		{5, false, false, `access.rules book.activate book.propose book.store team.managers`},
		{6, false, false, `team.set`},
		{7, false, false, `change.accept`},
		{7, true, false, `access.group_roles channel.remove channel.set channel.test customer.assign customer.set fund.close fund.open
			fund.topup identity.join inference.reconcile invoice.collect invoice.credit invoice.dispute invoice.issue
			invoice.pay invoice.void meter.define meter.retire plan.set quota.correct quota.writeoff sandbox.template
			sandbox.template.budget sandbox.template.remove stripe.cancel stripe.customer stripe.payer stripe.resolve
			stripe.set subscription.cancel subscription.pause subscription.resume subscription.set usage.import
			usage.reverse workload.starters`},
		{8, false, false, `book.mark change.second quota.account.rename`},
		{8, true, false, `admin.archive.loss admin.tenant.two_admins approval.cancel change.part quota.renumber restore.coverage
			restore.number restore.usage`},
		{8, true, true, `admin.erase.subject admin.hold.release admin.hold.set admin.retention.set approver.away change.settings
			identity.erase`},
	}
	names := append(adminkinds.Names(), "usage", "unknown")
	for _, r := range released {
		names = append(names, strings.Fields(r.kinds)...)
	}
	for active := uint32(1); active <= level.V8; active++ {
		for _, state := range []struct{ requested, twoAdmins bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
			for _, name := range names {
				want := false
				for _, r := range released {
					hasRoute := (state.requested || !r.needsRequest) && (state.twoAdmins || !r.needsTwoAdmins)
					want = want || active >= r.since && hasRoute && slices.Contains(strings.Fields(r.kinds), name)
				}
				if got := (&Confirmation{Requested: state.requested}).covers(active, name, state.twoAdmins); got != want {
					t.Errorf("%s at level %d with %+v: got confirmable = %t, want %t", name, active, state, got, want)
				}
			}
		}
	}
}
