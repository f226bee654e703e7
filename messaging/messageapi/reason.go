package messageapi

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/meter/money"
)

// Reason describes why a messaging rule or a quota refused a messaging event. It returns "" for
// other events and other refusals.
func Reason(name string, outcome verify.OutcomeCode, detail []byte) string {
	if !strings.HasPrefix(name, "message.") && !strings.HasPrefix(name, "mailbox.") {
		return ""
	}
	why := refusal.Decode(name, outcome, detail)
	switch {
	case why == nil, why.Messaging == "" && (why.Meter == nil || name != kind.Send):
		return ""
	case why.Cause != refusal.Quota:
		return why.Text()
	case why.Meter.Meter == "":
		return why.Hint
	}
	quota := why.Meter
	if why.Currency != "" {
		return fmt.Sprintf("the sender's budget of %s has %s left, and the message costs %s",
			money.Format(quota.Limit, why.Currency), money.Format(quota.Remaining, why.Currency), money.Format(quota.Want, why.Currency))
	}
	return fmt.Sprintf("the sender's quota on %s has %d left, and the message needs %d", quota.Meter, quota.Remaining, quota.Want)
}
