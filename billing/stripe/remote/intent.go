package remote

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/meter/kind"
)

const intentsPath = "/v1/payment_intents"

// intent is a PaymentIntent with its latest charge expanded.
type intent struct {
	ID       string            `json:"id"`
	Status   string            `json:"status"`
	Amount   uint64            `json:"amount"`
	Received uint64            `json:"amount_received"`
	Currency string            `json:"currency"`
	Customer string            `json:"customer"`
	Metadata map[string]string `json:"metadata"`
	Error    *struct {
		Type        string `json:"type"`
		Code        string `json:"code"`
		DeclineCode string `json:"decline_code"`
	} `json:"last_payment_error"`
	Charge struct {
		Refunded uint64 `json:"amount_refunded"`
		Disputed bool   `json:"disputed"`
	} `json:"latest_charge"`
}

// open reports whether the intent can be confirmed or canceled.
func (in *intent) open() bool {
	return in.Status == "requires_payment_method" || in.Status == "requires_confirmation" || in.Status == "requires_action"
}

func (in *intent) canceled() bool { return in.Status == "canceled" }

func (in *intent) refunded() bool { return in.Received > 0 && in.Charge.Refunded >= in.Received }

type dispute struct {
	Status string `json:"status"`
	Reason string `json:"reason"`
}

// state translates an intent and its disputes. Reasons are Stripe's codes and not its messages,
// which can describe the cardholder.
func (in *intent) state(unit stripe.Unit, disputes []dispute) kind.PaymentState {
	s := kind.PaymentState{Intent: in.ID, Amount: unit.FromAPI(in.Amount)}
	switch {
	case in.Status == "succeeded":
		s.Amount, s.Refunded = unit.FromAPI(in.Received), unit.FromAPI(min(in.Charge.Refunded, in.Received))
		s.Status, s.Reason = in.chargeStatus(disputes)
	case in.canceled():
		s.Status = kind.PaymentCanceled
	case in.Status == "processing":
		s.Status = kind.PaymentProcessing
	case !in.open(): // the invoice is not paid, but another attempt could charge twice
		s.Status, s.Reason = kind.PaymentProcessing, checkInStripe("PaymentIntent", in.Status)
	case in.Status == "requires_action":
		s.Status = kind.PaymentRequiresAction
	case in.Error == nil:
		s.Status, s.Reason = kind.PaymentFailed, "the PaymentIntent is not confirmed"
	default:
		s.Status, s.Reason = kind.PaymentDeclined, cmp.Or(in.Error.DeclineCode, in.Error.Code, in.Error.Type)
		// Off session, Stripe reports the need for 3D Secure as a decline.
		if in.Error.Code == "authentication_required" || in.Error.DeclineCode == "authentication_required" {
			s.Status = kind.PaymentRequiresAction
		}
	}
	s.Reason = clip(s.Reason, kind.MaxStripeReason)
	return s
}

// checkInStripe is the reason for a status that does not say who has the money.
func checkInStripe(object, status string) string {
	return fmt.Sprintf("check the payment in Stripe: the %s has status %.64q", object, status)
}

// chargeStatus lists the dispute statuses that leave an invoice paid. Stripe adds statuses to all
// API versions, so any other counts as an open dispute.
func (in *intent) chargeStatus(disputes []dispute) (status kind.PaymentStatus, reason string) {
	status = kind.PaymentSucceeded
	if in.refunded() {
		status = kind.PaymentRefunded
	} else if in.Charge.Refunded > 0 {
		status = kind.PaymentPartiallyRefunded
	}
	for _, d := range disputes {
		switch d.Status {
		case "won", "warning_closed":
		case "needs_response", "under_review", "appeal_needs_response", "appeal_under_review":
			return kind.PaymentDisputed, d.Reason
		case "lost":
			status, reason = kind.PaymentDisputeLost, d.Reason
		case "warning_needs_response", "warning_under_review": // an inquiry withdraws no money
			reason = cmp.Or(reason, "inquiry: "+d.Reason)
		default: // includes "prevented", which can mean that Stripe returned the money
			return kind.PaymentDisputed, checkInStripe("dispute", d.Status)
		}
	}
	return status, reason
}

