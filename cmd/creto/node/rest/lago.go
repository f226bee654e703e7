package rest

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxLagoBatch is how many events that product takes at once, and its clients send.
const maxLagoBatch = 100

// lagoAmount is the field of an event that says what it costs, in cents, and the property that meters find that in.
const lagoAmount = "precise_total_amount_cents"

// lagoTime is how its answers write times.
const lagoTime = "2006-01-02T15:04:05.000Z"

// lagoEvent is an event as it is sent.
type lagoEvent struct {
	TransactionID string         `json:"transaction_id"`
	Subscription  string         `json:"external_subscription_id"`
	Code          string         `json:"code"`
	Timestamp     any            `json:"timestamp"` // Unix seconds, with decimals or as text; none = now
	Amount        any            `json:"precise_total_amount_cents"`
	Properties    map[string]any `json:"properties"`
}

// lagoAnswer is an event as it is answered. lago_id is made of the leaf's hash.
type lagoAnswer struct {
	LagoID        string         `json:"lago_id"`
	TransactionID string         `json:"transaction_id"`
	Customer      *string        `json:"lago_customer_id"`
	Code          string         `json:"code"`
	Timestamp     string         `json:"timestamp"`
	Amount        any            `json:"precise_total_amount_cents"`
	Properties    map[string]any `json:"properties"`
	LagoSub       *string        `json:"lago_subscription_id"`
	Subscription  string         `json:"external_subscription_id"`
	Created       string         `json:"created_at"`
}

// lagoError is a refusal in that product's form.
type lagoError struct {
	Status  int    `json:"status"`
	Error   string `json:"error"`
	Code    string `json:"code,omitempty"`
	Details any    `json:"error_details,omitempty"`
}

// details say by field what is wrong.
type details map[string][]string

func (d details) Error() string {
	b, _ := json.Marshal(d) // strings always have an encoding
	return string(b)
}

func (e *lagoError) write(w http.ResponseWriter) { respond(w, e.Status, plainJSON, e) }

func unprocessable(d any) *lagoError {
	return &lagoError{Status: http.StatusUnprocessableEntity, Error: "Unprocessable Entity", Code: "validation_errors", Details: d}
}

// lagoRefusal translates what is not about one event's fields.
func lagoRefusal(err error) *lagoError {
	p := refusalOf(err)
	switch p.Status {
	case http.StatusUnauthorized:
		return &lagoError{Status: p.Status, Error: "Unauthorized"}
	case http.StatusNotFound:
		return &lagoError{Status: p.Status, Error: "Not Found", Code: "object_not_found"}
	case http.StatusBadRequest:
		return &lagoError{Status: p.Status, Error: "Bad request"}
	}
	return &lagoError{Status: p.Status, Error: p.Title}
}

// lagoOne serves POST /lago/api/v1/events.
func (h *handler) lagoOne(w http.ResponseWriter, r *http.Request) {
	c, body, end, err := h.begin(w, r)
	if err != nil {
		lagoRefusal(err).write(w)
		return
	}
	defer end()
	var req struct {
		Event json.RawMessage `json:"event"`
	}
	if err := decode(body, &req); err != nil || len(req.Event) == 0 {
		lagoRefusal(errors.New("no event")).write(w)
		return
	}
	answers, wrong, err := h.lago(r.Context(), c, []json.RawMessage{req.Event})
	switch {
	case err != nil:
		lagoRefusal(err).write(w)
	case len(wrong) > 0:
		unprocessable(wrong["0"]).write(w)
	default:
		respond(w, http.StatusOK, plainJSON, map[string]any{"event": answers[0]})
	}
}

// lagoBatch serves POST /lago/api/v1/events/batch. An event whose fields are wrong keeps the whole batch out, as there; one that the ledger knows
// already does not keep out the others, and is named in the same way: who sends those again loses and doubles nothing.
func (h *handler) lagoBatch(w http.ResponseWriter, r *http.Request) {
	c, body, end, err := h.begin(w, r)
	if err != nil {
		lagoRefusal(err).write(w)
		return
	}
	defer end()
	var req struct {
		Events []json.RawMessage `json:"events"`
	}
	if err := decode(body, &req); err != nil {
		lagoRefusal(err).write(w)
		return
	}
	switch n := len(req.Events); {
	case n == 0:
		unprocessable(details{"events": {"no_events"}}).write(w)
		return
	case n > maxLagoBatch:
		unprocessable(details{"events": {"too_many_events"}}).write(w)
		return
	}
	answers, wrong, err := h.lago(r.Context(), c, req.Events)
	switch {
	case err != nil:
		lagoRefusal(err).write(w)
	case len(wrong) > 0:
		unprocessable(wrong).write(w)
	default:
		respond(w, http.StatusOK, plainJSON, map[string]any{"events": answers})
	}
}

