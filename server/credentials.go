package server

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
)

// openCredentials prepares the credential checks that all listeners share.
func (s *Server) openCredentials() {
	s.gate = authn.NewGate(s.raft.Recovered, s.barrier)
	s.tokens = authn.NewTokens(s.ledger, s.gate, s.now, signin.RolesOf)
	s.adminsIntact = sync.OnceValue(func() bool {
		intact := true
		err := s.raft.LostCommands(func(e consensus.Entry) bool {
			intact = !mayRestrictAdmin(e.Data)
			return intact
		})
		return intact && err == nil
	})
}

// awaitRecovery holds a call back while a crash may have undone a revocation of its caller.
func (s *Server) awaitRecovery(ctx context.Context, c caller, action roles.Action) error {
	if s.raft.Recovered() || c.anonymous() || action == roles.Public {
		return nil
	}
	// Peers and operators need these two actions to restore a quorum. The Raft log, which a crash
	// does not roll back, can show that they still have access.
	if action == roles.NodePeer || action == roles.ClusterStatus {
		isCaller := func(m consensus.Server) bool { return m.ID == c.principal.ID.String() }
		if c.system(spiffe.RoleNode) && slices.ContainsFunc(s.raft.State().Servers, isCaller) ||
			c.system(spiffe.RoleAdmin) && s.adminsIntact() ||
			c.system(spiffe.RoleMonitor) { // only node.yaml revokes it
			return nil
		}
	}
	return s.gate.Recover(ctx)
}

// mayRestrictAdmin reports whether a command could take access away from a cluster admin. A command
// that cannot be decoded could.
func mayRestrictAdmin(command []byte) bool {
	c, err := ledger.DecodeCommand(command)
	if err != nil {
		return true
	}
	if !c.Tenant.IsZero() {
		return false
	}
	for _, raw := range c.Envelopes {
		envelope, err := nhi.DecodeEnvelope(raw)
		if err != nil {
			return true
		}
		for _, payload := range envelope.Payloads {
			e, err := nhi.DecodeEvent(payload)
			if err != nil || e.Kind == ledger.KindRoleSet ||
				strings.HasPrefix(e.Kind, "identity.") && e.Kind != registry.KindRegister {
				return true
			}
		}
	}
	return false
}

// tokenRoles returns the roles that a token grants according to the local state. A store that
// cannot be read grants none.
func (s *Server) tokenRoles(tenant nhi.ID, token []byte) roles.Set {
	held, _ := s.tokens.LocalRoles(tenant, token)
	return held
}

// gateTiles passes a request for a tenant's tiles on once the state is new enough for the tile
// handler to accept or reject its token.
func (s *Server) gateTiles(tiles http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path, private := strings.CutPrefix(r.URL.EscapedPath(), "/t/")
		name, _, _ := strings.Cut(path, "/")
		if tenant, err := nhi.ParseID(name); private && err == nil {
			_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
			valid, err := s.tokens.Authenticate(r.Context(), tenant, token)
			if err != nil {
				w.Header().Set("Access-Control-Allow-Origin", "*")
				credentialsUnavailable(w)
				return
			}
			if !valid { // the handler does not know whether a token's maker may still read
				r.Header.Del("Authorization")
			}
		}
		tiles.ServeHTTP(w, r)
	})
}

func credentialsUnavailable(w http.ResponseWriter) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Retry-After", "1")
	http.Error(w, authn.ErrUnavailable.Error(), http.StatusServiceUnavailable)
}
