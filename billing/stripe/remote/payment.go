package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// payment is one reconciliation of an invoice with Stripe.
//
// Two rules prevent a second charge, and neither depends on an idempotency key. Only the
// PaymentIntent that the log names is confirmed, and Stripe lets it succeed once. A PaymentIntent is
// created only if Stripe has no live one for any part of the invoice's period.
type payment struct {
	courier  *Courier
	api      *Client
	number   string
	invoice  *billing.Invoice
	version  uint64 // of the invoice
	queued   uint64
	unit     stripe.Unit
	amount   uint64 // API amount that may be charged; 0 if the invoice is closed
	backedUp bool   // the feature level has continuous backups
	blocked  error  // why the request no longer allows a charge
}

// failure ends an attempt. Its text becomes the payment's reason.
type failure string

func (f failure) Error() string { return string(f) }

var (
	errInvoiceChanged = errors.New("the invoice changed before its payment was confirmed")
	errNoBackup       = errors.New("the customer is not charged until a backup has the invoice and its PaymentIntent; run `creto doctor` to check the backups")
)

// loadPayment reads an invoice that has a payment.
func (c *Courier) loadPayment(v ledger.View, number string) *payment {
	p := &payment{courier: c, api: c.cfg.API, number: number, queued: billing.PaymentQueued(v, number)}
	p.backedUp = v.Active() >= level.V8
	p.invoice, p.version, _ = billing.LookupInvoice(v, number)
	if p.unit, _ = stripe.UnitOf(p.invoice.Body.Currency); p.invoice.State == billing.Issued {
		p.amount = p.unit.ToAPI(p.invoice.Due())
	}
	if r, ok := ledger.LastRestore(v); ok && (r.Index > p.invoice.Payment.Request || r.Time > p.invoice.Payment.Requested) {
		p.blocked = failure("the ledger was restored after this request: check that the invoice is still due, then collect it again")
	} else if stripe.LookupPayer(v, p.invoice.Body.Customer) != p.invoice.Payment.Customer {
		p.blocked = failure("the customer's Stripe link changed after this request: collect the invoice again")
	}
	return p
}

// reconcile takes the payment's next step and returns the state to record. After an error, it must
// be called again.
func (p *payment) reconcile(ctx context.Context) (kind.PaymentState, error) {
	state, err := p.advance(ctx)
	reason := failureReason(err)
	if reason == "" {
		return state, err
	}
	if state = p.invoice.Payment.State; state.Status == kind.PaymentPending {
		state.Status = kind.PaymentFailed
	} else if e, ok := errors.AsType[*Error](err); !ok || e.Status != http.StatusNotFound {
		return state, err // giving up would lose a refund, dispute or cancellation
	}
	state.Reason = clip(reason, kind.MaxStripeReason)
	return state, nil
}

// failureReason describes an error that retrying does not fix. It returns "" for any other.
func failureReason(err error) string {
	e, fromStripe := errors.AsType[*Error](err)
	switch {
	case errors.As(err, new(failure)):
		return err.Error()
	case errors.Is(err, errTooMany):
		return "the Stripe customer has too many PaymentIntents to check for an earlier charge"
	case !fromStripe || !unreadable(err) && e.Status != http.StatusPaymentRequired:
		return ""
	case e.Status == http.StatusForbidden:
		return "the Stripe key must write PaymentIntents, and read Customers, PaymentMethods, Charges and Disputes"
	case e.Status == http.StatusPaymentRequired:
		return cmp.Or(e.Code, e.Type, "payment failed")
	}
	return cmp.Or(e.Code, e.Type, "error") + ": " + e.Message
}

func (p *payment) advance(ctx context.Context) (state kind.PaymentState, err error) {
	state = p.invoice.Payment.State
	attempt := state.Status == kind.PaymentPending && p.amount > 0
	if state.Intent == "" {
		if attempt {
			return p.prepare(ctx)
		}
		if p.amount == 0 {
			state = kind.PaymentState{Status: kind.PaymentCanceled}
		}
		return state, nil
	}
	in, err := p.api.getIntent(ctx, state.Intent)
	if err == nil && in.open() && !p.matches(in) {
		in, err = p.api.cancelIntent(ctx, in.ID)
	}
	switch {
	case err != nil:
		return state, err
	case attempt && in.canceled():
		return p.prepare(ctx)
	case attempt && in.open() && p.matches(in):
		return p.confirm(ctx, in.ID)
	case state.Status == kind.PaymentFailed && in.open():
		return state, nil // Stripe does not know why the attempt failed
	}
	return p.describe(ctx, in)
}

