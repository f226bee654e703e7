// Package oauth serves the OAuth 2.0 endpoints behind `creto login`, the sign-in of MCP clients and
// workload token exchange.
//
// It is not a general authorization server: its clients run on the person's machine, and it relays
// every sign-in and refresh to the tenant's OpenID Connect provider. A node stores nothing between
// requests. Each code or credential that it hands out is the provider's own, sealed for one purpose
// and tenant. The provider therefore enforces single use, the ledger records the logins that have
// ended, and any node can serve any step.
package oauth

import (
	"context"
	"log/slog"
	"mime"
	"net/http"
	"net/url"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

const (
	// Prefix is the path under which the endpoints are served.
	Prefix = "/oauth/"
	// ClientID is the CLI's client. It is public.
	ClientID = "creto-cli"

	maxBody = 64 << 10 // bytes
)

// Ledger records sign-ins and sign-outs. *accessapi.Service implements it.
type Ledger interface {
	SignIn(ctx context.Context, tenant nhi.ID, p accessapi.Person) (*accessapi.Grant, error)
	Extend(ctx context.Context, tenant nhi.ID, p accessapi.Person) (*accessapi.Grant, error)
	EndToken(ctx context.Context, token string) error
	TokenEnded(ctx context.Context, token string) (bool, error)
	CheckLogin(ctx context.Context, tenant nhi.ID, l accessapi.Login) error
	EndLogin(ctx context.Context, tenant nhi.ID, l accessapi.Login, refused bool) error
}

// Cluster tells a client how to reach and verify the cluster.
type Cluster struct {
	URL   string   `json:"url,omitempty"` // serves the whole API; newer clients then ignore Addrs and CA
	Addrs []string `json:"addrs"`         // gRPC, as host:port
	CA    string   `json:"ca"`            // PEM
	Trust string   `json:"trust"`         // the text of the trust file
}

// Config names the endpoints' dependencies.
type Config struct {
	// Origin is the console's scheme and host. It may be empty if there are no providers.
	Origin    string
	Providers map[nhi.ID]*openid.Provider // by tenant
	// DefaultTenant is the one of Providers that a client gets if it names no tenant.
	DefaultTenant nhi.ID
	// Secret returns the console's secret. When it changes, everybody must sign in again.
	Secret  func() []byte
	Ledger  Ledger
	Cluster func() (Cluster, error)
	// BeforeSignIn applies SCIM provisioning to a person whom the provider has identified. It may be nil.
	BeforeSignIn func(ctx context.Context, tenant nhi.ID, who *openid.Identity) error
	// Exchange turns a workload's JWT into a token. If it is nil, that grant type is unsupported.
	Exchange func(ctx context.Context, tenant nhi.ID, jwt string) (*accessapi.Grant, error)
	// StartSubAgent turns a workload's token into one of a sub-agent. It may be nil.
	StartSubAgent func(ctx context.Context, tenant nhi.ID, token string, sub accessapi.SubAgent) (*accessapi.Grant, error)
	// LacksServer reports whether the tenant's MCP gateway is known not to have a server. It may be nil.
	LacksServer func(tenant nhi.ID, name string) bool
	Logger      *slog.Logger
}

// Server is the HTTP handler for Prefix and MetadataPrefix.
type Server struct {
	cfg    Config
	mux    *http.ServeMux
	people *personLimits
}

// New returns the endpoints.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, mux: http.NewServeMux(), people: newPersonLimits()}
	s.handle(http.MethodGet, "metadata", s.defaultMetadata)
	s.handle(http.MethodGet, "tenants/{tenant}/metadata", s.metadata)
	s.handle(http.MethodGet, "tenants/{tenant}/authorize", s.authorize)
	s.handle(http.MethodPost, "tenants/{tenant}/consent", s.consent)
	s.handle(http.MethodPost, "tenants/{tenant}/device", s.device)
	s.handle(http.MethodPost, "tenants/{tenant}/token", s.token)
	s.handle(http.MethodPost, "tenants/{tenant}/revoke", s.revoke)
	s.handle(http.MethodPost, "tenants/{tenant}/status", s.tokenStatus)
	s.mux.HandleFunc(Prefix+"tenants/{tenant}/register", s.serve((*request).parseRoute, http.MethodPost, s.register))
	s.mux.HandleFunc(MetadataPrefix+Prefix+"tenants/{tenant}", s.serve((*request).parseRoute, http.MethodGet, s.issuerMetadata))
	s.mux.HandleFunc(Prefix, func(w http.ResponseWriter, _ *http.Request) {
		failure(http.StatusNotFound, "invalid_request", "no such endpoint; %smetadata lists them", Prefix).write(w)
	})
	return s
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	setHeaders(w)
	s.mux.ServeHTTP(w, req)
}

