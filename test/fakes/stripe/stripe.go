package stripe

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// What it is called with.
const (
	Key    = "sk_test_4eC39HqLyjWDarjtT1zdp7dc"
	Secret = "whsec_6WnZ8aBq5m2pXr"
)

// Bounds that Stripe documents.
const (
	memory = 24 * time.Hour
	past   = 35 * 24 * time.Hour
	future = 5 * time.Minute
)

// Event is a meter event.
type Event struct {
	Customer, Name, Identifier string
	Value                      int64
	Time, Received             time.Time
	Canceled                   bool
	Rejected                   bool   // accepted, but not counted: see Report
	code                       string // why it is rejected, until that has been reported
}

type answer struct {
	request string
	status  int
	body    any
	at      time.Time
}

// Server is one. Its methods are safe for concurrent use.
type Server struct {
	URL string

	now func() time.Time

	mu       sync.Mutex
	events   []*Event            // guarded by mu, as all below
	known    map[string]*Event   // by identifier
	once     map[string]answer   // by Idempotency-Key
	entitled map[string][]string // lookup keys by customer
	reports  map[string]any      // by event
	lose     int
	fail     []int
	refused  string // event name
	calls    int

	meters        []Meter
	subscriptions map[string]Subscription // by customer
	hidden        bool                    // the key cannot read subscriptions
	missing       map[string]bool         // customers
	down          bool
	latency       time.Duration
	busy          map[[2]string]bool // customers and event names with a call in progress
	collisions    int

	customers map[string]customer
	intents   []*Intent
	webhooks  [][]byte // not yet delivered
	emitted   int
	endpoint  string
}

// New starts one that ends with the test.
func New(tb testing.TB, now func() time.Time) *Server {
	s, handler := Handler(now)
	server := httptest.NewServer(handler)
	tb.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// Handler returns one that whoever calls it serves: it has no URL.
func Handler(now func() time.Time) (*Server, http.Handler) {
	s := &Server{
		now: now, known: make(map[string]*Event), once: make(map[string]answer), entitled: make(map[string][]string), reports: make(map[string]any),
		subscriptions: make(map[string]Subscription), missing: make(map[string]bool), busy: make(map[[2]string]bool),
		customers: make(map[string]customer),
	}
	mux := http.NewServeMux()
	s.routePayments(mux)
	mux.HandleFunc("POST /v1/billing/meter_events", s.exclusive(s.serve(s.record)))
	mux.HandleFunc("GET /v1/billing/meters", s.lookup(s.listMeters))
	mux.HandleFunc("GET /v1/subscriptions", s.lookup(s.listSubscriptions))
	mux.HandleFunc("POST /v1/billing/meter_event_adjustments", s.serve(s.adjust))
	mux.HandleFunc("GET /v1/entitlements/active_entitlements", s.serve(s.entitlements))
	mux.HandleFunc("GET /v2/core/events/{id}", s.serve(s.report))
	return s, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		down := s.down
		s.mu.Unlock()
		if down {
			reply(w, http.StatusServiceUnavailable, refusal("api_error", "Service Unavailable"))
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// Outage starts or ends an outage, during which every request gets status 503.
func (s *Server) Outage(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = down
}

// Delay makes each meter event take some real time, so that concurrent calls overlap.
func (s *Server) Delay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latency = d
}

// Collisions is how many meter events got status 429 because of a concurrent call.
func (s *Server) Collisions() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.collisions
}

// Missing sets whether a customer does not exist. Its events are accepted, and then rejected.
func (s *Server) Missing(customer string, missing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.missing[customer] = missing
}

// exclusive allows one call at a time for each customer and event name.
func (s *Server) exclusive(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		key := [2]string{r.FormValue("payload[stripe_customer_id]"), r.FormValue("event_name")}
		s.mu.Lock()
		busy, latency := s.busy[key], s.latency
		if s.busy[key] = true; busy {
			s.collisions++
		}
		s.mu.Unlock()
		if busy {
			reply(w, http.StatusTooManyRequests, refusal("invalid_request_error", "Too many concurrent requests for this customer and meter."))
			return
		}
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.busy, key)
		}()
		time.Sleep(latency)
		next(w, r)
	}
}

// lookup serves a read of meters or subscriptions, which Lose, Fail and Calls ignore.
func (s *Server) lookup(method func(*http.Request) (int, any)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		status, body := http.StatusUnauthorized, refusal("invalid_request_error", "Invalid API Key provided")
		if r.Header.Get("Authorization") == "Bearer "+Key {
			status, body = s.answer(method, r)
		}
		reply(w, status, body)
	}
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}

// Lose has it do what the next requests say, and answer none of them.
func (s *Server) Lose(requests int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lose = requests
}

// Fail has it answer the next requests with these statuses, and do nothing. What fails inside it fails again under the same Idempotency-Key.
func (s *Server) Fail(statuses ...int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail = statuses
}

// Refuse has it take no events of a name, as if it had no such meter. Empty: it takes all.
func (s *Server) Refuse(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused = name
}

