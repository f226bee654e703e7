package rest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// maxSearched is how many log entries one request searches. Senders' IDs are erasable, so the
	// log has no index of them.
	maxSearched = 2000
	// maxListed is OpenMeter's limit on the events in one response.
	maxListed = 100
)

var (
	errSearchLimit  = fmt.Errorf("the search stopped after the newest %d log entries", maxSearched)
	errCorruptEvent = status.Error(codes.Internal, "cannot decode a stored event")
)

// storedEvent is the copy of an accepted event, with its log entry.
type storedEvent struct {
	*ingest.Stored
	leaf *verify.Leaf
	view *cretov1.EventView
}

// time returns the sender's timestamp, or the commit time of an event that had none.
func (e *storedEvent) time() int64 { return cmp.Or(e.Event.Time, e.leaf.Time) }

// searchEvents calls visit for stored events, newest first, until it returns false. It skips events
// whose copy was erased. It returns errSearchLimit if there are too many log entries to search.
func (h *handler) searchEvents(by *reader, filter *cretov1.EventFilter, visit func(*storedEvent) bool) error {
	events := cretov1.NewEventServiceClient(h.Conn)
	req := &cretov1.ListEventsRequest{Tenant: by.tenant[:], Filter: filter, NewestFirst: true, PageSize: 2 * maxListed}
	for searched := 0; searched < maxSearched; searched += int(req.PageSize) {
		page, err := events.ListEvents(by.ctx, req)
		if err != nil {
			return err
		}
		for _, entry := range page.GetEvents() {
			e, err := h.openEvent(by, entry)
			if err != nil || e != nil && !visit(e) {
				return err
			}
		}
		if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
			return nil
		}
	}
	return errSearchLimit
}

// openEvent returns the event that a log entry stores, or nil if it stores none.
func (h *handler) openEvent(by *reader, entry *cretov1.EventView) (*storedEvent, error) {
	leaf, err := verify.DecodeLeaf(entry.GetLeaf())
	if err != nil {
		return nil, errCorruptEvent
	}
	if leaf.Kind != kind.Usage && leaf.Kind != kind.ExternalUsage || !leaf.Outcome.Code.Accepted() || len(leaf.Addenda) == 0 {
		return nil, nil
	}
	// This node has just listed the entry, so a stale read finds it.
	resp, err := cretov1.NewEventServiceClient(h.Conn).GetEvent(by.ctx, &cretov1.GetEventRequest{
		Tenant: by.tenant[:], Index: entry.GetIndex(), WithAddenda: true, Consistency: cretov1.Consistency_CONSISTENCY_STALE,
		WithoutSignature: true,
	})
	if err != nil {
		return nil, err
	}
	for _, a := range resp.GetEvent().GetAddenda() {
		if stored := ingest.DecodeStored(a.GetData()); stored != nil {
			return &storedEvent{stored, leaf, resp.GetEvent()}, nil
		}
	}
	return nil, nil
}

// ingestedEvent is an entry of OpenMeter's event list.
type ingestedEvent struct {
	Event struct {
		SpecVersion string         `json:"specversion"`
		ID          string         `json:"id"`
		Source      string         `json:"source"`
		Type        string         `json:"type"`
		Subject     string         `json:"subject"`
		Time        time.Time      `json:"time"`
		Data        map[string]any `json:"data,omitempty"`
	} `json:"event"`
	CustomerID      string    `json:"customerId,omitempty"`
	ValidationError string    `json:"validationError,omitempty"`
	IngestedAt      time.Time `json:"ingestedAt"`
	StoredAt        time.Time `json:"storedAt"`
	Index           uint64    `json:"index,string"` // not in OpenMeter; identifies the event to reverse or erase
}

func ingestedEventOf(e *storedEvent) ingestedEvent {
	at := time.Unix(0, e.leaf.Time).UTC()
	out := ingestedEvent{ValidationError: strings.Join(e.Warnings, "; "), IngestedAt: at, StoredAt: at, Index: e.leaf.Index}
	sent := &out.Event
	sent.SpecVersion, sent.ID, sent.Source, sent.Type = "1.0", e.Event.ID, cmp.Or(e.Event.Source, string(e.Event.Format)), e.Event.Type
	sent.Subject, sent.Time, sent.Data = e.Event.Subject, time.Unix(0, e.time()).UTC(), e.Event.Properties
	if e.leaf.Kind == kind.ExternalUsage {
		if charged, err := kind.DecodeCharged(e.view.GetDetail()); err == nil && charged.Customer != (nhi.ID{}) {
			out.CustomerID = charged.Customer.String()
		}
	}
	return out
}

// span returns the inclusive range of two time parameters in Unix nanoseconds.
func (q query) span(fromName, toName string) (from, to int64, err error) {
	bounds := []int64{0, math.MaxInt64 - 1}
	for i, name := range []string{fromName, toName} {
		t, err := q.time(name)
		if err == nil && t != nil {
			bounds[i], err = ingest.Nanoseconds(*t)
		}
		if err != nil {
			return 0, 0, err
		}
	}
	return bounds[0], bounds[1], nil
}

// openMeterEvents lists the newest events that match the request's filters.
func (h *handler) openMeterEvents(by *reader, _ *http.Request, q query) (any, error) {
	limit, limitErr := q.count("limit", maxListed, maxListed)
	from, to, timeErr := q.span("from", "to")
	ingestedFrom, ingestedTo, ingestedErr := q.span("ingestedAtFrom", "ingestedAtTo")
	if err := cmp.Or(limitErr, timeErr, ingestedErr); err != nil {
		return nil, err
	}
	filter := &cretov1.EventFilter{FromTimeNs: ingestedFrom}
	if q.get("ingestedAtTo") != "" {
		filter.ToTimeNs = ingestedTo + 1
	}
	subject, id, customers := q.get("subject"), q.get("id"), q["customerId"]
	out := []ingestedEvent{}
	err := h.searchEvents(by, filter, func(e *storedEvent) bool {
		listed := ingestedEventOf(e)
		if from <= e.time() && e.time() <= to && strings.Contains(e.Event.ID, id) && (subject == "" || subject == e.Event.Subject) &&
			(len(customers) == 0 || slices.Contains(customers, listed.CustomerID)) {
			out = append(out, listed)
		}
		return len(out) < limit
	})
	if errors.Is(err, errSearchLimit) {
		err = fmt.Errorf("%w: narrow the range with ingestedAtFrom and ingestedAtTo, or lower the limit", err)
	}
	return out, err
}

// lagoEvent returns the newest Lago event with a transaction ID.
func (h *handler) lagoEvent(by *reader, r *http.Request, _ query) (any, error) {
	var found *storedEvent
	err := h.searchEvents(by, nil, func(e *storedEvent) bool {
		if e.Event.Format == ingest.Lago && e.Event.ID == r.PathValue("transaction_id") {
			found = e
		}
		return found == nil
	})
	switch {
	case errors.Is(err, errSearchLimit): // not 404: the event may exist
		return nil, unprocessable(ingest.FieldErrors{"transaction_id": {"search_limit_reached", err.Error()}})
	case err != nil:
		return nil, err
	case found == nil:
		return nil, lagoNotFound("event")
	}
	return map[string]any{"event": answerOf(found.Event, found.leaf.Time, found.view.GetLeafHash())}, nil
}