// matches reports whether a PaymentIntent charges the right customer the amount due.
func (p *payment) matches(in *intent) bool {
	return in.Amount == p.amount && strings.EqualFold(in.Currency, p.invoice.Body.Currency) && in.Customer == p.invoice.Payment.Customer
}

func (p *payment) describe(ctx context.Context, in *intent) (_ kind.PaymentState, err error) {
	var disputes []dispute
	if in.Charge.Disputed {
		disputes, err = p.api.listDisputes(ctx, in.ID)
	}
	return in.state(p.unit, disputes), err
}

// confirm attempts the charge and returns its result.
func (p *payment) confirm(ctx context.Context, id string) (state kind.PaymentState, err error) {
	if p.blocked != nil {
		return state, p.blocked
	}
	method, err := p.method(ctx)
	if err != nil {
		return state, err
	}
	// A restore must know the invoice and its PaymentIntent, or it could bill the period again.
	if await := p.courier.cfg.AwaitBackup; await != nil && p.backedUp && !await(ctx) {
		return state, errNoBackup
	}
	// The lookups took time, in which the invoice may have been paid by hand.
	err = p.courier.at(func(_ *ledger.Snapshot, _ ledger.Tenant, v ledger.View) error {
		if now := p.courier.loadPayment(v, p.number); now.version != p.version || now.blocked != nil {
			return errInvoiceChanged
		}
		return nil
	})
	if err != nil {
		return state, err
	}
	request := p.invoice.Payment
	confirmErr := p.api.confirmIntent(ctx, id, method, fmt.Sprintf("creto:%s:%s:%d:%d", id, method, request.Request, request.Requested))
	in, err := p.api.getIntent(ctx, id)
	if err != nil {
		return state, err
	}
	e, ok := errors.AsType[*Error](confirmErr)
	declined := ok && e.Status == http.StatusPaymentRequired && in.Error != nil
	if confirmErr != nil && !declined && in.open() {
		return state, confirmErr
	}
	return p.describe(ctx, in)
}

func (p *payment) method(ctx context.Context) (method string, err error) {
	request := p.invoice.Payment
	if method = request.Method; method == "" {
		method, err = p.api.defaultMethod(ctx, request.Customer)
	}
	if method == "" && err == nil {
		method, err = p.api.onlyMethod(ctx, request.Customer)
	}
	if method == "" && err == nil {
		err = failure("the Stripe customer has no default payment method: set one, or pass --payment-method")
	}
	return method, err
}

// prepare finds or creates the invoice's PaymentIntent. It charges nobody.
func (p *payment) prepare(ctx context.Context) (state kind.PaymentState, err error) {
	in, err := p.findEarlier(ctx)
	if err != nil {
		return state, err
	}
	state = kind.PaymentState{Status: kind.PaymentPending, Amount: p.unit.FromAPI(p.amount)}
	switch {
	case in != nil:
		state.Intent = in.ID
	case p.blocked != nil:
		err = p.blocked
	default:
		key := fmt.Sprintf("creto:%s:%s:%d:%d", p.courier.cfg.Tenant, p.number, p.version, p.invoice.Payment.Requested)
		state.Intent, err = p.api.createIntent(ctx, p.form(), key)
	}
	return state, err
}

// form returns the parameters of a new PaymentIntent.
func (p *payment) form() url.Values {
	b := &p.invoice.Body
	return url.Values{
		"amount":      {strconv.FormatUint(p.amount, 10)},
		"currency":    {strings.ToLower(b.Currency)},
		"customer":    {p.invoice.Payment.Customer},
		"description": {"Invoice " + p.number},

		"automatic_payment_methods[enabled]":         {"true"},
		"automatic_payment_methods[allow_redirects]": {"never"},

		"metadata[creto_tenant]":   {p.courier.cfg.Tenant.String()},
		"metadata[creto_customer]": {b.Customer.String()},
		"metadata[creto_invoice]":  {p.number},
		"metadata[creto_from]":     {time.Unix(0, b.From).UTC().Format(time.RFC3339Nano)},
		"metadata[creto_to]":       {time.Unix(0, b.To).UTC().Format(time.RFC3339Nano)},
	}
}

