package sidecar

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
)

// Bounds of calls.
const (
	MaxBody     = 64 << 10 // bytes
	MaxHolds    = 1 << 16  // open at one time
	MaxWait     = time.Minute
	DefaultWait = 5 * time.Second
	maxCharges  = 16
	maxContext  = 64
)

// Config says what a handler speaks for.
type Config struct {
	Enforcer *enforce.Enforcer
	Account  nhi.ID // that pays where a call names none
	// Token is what each call has to bring as a bearer; empty: none, for a unix socket, which the file system guards.
	Token string
	// Messages, if not nil, serves the routes below /v1/messages/, behind the same host and token checks.
	Messages http.Handler
}

type handler struct {
	c Config

	mu    sync.Mutex
	holds map[string]open // guarded by mu
}

// open is a hold that waits to be settled.
type open struct {
	hold  *enforce.Hold
	meter string
	since time.Time
}

// New returns the handler of an enforcer.
func New(c Config) http.Handler {
	h := &handler{c: c, holds: make(map[string]open)}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/allow", h.serve(h.allow))
	mux.HandleFunc("POST /v1/spend", h.serve(h.spend))
	mux.HandleFunc("POST /v1/hold", h.serve(h.hold))
	mux.HandleFunc("POST /v1/settle", h.serve(h.settle))
	mux.HandleFunc("POST /v1/report", h.serve(h.report))
	mux.HandleFunc("GET /v1/status", h.status)
	mux.Handle("GET /metrics", metrics(c.Enforcer))
	mux.HandleFunc("GET /v1/healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	if c.Messages != nil {
		mux.Handle("/v1/messages/", c.Messages)
	}
	return h.guard(mux)
}

// guard keeps web pages out: they cannot know the token, and a name that leads to loopback only now is none of ours.
func (h *handler) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.c.Token != "" {
			host, _, err := net.SplitHostPort(r.Host)
			if err != nil {
				host = r.Host
			}
			if host != "localhost" && net.ParseIP(strings.Trim(host, "[]")) == nil {
				fail(w, http.StatusForbidden, "the Host header must be localhost or an IP address", "call 127.0.0.1")
				return
			}
			token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
			if subtle.ConstantTimeCompare([]byte(token), []byte(h.c.Token)) != 1 {
				fail(w, http.StatusUnauthorized, "no valid token", "send the token from the enforcer's token file: Authorization: Bearer TOKEN")
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// Answer is what a call gets.
type Answer struct {
	Decision string   `json:"decision"`           // allow, deny, needs_approval
	Reason   string   `json:"reason,omitempty"`   // why not, in words
	Hint     string   `json:"hint,omitempty"`     // what can be done
	Policies []string `json:"policies,omitempty"` // that decided
	Approval []string `json:"approval,omitempty"` // chains that have to approve
	Quota    *Quota   `json:"quota,omitempty"`    // that has no room
	Hold     string   `json:"hold,omitempty"`     // to settle
}

// Quota is the level that refused.
type Quota struct {
	Account   string `json:"account,omitempty"`
	Link      string `json:"link,omitempty"`
	Meter     string `json:"meter"`
	Period    string `json:"period,omitempty"`
	Limit     uint64 `json:"limit"`
	Remaining uint64 `json:"remaining"`
	ResetsAt  string `json:"resets_at,omitempty"`
}

// Status is the answer of /v1/status.
type Status struct {
	Reports       int     `json:"reports"`        // that wait for the ledger
	ReportBytes   int64   `json:"report_bytes"`   // that they take on disk
	OldestSeconds float64 `json:"oldest_seconds"` // how long the first of them has waited
	Refused       int     `json:"refused"`        // that the ledger has not taken since the enforcer began
	Away          bool    `json:"away"`           // the ledger cannot be reached
	Listening     bool    `json:"listening"`      // recalls are heard
	Recalled      uint64  `json:"recalled"`       // leases, since the enforcer began
}

func (h *handler) status(w http.ResponseWriter, _ *http.Request) {
	s := h.c.Enforcer.Status()
	reply(w, http.StatusOK, Status{s.Reports, s.Bytes, s.Age.Seconds(), s.Refused, s.Away, s.Listening, s.Recalled})
}

// Call is the body of all calls; each takes the fields that it is about.
type Call struct {
	Operation string            `json:"operation,omitempty"` // allow
	Resource  string            `json:"resource,omitempty"`  // allow
	Context   map[string]any    `json:"context,omitempty"`   // allow: strings, whole numbers, booleans
	Charges   map[string]Amount `json:"charges,omitempty"`   // allow: by meter
	Account   string            `json:"account,omitempty"`   // default: the enforcer's
	Meter     string            `json:"meter,omitempty"`     // spend, hold, report
	N         Amount            `json:"n,omitempty"`         // spend, hold, report: units
	Dims      map[string]string `json:"dims,omitempty"`      // spend, hold, report: provider, model, …
	WaitMs    uint32            `json:"wait_ms,omitempty"`   // for a lease; default 5000
	Hold      string            `json:"hold,omitempty"`      // settle
	Spent     Amount            `json:"spent,omitempty"`     // settle: 0 has to be said
}

var (
	errBadCall = errors.New("bad call")
	errNotOpen = bad("hold is not open: it was already settled, or was charged in full when the enforcer restarted")
)

func bad(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{errBadCall}, args...)...)
}

