package report

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/evidence/timeline/fields"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// maxListCalls limits the calls that fill one page of events. Each scans a bounded range.
const maxListCalls = 20

const (
	exportPageSize = 1000
	minListSize    = 200 // more than a page, because the page hides some events
)

// Events is a page of events, newest first.
type Events struct {
	Rows []Event
	Next string // cursor; the page can be short or empty even if it is set
}

// Event is one entry of the tenant's log.
type Event struct {
	*timeline.Row
	Outcome    string // the ledger's code
	Quantities []string

	// Only Reader.Event sets these.
	Facts                                                      []Fact
	Account, Delegation, TimeQuality, LeafHash, KeyID, Addenda string
	AccountID                                                  nhi.ID
	Published                                                  bool
	Reverses                                                   *uint64
	// JSON; empty if pruned or not permitted. Fields is Body with its values in readable form.
	Body, Fields, Result string
}

// BodyDecoder converts the CBOR body of an event to a value that can be encoded as JSON.
type BodyDecoder func(kind string, body []byte) (any, error)

// Kinds returns common kinds to suggest. Any kind can be searched.
func (*Events) Kinds() []string {
	return []string{
		meterkind.Usage, meterkind.Set, meterkind.Account, kind.Request, kind.Decide, kind.Vote, kind.Granted, kind.Denied,
		kind.Claim, kind.Report, kind.Publish, registry.KindRegister, registry.KindRegisterLink, meterkind.MessageSend,
	}
}

// otherRefusal selects the refusals that have no state of their own.
const otherRefusal = "refused"

// states are the outcomes that people tell apart, by the value of the outcome filter.
var states = []Option{
	{"accepted", "recorded"}, {"needs_approval", "needs approval"}, {"denied", "denied"},
	{"quota_exhausted", "over limit"}, {otherRefusal, "refused"}, {"accepted_flagged", "flagged"},
}

// Outcomes returns the choices of the outcome filter.
func (*Events) Outcomes() []Option { return states }

func stateOf(outcome string) string {
	if i := slices.IndexFunc(states, func(o Option) bool { return o.Value == outcome }); i >= 0 {
		return states[i].Label
	}
	return otherRefusal
}

// State returns the outcome in words. A call's reservation says nothing about how the call ended.
func (e Event) State() string {
	switch {
	case e.Status == timeline.Unresolved:
		return timeline.Unresolved
	case e.Call != 0 && e.Kind == meterkind.CallReserve:
		return "started"
	}
	return stateOf(e.Outcome)
}

// Events searches the log. The query can have kind, changes, agent or person, outcome, from, to and cursor.
// Housekeeping events are omitted unless it has housekeeping or kind.
func (r *Reader) Events(ctx context.Context, q url.Values) (*Events, error) {
	return r.searchEvents(ctx, q, q.Get("cursor"), pageSize)
}

// ExportEvents returns a search's events as CSV cells. It reports false if there are more than limit.
func (r *Reader) ExportEvents(ctx context.Context, q url.Values, limit int) (rows [][]string, complete bool, err error) {
	for cursor := ""; len(rows) <= limit; {
		page, err := r.searchEvents(ctx, q, cursor, exportPageSize)
		if err != nil {
			return nil, false, err
		}
		for i := range page.Rows {
			rows = append(rows, page.Rows[i].CSV())
		}
		if cursor = page.Next; cursor == "" {
			return rows, len(rows) <= limit, nil
		}
	}
	return nil, false, nil
}

func (r *Reader) searchEvents(ctx context.Context, q url.Values, cursor string, size int) (*Events, error) {
	page, log := new(Events), &timeline.Reader{Conn: r.conn, Tenant: r.tenant, OmitLarge: true}
	filter, err := r.eventFilter(ctx, q)
	if err != nil {
		return page, err
	}
	// A page can end inside a batch, so a cursor is an index bound and the API's cursor below it.
	if bound, rest, ok := strings.Cut(cursor, "~"); ok {
		if filter.ToIndex, err = strconv.ParseUint(bound, 10, 63); err != nil {
			return page, InputError("The cursor is malformed. Choose Newest.")
		}
		cursor = rest
	}
	var views []*cretov1.EventView
	req := &cretov1.ListEventsRequest{Tenant: r.tenant[:], Filter: filter, NewestFirst: true, Cursor: cursor, PageSize: uint32(max(size, minListSize))}
	for calls := 1; page.Next == ""; calls++ {
		res, err := log.List(ctx, req)
		if err != nil {
			return page, err
		}
		views = append(views, slices.DeleteFunc(res.GetEvents(), func(view *cretov1.EventView) bool {
			leaf, err := verify.DecodeLeaf(view.GetLeaf()) // eventsOf reports the error
			return err == nil && (q.Get("outcome") == otherRefusal && stateOf(leaf.Outcome.Code.String()) != otherRefusal ||
				filter.Kind == "" && q.Get("housekeeping") == "" && kinds.Housekeeping(leaf, bodyOf(view)))
		})...)
		if req.Cursor = res.GetNextCursor(); len(views) > size {
			views, page.Next = views[:size], fmt.Sprint(views[size].GetIndex()+1, "~")
		} else if req.Cursor == "" {
			break
		} else if calls == maxListCalls {
			page.Next = fmt.Sprint(filter.ToIndex, "~", req.Cursor)
		}
	}
	page.Rows, err = r.eventsOf(ctx, log, views...)
	return page, err
}

// bodyOf returns an event's body. The ledger's own events have no envelope.
func bodyOf(view *cretov1.EventView) []byte {
	if signed, err := nhi.DecodeEvent(view.GetPayload()); err == nil {
		return signed.Body
	}
	return view.GetPayload()
}