// Entitle says what a customer is entitled to.
func (s *Server) Entitle(customer string, keys ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entitled[customer] = keys
}

// Events returns every meter event that it has taken, in order.
func (s *Server) Events() (out []Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.events {
		out = append(out, *e)
	}
	return out
}

// Total is the value of a customer's meter over all time, whatever the billing periods.
func (s *Server) Total(customer, name string) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.aggregate(customer, name, func(*Event) bool { return true })
}

// Calls is how many requests came.
func (s *Server) Calls() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls
}

// serve lets one method answer, or a fault.
func (s *Server) serve(method func(*http.Request) (int, any)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.calls++
		if key := r.Header.Get("Idempotency-Key"); key != "" && s.now().Sub(s.once[key].at) >= memory {
			delete(s.once, key)
		}
		status, body := http.StatusUnauthorized, refusal("invalid_request_error", "Invalid API Key provided")
		if r.Header.Get("Authorization") == "Bearer "+Key {
			if len(s.fail) > 0 {
				if status, s.fail = s.fail[0], s.fail[1:]; status == http.StatusTooManyRequests {
					w.Header().Set("Retry-After", "1")
				}
				body = refusal("api_error", http.StatusText(status))
				if key := r.Header.Get("Idempotency-Key"); key != "" && status >= http.StatusInternalServerError && r.ParseForm() == nil {
					s.once[key] = answer{r.URL.Path + "?" + r.Form.Encode(), status, body, s.now()}
				}
			} else {
				if _, replayed := s.once[r.Header.Get("Idempotency-Key")]; replayed {
					w.Header().Set("Idempotent-Replayed", "true")
				}
				status, body = s.answer(method, r)
				if s.lose > 0 {
					s.lose--
					panic(http.ErrAbortHandler)
				}
			}
		}
		reply(w, status, body)
	}
}

// answer gives a request with an Idempotency-Key the answer that it had.
func (s *Server) answer(method func(*http.Request) (int, any), r *http.Request) (int, any) {
	if r.ParseForm() != nil {
		return http.StatusBadRequest, refusal("invalid_request_error", "Invalid request")
	}
	key, request := r.Header.Get("Idempotency-Key"), r.URL.Path+"?"+r.Form.Encode()
	if a, ok := s.once[key]; ok && key != "" {
		if a.request != request {
			return http.StatusBadRequest, refusal("idempotency_error", "Keys for idempotent requests can only be used with the same parameters they were first used with.")
		}
		return a.status, a.body
	}
	status, body := method(r)
	if key != "" {
		s.once[key] = answer{request, status, body, s.now()}
	}
	return status, body
}

func refusal(typ, message string) any {
	return map[string]any{"error": map[string]any{"type": typ, "message": message}}
}

func invalid(format string, args ...any) (int, any) {
	return http.StatusBadRequest, refusal("invalid_request_error", fmt.Sprintf(format, args...))
}

func (s *Server) record(r *http.Request) (int, any) {
	now := s.now()
	e := &Event{Customer: r.Form.Get("payload[stripe_customer_id]"), Name: r.Form.Get("event_name"), Identifier: r.Form.Get("identifier"), Time: now, Received: now}
	var err error
	if e.Value, err = strconv.ParseInt(r.Form.Get("payload[value]"), 10, 64); err != nil || len(strings.TrimPrefix(r.Form.Get("payload[value]"), "-")) > 15 {
		return invalid("Invalid value in payload")
	}
	if t := r.Form.Get("timestamp"); t != "" {
		n, err := strconv.ParseInt(t, 10, 64)
		if e.Time = time.Unix(n, 0); err != nil || now.Sub(e.Time) > past || e.Time.Sub(now) > future {
			return invalid("The timestamp must be within the past 35 calendar days or up to 5 minutes in the future.")
		}
	}
	if e.Customer == "" || e.Name == "" || e.Identifier == "" {
		return invalid("Missing required param")
	}
	if strings.HasPrefix(e.Name, "no_meter") || e.Name == s.refused {
		return invalid("No active meter found for event name %s.", e.Name)
	}
	if old := s.known[e.Identifier]; old != nil && now.Sub(old.Received) < memory {
		return invalid("An event already exists with identifier %s.", e.Identifier)
	}
	switch m, ok := s.meter(e.Name); {
	case !ok:
		e.code = "no_meter"
	case m.ValueKey != "value":
		e.code = "meter_event_value_not_found"
	case s.missing[e.Customer]:
		e.code = "meter_event_customer_not_found"
	}
	e.Rejected = e.code != ""
	s.known[e.Identifier] = e
	s.events = append(s.events, e)
	return http.StatusOK, map[string]any{
		"object": "billing.meter_event", "created": now.Unix(), "event_name": e.Name, "identifier": e.Identifier, "livemode": false, "timestamp": e.Time.Unix(),
		"payload": map[string]string{"stripe_customer_id": e.Customer, "value": strconv.FormatInt(e.Value, 10)},
	}
}