func (h *handler) serve(fn func(ctx context.Context, c *Call) (*Answer, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var c Call
		d := json.NewDecoder(http.MaxBytesReader(w, r.Body, MaxBody))
		d.DisallowUnknownFields()
		d.UseNumber()
		if err := d.Decode(&c); err != nil {
			fail(w, http.StatusBadRequest, "body: "+err.Error(), "")
			return
		}
		if _, err := d.Token(); !errors.Is(err, io.EOF) {
			fail(w, http.StatusBadRequest, "body: more than one value", "")
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), min(cmp.Or(time.Duration(c.WaitMs)*time.Millisecond, DefaultWait), MaxWait))
		defer cancel()
		a, err := fn(ctx, &c)
		if err != nil {
			a, err = h.answer(err)
		}
		switch {
		case errors.Is(err, errBadCall), errors.Is(err, enforce.ErrTooMany):
			fail(w, http.StatusBadRequest, err.Error(), "")
		case errors.Is(err, enforce.ErrSpoolFull):
			fail(w, http.StatusInsufficientStorage, err.Error(), "the report was not saved; retry when the cluster is reachable, or increase the enforcer's --spool")
		case err != nil:
			fail(w, http.StatusServiceUnavailable, err.Error(), "the request was not allowed because the ledger is unavailable; try again")
		default:
			reply(w, http.StatusOK, a)
		}
	}
}

// answer turns the refusals of an enforcer into decisions; every other error stays one.
func (h *handler) answer(err error) (*Answer, error) {
	if e, ok := errors.AsType[*enforce.DeniedError](err); ok {
		a := &Answer{Decision: "deny", Reason: h.c.Enforcer.Explain(e), Hint: e.Hint()}
		if r := &e.Refusal; r.Meter != "" {
			a.Quota = &Quota{Meter: r.Meter, Period: r.Period.String(), Limit: r.Limit, Remaining: r.Remaining}
			if !r.Account.IsZero() {
				a.Quota.Account = r.Account.String()
			}
			if !r.Link.IsZero() {
				a.Quota.Link = r.Link.String()
			}
			if r.ResetsAt != 0 {
				a.Quota.ResetsAt = time.Unix(0, r.ResetsAt).UTC().Format(time.RFC3339)
			}
		}
		return a, nil
	}
	if e, ok := errors.AsType[*enforce.ForbiddenError](err); ok {
		return &Answer{Decision: "deny", Reason: e.Error(), Policies: e.Policies}, nil
	}
	if e, ok := errors.AsType[*enforce.ApprovalError](err); ok {
		return &Answer{
			Decision: "needs_approval", Reason: e.Error(), Policies: e.Policies, Approval: e.Chains,
			Hint: "request approval with `creto approval request`, then claim it",
		}, nil
	}
	return nil, err
}

func reply(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // the caller has gone
}

func fail(w http.ResponseWriter, code int, reason, hint string) {
	reply(w, code, struct {
		Error string `json:"error"`
		Hint  string `json:"hint,omitempty"`
	}{reason, hint})
}

func (h *handler) account(c *Call) (nhi.ID, error) {
	if c.Account == "" {
		if h.c.Account.IsZero() {
			return nhi.ID{}, bad("no account")
		}
		return h.c.Account, nil
	}
	id, err := nhi.ParseID(c.Account)
	if err != nil {
		return nhi.ID{}, bad("account: %v", err)
	}
	return id, nil
}

