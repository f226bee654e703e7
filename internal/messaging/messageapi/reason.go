package messageapi

import (
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	meterkind "github.com/creto-systems/creto/meter/kind"
)

// Reason describes why a messaging rule or a quota refused a messaging event. It returns "" for
// other events and other refusals.
func Reason(name string, outcome verify.OutcomeCode, detail []byte) string {
	if why := kind.ReasonOf(detail); why != "" {
		return why.Error()
	}
	if name != kind.Send {
		return ""
	}
	quota, err := meterkind.DecodeRefusal(detail)
	switch {
	case err != nil:
		return ""
	case outcome != verify.OutcomeQuotaExhausted || quota.Meter == "":
		return quota.Hint
	}
	if _, money := meterkind.MoneyCurrency(quota.Meter); money {
		return fmt.Sprintf("the message costs more than is left of the sender's %s budget", quota.Meter)
	}
	return fmt.Sprintf("the sender's quota on %s has %d left, and the message needs %d", quota.Meter, quota.Remaining, quota.Want)
}
