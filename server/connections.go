package server

import (
	"context"

	"github.com/creto-systems/creto/access/connection"
	"github.com/creto-systems/creto/console"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// newConnections wires people's OAuth connections to the node.
func newConnections(s *Server) *connection.Service {
	return connection.New(connection.Config{
		Record: s.newAccessService().Record, Secret: s.logKeys.Secret, Logger: s.log,
		View: func(ctx context.Context, tenant nhi.ID, current bool, fn func(ledger.View)) error {
			consistency := cretov1.Consistency_CONSISTENCY_STALE
			if current {
				consistency = cretov1.Consistency_CONSISTENCY_LINEARIZABLE
			}
			return toStatus(ctx, s.log, "connections", s.View(ctx, tenant, consistency, func(v ledger.View, _ *cretov1.ReadInfo) error {
				fn(v)
				return nil
			}))
		},
		OpenAddendum: func(tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
			return s.openAddendum(s.identity.LedgerID, tenant, sealed)
		},
		ReadSecret: func(file string) (string, error) {
			words, err := datadir.ReadWords(s.cfg.Path(file))
			if err != nil {
				return "", err
			}
			return words[0], nil
		},
		PageURL: func(tenant nhi.ID) string { return s.consoleOrigin() + console.ConnectionsPath(tenant) },
	})
}

// oauthServers returns the OAuth servers of the node's MCP gateway, if it serves the tenant.
func oauthServers(s *Server, tenant nhi.ID) []connection.Server {
	if g := (mcpHost{s}).gateway(); g != nil && tenant == s.cfg.MCP.Tenant {
		return g.OAuthServers()
	}
	return nil
}
