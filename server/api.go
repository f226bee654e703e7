package server

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/creto-systems/creto/access/connection"
	"github.com/creto-systems/creto/access/oauth"
	"github.com/creto-systems/creto/access/scim"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/mcpgateway"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/admission"
	"github.com/creto-systems/creto/server/internal/httpdrain"
	"github.com/creto-systems/creto/server/rest"
)

const (
	apiBuffer   = 1 << 20          // bytes on their way within the process, each way
	apiReadTime = 30 * time.Second // for a request to come whole
)

// api serves the API over HTTP with JSON. Its requests become calls to a gRPC server of its own, within the process, so that they pass what
// every call passes; nobody is anybody there but by a token.
type api struct {
	http  *http.Server
	grpc  *grpc.Server
	inner *bufconn.Listener
	conn  *grpc.ClientConn
	calls httpdrain.Drain

	mcp         *mcpgateway.Gateway // nil if the node has none
	connections *connection.Service
	providers   identityProviders
	recorder    *directRecorder
	cancel      context.CancelFunc // cancels all requests
}

// openAPI makes the api of a server of the node's services.
func (s *Server) openAPI(services *grpc.Server, intercept grpc.StreamServerInterceptor) (*api, error) {
	a := &api{grpc: services, inner: bufconn.Listen(apiBuffer)}
	var err error
	a.conn, err = grpc.NewClient("passthrough:///api",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return a.inner.DialContext(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(apiBuffer/4), grpc.WithStaticConnWindowSize(apiBuffer), // bounds what a slow reader holds
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
	)
	if err != nil {
		return nil, err
	}
	a.recorder = &directRecorder{GatewayServiceClient: cretov1.NewGatewayServiceClient(a.conn), service: newUsageService(s), log: s.log, intercept: intercept}
	h, err := rest.New(context.Background(), rest.Config{
		Conn: a.conn, Gateway: a.recorder, Headers: serviceHeaders, SignUp: signUpHost{s}.api(),
		Resolver: rest.Catalogue{Plain: rest.Plain{AccountOf: s.accountOf}, Config: declarations{s}.eventConfig},
		Authenticate: func(ctx context.Context, tenant nhi.ID, token string) (bool, error) {
			valid, err := s.tokens.Authenticate(ctx, tenant, token)
			return valid, toStatus(ctx, s.log, "authenticate", err)
		},
		AuthenticateAgent: func(ctx context.Context, text string) (*registry.Token, error) {
			token, err := s.tokens.AuthenticateAgent(ctx, text)
			return token, toStatus(ctx, s.log, "authenticate", err)
		},
	})
	if err != nil {
		return nil, errors.Join(err, a.conn.Close())
	}
	providers, access := newIdentityProviders(&s.cfg, s.consoleOrigin()), s.newAccessService()
	a.providers = providers
	directory, err := newSCIM(s, access)
	if err != nil {
		return nil, errors.Join(err, a.conn.Close())
	}
	a.connections = newConnections(s)
	web, err := s.newConsole(a.conn, providers, access, directory, a.connections)
	if err != nil {
		return nil, errors.Join(err, a.conn.Close())
	}
	signIn := newOAuth(s, providers, access, directory)
	a.http = s.httpServer(s.routes(h, newGRPCWeb(a.conn), web, signIn, directory))
	a.http.ReadTimeout = apiReadTime
	requests, cancel := context.WithCancel(context.Background())
	a.http.BaseContext, a.cancel = func(net.Listener) context.Context { return requests }, cancel
	a.mcp = mcpHost{s}.newGateway(requests, a.conn, a.connections, signIn)
	return a, nil
}

// routes is the route table of the api listener. Every other request goes to the JSON API with its
// path unchanged, which a catch-all pattern would clean and redirect.
func (s *Server) routes(jsonAPI, grpcWeb, web http.Handler, signIn *oauth.Server, directory *scim.Server) http.Handler {
	mux := http.NewServeMux()
	mountGRPCWeb(mux, grpcWeb)
	mountConsole(mux, web, jsonAPI)
	mountSignIn(mux, signIn, web)
	mountSCIM(mux, directory)
	mountTokenKeys(mux, s)
	mux.HandleFunc(stripeHook, s.serveStripe)
	mux.HandleFunc("POST /hooks/slack/{tenant}/{channel}", s.channels.ServeSlack)
	mux.HandleFunc("POST /hooks/webhook/{tenant}/{channel}", s.channels.ServeWebhook)
	routed := backupSource{s}.awaitBeforeResponse(mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, pattern := mux.Handler(r); pattern != "" {
			routed.ServeHTTP(w, r)
			return
		}
		jsonAPI.ServeHTTP(w, r)
	})
}

// accountOf returns the account that an account's or a customer's ID names. If the state cannot be read,
// it leaves the check to Apply. It needs no barrier: a request has passed that of eventConfig.
func (s *Server) accountOf(tenant, id nhi.ID) (nhi.ID, bool) {
	snap, err := s.ledger.Read()
	if err != nil {
		return id, true
	}
	defer snap.Close()
	t, err := snap.Tenant(tenant)
	if err != nil {
		return id, true
	}
	v, err := snap.View(t)
	if err != nil {
		return id, true
	}
	if _, ok := meter.LookupAccount(v, id); ok || id == tenant {
		return id, true
	}
	if c, _, ok := customer.LookupCustomer(v, id, v.NextIndex()); ok {
		return c.Account, true
	}
	return id, false
}

// stop ends the listener and lets requests under way finish until ctx ends.
func (a *api) stop(ctx context.Context) {
	if a.http.Shutdown(ctx) != nil {
		_ = a.http.Close()
	}
}

// close cancels all requests and waits for their gRPC handlers.
func (a *api) close() {
	_ = a.http.Close()
	a.cancel()
	a.grpc.Stop()
	a.recorder.stop()
}

// innerCreds gives connections within the process the state that those of the gRPC listener have, without anybody's certificate.
type innerCreds struct {
	credentials.TransportCredentials
	callers int // over HTTP, at one time: each has a connection of its own to the listener
}

func (c innerCreds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	admitted, ok := raw.(*admission.Conn)
	if !ok {
		return nil, nil, errors.Join(errors.New("connection is not one that the listener has let in"), raw.Close())
	}
	admitted.Carry(c.callers)
	return raw, &connInfo{state: &connState{raw: raw}, admitted: admitted}, nil
}

func (c innerCreds) Clone() credentials.TransportCredentials {
	return innerCreds{c.TransportCredentials.Clone(), c.callers}
}
