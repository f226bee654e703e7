package remote

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/meter/kind"
)

const (
	// Tolerance is how old, or how far ahead, a signature of Stripe's may be.
	Tolerance = 5 * time.Minute

	// maxNotice fits the largest event that matters here. A dispute's evidence has up to 150,000
	// characters of at most 12 bytes in JSON, and an update repeats the previous values.
	maxNotice     = 4 << 20
	maxSignatures = 8 // while a secret is rolled there are two
)

// The events of Stripe that mean something here. All others are taken and forgotten.
const (
	entitlementsChanged = "entitlements.active_entitlement_summary.updated"
	thinEntitlements    = "v1." + entitlementsChanged // names no customer
	entitlementAdded    = "v1.entitlements.active_entitlement_summary.entitlement_added"
	entitlementRemoved  = "v1.entitlements.active_entitlement_summary.entitlement_removed"
	usageRefused        = "v1.billing.meter.error_report_triggered"
	usageOfNoMeter      = "v1.billing.meter.no_meter_found"
)

// ErrSignature says that a request does not come from Stripe, or comes late.
var ErrSignature = errors.New("signature of the request does not hold")

// Verify holds the header Stripe-Signature against the bytes of a request, under any of some secrets.
func Verify(secrets []string, header string, body []byte, now time.Time) error {
	var stamp string
	var signed [][]byte
	for part := range strings.SplitSeq(header, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		switch {
		case name == "t" && stamp == "":
			stamp = value
		case name == "v1" && len(signed) < maxSignatures:
			if b, err := hex.DecodeString(value); err == nil {
				signed = append(signed, b)
			}
		}
	}
	at, err := strconv.ParseInt(stamp, 10, 64)
	if err != nil {
		return ErrSignature
	}
	if age := now.Sub(time.Unix(at, 0)); age > Tolerance || age < -Tolerance {
		return ErrSignature
	}
	holds := false
	var refused error
	for _, secret := range secrets {
		if err := fips.CheckHMACKey("a Stripe webhook secret", secret); err != nil {
			refused = err
			continue
		}
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(stamp + "."))
		mac.Write(body)
		want := mac.Sum(nil)
		for _, s := range signed {
			holds = secret != "" && hmac.Equal(s, want) || holds
		}
	}
	if !holds && refused != nil {
		return fmt.Errorf("%w: %w", ErrSignature, refused)
	}
	if !holds {
		return ErrSignature
	}
	return nil
}

// Hook takes in the events that Stripe sends. It answers 200 once one is in the log, or means nothing here; Stripe sends all others again.
type Hook struct {
	Secrets func() ([]string, error) // of the endpoints: Stripe has one for each sort of events
	API     *Client
	Now     func() time.Time
	// Record commits a notice. One that the log has already is a success.
	Record func(ctx context.Context, n *kind.StripeNoticeBody) error
	Logger *slog.Logger
	// Refresh commits an event about a payment, unless it is a repeat or its PaymentIntent belongs to
	// no invoice. If it is nil, such events are ignored.
	Refresh func(ctx context.Context, b *kind.StripeRefreshBody) error
}

// ServeHTTP answers one request.
func (h *Hook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxNotice))
	if err != nil {
		http.Error(w, "the event is too large, or came in part", http.StatusBadRequest)
		return
	}
	secrets, err := h.Secrets()
	if err != nil {
		h.Logger.ErrorContext(r.Context(), "the secrets of stripe's webhook cannot be read", "err", err)
		http.Error(w, "try again later", http.StatusServiceUnavailable)
		return
	}
	if err := Verify(secrets, r.Header.Get("Stripe-Signature"), body, h.Now()); err != nil {
		if errors.Is(err, fips.ErrUnavailable) {
			h.Logger.ErrorContext(r.Context(), "cannot verify a Stripe webhook", "err", err)
		}
		http.Error(w, ErrSignature.Error(), http.StatusBadRequest)
		return
	}
	n, err := h.read(r.Context(), body)
	if err == nil && n != nil {
		err = h.Record(r.Context(), n)
	}
	if b := paymentEvent(body); b != nil && h.Refresh != nil {
		err = h.Refresh(r.Context(), b)
	}
	if err != nil {
		h.Logger.WarnContext(r.Context(), "an event of stripe was not recorded: it comes again", "err", err)
		http.Error(w, "try again later", http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusOK)
}

