package stripe

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Payment methods. Every customer can use any of them.
const (
	CardVisa           = "pm_card_visa"
	CardDeclined       = "pm_card_chargeDeclinedInsufficientFunds"
	CardAuthentication = "pm_card_authenticationRequired"
	BankDebit          = "pm_usBankAccount_processing" // stays processing until POST /fake/ID/complete
)

// Intent is a PaymentIntent and its charge.
type Intent struct {
	ID, Customer, Currency, Status string
	Amount, Refunded               int64
	Attempts                       int    // confirmations
	Dispute                        string // status; empty if there is none

	metadata  map[string]string
	lastError any
}

type customer struct{ defaultMethod, savedMethod string }

func (s *Server) routePayments(mux *http.ServeMux) {
	for pattern, method := range map[string]func(*http.Request) (int, any){
		"POST /v1/customers":                     s.saveCustomer,
		"POST /v1/customers/{id}":                s.saveCustomer,
		"GET /v1/customers/{id}":                 s.getCustomer,
		"GET /v1/customers/{id}/payment_methods": s.listMethods,
		"POST /v1/payment_intents":               s.createIntent,
		"GET /v1/payment_intents":                s.listIntents,
		"GET /v1/payment_intents/{id}":           s.withIntent(getIntent),
		"POST /v1/payment_intents/{id}/confirm":  s.withIntent(s.confirm),
		"POST /v1/payment_intents/{id}/cancel":   s.withIntent(s.cancel),
		"POST /v1/refunds":                       s.withIntent(s.refund),
		"GET /v1/disputes":                       s.withIntent(listDisputes),
		"POST /v1/webhook_endpoints":             s.setEndpoint,
		"POST /fake/{id}/complete":               s.withIntent(s.complete),
		"POST /fake/{id}/dispute":                s.withIntent(s.dispute),
	} {
		mux.HandleFunc(pattern, s.serve(method))
	}
}

// SetCard sets a customer's default payment method, and creates the customer if necessary.
func (s *Server) SetCard(id, method string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.customers[id] = customer{method, method}
}

// Intents returns all PaymentIntents, oldest first.
func (s *Server) Intents() (out []Intent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, in := range s.intents {
		out = append(out, *in)
	}
	return out
}

func coded(status int, code, message string) (int, any) {
	return status, map[string]any{"error": map[string]any{"type": "invalid_request_error", "code": code, "message": message}}
}

func noSuch(status int, what, id string) (int, any) {
	return coded(status, "resource_missing", fmt.Sprintf("No such %s: '%s'", what, id))
}

func wrongState(in *Intent) (int, any) {
	return coded(http.StatusBadRequest, "payment_intent_unexpected_state", "The PaymentIntent has the status "+in.Status+".")
}

func list(r *http.Request, data []any, more bool) (int, any) {
	return http.StatusOK, map[string]any{"object": "list", "data": append([]any{}, data...), "has_more": more, "url": r.URL.Path}
}

func (s *Server) saveCustomer(r *http.Request) (int, any) {
	id := r.PathValue("id")
	if id == "" {
		id = fmt.Sprintf("cus_fake%d", len(s.customers)+1)
		r.SetPathValue("id", id)
	} else if _, ok := s.customers[id]; !ok {
		return noSuch(http.StatusNotFound, "customer", id)
	}
	method := r.Form.Get("invoice_settings[default_payment_method]")
	s.customers[id] = customer{method, cmp.Or(r.Form.Get("payment_method"), method)}
	return s.getCustomer(r)
}

func (s *Server) getCustomer(r *http.Request) (int, any) {
	id := r.PathValue("id")
	c, ok := s.customers[id]
	if !ok {
		return noSuch(http.StatusNotFound, "customer", id)
	}
	var method any
	if c.defaultMethod != "" {
		method = c.defaultMethod
	}
	return http.StatusOK, map[string]any{"id": id, "object": "customer", "default_source": nil, "invoice_settings": map[string]any{"default_payment_method": method}}
}

func (s *Server) listMethods(r *http.Request) (int, any) {
	if id := s.customers[r.PathValue("id")].savedMethod; id != "" {
		return list(r, []any{map[string]any{"id": id, "object": "payment_method"}}, false)
	}
	return list(r, nil, false)
}

func (s *Server) createIntent(r *http.Request) (int, any) {
	in := &Intent{
		ID: fmt.Sprintf("pi_fake%d", len(s.intents)+1), Customer: r.Form.Get("customer"), Currency: r.Form.Get("currency"),
		Status: "requires_payment_method", metadata: make(map[string]string),
	}
	var err error
	in.Amount, err = strconv.ParseInt(r.Form.Get("amount"), 10, 64)
	step := cmp.Or(map[string]int64{"isk": 100, "ugx": 100, "bhd": 10, "jod": 10, "kwd": 10, "omr": 10, "tnd": 10}[in.Currency], 1)
	switch _, known := s.customers[in.Customer]; {
	case !known:
		return noSuch(http.StatusBadRequest, "customer", in.Customer)
	case err != nil || in.Amount%step != 0:
		return invalid("The amount must be a multiple of %d.", step)
	case in.Amount < 50:
		return coded(http.StatusBadRequest, "amount_too_small", "The amount must be at least 50 minor units.")
	case in.Amount > 99_999_999:
		return coded(http.StatusBadRequest, "amount_too_large", "The amount must have at most eight digits.")
	}
	for name := range r.Form {
		if key, ok := strings.CutPrefix(name, "metadata["); ok {
			in.metadata[strings.TrimSuffix(key, "]")] = r.Form.Get(name)
		}
	}
	s.intents = append(s.intents, in)
	s.emit("payment_intent.created", in.object(false))
	return getIntent(r, in)
}

