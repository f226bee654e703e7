package kind

import "slices"

// The kinds of events that collect invoices through Stripe. The first two are signed like
// `invoice.issue`, the others by the cluster's voters.
const (
	StripePayer    = "stripe.payer" // body StripeCustomerBody: a link that is used only for payments
	InvoiceCollect = "invoice.collect"

	StripePayment = "stripe.payment"
	StripeRefresh = "stripe.refresh"
)

// PaymentStatus is the state of an invoice's collection.
type PaymentStatus string

// The statuses of a payment.
const (
	PaymentPending        PaymentStatus = "pending" // requested; the result is not known yet
	PaymentProcessing     PaymentStatus = "processing"
	PaymentRequiresAction PaymentStatus = "requires_action"
	PaymentDeclined       PaymentStatus = "declined"
	PaymentFailed         PaymentStatus = "failed" // for a reason other than a decline
	PaymentCanceled       PaymentStatus = "canceled"

	PaymentSucceeded         PaymentStatus = "succeeded"
	PaymentPartiallyRefunded PaymentStatus = "partially_refunded"
	PaymentRefunded          PaymentStatus = "refunded"
	PaymentDisputed          PaymentStatus = "disputed"
	PaymentDisputeLost       PaymentStatus = "dispute_lost"
)

// InFlight reports whether an attempt to charge the customer has no result yet.
func (s PaymentStatus) InFlight() bool { return s == PaymentPending || s == PaymentProcessing }

// Retryable reports whether the last attempt ended without a charge.
func (s PaymentStatus) Retryable() bool {
	return slices.Contains([]PaymentStatus{PaymentRequiresAction, PaymentDeclined, PaymentFailed, PaymentCanceled}, s)
}

// Charged reports whether the customer was charged, even if the money was later returned.
func (s PaymentStatus) Charged() bool {
	return s == PaymentSucceeded || s == PaymentPartiallyRefunded || s == PaymentRefunded || s.ChargedBack()
}

// ChargedBack reports whether a dispute has withdrawn the money.
func (s PaymentStatus) ChargedBack() bool { return s == PaymentDisputed || s == PaymentDisputeLost }

// CollectBody is the body of `invoice.collect`: a request for one attempt to charge the amount due.
type CollectBody struct {
	Number string `cbor:"1,keyasint"`
	Method string `cbor:"2,keyasint,omitempty"` // Stripe payment method; empty means the customer's default
	// IgnoreMeters is the signer's statement that Stripe's meters bill nothing of the amount due.
	IgnoreMeters bool `cbor:"3,keyasint,omitempty"`
}

// Encode returns the canonical body.
func (b CollectBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeCollectBody parses and checks the body of `invoice.collect`.
func DecodeCollectBody(body []byte) (*CollectBody, error) {
	var b CollectBody
	return &b, decode(body, &b, b.Check, "collection request")
}

// Check validates the body.
func (b *CollectBody) Check() error {
	if b.Number == "" || !number(b.Number, MaxInvoiceNumber) {
		return invalid("number", "must be an invoice number such as INV-000001")
	}
	if b.Method != "" && !stripeID(b.Method, "pm_") && !stripeID(b.Method, "card_") {
		return invalid("payment method", "must be a Stripe ID that starts with pm_ or card_")
	}
	return nil
}

// PaymentState describes a PaymentIntent. Amounts are in the currency's ISO 4217 minor unit.
type PaymentState struct {
	Status   PaymentStatus `cbor:"1,keyasint"`
	Intent   string        `cbor:"2,keyasint,omitempty"` // "pi_…"; empty until one exists
	Amount   uint64        `cbor:"3,keyasint,omitempty"`
	Refunded uint64        `cbor:"4,keyasint,omitempty"`
	Reason   string        `cbor:"5,keyasint,omitempty"`
}

// StripePaymentBody is the body of `stripe.payment`: the state that the leader read from Stripe.
type StripePaymentBody struct {
	Number  string       `cbor:"1,keyasint"`
	Version uint64       `cbor:"2,keyasint"`           // leaf that last changed the invoice before the lookup
	Queued  uint64       `cbor:"3,keyasint,omitempty"` // leaf that asked for the lookup; 0 for a periodic one
	State   PaymentState `cbor:"4,keyasint"`
}

// Encode returns the canonical body.
func (b StripePaymentBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeStripePaymentBody parses and checks the body of `stripe.payment`.
func DecodeStripePaymentBody(body []byte) (*StripePaymentBody, error) {
	var b StripePaymentBody
	return &b, decode(body, &b, b.Check, "payment")
}

// Check validates the body.
func (b *StripePaymentBody) Check() error {
	switch s := &b.State; {
	case b.Number == "" || !number(b.Number, MaxInvoiceNumber):
		return invalid("number", "must be an invoice number such as INV-000001")
	case !s.Status.InFlight() && !s.Status.Retryable() && !s.Status.Charged():
		return invalid("status", "is unknown")
	case !stripeID(s.Intent, "pi_") && (s.Intent != "" || !s.Status.Retryable()):
		return invalid("intent", "must be a Stripe ID that starts with pi_")
	case s.Amount > MaxAmount || s.Refunded > s.Amount:
		return invalid("amount", "is out of range, or less than the refunded amount")
	case !text(s.Reason, MaxStripeReason):
		return invalid("reason", "must be one line of at most 120 bytes")
	}
	return nil
}

// StripeRefreshBody is the body of `stripe.refresh`: a webhook says that a PaymentIntent has changed.
type StripeRefreshBody struct {
	ID     string `cbor:"1,keyasint"` // "evt_…"
	Intent string `cbor:"2,keyasint"`
}

// Encode returns the canonical body.
func (b StripeRefreshBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeStripeRefreshBody parses and checks the body of `stripe.refresh`.
func DecodeStripeRefreshBody(body []byte) (*StripeRefreshBody, error) {
	var b StripeRefreshBody
	return &b, decode(body, &b, b.Check, "payment webhook")
}

// Check validates the body.
func (b *StripeRefreshBody) Check() error {
	if !stripeID(b.ID, "evt_") || !stripeID(b.Intent, "pi_") {
		return invalid("id and intent", "must be Stripe IDs that start with evt_ and pi_")
	}
	return nil
}
