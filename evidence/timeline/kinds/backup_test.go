package kinds

import (
	"strings"
	"testing"
)

func TestAwaitsBackup(t *testing.T) {
	for want, names := range map[bool]string{
		true: `invoice.issue invoice.credit invoice.void invoice.pay stripe.payment identity.revoke identity.suspend token.revoke
			delegation.revoke oversight.stop identity.erase admin.erase.subject admin.erase.tenant admin.hold.set access.scim_user change.accept`,
		false: `usage usage.import inference.reserve inference.settle quota.reserve quota.settle approval.request approval.claim
			access.token workload.exchange`,
	} {
		for name := range strings.FieldsSeq(names) {
			if got := AwaitsBackup(name); got != want || Of(name).Body == nil {
				t.Errorf("%s: got %t, want %t for a known kind", name, got, want)
			}
		}
	}
}