func (s *Server) listIntents(r *http.Request) (int, any) {
	const page = 2 // fewer than asked for, so that there are more
	var data []any
	for _, in := range slices.Backward(s.intents) {
		if in.ID == r.Form.Get("starting_after") {
			data = nil
		} else if of := r.Form.Get("customer"); of == "" || of == in.Customer {
			data = append(data, in.object(r.Form.Get("expand[]") == "data.latest_charge"))
		}
	}
	return list(r, data[:min(page, len(data))], len(data) > page)
}

func (s *Server) withIntent(method func(*http.Request, *Intent) (int, any)) func(*http.Request) (int, any) {
	return func(r *http.Request) (int, any) {
		id := cmp.Or(r.PathValue("id"), r.Form.Get("payment_intent"))
		i := slices.IndexFunc(s.intents, func(in *Intent) bool { return in.ID == id })
		if i < 0 {
			return noSuch(http.StatusNotFound, "payment_intent", id)
		}
		return method(r, s.intents[i])
	}
}

func getIntent(r *http.Request, in *Intent) (int, any) {
	return http.StatusOK, in.object(r.Form.Get("expand[]") == "latest_charge")
}

func (in *Intent) open() bool { return strings.HasPrefix(in.Status, "requires_") }

func (in *Intent) object(expand bool) map[string]any {
	o := map[string]any{
		"id": in.ID, "object": "payment_intent", "amount": in.Amount, "amount_received": 0, "currency": in.Currency, "customer": in.Customer,
		"status": in.Status, "metadata": maps.Clone(in.metadata), "last_payment_error": in.lastError, "latest_charge": nil,
	}
	if in.Status == "succeeded" {
		o["amount_received"] = in.Amount
	}
	if in.Attempts > 0 {
		if o["latest_charge"] = in.charge()["id"]; expand {
			o["latest_charge"] = in.charge()
		}
	}
	return o
}

func (in *Intent) charge() map[string]any {
	return map[string]any{"id": "ch_" + in.ID, "object": "charge", "payment_intent": in.ID, "amount_refunded": in.Refunded, "disputed": in.Dispute != ""}
}

func (in *Intent) dispute() map[string]any {
	return map[string]any{"id": "du_" + in.ID, "object": "dispute", "payment_intent": in.ID, "status": in.Dispute, "reason": "fraudulent"}
}

func (s *Server) setStatus(in *Intent, status string) {
	in.Status, in.lastError = status, nil
	s.emit("payment_intent."+status, in.object(false))
}

func (s *Server) decline(in *Intent, code, declineCode string) (int, any) {
	in.Status = "requires_payment_method"
	in.lastError = map[string]any{"type": "card_error", "code": code, "decline_code": declineCode, "message": "The payment was declined."}
	s.emit("payment_intent.payment_failed", in.object(false))
	return http.StatusPaymentRequired, map[string]any{"error": in.lastError}
}

func (s *Server) confirm(r *http.Request, in *Intent) (int, any) {
	if !in.open() {
		return wrongState(in)
	}
	method := r.Form.Get("payment_method")
	status, known := map[string]string{CardVisa: "succeeded", BankDebit: "processing", CardAuthentication: "requires_action", CardDeclined: ""}[method]
	if !known {
		return noSuch(http.StatusBadRequest, "PaymentMethod", method)
	}
	in.Attempts++
	switch {
	case method == CardDeclined:
		return s.decline(in, "card_declined", "insufficient_funds")
	case method == CardAuthentication && r.Form.Get("off_session") == "true":
		return s.decline(in, "authentication_required", "authentication_required")
	}
	s.setStatus(in, status)
	return getIntent(r, in)
}

func (s *Server) cancel(r *http.Request, in *Intent) (int, any) {
	if !in.open() {
		return wrongState(in)
	}
	s.setStatus(in, "canceled")
	return getIntent(r, in)
}

// complete acts as the customer who authenticates a payment, or as the bank that settles a debit.
func (s *Server) complete(r *http.Request, in *Intent) (int, any) {
	if !in.open() && in.Status != "processing" {
		return wrongState(in)
	}
	in.Attempts = max(in.Attempts, 1)
	if code := r.Form.Get("decline"); code != "" {
		s.decline(in, code, code)
	} else {
		s.setStatus(in, "succeeded")
	}
	return getIntent(r, in)
}

func (s *Server) refund(r *http.Request, in *Intent) (int, any) {
	if in.Status != "succeeded" {
		return wrongState(in)
	}
	left := in.Amount - in.Refunded
	amount, err := strconv.ParseInt(cmp.Or(r.Form.Get("amount"), fmt.Sprint(left)), 10, 64)
	if err != nil || amount <= 0 || amount > left {
		return invalid("The refund must be positive and at most %d.", left)
	}
	in.Refunded += amount
	s.emit("charge.refunded", in.charge())
	return http.StatusOK, map[string]any{"id": fmt.Sprintf("re_fake%d", s.emitted), "object": "refund", "amount": amount, "payment_intent": in.ID, "status": "succeeded"}
}

func (s *Server) dispute(r *http.Request, in *Intent) (int, any) {
	if in.Status != "succeeded" {
		return wrongState(in)
	}
	event, status := "updated", cmp.Or(r.Form.Get("status"), "needs_response")
	if in.Dispute == "" {
		event = "created"
	} else if status == "won" || status == "lost" {
		event = "closed"
	}
	in.Dispute = status
	s.emit("charge.dispute."+event, in.dispute())
	return http.StatusOK, in.dispute()
}

func listDisputes(r *http.Request, in *Intent) (int, any) {
	if in.Dispute == "" {
		return list(r, nil, false)
	}
	return list(r, []any{in.dispute()}, false)
}
