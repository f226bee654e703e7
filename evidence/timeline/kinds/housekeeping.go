package kinds

import (
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/notify/expiry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

var housekeeping = []string{
	outbox.KindTake, outbox.KindSent, outbox.KindCallback, expiry.KindDigest, channel.KindCheckpointMail, ledger.KindPruned, ledger.KindArchived,
	oversight.Session, oversight.SignOut, oversight.Confirm, access.Person, access.Token, access.SignOut, workload.KindExchange,
	access.Job, oversight.Causes,
	meter.CallProgress, meter.LeaseExpired, meter.BookStore, meter.StripeBatch, meter.StripeSent, meter.StripeRefresh,
	access.RotateTokens, message.Prekeys, sandbox.Offer, sandbox.Allocated, sandbox.Sample, sandbox.Token,
}

// Changes are the kinds that change access, budgets or policy.
var Changes = slices.Concat(controlChanges(), []string{
	meter.Set, meter.Raise, meter.Share, meter.Credit, oversight.BudgetRequest, oversight.Closed,
})

func controlChanges() []string {
	kinds := adminkinds.Where(func(r adminkinds.Row) bool { return r.Recorded != 0 || r.Mailed != 0 })
	return slices.DeleteFunc(kinds, func(kind string) bool { return slices.Contains(housekeeping, kind) })
}

// Housekeeping reports whether an event is routine upkeep, such as a token refresh or a spare
// reservation. No refused event is, except a spare.
func Housekeeping(leaf *verify.Leaf, body []byte) bool {
	if leaf.Outcome.Code != verify.OutcomeAccepted {
		return RefusedSpare(leaf, body)
	}
	return spareOnly(leaf, body) || slices.Contains(housekeeping, leaf.Kind)
}