// budget returns what a call spends from, and how much.
func (h *handler) budget(c *Call) (*enforce.Budget, uint64, error) {
	account, err := h.account(c)
	if err != nil {
		return nil, 0, err
	}
	if len(c.Dims) > kind.MaxDims {
		return nil, 0, bad("more than %d dims", kind.MaxDims)
	}
	var dims []kind.Dim
	for _, name := range slices.Sorted(maps.Keys(c.Dims)) {
		if len(name) == 0 || len(name) > kind.MaxDimSize || len(c.Dims[name]) > kind.MaxDimSize {
			return nil, 0, bad("dims are empty or too long")
		}
		dims = append(dims, kind.Dim{Name: name, Value: c.Dims[name]})
	}
	n, err := h.stored("n", c.Meter, c.N)
	if err != nil {
		return nil, 0, err
	}
	if n == 0 {
		return nil, 0, bad("n is zero")
	}
	return h.c.Enforcer.Budget(account, c.Meter, dims...), n, nil
}

func (h *handler) spend(ctx context.Context, c *Call) (*Answer, error) {
	b, n, err := h.budget(c)
	if err == nil {
		err = b.Spend(ctx, n)
	}
	return &Answer{Decision: "allow"}, err
}

// report keeps what was used without a hold. It answers when that is on disk.
func (h *handler) report(ctx context.Context, c *Call) (*Answer, error) {
	b, n, err := h.budget(c)
	if err == nil {
		err = b.Report(ctx, n)
	}
	return &Answer{Decision: "allow"}, err
}

func (h *handler) hold(ctx context.Context, c *Call) (*Answer, error) {
	b, n, err := h.budget(c)
	if err != nil {
		return nil, err
	}
	hold, err := b.Hold(ctx, n)
	if err != nil {
		return nil, err
	}
	id := rand.Text()
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.holds) >= MaxHolds {
		maps.DeleteFunc(h.holds, func(_ string, o open) bool { return time.Since(o.since) > enforce.DefaultMaxHold }) // they count as spent
	}
	if len(h.holds) >= MaxHolds {
		hold.Release()
		return nil, enforce.ErrBusy
	}
	h.holds[id] = open{hold, c.Meter, time.Now()}
	return &Answer{Decision: "allow", Hold: id}, nil
}

func (h *handler) settle(_ context.Context, c *Call) (*Answer, error) {
	h.mu.Lock()
	o, ok := h.holds[c.Hold]
	h.mu.Unlock()
	if !ok {
		return nil, errNotOpen
	}
	spent, err := h.stored("spent", o.meter, c.Spent) // an invalid amount leaves the hold open
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	_, ok = h.holds[c.Hold]
	delete(h.holds, c.Hold)
	h.mu.Unlock()
	if !ok {
		return nil, errNotOpen
	}
	return &Answer{Decision: "allow"}, o.hold.Settle(spent)
}

func (h *handler) allow(ctx context.Context, c *Call) (*Answer, error) {
	account, err := h.account(c)
	if err != nil {
		return nil, err
	}
	if len(c.Charges) > maxCharges || len(c.Context) > maxContext {
		return nil, bad("more than %d charges or %d attributes", maxCharges, maxContext)
	}
	a := &enforce.Action{Operation: c.Operation, Account: account, Resource: c.Resource}
	for _, name := range slices.Sorted(maps.Keys(c.Context)) {
		v, err := value(c.Context[name])
		if err != nil {
			return nil, bad("context %q: %v", name, err)
		}
		a.Context = append(a.Context, enforce.Attribute{Name: name, Value: v})
	}
	for _, meter := range slices.Sorted(maps.Keys(c.Charges)) {
		n, err := h.stored("charges", meter, c.Charges[meter])
		if err != nil {
			return nil, err
		}
		a.Charges = append(a.Charges, enforce.Charge{Meter: meter, N: n})
	}
	return &Answer{Decision: "allow"}, h.c.Enforcer.Allow(ctx, a)
}

func value(v any) (authz.Value, error) {
	switch x := v.(type) {
	case string:
		return authz.String(x), nil
	case bool:
		return authz.Bool(x), nil
	case json.Number:
		n, err := x.Int64()
		if err != nil || n == math.MinInt64 {
			return authz.Value{}, errors.New("must be a 64-bit integer: policies do not support fractions")
		}
		return authz.Long(n), nil
	}
	return authz.Value{}, errors.New("must be a string, integer or boolean")
}