func intentPath(id string) string { return intentsPath + "/" + url.PathEscape(id) }

// createIntent creates an unconfirmed PaymentIntent, which charges nobody.
func (c *Client) createIntent(ctx context.Context, form url.Values, idempotencyKey string) (id string, err error) {
	var created struct {
		ID string `json:"id"`
	}
	err = c.call(ctx, http.MethodPost, intentsPath, form, idempotencyKey, &created)
	return created.ID, err
}

func (c *Client) getIntent(ctx context.Context, id string) (*intent, error) {
	in := new(intent)
	return in, c.call(ctx, http.MethodGet, intentPath(id), url.Values{"expand[]": {"latest_charge"}}, "", in)
}

// confirmIntent attempts the charge. It discards the response, because a replayed one is stale.
func (c *Client) confirmIntent(ctx context.Context, id, method, idempotencyKey string) error {
	form := url.Values{"payment_method": {method}, "off_session": {"true"}}
	return c.call(ctx, http.MethodPost, intentPath(id)+"/confirm", form, idempotencyKey, new(struct{}))
}

// cancelIntent cancels a PaymentIntent and returns it. The result is not open, but it is not
// canceled either if the customer paid first.
func (c *Client) cancelIntent(ctx context.Context, id string) (*intent, error) {
	cancelErr := c.call(ctx, http.MethodPost, intentPath(id)+"/cancel", url.Values{"cancellation_reason": {"abandoned"}}, "", new(struct{}))
	in, err := c.getIntent(ctx, id)
	if err == nil && in.open() {
		err = cancelErr
	}
	return in, err
}

// listIntents returns those of a customer's PaymentIntents that match. It does not use Stripe's
// search, whose results can lag behind writes.
func (c *Client) listIntents(ctx context.Context, customer string, match func(*intent) bool) (list []*intent, err error) {
	const maxIntentPages = 100
	query := url.Values{"customer": {customer}, "limit": {"100"}, "expand[]": {"data.latest_charge"}}
	for range maxIntentPages {
		var page struct {
			Data    []intent `json:"data"`
			HasMore bool     `json:"has_more"`
		}
		if err := c.call(ctx, http.MethodGet, intentsPath, query, "", &page); err != nil {
			return nil, err
		}
		for _, in := range page.Data {
			if match(&in) {
				list = append(list, &in)
			}
		}
		if !page.HasMore || len(page.Data) == 0 {
			return list, nil
		}
		query.Set("starting_after", page.Data[len(page.Data)-1].ID)
	}
	return nil, errTooMany
}

func (c *Client) listDisputes(ctx context.Context, intent string) ([]dispute, error) {
	var page struct {
		Data []dispute `json:"data"`
	}
	err := c.call(ctx, http.MethodGet, "/v1/disputes", url.Values{"payment_intent": {intent}, "limit": {"100"}}, "", &page)
	return page.Data, err
}

// defaultMethod returns a customer's default payment method, or "".
func (c *Client) defaultMethod(ctx context.Context, customer string) (string, error) {
	var found struct {
		Source   string `json:"default_source"`
		Settings struct {
			Method string `json:"default_payment_method"`
		} `json:"invoice_settings"`
	}
	err := c.call(ctx, http.MethodGet, "/v1/customers/"+url.PathEscape(customer), nil, "", &found)
	return cmp.Or(found.Settings.Method, found.Source), err
}

// onlyMethod returns a customer's saved payment method, or "" unless there is exactly one.
func (c *Client) onlyMethod(ctx context.Context, customer string) (string, error) {
	var page struct {
		Data []struct {
			ID string `json:"id"`
		} `json:"data"`
	}
	err := c.call(ctx, http.MethodGet, "/v1/customers/"+url.PathEscape(customer)+"/payment_methods", url.Values{"limit": {"2"}}, "", &page)
	if err != nil || len(page.Data) != 1 {
		return "", err
	}
	return page.Data[0].ID, nil
}