func (r *Reader) eventFilter(ctx context.Context, q url.Values) (*cretov1.EventFilter, error) {
	f := &cretov1.EventFilter{Kind: strings.TrimSpace(q.Get("kind")), Outcome: q.Get("outcome")}
	if q.Get("changes") != "" {
		f.Kinds = kinds.Changes
	}
	if f.Outcome == otherRefusal {
		f.Outcome = ""
	} else if _, ok := verify.ParseOutcomeCode(f.Outcome); f.Outcome != "" && !ok {
		return nil, inputErrorf("The outcome %q is unknown.", f.Outcome)
	}
	for _, bound := range []struct {
		name, key string
		ns        *int64
	}{{"start", "from", &f.FromTimeNs}, {"end", "to", &f.ToTimeNs}} {
		t, err := parseTime(bound.name, q.Get(bound.key))
		if err != nil {
			return nil, err
		}
		if !t.IsZero() {
			*bound.ns = t.UnixNano()
		}
	}
	if f.ToTimeNs != 0 && f.ToTimeNs <= f.FromTimeNs {
		return nil, InputError("The end must be after the start.")
	}
	if text := strings.TrimSpace(cmp.Or(q.Get("agent"), q.Get("person"))); text != "" {
		id, err := r.resolve(ctx, names.Identity, text)
		if err != nil {
			return nil, err
		}
		// Nodes sign what a person does in the console.
		who, _ := r.describe(ctx, names.Identity, id)
		f.Agent, f.WithRelated = id[:], who.Type == registry.Human.String()
	}
	return f, nil
}

func (r *Reader) eventsOf(ctx context.Context, log *timeline.Reader, views ...*cretov1.EventView) ([]Event, error) {
	rows, err := log.Describe(ctx, views...)
	if err != nil {
		return nil, err
	}
	r.NamesHidden = r.NamesHidden || log.NamesHidden
	events, meters := make([]Event, len(rows)), limits.TenantMeters(ctx, r.conn, r.tenant).Cached()
	for i, view := range views {
		leaf, err := verify.DecodeLeaf(view.GetLeaf())
		if err != nil {
			return nil, fmt.Errorf("read event %d: %w", view.GetIndex(), err)
		}
		e := Event{Row: &rows[i], Outcome: leaf.Outcome.Code.String()}
		for _, q := range leaf.Quantities {
			e.Quantities = append(e.Quantities, Quantity(meters, q.Meter, q.N))
		}
		events[i] = e
	}
	return events, nil
}

// Amounts returns the event's cost in each currency.
func (e Event) Amounts() map[string]Amount {
	amounts := make(map[string]Amount)
	for currency, cost := range e.Cost {
		amounts[currency] = NewAmount(cost, currency)
	}
	return amounts
}

// Event reads one event.
func (r *Reader) Event(ctx context.Context, index uint64, decode BodyDecoder) (*Event, error) {
	res, err := cretov1.NewEventServiceClient(r.conn).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: r.tenant[:], Index: index, WithoutSignature: true})
	if err != nil {
		return nil, err
	}
	view := res.GetEvent()
	events, err := r.eventsOf(ctx, &timeline.Reader{Conn: r.conn, Tenant: r.tenant}, view)
	if err != nil {
		return nil, err
	}
	leaf, err := verify.DecodeLeaf(view.GetLeaf())
	if err != nil {
		return nil, err
	}
	e := events[0]
	e.AccountID = leaf.Account
	e.Account, e.TimeQuality, e.Reverses = r.accountName(ctx, leaf.Account), leaf.Quality.Code.String(), leaf.Reverses
	e.LeafHash, e.KeyID = hex.EncodeToString(view.GetLeafHash()), hex.EncodeToString(view.GetKeyId())
	e.Addenda, e.Published = view.GetAddendaState(), view.GetHeight() == "published"
	body := bodyOf(view)
	e.Delegation = r.chainName(ctx, r.chain(ctx, leaf.Link))
	e.Facts = r.addFacts(ctx, nil, "", fields.Decode(body, reflect.TypeOf(kinds.Of(leaf.Kind).Body)))
	_, result, err := creto.OpenDetail(leaf.Outcome.Code, view.GetDetail())
	if err != nil {
		result = view.GetDetail()
	}
	e.Body, e.Result = indentJSON(decode, leaf.Kind, body), indentJSON(decode, "", result)
	namedBody, namedResult := timeline.Fields(view)
	e.Fields, e.Result = encodeJSON(namedBody), cmp.Or(encodeJSON(namedResult), e.Result)
	return &e, nil
}

// indentJSON shows CBOR as JSON, or in hexadecimal if it cannot be decoded.
func indentJSON(decode BodyDecoder, kind string, cbor []byte) string {
	if len(cbor) > 0 && decode != nil {
		if value, err := decode(kind, cbor); err == nil && value != nil {
			return encodeJSON(value)
		}
	}
	return hex.EncodeToString(cbor)
}

// encodeJSON returns indented JSON, or "" for nil.
func encodeJSON(value any) string {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // the template escapes it
	encoder.SetIndent("", "  ")
	if value == nil || encoder.Encode(value) != nil {
		return ""
	}
	return text.String()
}

// Proof returns the proof file of an event. It waits until a checkpoint covers the event.
func (r *Reader) Proof(ctx context.Context, index uint64) ([]byte, error) {
	req := &cretov1.GetProofRequest{Tenant: r.tenant[:], Index: index, Wait: true}
	res, err := cretov1.NewLedgerServiceClient(r.conn).GetProof(ctx, req)
	return res.GetFile(), err
}
