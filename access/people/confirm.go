package people

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

const timerConfirmation = "approver.confirmation" // Ref is the row's key

// confirmationKept outlasts the passkey prompt, so that a retry can still learn what was done.
const confirmationKept = 15 * time.Minute

// confirm stores the events that a passkey confirmed. The ledger checks the person's rights for each
// event, as they are then.
func confirm(v ledger.View, ev *ledger.Event, b *kind.ConfirmBody, at int64) ledger.Decision {
	if !ev.SignerSystem || b.By.Assurance != kind.AssurancePasskey {
		return Refuse(verify.OutcomeUnauthorized, kind.ReasonAssurance, "only a passkey can confirm a change")
	}
	actor, refused := Authenticate(v, ev, at, b)
	if refused != nil {
		return *refused
	}
	// A passkey signs whatever the node asks for, so the authority decides whether admins may use one.
	if actor.Has(v, roles.TenantAdmin) && !ledger.DelegatedAdmin(v) {
		return Refuse(verify.OutcomeUnauthorized, kind.ReasonNotSigner,
			"a tenant admin can confirm changes only after the tenant's authority has run creto tenant set --delegated-admin")
	}
	c := ledger.Confirmation{Human: actor.ID, Index: v.NextIndex(), Events: b.Events, Expires: at + int64(kind.ConfirmationLife)}
	row := c.Write()
	return ledger.Decision{
		Writes: append(actor.Writes(v), row),
		Timers: []ledger.Timer{{Due: at + int64(confirmationKept), Name: timerConfirmation, Ref: row.Key}},
	}
}

// expireConfirmation deletes a confirmation, unless a large change request has extended it.
func expireConfirmation(v ledger.View, key []byte, at int64) ledger.Decision {
	var c ledger.Confirmation
	value, _ := v.Get(ledger.TableConfirmation, key)
	if canon.Unmarshal(value, &c) == nil && c.Chained {
		if due := c.Expires + int64(confirmationKept); at < due {
			return ledger.Decision{Timers: []ledger.Timer{{Due: due, Name: timerConfirmation, Ref: key}}}
		}
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: ledger.TableConfirmation, Key: key, Delete: true}}}
}