// period returns the billing period in a PaymentIntent's metadata, in nanoseconds.
func (in *intent) period() (from, to int64, ok bool) {
	start, startErr := time.Parse(time.RFC3339Nano, in.Metadata["creto_from"])
	end, endErr := time.Parse(time.RFC3339Nano, in.Metadata["creto_to"])
	return start.UnixNano(), end.UnixNano(), startErr == nil && endErr == nil
}

// findEarlier looks for PaymentIntents that cover part of the invoice's period. They are left by a
// crash, a voided invoice or a restore. It compares periods because a restored ledger can reissue an
// invoice under another number. It returns the one to reuse, if any, and cancels other open ones.
func (p *payment) findEarlier(ctx context.Context) (*intent, error) {
	b := &p.invoice.Body
	earlier, err := p.api.listIntents(ctx, p.invoice.Payment.Customer, func(in *intent) bool {
		from, to, ok := in.period()
		return !in.canceled() && in.Metadata["creto_tenant"] == p.courier.cfg.Tenant.String() && (!ok || from < b.To && b.From < to)
	})
	if err != nil {
		return nil, err
	}
	elsewhere, err := p.formerPayerIntents(ctx)
	if err != nil {
		return nil, err
	}
	earlier = append(earlier, elsewhere...)
	var charged, refunded, unconfirmed *intent
	var open []*intent
	for _, in := range earlier {
		recorded, foreign, err := p.owner(in)
		if err != nil {
			return nil, err
		}
		from, to, _ := in.period()
		reusable := !recorded && from == b.From && to == b.To && p.matches(in)
		switch {
		case foreign:
		case in.open():
			if open = append(open, in); reusable {
				unconfirmed = in
			}
		case in.refunded():
			if reusable {
				refunded = in
			}
		case reusable:
			charged = in
		default:
			return nil, alreadyCharged(in)
		}
	}
	reuse := cmp.Or(charged, unconfirmed, refunded)
	for _, in := range open {
		if in == reuse {
			continue
		}
		if in, err = p.api.cancelIntent(ctx, in.ID); err != nil {
			return nil, err
		}
		if !in.canceled() {
			return nil, alreadyCharged(in)
		}
	}
	return reuse, nil
}

// formerPayerIntents returns the live PaymentIntents of void invoices for the same period that were
// collected from another Stripe customer. Listing the current one's PaymentIntents misses them.
func (p *payment) formerPayerIntents(ctx context.Context) (list []*intent, err error) {
	var replaced []*billing.Payment
	err = p.courier.at(func(_ *ledger.Snapshot, _ ledger.Tenant, v ledger.View) error {
		replaced = stripe.ReplacedPayments(v, &p.invoice.Body)
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, old := range replaced {
		if old.State.Status == kind.PaymentCanceled {
			continue
		}
		in, err := p.api.getIntent(ctx, old.State.Intent)
		if err != nil {
			return nil, err
		}
		if !in.canceled() && in.Customer != p.invoice.Payment.Customer {
			list = append(list, in)
		}
	}
	return list, nil
}

func alreadyCharged(in *intent) error {
	return failure(in.ID + " already charges for this period: refund it, or run `creto invoice pay`")
}

// owner reports whether the log has a PaymentIntent, and whether it was created for another of the
// tenant's customers. A customer that a restore lost does not count, since it may be this one.
func (p *payment) owner(in *intent) (recorded, foreign bool, err error) {
	err = p.courier.at(func(_ *ledger.Snapshot, _ ledger.Tenant, v ledger.View) error {
		// If this node lags behind another leader, it must not cancel that leader's PaymentIntent.
		if _, version, _ := billing.LookupInvoice(v, p.number); version != p.version {
			return errInvoiceChanged
		}
		_, recorded = stripe.InvoiceOf(v, in.ID)
		if id, err := nhi.ParseID(in.Metadata["creto_customer"]); err == nil && id != p.invoice.Body.Customer {
			_, _, foreign = customer.LookupCustomer(v, id, versions.Latest)
		}
		return nil
	})
	return recorded, foreign, err
}
