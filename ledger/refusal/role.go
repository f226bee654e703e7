package refusal

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/ledger"
)

// RuleRole is the Rule of an event whose signer lacks a role.
const RuleRole = "role_required"

func (r *Refusal) setRole(kind string, d *ledger.RoleRefusal) {
	names := make([]string, len(d.Roles))
	for i, role := range d.Roles {
		names[i] = role.String()
	}
	list := names[len(names)-1]
	if len(names) > 1 {
		list = strings.Join(names[:len(names)-1], ", ") + " or " + list
	}
	r.Rule = RuleRole
	r.Message = fmt.Sprintf("%s requires the %s role", cmp.Or(kind, "this event"), list)
	switch d.Or {
	case ledger.GrantNamedPermit:
		r.Message += ", or a Cedar permit that names it"
	case ledger.GrantNamedDelegation:
		r.Message += ", or a delegation from the authority that names it"
	case ledger.GrantDelegation:
		r.Message += ", or a delegation or token that covers it"
	}
	r.Hint = "a tenant admin can grant a role with `creto role set`"
}