// lago records events. wrong says by position what is wrong with some of them.
func (h *handler) lago(ctx context.Context, c caller, raws []json.RawMessage) (answers []lagoAnswer, wrong map[string]details, err error) {
	wrong = make(map[string]details)
	sent, usage := make([]lagoEvent, len(raws)), make([]*cretov1.Usage, len(raws))
	for i, raw := range raws {
		if usage[i], err = h.fromLago(ctx, c, raw, &sent[i]); err != nil {
			d, ok := errors.AsType[details](err)
			if !ok {
				return nil, nil, err
			}
			wrong[strconv.Itoa(i)] = d
		}
	}
	if len(wrong) > 0 {
		return nil, wrong, nil
	}
	results, err := h.record(ctx, c, usage)
	if err != nil {
		return nil, nil, err
	}
	for i, x := range results {
		switch state := x.GetState(); {
		case state == cretov1.Result_STATE_STALE:
			return nil, nil, errBusy // what is recorded is known as such when all of it comes again
		case state == cretov1.Result_STATE_CONFLICT, state == cretov1.Result_STATE_DUPLICATE && accepted(x):
			wrong[strconv.Itoa(i)] = details{"transaction_id": {"value_already_exist"}} // which its clients take for recorded
		case !accepted(x):
			wrong[strconv.Itoa(i)] = details{"event": {x.GetOutcome()}}
		default:
			answers = append(answers, answerOf(&sent[i], usage[i], x))
		}
	}
	return answers, wrong, nil
}

// fromLago makes usage of one event. Errors that are details are about its fields.
func (h *handler) fromLago(ctx context.Context, c caller, raw json.RawMessage, e *lagoEvent) (*cretov1.Usage, error) {
	if err := decode(raw, e); err != nil {
		return nil, err
	}
	missing := make(details)
	for field, value := range map[string]string{"transaction_id": e.TransactionID, "code": e.Code, "external_subscription_id": e.Subscription} {
		if value == "" {
			missing[field] = []string{"value_is_mandatory"}
		}
	}
	if len(missing) > 0 {
		return nil, missing
	}
	at, err := lagoTimestamp(e.Timestamp)
	if err != nil {
		return nil, details{"timestamp": {"invalid_format"}}
	}
	payer, err := h.Resolver.Payer(ctx, c.tenant, c.token, kind.ExternalSubscription, e.Subscription)
	if err != nil {
		return nil, details{"external_subscription_id": {"subscription_not_found", err.Error()}}
	}
	properties, err := e.all()
	if err != nil {
		return nil, err
	}
	u, err := usageOf(c, raw, payer, e.Code, properties, at, "lago", e.Subscription, e.TransactionID)
	if err != nil {
		return nil, details{"properties": {err.Error()}}
	}
	return u, nil
}

// all are the event's properties, and its amount as one more: what is charged as it was reported is a meter made of that.
func (e *lagoEvent) all() (map[string]any, error) {
	if e.Amount == nil {
		return e.Properties, nil
	}
	text, isText := e.Amount.(string)
	if n, isNumber := e.Amount.(json.Number); isNumber {
		text, isText = n.String(), true
	}
	if _, err := price.Parse(text); err != nil || !isText {
		return nil, details{lagoAmount: {"invalid_format"}}
	}
	if _, twice := e.Properties[lagoAmount]; twice {
		return nil, details{lagoAmount: {"must not also be set in properties"}}
	}
	all := map[string]any{lagoAmount: text}
	maps.Copy(all, e.Properties)
	return all, nil
}

// lagoTimestamp reads Unix seconds with up to nine decimals, as a number or as text, without floating point. Nothing is 0: now.
func lagoTimestamp(v any) (int64, error) {
	var text string
	switch v := v.(type) {
	case nil:
		return 0, nil
	case json.Number:
		text = v.String()
	case string:
		text = v
	default:
		return 0, strconv.ErrSyntax
	}
	whole, decimals, _ := strings.Cut(text, ".")
	if len(decimals) > 9 {
		decimals = decimals[:9]
	}
	s, err := strconv.ParseUint(whole, 10, 63)
	if err != nil || s > math.MaxInt64/uint64(time.Second)-1 {
		return 0, strconv.ErrSyntax
	}
	ns, err := strconv.ParseUint((decimals + "000000000")[:9], 10, 32)
	if err != nil {
		return 0, strconv.ErrSyntax
	}
	return int64(s)*int64(time.Second) + int64(ns), nil
}

func answerOf(e *lagoEvent, u *cretov1.Usage, r *cretov1.Result) lagoAnswer {
	at := u.GetTimeNs()
	if at == 0 {
		at = r.GetTimeNs()
	}
	a := lagoAnswer{
		TransactionID: e.TransactionID, Code: e.Code, Timestamp: time.Unix(0, at).UTC().Format(lagoTime), Amount: e.Amount, Properties: e.Properties,
		Subscription: e.Subscription, Created: time.Unix(0, r.GetTimeNs()).UTC().Format(lagoTime),
	}
	if a.Properties == nil {
		a.Properties = map[string]any{}
	}
	if h := r.GetLeafHash(); len(h) >= 16 {
		x := hex.EncodeToString(h[:16])
		a.LagoID = x[:8] + "-" + x[8:12] + "-" + x[12:16] + "-" + x[16:20] + "-" + x[20:]
	}
	return a
}
