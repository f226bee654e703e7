package rest

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/creto-systems/creto/meter/ingest"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxLagoBatch is how many events that product takes at once, and its clients send.
const maxLagoBatch = 100

// lagoTime is how its answers write times.
const lagoTime = "2006-01-02T15:04:05.000Z"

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
	Title   string `json:"error"`
	Code    string `json:"code,omitempty"`
	Details any    `json:"error_details,omitempty"`
}

func (e *lagoError) Error() string { return e.Title }

func (e *lagoError) write(w http.ResponseWriter) { respond(w, e.Status, plainJSON, e) }

func unprocessable(d any) *lagoError {
	return &lagoError{Status: http.StatusUnprocessableEntity, Title: "Unprocessable Entity", Code: "validation_errors", Details: d}
}

func lagoNotFound(resource string) *lagoError {
	return &lagoError{Status: http.StatusNotFound, Title: "Not Found", Code: resource + "_not_found"}
}

// lagoRefusal translates what is not about one event's fields.
func lagoRefusal(err error) *lagoError {
	if e, ok := errors.AsType[*lagoError](err); ok {
		return e
	}
	p := refusalOf(err)
	e := &lagoError{Status: p.Status, Title: p.Title, Details: ingest.FieldErrors{"request": {p.Detail}}}
	switch p.Status {
	case http.StatusUnauthorized:
		e.Details = nil
	case http.StatusNotFound:
		return lagoNotFound("object")
	case http.StatusBadRequest:
		e.Title = "Bad request"
	}
	return e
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
	if err := ingest.Decode(body, &req); err != nil || len(req.Event) == 0 {
		lagoRefusal(cmp.Or(err, errors.New(`the body has no "event" member`))).write(w)
		return
	}
	answers, wrong, err := h.lago(r.Context(), w, c, []json.RawMessage{req.Event})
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
	if err := ingest.Decode(body, &req); err != nil {
		lagoRefusal(err).write(w)
		return
	}
	switch n := len(req.Events); {
	case n == 0:
		unprocessable(ingest.FieldErrors{"events": {"no_events"}}).write(w)
		return
	case n > maxLagoBatch:
		unprocessable(ingest.FieldErrors{"events": {"too_many_events"}}).write(w)
		return
	}
	answers, wrong, err := h.lago(r.Context(), w, c, req.Events)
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
func (h *handler) lago(ctx context.Context, w http.ResponseWriter, c caller, raws []json.RawMessage) (answers []lagoAnswer, wrong map[string]ingest.FieldErrors, err error) {
	wrong = make(map[string]ingest.FieldErrors)
	sent, usage, warnings := make([]*ingest.Event, len(raws)), make([]*cretov1.Usage, len(raws)), make([][]string, len(raws))
	for i, raw := range raws {
		if sent[i], err = ingest.ParseLagoEvent(raw); err == nil {
			usage[i], warnings[i], err = h.fromLago(ctx, c, sent[i])
		}
		if err != nil {
			d, ok := errors.AsType[ingest.FieldErrors](err)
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
	warn(w, warnings)
	for i, x := range results {
		switch state := x.GetState(); {
		case state == cretov1.Result_STATE_STALE:
			return nil, nil, errBusy // what is recorded is known as such when all of it comes again
		case state == cretov1.Result_STATE_CONFLICT, state == cretov1.Result_STATE_DUPLICATE && accepted(x):
			wrong[strconv.Itoa(i)] = ingest.FieldErrors{"transaction_id": {"value_already_exist"}} // which its clients take for recorded
		case state == cretov1.Result_STATE_INVALID:
			wrong[strconv.Itoa(i)] = ingest.FieldErrors{"event": {x.GetOutcome(), x.GetReason()}}
		case !accepted(x):
			wrong[strconv.Itoa(i)] = ingest.FieldErrors{"event": {x.GetOutcome()}}
		default:
			answers = append(answers, answerOf(sent[i], x.GetTimeNs(), x.GetLeafHash()))
		}
	}
	return answers, wrong, nil
}

// fromLago converts one event, and returns warnings for its sender.
func (h *handler) fromLago(ctx context.Context, c caller, e *ingest.Event) (*cretov1.Usage, []string, error) {
	payer, err := h.payerOf(ctx, c, e)
	if err != nil {
		return nil, nil, ingest.FieldErrors{"external_subscription_id": {"subscription_not_found", err.Error()}}
	}
	u, warnings, err := usageOf(c, e, payer)
	if err != nil {
		return nil, nil, ingest.FieldErrors{"properties": {err.Error()}}
	}
	return u, warnings, nil
}

func answerOf(e *ingest.Event, committed int64, leafHash []byte) lagoAnswer {
	a := lagoAnswer{
		LagoID: uuidOf(leafHash), TransactionID: e.ID, Code: e.Type, Subscription: e.Subject, Amount: e.Amount, Properties: map[string]any{},
		Timestamp: time.Unix(0, cmp.Or(e.Time, committed)).UTC().Format(lagoTime), Created: time.Unix(0, committed).UTC().Format(lagoTime),
	}
	maps.Copy(a.Properties, e.Properties)
	if e.Amount != nil {
		delete(a.Properties, ingest.LagoAmount)
	}
	return a
}

// uuidOf formats the first 16 bytes of a hash as a UUID.
func uuidOf(hash []byte) string {
	if len(hash) < 16 {
		return ""
	}
	x := hex.EncodeToString(hash[:16])
	return x[:8] + "-" + x[8:12] + "-" + x[12:16] + "-" + x[16:20] + "-" + x[20:]
}
