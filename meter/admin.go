package meter

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// What the handlers of packages below this one decide by the same rules: who may administer, and how a refusal is told.

// MayAdminister says whether the signer may administer something at an account: the tenant's authority may, and so may whoever acts
// under a chain of which every link names this very action on a resource that covers the account, in an event for it.
func MayAdminister(v ledger.View, ev *ledger.Event, action string, account nhi.ID) bool {
	return mayAdminister(v, ev, action, account)
}

// Refuse returns a decision that refuses, with a hint in its detail.
func Refuse(code verify.OutcomeCode, hint string) ledger.Decision { return refuse(code, hint) }

// RefuseBody returns the decision about a body that cannot be read.
func RefuseBody(err error) ledger.Decision { return refuseBody(err) }

// OriginalStamp returns at, with the time at which a billing record first took effect if a restore records it again.
func OriginalStamp(ev *ledger.Event, at ledger.Stamp) ledger.Stamp {
	if ev.Lost {
		at.Time = min(at.Time, ev.ClientTime)
	}
	return at
}
