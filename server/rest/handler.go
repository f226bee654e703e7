package rest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/internal/membudget"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/backupwait"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Bounds of requests.
const (
	MaxBody   = 4 << 20  // bytes of one body
	maxBodies = 64 << 20 // bytes of bodies that are read or translated at one time
	maxItems  = 1000     // of one request that records usage
	maxValues = 1 << 17  // of the JSON in one body: three bytes can take 150 in memory
)

// Config says what a handler stands on.
type Config struct {
	// Conn leads to the node's own services, which see the caller's token and decide.
	Conn *grpc.ClientConn
	// Headers names, in lower case, the request headers that the services get as metadata.
	Headers []string
	// Gateway, if set, records usage instead of Conn.
	Gateway cretov1.GatewayServiceClient
	// Opens says whether a token opens anything of a tenant now.
	Opens func(ctx context.Context, tenant nhi.ID, token string) bool
	// Token returns the live token that speaks for an agent or service, or nil.
	Token func(ctx context.Context, text string) *registry.Token
	// Authenticate and AuthenticateAgent, if set, replace Opens and Token. They return a gRPC status
	// error when the node cannot tell whether the token is valid; the caller gets it instead of 401.
	Authenticate      func(ctx context.Context, tenant nhi.ID, token string) (bool, error)
	AuthenticateAgent func(ctx context.Context, text string) (*registry.Token, error)
	// Resolver knows what callers of the drop-in paths and of /v1/events call things. Default: Plain.
	Resolver Resolver
	// SignUp serves Lago's routes for customers, subscriptions and wallets. Optional.
	SignUp SignUp
}

type handler struct {
	Config
	gateway cretov1.GatewayServiceClient
	api     *runtime.ServeMux
	paths   *http.ServeMux
	bodies  *membudget.Pool
}

// register are the services that have paths; a new one stands here and in rest.yaml.
var register = []func(context.Context, *runtime.ServeMux, *grpc.ClientConn) error{
	cretov1.RegisterGatewayServiceHandler, cretov1.RegisterEventServiceHandler, cretov1.RegisterLedgerServiceHandler,
	cretov1.RegisterIdentityServiceHandler, cretov1.RegisterMeterServiceHandler, cretov1.RegisterCatalogServiceHandler,
	cretov1.RegisterCustomerServiceHandler, cretov1.RegisterBillingServiceHandler, cretov1.RegisterStripeServiceHandler, cretov1.RegisterCostServiceHandler,
	cretov1.RegisterInvoiceServiceHandler, cretov1.RegisterInferenceServiceHandler, cretov1.RegisterBudgetServiceHandler, cretov1.RegisterApprovalServiceHandler,
	cretov1.RegisterOversightServiceHandler, cretov1.RegisterSandboxServiceHandler, cretov1.RegisterRetentionServiceHandler, cretov1.RegisterWatchServiceHandler,
	cretov1.RegisterChannelServiceHandler, cretov1.RegisterSandboxSessionServiceHandler, cretov1.RegisterSandboxProcessServiceHandler,
	cretov1.RegisterSandboxWorkspaceServiceHandler, cretov1.RegisterSandboxListServiceHandler,
}

// New returns the handler of everything that is served over HTTP with JSON.
func New(ctx context.Context, cfg Config) (http.Handler, error) {
	if cfg.Resolver == nil {
		cfg.Resolver = Plain{}
	}
	h := &handler{Config: cfg, gateway: cretov1.NewGatewayServiceClient(cfg.Conn), paths: http.NewServeMux(), bodies: membudget.New(maxBodies)}
	if cfg.Gateway != nil {
		h.gateway = cfg.Gateway
	}
	h.api = runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, &runtime.JSONPb{
			MarshalOptions: answerJSON, UnmarshalOptions: protojson.UnmarshalOptions{},
		}),
		runtime.WithIncomingHeaderMatcher(func(name string) (string, bool) { // Authorization always goes along
			return name, slices.Contains(cfg.Headers, strings.ToLower(name))
		}),
		runtime.WithOutgoingHeaderMatcher(func(string) (string, bool) { return "", false }),
		runtime.WithForwardResponseOption(reportPendingBackup),
		runtime.WithErrorHandler(func(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error) {
			p := problemOf(err)
			p.Erasable = p.Status == http.StatusBadRequest && r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/approvals")
			p.write(w)
		}),
		runtime.WithRoutingErrorHandler(func(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, _ *http.Request, code int) {
			newProblem(code, "", "see /v1/openapi.json").write(w)
		}),
		runtime.WithDisablePathLengthFallback(), runtime.WithDisableHTTPMethodOverride(),
	)
	for _, r := range register {
		if err := r(ctx, h.api, cfg.Conn); err != nil {
			return nil, fmt.Errorf("register services over HTTP: %w", err)
		}
	}
	h.paths.HandleFunc("/v1/", h.translated)
	h.paths.HandleFunc("GET /v1/tenants/{tenant}/watch", h.watch)
	h.paths.HandleFunc("POST /v1/tenants/{tenant}/usage", h.recordUsage)
	h.paths.HandleFunc("GET /v1/openapi.json", serveDocument(cretov1.OpenAPI))
	h.paths.HandleFunc("GET /v1/openapi3.json", serveDocument(openAPI3))
	h.paths.HandleFunc("POST /v1/events", h.cloudEvents)
	h.paths.HandleFunc("POST /openmeter/api/v1/events", h.openMeter)
	h.paths.HandleFunc("GET /openmeter/api/v1/meters/{meter}/query", h.openMeterQuery)
	h.paths.HandleFunc("POST /openmeter/api/v1/meters/{meter}/query", h.openMeterQuery)
	h.paths.HandleFunc("POST /lago/api/v1/events", h.lagoOne)
	h.paths.HandleFunc("POST /lago/api/v1/events/batch", h.lagoBatch)
	h.paths.HandleFunc("/lago/", func(w http.ResponseWriter, _ *http.Request) {
		(&lagoError{Status: http.StatusNotFound, Title: "Not Found"}).write(w) // what its clients can read
	})
	h.routeReads()
	h.routeSignUp()
	return h, nil
}

