package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Media types of CloudEvents in JSON (CloudEvents 1.0, JSON event format 3 and 4).
const (
	cloudEvent      = "application/cloudevents+json"
	cloudEventBatch = "application/cloudevents-batch+json"
	plainJSON       = "application/json" // one or a batch
)

// event is a CloudEvent as far as it says what was used. Extensions are part of what must be the same again, and of nothing else.
type event struct {
	SpecVersion string         `json:"specversion"`
	ID          string         `json:"id"`
	Source      string         `json:"source"`
	Type        string         `json:"type"`
	Subject     string         `json:"subject"`
	Time        *time.Time     `json:"time"`
	Data        map[string]any `json:"data"`
	Binary      *string        `json:"data_base64"`
}

var errMediaType = errors.New("invalid content type")

// events reads one event, or a batch, by its media type.
func events(mediaType string, body []byte) (raws []json.RawMessage, err error) {
	kind, _, err := mime.ParseMediaType(mediaType)
	if err != nil {
		return nil, errMediaType
	}
	var whole json.RawMessage
	if err := decode(body, &whole); err != nil {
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

// fromCloudEvent makes usage of one event.
func (h *handler) fromCloudEvent(ctx context.Context, c caller, raw json.RawMessage) (*cretov1.Usage, error) {
	var e event
	if err := decode(raw, &e); err != nil {
		return nil, err
	}
	switch {
	case e.SpecVersion != "1.0":
		return nil, fmt.Errorf("specversion %q is not 1.0", e.SpecVersion)
	case e.ID == "" || e.Source == "" || e.Type == "":
		return nil, errors.New("id, source and type are required")
	case e.Binary != nil:
		return nil, errors.New("binary data is not supported; send data as a JSON object")
	}
	payer, err := h.Resolver.Payer(ctx, c.tenant, c.token, kind.ExternalCustomer, e.Subject)
	if err != nil {
		return nil, fmt.Errorf("subject %.64q: %w", e.Subject, err)
	}
	at := int64(0)
	if e.Time != nil {
		if at, err = nanoseconds(*e.Time); err != nil {
			return nil, err
		}
	}
	return usageOf(c, raw, payer, e.Type, e.Data, at, "cloudevents", e.Source, e.ID)
}

func nanoseconds(t time.Time) (int64, error) {
	if y := t.UTC().Year(); y < 1970 || y > 2261 {
		return 0, errors.New("time is out of range")
	}
	return t.UnixNano(), nil
}

// recordEvents records a request's CloudEvents, all of which must be understood before any is recorded.
func (h *handler) recordEvents(w http.ResponseWriter, r *http.Request) ([]*cretov1.Result, error) {
	c, body, end, err := h.begin(w, r)
	if err != nil {
		return nil, err
	}
	defer end()
	raws, err := events(r.Header.Get("Content-Type"), body)
	if err != nil {
		return nil, err
	}
	usage := make([]*cretov1.Usage, len(raws))
	for i, raw := range raws {
		if usage[i], err = h.fromCloudEvent(r.Context(), c, raw); err != nil {
			return nil, fmt.Errorf("event %d: %w", i, err)
		}
	}
	return h.record(r.Context(), c, usage)
}

// recorded is what became of one CloudEvent.
type recorded struct {
	State   string `json:"state"` // sequenced, duplicate, conflict, invalid, stale
	Outcome string `json:"outcome"`
	Index   uint64 `json:"index,string"`
	TimeNs  int64  `json:"time_ns,string"`
	Reason  string `json:"reason,omitempty"`
	Hint    string `json:"hint,omitempty"`
}

// stateNames are those of the command line.
var stateNames = map[cretov1.Result_State]string{
	cretov1.Result_STATE_SEQUENCED: "sequenced", cretov1.Result_STATE_DUPLICATE: "duplicate", cretov1.Result_STATE_CONFLICT: "conflict",
	cretov1.Result_STATE_INVALID: "invalid", cretov1.Result_STATE_STALE: "stale",
}

// cloudEvents serves POST /v1/events: one result for each event, in order, in a problem unless all of them count.
func (h *handler) cloudEvents(w http.ResponseWriter, r *http.Request) {
	results, err := h.recordEvents(w, r)
	if err != nil {
		refusalOf(err).write(w)
		return
	}
	out := struct {
		*problem
		Results []recorded `json:"results"`
	}{worst(results), make([]recorded, len(results))}
	for i, x := range results {
		out.Results[i] = recorded{
			State: stateNames[x.GetState()], Outcome: x.GetOutcome(), Index: x.GetIndex(), TimeNs: x.GetTimeNs(), Reason: reasonOf(x), Hint: hintOf(x),
		}
	}
	if out.problem != nil {
		out.problem.writeAs(w, out)
		return
	}
	respond(w, http.StatusOK, plainJSON, out)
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
