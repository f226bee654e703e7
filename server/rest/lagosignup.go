package rest

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/signup"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// signUpTime bounds a request, which can commit several events and wait for an election.
const signUpTime = time.Minute

// SignUp is what Lago's routes for customers, subscriptions and wallets need.
type SignUp struct {
	*signup.Service
	// Status turns a failure of the node into a gRPC status that a caller may see.
	Status func(ctx context.Context, err error) error
	// AwaitBackup delays a handler's response until its changes have a backup.
	AwaitBackup func(http.Handler) http.Handler
}

// signUpCall is an authenticated request to one of those routes.
type signUpCall struct {
	*http.Request
	api   *signup.Service
	by    signup.Caller
	query query
	body  []byte
}

// object is the JSON of a response.
type object = map[string]any

func (h *handler) routeSignUp() {
	if h.SignUp.Service == nil {
		return
	}
	h.paths.Handle("POST /lago/api/v1/customers", h.signUpRoute(setCustomer))
	h.paths.Handle("GET /lago/api/v1/customers", h.signUpRoute(listCustomers, "page", "per_page"))
	h.paths.Handle("GET /lago/api/v1/customers/{external_customer_id}", h.signUpRoute(getCustomer))

	h.paths.Handle("POST /lago/api/v1/subscriptions", h.signUpRoute(subscribe))
	h.paths.Handle("GET /lago/api/v1/subscriptions", h.signUpRoute(listSubscriptions, "page", "per_page", "external_customer_id", "plan_code", "status[]..."))
	h.paths.Handle("GET /lago/api/v1/subscriptions/{external_id}", h.signUpRoute(getSubscription, "status"))
	h.paths.Handle("PUT /lago/api/v1/subscriptions/{external_id}", h.signUpRoute(updateSubscription))
	h.paths.Handle("DELETE /lago/api/v1/subscriptions/{external_id}", h.signUpRoute(terminateSubscription, "status", "on_termination_credit_note", "on_termination_invoice"))

	h.paths.Handle("POST /lago/api/v1/wallets", h.signUpRoute(createWallet))
	h.paths.Handle("GET /lago/api/v1/wallets", h.signUpRoute(listWallets, "page", "per_page", "external_customer_id"))
	h.paths.Handle("GET /lago/api/v1/wallets/{lago_id}", h.signUpRoute(getWallet))
	h.paths.Handle("DELETE /lago/api/v1/wallets/{lago_id}", h.signUpRoute(terminateWallet))
	h.paths.Handle("GET /lago/api/v1/wallets/{lago_id}/wallet_transactions", h.signUpRoute(listTransactions, "page", "per_page"))
	h.paths.Handle("POST /lago/api/v1/wallet_transactions", h.signUpRoute(topUpWallet))
	h.paths.Handle("GET /lago/api/v1/wallet_transactions/{lago_id}", h.signUpRoute(getTransaction))
}

// signUpRoute serves a route that has some query parameters.
func (h *handler) signUpRoute(serve func(*signUpCall) (object, error), allowed ...string) http.Handler {
	return h.SignUp.AwaitBackup(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), signUpTime)
		defer cancel()
		call, end, err := h.beginSignUp(w, r.WithContext(ctx), allowed)
		if err != nil {
			lagoRefusal(err).write(w)
			return
		}
		defer end()
		if body, err := serve(call); err != nil {
			h.signUpRefusal(ctx, err).write(w)
		} else {
			respond(w, http.StatusOK, plainJSON, body)
		}
	}))
}

// beginSignUp authenticates a request, and reads its parameters and body. See readerOf for the API key.
func (h *handler) beginSignUp(w http.ResponseWriter, r *http.Request, allowed []string) (call *signUpCall, end func(), err error) {
	call = &signUpCall{Request: r, api: h.SignUp.Service}
	text, _, _ := strings.Cut(bearer(r), ":")
	if call.by.Token, err = h.authenticateAgent(r.Context(), text); err != nil {
		return nil, nil, err
	}
	call.by.Tenant, _, _ = registry.ParseToken(text)
	if call.query, err = parseQuery(r.URL.RawQuery); err == nil {
		err = call.query.allow(allowed...)
	}
	if err != nil || r.ContentLength == 0 {
		return call, func() {}, err
	}
	call.body, end, err = h.read(w, r)
	return call, end, err
}

func (h *handler) signUpRefusal(ctx context.Context, err error) *lagoError {
	if e, ok := errors.AsType[*signup.FieldError](err); ok {
		return unprocessable(ingest.FieldErrors{e.Field: {e.Code, e.Text}})
	}
	if resource, ok := errors.AsType[signup.NotFoundError](err); ok {
		return lagoNotFound(string(resource))
	}
	if e, ok := errors.AsType[*lagoError](err); ok {
		return e
	}
	return lagoRefusal(h.SignUp.Status(ctx, err))
}

// page returns the page that a list's parameters select.
func (c *signUpCall) page() (p signup.Page, err error) {
	if p.Number, p.Size, err = c.query.page("per_page"); err != nil {
		return p, lagoRefusal(err)
	}
	return p, nil
}

// pathID returns the ID in a path. A malformed one is zero, which nothing has.
func (c *signUpCall) pathID() nhi.ID { return idOfUUID(c.PathValue("lago_id")) }

func idOfUUID(text string) nhi.ID {
	raw, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(raw) != len(nhi.ID{}) {
		return nhi.ID{}
	}
	return nhi.ID(raw)
}

// wrapped returns the response with one resource, unless there is an error.
func wrapped[T any](name string, render func(T) object, resource T, err error) (object, error) {
	if err != nil {
		return nil, err
	}
	return object{name: render(resource)}, nil
}

func renderAll[T any](items []T, render func(T) object) []object {
	all := make([]object, len(items))
	for i, item := range items {
		all[i] = render(item)
	}
	return all
}

// paged returns the response with one page of resources.
func paged[T any](c *signUpCall, name string, render func(T) object, list func(signup.Page) (signup.List[T], error)) (object, error) {
	p, err := c.page()
	if err != nil {
		return nil, err
	}
	found, err := list(p)
	if err != nil {
		return nil, err
	}
	return object{name: renderAll(found.Items, render), "meta": lagoPageOf(p.Number, p.Size, found.Total)}, nil
}

func textOrNull(text string) any {
	if text == "" {
		return nil
	}
	return text
}

func timeOrNull(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return t.UTC().Format(time.RFC3339)
}

func unsupported(field, format string, args ...any) error {
	return &signup.FieldError{Field: field, Code: signup.Unsupported, Text: fmt.Sprintf(format, args...)}
}