// reportPendingBackup turns the trailer of a change that has no backup yet into a header.
func reportPendingBackup(ctx context.Context, w http.ResponseWriter, _ proto.Message) error {
	if md, _ := runtime.ServerMetadataFromContext(ctx); backupwait.IsPending(md.TrailerMD) {
		w.Header().Set(backupwait.Header, backupwait.Pending)
	}
	return nil
}

// routeReads registers the OpenMeter and Lago routes that only read, with their query parameters.
func (h *handler) routeReads() {
	entitlement := h.openMeterRead(h.entitlement, "time")
	h.paths.Handle("GET /openmeter/api/v1/subjects/{subject}/entitlements/{feature}/value", entitlement)
	h.paths.Handle("GET /openmeter/api/v1/customers/{subject}/entitlements/{feature}/value", entitlement)
	h.paths.Handle("GET /openmeter/api/v2/customers/{subject}/entitlements/{feature}/value", entitlement)
	h.paths.Handle("GET /openmeter/api/v1/customers/{subject}/access", h.openMeterRead(h.customerAccess))
	h.paths.Handle("GET /openmeter/api/v1/meters", h.openMeterRead(h.openMeterMeters, "page", "pageSize", "order", "orderBy", "includeDeleted"))
	h.paths.Handle("GET /openmeter/api/v1/meters/{meter}", h.openMeterRead(h.openMeterMeter))
	h.paths.Handle("GET /openmeter/api/v1/events", h.openMeterRead(h.openMeterEvents,
		"clientId", "ingestedAtFrom", "ingestedAtTo", "id", "subject", "customerId...", "from", "to", "limit"))
	h.paths.Handle("GET /lago/api/v1/events/{transaction_id}", h.lagoRead(h.lagoEvent))
	h.paths.Handle("GET /lago/api/v1/customers/{external_customer_id}/current_usage", h.lagoRead(h.lagoCurrentUsage, "external_subscription_id", "apply_taxes"))
	h.paths.Handle("GET /lago/api/v1/billable_metrics", h.lagoRead(h.lagoMetrics, "page", "per_page"))
	h.paths.Handle("GET /lago/api/v1/billable_metrics/{code}", h.lagoRead(h.lagoMetric))
}

// notFoundHint suggests a fix for a path that has no route.
func notFoundHint(path string) string {
	switch {
	case strings.HasPrefix(path, "/api/"):
		return "the path needs the prefix /lago or /openmeter; Lago's Python client drops the prefix unless api_url ends in a slash, as in https://HOST/lago/"
	case strings.HasPrefix(path, "/openmeter/"):
		return "this OpenMeter route is not supported; /v1/openapi3.json lists the supported routes"
	}
	return "see /v1/openapi.json"
}

// ServeHTTP answers one request.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	if _, pattern := h.paths.Handler(r); pattern == "" { // ServeMux would answer in plain text
		newProblem(http.StatusNotFound, "", notFoundHint(r.URL.Path)).write(w)
		return
	}
	h.paths.ServeHTTP(w, r)
}

// translated serves the paths of rest.yaml.
func (h *handler) translated(w http.ResponseWriter, r *http.Request) {
	token := bearer(r)
	tenant, err := rewrite(r, token)
	if err != nil {
		refusalOf(err).write(w)
		return
	}
	if r.ContentLength != 0 {
		if err := h.authenticate(r.Context(), tenant, token); err != nil {
			refusalOf(err).write(w)
			return
		}
		body, end, err := h.read(w, r)
		if err != nil {
			problemOf(err).write(w)
			return
		}
		defer end()
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	h.api.ServeHTTP(w, r)
}

// read returns the body of an authenticated request. It is charged to the token until end is called.
func (h *handler) read(w http.ResponseWriter, r *http.Request) (body []byte, end func(), err error) {
	gzipped, err := isGzipped(r)
	if err != nil {
		return nil, nil, err
	}
	size := membudget.BodySize(r, MaxBody)
	if gzipped {
		size = MaxBody
	}
	token, _, _ := strings.Cut(bearer(r), ":") // a caller can choose the rest
	ticket := h.bodies.Reserve(r, token, size)
	if ticket == nil {
		return nil, nil, errBusy
	}
	body, err = readBody(w, r, gzipped)
	switch values := membudget.JSONValues(body); {
	case err != nil:
	case values > maxValues:
		err = fmt.Errorf("the body has more than %d values", maxValues)
	case !ticket.Resize(r.Context(), max(int64(len(body)), values*(MaxBody/maxValues))):
		err = errBusy
	default:
		return body, ticket.Close, nil
	}
	ticket.Close()
	return nil, nil, err
}

// bearer returns the request's token, or nothing.
func bearer(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return token
}
