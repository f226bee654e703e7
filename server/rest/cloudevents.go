package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/ingest"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Media types of CloudEvents in JSON (CloudEvents 1.0, JSON event format 3 and 4).
const (
	cloudEvent      = "application/cloudevents+json"
	cloudEventBatch = "application/cloudevents-batch+json"
	plainJSON       = "application/json" // one or a batch
)

var errMediaType = errors.New("invalid content type")

// events splits a request into CloudEvents in the JSON format.
func events(header http.Header, body []byte) (raws []json.RawMessage, err error) {
	if isBinaryMode(header, body) {
		raw, err := structuredEvent(header, body)
		return []json.RawMessage{raw}, err
	}
	kind, _, err := mime.ParseMediaType(header.Get("Content-Type"))
	if err != nil {
		return nil, errMediaType
	}
	var whole json.RawMessage
	if err := ingest.Decode(body, &whole); err != nil {
		return nil, fmt.Errorf("the body is not valid JSON: %w", err)
	}
	isArray := whole[0] == '['
	switch {
	case kind == cloudEvent && !isArray, kind == plainJSON && !isArray:
		return []json.RawMessage{whole}, nil
	case kind == cloudEventBatch && isArray, kind == plainJSON && isArray:
		if err := json.Unmarshal(whole, &raws); err != nil {
			return nil, err
		}
	case kind == cloudEvent, kind == cloudEventBatch:
		return nil, errors.New("the body does not match the Content-Type (single event or batch)")
	default:
		return nil, errMediaType
	}
	if len(raws) == 0 || len(raws) > maxItems {
		return nil, fmt.Errorf("batch has %d events; it must have between 1 and %d", len(raws), maxItems)
	}
	return raws, nil
}

// fromCloudEvent converts one event, and returns warnings for its sender.
func (h *handler) fromCloudEvent(ctx context.Context, c caller, raw json.RawMessage) (*cretov1.Usage, []string, error) {
	e, err := ingest.ParseCloudEvent(raw)
	if err != nil {
		return nil, nil, err
	}
	payer, err := h.payerOf(ctx, c, e)
	if err != nil {
		return nil, nil, fmt.Errorf("subject %.64q: %w", e.Subject, err)
	}
	return usageOf(c, e, payer)
}

// eventResults is the response to a request with CloudEvents. problem is nil if every event counts.
type eventResults struct {
	*problem
	Results []recorded `json:"results"`
}

// recordEvents records a request's valid CloudEvents and returns one result per event.
func (h *handler) recordEvents(w http.ResponseWriter, r *http.Request) (*eventResults, error) {
	c, body, end, err := h.begin(w, r)
	if err != nil {
		return nil, err
	}
	defer end()
	raws, err := events(r.Header, body)
	if err != nil {
		return nil, err
	}
	results, warnings := make([]*cretov1.Result, len(raws)), make([][]string, len(raws))
	var valid []*cretov1.Usage
	for i, raw := range raws {
		var u *cretov1.Usage
		if u, warnings[i], err = h.fromCloudEvent(r.Context(), c, raw); err != nil {
			results[i] = &cretov1.Result{State: cretov1.Result_STATE_INVALID, Outcome: verify.OutcomeInvalid.String(), Reason: err.Error()}
		} else {
			valid = append(valid, u)
		}
	}
	committed, err := h.record(r.Context(), c, valid)
	if err != nil {
		return nil, err
	}
	out := &eventResults{Results: make([]recorded, len(raws))}
	for i := range results {
		if results[i] == nil {
			results[i], committed = committed[0], committed[1:]
		}
		x := results[i]
		out.Results[i] = recorded{
			State: stateNames[x.GetState()], Outcome: x.GetOutcome(), Index: x.GetIndex(), TimeNs: x.GetTimeNs(),
			Reason: reasonOf(x), Hint: hintOf(x), Warnings: warnings[i],
		}
	}
	out.problem = worst(results)
	warn(w, warnings)
	return out, nil
}

// warn puts a request's first warning into a header, for formats whose body has no place for it.
func warn(w http.ResponseWriter, byEvent [][]string) {
	for i, warnings := range byEvent {
		if len(warnings) > 0 {
			w.Header().Set("Creto-Warning", fmt.Sprintf("event %d: %s", i, warnings[0]))
			return
		}
	}
}

// recorded is what became of one CloudEvent.
type recorded struct {
	State   string `json:"state"` // sequenced, duplicate, conflict, invalid, stale
	Outcome string `json:"outcome"`
	Index   uint64 `json:"index,string"`
	TimeNs  int64  `json:"time_ns,string"`
	Reason  string `json:"reason,omitempty"`
	Hint    string `json:"hint,omitempty"`

	Warnings []string `json:"warnings,omitempty"`
}

// stateNames are those of the command line.
var stateNames = map[cretov1.Result_State]string{
	cretov1.Result_STATE_SEQUENCED: "sequenced", cretov1.Result_STATE_DUPLICATE: "duplicate", cretov1.Result_STATE_CONFLICT: "conflict",
	cretov1.Result_STATE_INVALID: "invalid", cretov1.Result_STATE_STALE: "stale",
}

// cloudEvents serves POST /v1/events: one result for each event, in order, in a problem unless all of them count.
func (h *handler) cloudEvents(w http.ResponseWriter, r *http.Request) {
	out, err := h.recordEvents(w, r)
	switch {
	case err != nil:
		refusalOf(err).write(w)
	case out.problem != nil:
		out.problem.writeAs(w, out)
	default:
		respond(w, http.StatusOK, plainJSON, out)
	}
}

// refusalOf is problemOf for requests that record usage.
func refusalOf(err error) *problem {
	switch {
	case errors.Is(err, errUnauthorized):
		return unauthorized()
	case errors.Is(err, errNoToken):
		return newProblem(http.StatusUnauthorized, err.Error(), hintToken)
	case errors.Is(err, errNoTenant):
		return newProblem(http.StatusBadRequest, err.Error(), "use the tenant ID in the path instead (see creto tenant show)")
	case errors.Is(err, errMediaType):
		return newProblem(http.StatusBadRequest, err.Error(), "send "+cloudEvent+", "+cloudEventBatch+" or "+plainJSON)
	}
	return problemOf(err)
}