// paymentEvent returns the PaymentIntent that an event may have changed, or nil.
func paymentEvent(body []byte) *kind.StripeRefreshBody {
	var event struct {
		ID   string `json:"id"`
		Type string `json:"type"`
		Data struct {
			Object struct {
				ID     string `json:"id"`
				Intent string `json:"payment_intent"`
			} `json:"object"`
		} `json:"data"`
	}
	if json.Unmarshal(body, &event) != nil || event.Type == "payment_intent.created" {
		return nil
	}
	b := &kind.StripeRefreshBody{ID: event.ID}
	switch resource, _, _ := strings.Cut(event.Type, "."); resource {
	case "payment_intent":
		b.Intent = event.Data.Object.ID
	case "charge", "refund": // disputes are charge.dispute.*
		b.Intent = event.Data.Object.Intent
	}
	if b.Check() != nil {
		return nil
	}
	return b
}

// read returns what an event means for the log; nil: nothing. The bytes are Stripe's.
func (h *Hook) read(ctx context.Context, body []byte) (*kind.StripeNoticeBody, error) {
	var event struct {
		ID   string `json:"id"`
		Type string `json:"type"`
		Data struct {
			Object struct {
				Customer string `json:"customer"`
			} `json:"object"`
		} `json:"data"`
		Related struct {
			ID string `json:"id"`
		} `json:"related_object"`
	}
	if err := json.Unmarshal(body, &event); err != nil {
		return nil, err
	}
	n := &kind.StripeNoticeBody{ID: event.ID}
	switch event.Type {
	case entitlementsChanged:
		n.Customer = event.Data.Object.Customer
	case thinEntitlements, entitlementAdded, entitlementRemoved:
		// A notice without a customer makes the leader check all customers.
		if strings.HasPrefix(event.Related.ID, "cus_") {
			n.Customer = event.Related.ID
		}
	case usageRefused, usageOfNoMeter: // these say no more than that there is something to fetch
		r, err := h.API.report(ctx, event.ID)
		if err != nil {
			return nil, err
		}
		n.Problems = r.problems(event.Type)
	default:
		return nil, nil
	}
	return n, nil
}

// problems returns one problem for each sample, and one for each type of error whose events the
// samples do not all name. The last problem counts whatever does not fit in a notice.
func (r *report) problems(typ string) (list []kind.StripeProblem) {
	var omitted uint64
	add := func(reason, identifier string, events uint64) {
		if len(list) == kind.MaxStripeLines-1 {
			omitted += events
			return
		}
		list = append(list, kind.StripeProblem{
			Reason: clip(reason, kind.MaxStripeReason), Identifier: clip(identifier, kind.MaxStripeName), Events: events,
		})
	}
	const unnamed = "Stripe rejected events without naming them: compare its usage with Creto's"
	var counted uint64
	for _, t := range r.Data.Reason.Types {
		for _, s := range t.Samples {
			add(t.Code+": "+s.Message, s.Request.Identifier, 1)
		}
		named := uint64(len(t.Samples))
		if t.Count > named {
			add(t.Code+": "+unnamed, "", t.Count-named)
		}
		counted += max(t.Count, named)
	}
	if len(list) > 0 && r.Data.Reason.Count > counted {
		omitted += r.Data.Reason.Count - counted
	}
	if omitted > 0 {
		list = append(list, kind.StripeProblem{Reason: unnamed, Events: omitted})
	}
	if len(list) == 0 {
		reason := r.Data.Summary
		if reason == "" {
			reason = typ
		}
		list = append(list, kind.StripeProblem{Reason: clip(reason, kind.MaxStripeReason), Events: r.Data.Reason.Count})
	}
	return list
}

// clip returns at most so many bytes of what Stripe says, with nothing in it that the log refuses.
func clip(s string, most int) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f {
			return ' '
		}
		return r
	}, s)
	if s = strings.TrimSpace(s); len(s) > most {
		s = s[:most]
	}
	return s
}