func (s *Server) adjust(r *http.Request) (int, any) {
	id := r.Form.Get("cancel[identifier]")
	e := s.known[id]
	if r.Form.Get("type") != "cancel" || e == nil || e.Name != r.Form.Get("event_name") || e.Canceled || s.now().Sub(e.Received) > memory {
		return invalid("No event with identifier %s can be canceled.", id)
	}
	e.Canceled = true
	return http.StatusOK, map[string]any{
		"object": "billing.meter_event_adjustment", "livemode": false, "status": "pending", "event_name": e.Name, "type": "cancel", "cancel": map[string]string{"identifier": id},
	}
}

func (s *Server) entitlements(r *http.Request) (int, any) {
	keys, ok := s.entitled[r.Form.Get("customer")]
	if !ok {
		return invalid("No such customer: '%s'", r.Form.Get("customer"))
	}
	const page = 2 // fewer than asked for, so that there are more
	from := 0
	if after := r.Form.Get("starting_after"); after != "" {
		from = slices.IndexFunc(keys, func(k string) bool { return "ent_"+k == after }) + 1
	}
	data := []any{}
	for _, k := range keys[from:min(from+page, len(keys))] {
		data = append(data, map[string]any{"id": "ent_" + k, "object": "entitlements.active_entitlement", "feature": "feat_" + k, "livemode": false, "lookup_key": k})
	}
	return http.StatusOK, map[string]any{"object": "list", "data": data, "has_more": from+page < len(keys), "url": r.URL.Path}
}

func (s *Server) report(r *http.Request) (int, any) {
	if e, ok := s.reports[r.PathValue("id")]; ok {
		return http.StatusOK, e
	}
	return http.StatusNotFound, refusal("invalid_request_error", "No such event")
}

// Changed is the event about a customer's entitlements.
func (s *Server) Changed(id, customer string) []byte {
	b, _ := json.Marshal(map[string]any{ // of strings: there is no error
		"id": id, "object": "event", "created": s.now().Unix(), "type": "entitlements.active_entitlement_summary.updated",
		"data": map[string]any{"object": map[string]any{"object": "entitlements.active_entitlement_summary", "customer": customer}},
	})
	return b
}

// Refused is the event about a meter event that it took and did not count. What is wrong has to be fetched.
func (s *Server) Refused(id, identifier, code string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	thin := map[string]any{"id": id, "object": "v2.core.event", "type": "v1.billing.meter.error_report_triggered", "created": s.now().UTC().Format(time.RFC3339)}
	b, _ := json.Marshal(thin)
	thin["data"] = map[string]any{"developer_message_summary": "There is 1 invalid event", "reason": map[string]any{
		"error_count": 1, "error_types": []any{map[string]any{"code": code, "error_count": 1, "sample_errors": []any{
			map[string]any{"error_message": "Customer was not found.", "request": map[string]string{"identifier": identifier}},
		}}},
	}}
	s.reports[id] = thin
	return b
}

// Report returns the thin event about the events rejected since the last report. It names at most
// samples of them for each type of error.
func (s *Server) Report(id string, samples int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	type errorType struct {
		Code    string `json:"code"`
		Count   int    `json:"error_count"`
		Samples []any  `json:"sample_errors"`
	}
	var types []*errorType
	total := 0
	for _, e := range s.events {
		if e.code == "" {
			continue
		}
		i := slices.IndexFunc(types, func(t *errorType) bool { return t.Code == e.code })
		if i < 0 {
			i, types = len(types), append(types, &errorType{Code: e.code})
		}
		t := types[i]
		if t.Count++; t.Count <= samples {
			t.Samples = append(t.Samples, map[string]any{"error_message": "The event is invalid.", "request": map[string]string{"identifier": e.Identifier}})
		}
		e.code = ""
		total++
	}
	thin := map[string]any{"id": id, "object": "v2.core.event", "type": "v1.billing.meter.error_report_triggered", "created": s.now().UTC().Format(time.RFC3339)}
	b, _ := json.Marshal(thin)
	thin["data"] = map[string]any{"reason": map[string]any{"error_count": total, "error_types": types}}
	s.reports[id] = thin
	return b
}

// Thin returns a thin event of a type. An empty customer omits the related object.
func (s *Server) Thin(id, typ, customer string) []byte {
	thin := map[string]any{"id": id, "object": "v2.core.event", "type": typ, "created": s.now().UTC().Format(time.RFC3339)}
	if customer != "" {
		thin["related_object"] = map[string]string{"id": customer, "type": "customer", "url": "/v1/customers/" + customer}
	}
	b, _ := json.Marshal(thin)
	return b
}

// Sign returns the header that an event is sent with.
func Sign(secret string, at time.Time, body []byte) string {
	mac := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(mac, "%d.%s", at.Unix(), body)
	return fmt.Sprintf("t=%d,v1=%x,v0=%x", at.Unix(), mac.Sum(nil), sha256.Sum256(body))
}
