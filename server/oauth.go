package server

import (
	"net/http"
	"slices"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/oauth"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/access/scim"
	"github.com/creto-systems/creto/console"
	"github.com/creto-systems/creto/nhi"
)

// newOAuth returns the endpoints for sign-in and token exchange. Token exchange needs neither a
// console URL nor a provider, so they are always served.
func newOAuth(s *Server, providers map[nhi.ID]*openid.Provider, access *accessapi.Service, directory *scim.Server) *oauth.Server {
	return oauth.New(oauth.Config{
		Origin: s.consoleOrigin(), Providers: providers, Secret: s.logKeys.Secret, Ledger: access, Logger: s.log,
		DefaultTenant: s.cfg.Console.DefaultTenant(),
		Cluster:       func() (oauth.Cluster, error) { return describeCluster(s) },
		Exchange:      s.workloads.Exchange, StartSubAgent: s.workloads.StartSubAgent, BeforeSignIn: directory.BeforeSignIn,
		LacksServer: func(tenant nhi.ID, name string) bool {
			g := mcpHost{s}.gateway()
			return g != nil && tenant == s.cfg.MCP.Tenant && g.Problem() == "" && !slices.Contains(g.ServerNames(), name)
		},
	})
}

// describeCluster lists this node's address first, because the client has just reached this node.
func describeCluster(s *Server) (oauth.Cluster, error) {
	trust, err := s.Trust()
	if err != nil {
		return oauth.Cluster{}, err
	}
	cluster := oauth.Cluster{CA: string(s.source.Bundle().PEM()), Trust: string(trust.Format())}
	if s.cfg.Console.SinglePort {
		cluster.URL = s.consoleOrigin()
	}
	for _, peer := range s.peerAddresses() {
		if peer.GetGrpcAddr() != "" {
			cluster.Addrs = append(cluster.Addrs, peer.GetGrpcAddr())
		}
	}
	return cluster, nil
}

// mountSignIn serves the OAuth endpoints. They share the provider's redirect URI with the console.
func mountSignIn(mux *http.ServeMux, signIn *oauth.Server, web http.Handler) {
	mux.Handle(oauth.Prefix, signIn)
	mux.Handle(oauth.MetadataPrefix+oauth.Prefix, signIn)
	mux.Handle(console.CallbackRoute, signIn.Callback(web))
}
