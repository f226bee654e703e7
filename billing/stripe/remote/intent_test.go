package remote

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/meter/kind"
)

// The table has every status of Stripe's PaymentIntents and disputes, and unknown ones.
func TestOnlyKnownStatusesPayAnInvoice(t *testing.T) {
	unit, _ := stripe.UnitOf("EUR")
	for _, c := range []struct {
		intent, disputes string
		want             kind.PaymentStatus
		reason           string
	}{
		{"succeeded", "", kind.PaymentSucceeded, ""},
		{"canceled", "", kind.PaymentCanceled, ""},
		{"processing", "", kind.PaymentProcessing, ""},
		{"requires_action", "", kind.PaymentRequiresAction, ""},
		{"requires_confirmation", "", kind.PaymentFailed, "not confirmed"},
		{"requires_payment_method", "", kind.PaymentFailed, "not confirmed"},
		{"requires_capture", "", kind.PaymentProcessing, `PaymentIntent has status "requires_capture"`},
		{"new", "", kind.PaymentProcessing, `PaymentIntent has status "new"`},
		{"", "", kind.PaymentProcessing, `PaymentIntent has status ""`},
		{"succeeded", "won", kind.PaymentSucceeded, ""},
		{"succeeded", "warning_closed", kind.PaymentSucceeded, ""},
		{"succeeded", "warning_needs_response", kind.PaymentSucceeded, "inquiry"},
		{"succeeded", "warning_under_review", kind.PaymentSucceeded, "inquiry"},
		{"succeeded", "needs_response", kind.PaymentDisputed, "fraudulent"},
		{"succeeded", "under_review", kind.PaymentDisputed, "fraudulent"},
		{"succeeded", "appeal_needs_response", kind.PaymentDisputed, "fraudulent"},
		{"succeeded", "appeal_under_review", kind.PaymentDisputed, "fraudulent"},
		{"succeeded", "lost won", kind.PaymentDisputeLost, "fraudulent"},
		{"succeeded", "prevented", kind.PaymentDisputed, `dispute has status "prevented"`},
		{"succeeded", "won new won", kind.PaymentDisputed, `dispute has status "new"`},
	} {
		var disputes []dispute
		for status := range strings.FieldsSeq(c.disputes) {
			disputes = append(disputes, dispute{Status: status, Reason: "fraudulent"})
		}
		got := (&intent{Status: c.intent, Amount: 100, Received: 100}).state(unit, disputes)
		if got.Status != c.want || !strings.Contains(got.Reason, c.reason) || c.reason == "" && got.Reason != "" {
			t.Errorf("%q with disputes %q: got %s (%s), want %s (%s)", c.intent, c.disputes, got.Status, got.Reason, c.want, c.reason)
		}
	}
}
