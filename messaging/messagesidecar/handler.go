package messagesidecar

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

const (
	// Together these stay well below the 256 calls that one connection to a node carries.
	maxReceives = 32
	maxCalls    = 128

	callTimeout     = 20 * time.Second
	maxWait         = time.Minute
	refreshInterval = time.Minute
)

// Mailbox is the part of *mailbox.Mailbox that the sidecar uses.
type Mailbox interface {
	Init(ctx context.Context, o mailbox.InitOptions) (*mailbox.Info, error)
	Flush(ctx context.Context) error
	Send(ctx context.Context, to nhi.ID, content []byte, o mailbox.SendOptions) (*mailbox.Sent, error)
	Receive(ctx context.Context, o mailbox.ReceiveOptions) ([]*mailbox.Message, error)
	Ack(ctx context.Context, ids ...uint64) error
	Status(ctx context.Context, id uint64) (*mailbox.Status, error)
	Disclose(ctx context.Context, id uint64, content []byte) ([]byte, error)
}

// Config describes a handler. All fields are required.
type Config struct {
	Mailbox Mailbox
	Agent   nhi.ID
	// Names reads the names of the tenant's identities.
	Names func(ctx context.Context) (*names.Directory, error)
	// LocalAgent finds an agent in the key directory. It is the fallback if Names is not permitted.
	LocalAgent func(name string) (nhi.ID, bool)
	// Explain describes an error of the cluster, such as a policy's refusal.
	Explain func(err error) (text, hint string)
	Logger  *slog.Logger
}

// Handler serves the routes below /v1/messages/.
type Handler struct {
	c          Config
	mux        *http.ServeMux
	recipients *recipients
	stopped    chan struct{}
}

// New returns a handler. Call Run while it serves.
func New(c Config) *Handler {
	h := &Handler{c: c, mux: http.NewServeMux(), recipients: newRecipients(c), stopped: make(chan struct{})}
	calls, receives := make(chan struct{}, maxCalls), make(chan struct{}, maxReceives)
	h.mux.Handle("POST /v1/messages/info", route(h, calls, callTimeout, h.info))
	h.mux.Handle("POST /v1/messages/send", route(h, calls, callTimeout, h.send))
	h.mux.Handle("POST /v1/messages/receive", route(h, receives, callTimeout+maxWait, h.receive))
	h.mux.Handle("POST /v1/messages/ack", route(h, calls, callTimeout, h.ack))
	h.mux.Handle("POST /v1/messages/status", route(h, calls, callTimeout, h.status))
	h.mux.Handle("POST /v1/messages/disclose", route(h, calls, callTimeout, h.disclose))
	return h
}

// Disabled returns the handler of a sidecar that runs without messaging.
func Disabled() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		writeProblem(w, newProblem("disabled", "messaging is not enabled in this sidecar"))
	})
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) { h.mux.ServeHTTP(w, r) }

// Run resubmits interrupted sends and refills the prekeys, even while no program calls. When ctx
// ends, it ends the long polls and returns.
func (h *Handler) Run(ctx context.Context) {
	defer close(h.stopped)
	ticker := time.NewTicker(refreshInterval)
	defer ticker.Stop()
	for {
		if err := h.refresh(ctx); err != nil && ctx.Err() == nil {
			h.c.Logger.WarnContext(ctx, "cannot refresh the mailbox", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (h *Handler) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := h.c.Mailbox.Init(ctx, mailbox.InitOptions{}); err != nil {
		return err
	}
	return h.c.Mailbox.Flush(ctx)
}

// route serves one call. It refuses the call if all slots are taken.
func route[Request, Response any](
	h *Handler, slots chan struct{}, timeout time.Duration, call func(context.Context, *Request) (Response, error),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		default:
			writeProblem(w, newProblem("busy", "the sidecar serves at most %d such calls at a time", cap(slots)))
			return
		}
		var request Request
		if err := readBody(w, r, &request); err != nil {
			writeProblem(w, h.problemOf(err))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		response, err := call(ctx, &request)
		if err != nil {
			writeProblem(w, h.problemOf(err))
			return
		}
		writeJSON(w, http.StatusOK, response)
	}
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the caller has disconnected
}
