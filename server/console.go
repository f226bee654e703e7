package server

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/connection"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/access/scim"
	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/console"
	"github.com/creto-systems/creto/evidence/body"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// DevOwner is the name of the human who owns a development cluster's new agents.
const DevOwner = "dev-owner"

// newConsole returns the handler of the web console. conn reaches the node's own API.
func (s *Server) newConsole(conn grpc.ClientConnInterface, providers map[nhi.ID]*openid.Provider, access *accessapi.Service, directory *scim.Server, connections *connection.Service) (http.Handler, error) {
	if s.consoleOrigin() == "" {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "The console is not configured. Set console.url in node.yaml and restart the node.", http.StatusNotFound)
		}), nil
	}
	approvals := s.approvalConfig()
	approvals.Reads = statusReads{snapshots{s}}
	cfg := console.Config{Conn: conn, Approvals: approvalapi.New(approvals), URL: s.consoleOrigin(), Logger: s.log}
	cfg.DecodeBody, cfg.Roster = body.FromCBOR, s.names.Roster
	cfg.Kind = s.ledger.Kind
	cfg.Status = func(ctx context.Context) (*cretov1.StatusResponse, error) {
		return (&clusterService{s: s}).Status(ctx, new(cretov1.StatusRequest))
	}
	// Every voter has the log key. The console derives its own key from it.
	cfg.Secret, cfg.Providers, cfg.Enroll = s.logKeys.Secret, providers, access.Enroll
	cfg.DefaultTenant = s.cfg.Console.DefaultTenant()
	cfg.BeforeSignIn = directory.BeforeSignIn
	cfg.Connections, cfg.Access, cfg.MCPTenant = connections, access, s.cfg.MCP.Tenant
	cfg.WorkloadIssuers = make(map[nhi.ID][]string)
	for _, trusted := range s.cfg.WorkloadIssuers {
		cfg.WorkloadIssuers[trusted.Tenant] = append(cfg.WorkloadIssuers[trusted.Tenant], trusted.Issuer)
	}
	cfg.MCPServers = func() []string {
		if g := (mcpHost{s}).gateway(); g != nil {
			return g.ServerNames()
		}
		return nil
	}
	cfg.OAuthServers = func(tenant nhi.ID) []connection.Server { return oauthServers(s, tenant) }
	cfg.Gateway = func(tenant nhi.ID) *models.Status {
		if s.opt.Inference != nil && tenant == s.cfg.Inference.Tenant {
			return s.opt.Inference.Status()
		}
		if d := s.opt.dev; d != nil && tenant == d.Tenant {
			if status, ok := d.gatewayStatus.Load().(func() *models.Status); ok {
				return status()
			}
		}
		return nil
	}
	if d := s.opt.dev; d != nil && s.identity.Genesis.Test && s.cfg.Console.URL == "" {
		cfg.Dev = &console.Dev{Tenant: d.Tenant, BeforeSignIn: func(ctx context.Context, human nhi.ID, name string) error {
			if name != DevOwner {
				return nil
			}
			return d.grantTenantAdmin(ctx, s, human)
		}}
		cfg.Dev.InferenceURL = func() string {
			url, _ := d.inferenceURL.Load().(string)
			return url
		}
	}
	cfg.RunWork = s.runWork
	c, err := console.New(cfg)
	if err != nil {
		return nil, err
	}
	c.Handle(notify.EmailRoute, s.channels.EmailHandler(c.RenderBare))
	return c, nil
}

// statusReads reports a missing tenant or an outage as a gRPC status, for callers that are not
// behind an RPC. It returns the errors of fn unchanged.
type statusReads struct{ snapshots }

func (r statusReads) Snapshot(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	var fnErr error
	err := r.snapshots.Snapshot(ctx, tenant, c, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		fnErr = fn(snap, t, info)
		return nil
	})
	return cmp.Or(toStatus(ctx, r.s.log, "console", err), fnErr)
}

// grantTenantAdmin adds the role that opens every page of the console, and lets tenant admins sign
// in place of the authority. It runs at sign-in, so a cluster whose console is never used keeps its
// default roles and log indexes.
func (d *Dev) grantTenantAdmin(ctx context.Context, s *Server, human nhi.ID) error {
	var held roles.Set
	var delegate bool
	err := s.newApprovalService().Current(ctx, d.Tenant, func(state *approvalapi.State) error {
		delegate = !ledger.DelegatedAdmin(state.View)
		who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), human, state.NextIndex())
		if err == nil {
			held = ledger.RolesOf(state.View, who)
		}
		return err
	})
	if err == nil && delegate {
		err = d.submit(ctx, s, d.Tenant, d.AuthorityKey, d.Authority, ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true})
	}
	if err != nil || held.Has(roles.TenantAdmin) {
		return err
	}
	grant := &ledger.RoleSetBody{ID: human, Roles: (held | roles.SetOf(roles.TenantAdmin)).Roles()}
	return d.submit(ctx, s, d.Tenant, d.AuthorityKey, d.Authority, ledger.KindRoleSet, grant)
}

// mountConsole serves the console, and redirects browsers from / to it.
func mountConsole(mux *http.ServeMux, web, jsonAPI http.Handler) {
	mux.Handle(console.Prefix, web)
	mux.Handle(notify.EmailRoute, web)
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Accept"), "text/html") {
			http.Redirect(w, r, console.Prefix, http.StatusFound)
			return
		}
		jsonAPI.ServeHTTP(w, r)
	})
}

// consoleOrigin returns the origin at which browsers reach the console, or "" if it is unknown.
func (s *Server) consoleOrigin() string {
	if origin := s.cfg.Console.Origin(); origin != "" {
		return origin
	}
	if _, port, err := net.SplitHostPort(s.addresses.API); err == nil && s.cfg.PlainAPI && s.identity.Genesis.Test {
		return "http://localhost:" + port // passkeys need a host name
	}
	return ""
}

// ConsoleURL returns the console's address, ending in /console/, or "" if none is configured.
func (s *Server) ConsoleURL() string {
	if origin := s.consoleOrigin(); origin != "" {
		return origin + console.Prefix
	}
	return ""
}

// requestURL returns a request's page in the console, or "".
func (s *Server) requestURL(tenant nhi.ID, request uint64) string {
	if origin := s.consoleOrigin(); origin != "" {
		return origin + console.RequestPath(tenant, request)
	}
	return ""
}