func setHeaders(w http.ResponseWriter) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("X-Content-Type-Options", "nosniff")
}

// request is a request with its tenant and parameters.
type request struct {
	*http.Request
	w      http.ResponseWriter
	tenant nhi.ID
	params url.Values // the query of a GET, or the body of a POST
	role   roles.Role // that a token request asks for, or 0
	server string     // the MCP server that the request's resource names; see bindResource
}

func (s *Server) handle(method, path string, fn func(*request) error) {
	s.mux.HandleFunc(Prefix+path, s.serve((*request).parse, method, fn))
}

func (s *Server) serve(parse func(*request, string) error, method string, fn func(*request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		r := &request{Request: req, w: w}
		err := parse(r, method)
		if err == nil {
			err = fn(r)
		}
		if err != nil {
			s.explain(r, err).write(w)
		}
	}
}

// parseRoute checks the method and reads the tenant.
func (r *request) parseRoute(method string) (err error) {
	if r.Method != method {
		r.w.Header().Set("Allow", method)
		return failure(http.StatusMethodNotAllowed, "invalid_request", "this endpoint needs %s", method)
	}
	if text := r.PathValue("tenant"); text != "" {
		if r.tenant, err = nhi.ParseID(text); err != nil {
			return invalidRequest("%.64q is not a tenant ID", text)
		}
	}
	return nil
}

// parse also reads the parameters.
func (r *request) parse(method string) error {
	if err := r.parseRoute(method); err != nil {
		return err
	}
	r.params = r.URL.Query()
	if method == http.MethodPost {
		r.Body = http.MaxBytesReader(r.w, r.Body, maxBody)
		media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		if media != "application/x-www-form-urlencoded" || r.ParseForm() != nil {
			return invalidRequest("the body must be application/x-www-form-urlencoded and at most %d KiB", maxBody>>10)
		}
		r.params = r.PostForm
	}
	for name, values := range r.params {
		if len(values) > 1 {
			return invalidRequest("the parameter %.64q is repeated", name)
		}
	}
	return nil
}

// require returns an error for the first parameter that is missing or empty.
func (r *request) require(names ...string) error {
	for _, name := range names {
		if r.params.Get(name) == "" {
			return invalidRequest("the parameter %s is missing", name)
		}
	}
	return nil
}

func (r *request) checkClient() error {
	if r.params.Get("client_id") != ClientID {
		return failure(http.StatusBadRequest, "invalid_client", "client_id must be %s", ClientID)
	}
	return nil
}

func (s *Server) provider(r *request) (*openid.Provider, error) {
	if p := s.cfg.Providers[r.tenant]; p != nil {
		return p, nil
	}
	return nil, failure(http.StatusNotFound, "invalid_request",
		"tenant %s has no identity provider; check the tenant ID, or ask an operator to add it to console.oidc in node.yaml", r.tenant)
}

// defaultMetadata describes only the default tenant, so that strangers do not learn the others.
func (s *Server) defaultMetadata(r *request) error {
	if len(s.cfg.Providers) == 0 {
		return failure(http.StatusNotFound, "invalid_request", "single sign-on is not configured; ask an operator to set console.oidc in node.yaml")
	}
	r.tenant = s.cfg.DefaultTenant
	return s.metadata(r)
}

func (s *Server) metadata(r *request) error {
	p, err := s.provider(r)
	if err != nil {
		return err
	}
	device, err := p.HasDeviceFlow(r.Context())
	if err != nil {
		return s.providerFailed(r, err)
	}
	base := s.issuer(r)
	doc := map[string]string{
		"tenant": r.tenant.String(), "authorization_endpoint": base + "/authorize",
		"token_endpoint": base + "/token", "revocation_endpoint": base + "/revoke",
	}
	if device {
		doc["device_authorization_endpoint"] = base + "/device"
	}
	writeJSON(r.w, http.StatusOK, doc)
	return nil
}
