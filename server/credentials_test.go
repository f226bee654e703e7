package server

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

func (c *cluster) stopNodes(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		if err := c.StopNode(i); err != nil {
			c.t.Fatal(err)
		}
	}
}

// launchNodes starts stopped nodes without waiting for a leader.
func (c *cluster) launchNodes(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		if err := c.startNode(context.WithoutCancel(c.t.Context()), i, nil); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) awaitCaughtUp(i int) {
	c.t.Helper()
	eventually(c.t, "the node has caught up", func() bool { return c.Servers()[i].barrier(c.t.Context()) == nil })
}

// crashAfter leaves node 0 running alone, as after a crash of all nodes: it had applied the changes,
// and only its Raft log still has them.
func (c *cluster) crashAfter(changes func()) {
	c.t.Helper()
	state, saved := c.Servers()[0].cfg.Path(datadir.StateDir), filepath.Join(c.t.TempDir(), "state")
	c.awaitCaughtUp(0)
	c.stopNodes(0)
	if err := os.CopyFS(saved, os.DirFS(state)); err != nil {
		c.t.Fatal(err)
	}
	c.launchNodes(0)
	c.awaitCaughtUp(0)
	changes()
	c.awaitCaughtUp(0)
	c.stopNodes(0, 1, 2)
	if err := errors.Join(os.RemoveAll(state), os.Rename(saved, state)); err != nil {
		c.t.Fatal(err)
	}
	c.launchNodes(0)
}

func (c *cluster) readStale(cc *grpc.ClientConn, tenant nhi.ID) error {
	return second(cretov1.NewEventServiceClient(cc).ListEvents(c.t.Context(), &cretov1.ListEventsRequest{
		Tenant: tenant[:], Consistency: cretov1.Consistency_CONSISTENCY_STALE,
	}))
}

func (c *cluster) askStatus(cc *grpc.ClientConn) error {
	return second(cretov1.NewClusterServiceClient(cc).Status(c.t.Context(), &cretov1.StatusRequest{}))
}

func (c *cluster) wantCode(what string, err error, want codes.Code) {
	c.t.Helper()
	if status.Code(err) != want {
		c.t.Errorf("%s: got %v, want %s", what, err, want)
	}
}

func (c *cluster) wantHTTP(url, route, token, body string, want int) {
	c.t.Helper()
	c.wantHTTPOver(new(http.Transport), url, route, token, body, want)
}

func (c *cluster) wantHTTPOver(transport *http.Transport, url, route, token, body string, want int) {
	c.t.Helper()
	transport.DisableKeepAlives = true
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, url+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != want {
		c.t.Errorf("%s: got %s, want %d", route, resp.Status, want)
	}
}

// wantDebug reads node 0's log from its metrics listener.
func (c *cluster) wantDebug(p spiffe.Principal, want int) {
	c.t.Helper()
	config := spiffe.ClientTLS(c.issueSVID(p), spiffe.AllowRoles(p.TrustDomain, spiffe.RoleNode))
	c.wantHTTPOver(&http.Transport{TLSClientConfig: httpTLS(config)}, "https://"+c.Servers()[0].MetricsAddr(), "GET /debug/log", "", "", want)
}

// wantReads reads from node 0 over the API listener and the tile listener.
func (c *cluster) wantReads(token string, want int) {
	c.t.Helper()
	n, tenant := c.Servers()[0], c.Tenant.String()
	c.wantHTTP(n.APIURL(), "GET /v1/tenants/"+tenant+"/events?consistency=CONSISTENCY_STALE", token, "", want)
	c.wantHTTP(n.ReadURL(), "GET /t/"+tenant+"/checkpoint", token, "", want)
}

// wantPosts sends a request to each route of node 0 that checks the token before it reads the body.
func (c *cluster) wantPosts(token string, want int) {
	c.t.Helper()
	for _, path := range []string{
		"/v1/tenants/" + c.Tenant.String() + "/usage", "/v1/tenants/" + c.Tenant.String() + "/events", "/v1/events",
		"/openmeter/api/v1/events", "/openmeter/api/v1/meters/tokens/query", "/lago/api/v1/events", "/lago/api/v1/events/batch",
	} {
		c.wantHTTP(c.Servers()[0].APIURL(), "POST "+path, token, "{}", want)
	}
}

func TestCrashDoesNotUndoRevocations(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{configure: func(_ int, c *datadir.Config) { c.PlainMetrics = false }})
	const readToken = "creto-read-revoked"
	s.byAuthority(ledger.KindReadTokenAdd, &ledger.ReadTokenBody{Token: digestOf(readToken)})
	revoked, _ := s.register(s.dial(0, s.ReadToken, false), registry.Service)
	demoted, _ := s.register(s.dial(0, s.ReadToken, false), registry.Service)
	adminID, _, _ := s.newAdmin(s.dial(0, "", true))
	admin := spiffe.SystemPrincipal("dev.creto.internal", spiffe.RoleAdmin, adminID)
	check := func(read, cluster codes.Code) {
		t.Helper()
		s.wantCode("read token", s.readStale(s.dial(0, readToken, false), s.Tenant), read)
		s.wantCode("identity", s.readStale(s.dialMember(registry.Service, revoked), s.Tenant), read)
		s.wantCode("role", s.readStale(s.dialMember(registry.Service, demoted), s.Tenant), read)
		s.wantCode("admin, system log", s.readStale(s.dialPrincipal(admin), nhi.ID{}), read)
		s.wantCode("admin, status", s.askStatus(s.dialPrincipal(admin)), cluster)
	}
	check(codes.OK, codes.OK)
	s.wantDebug(admin, 200)

	s.crashAfter(func() {
		s.byAuthority(ledger.KindReadTokenRemove, &ledger.ReadTokenBody{Token: digestOf(readToken)})
		s.byAuthority(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: digestOf(s.token)})
		s.byAuthority(registry.KindRevoke, &registry.StatusBody{ID: revoked, Reason: "test"})
		s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: demoted, Roles: []roles.Role{}})
		s.submit(s.dial(0, "", true), s.AdminKey, s.event(nhi.ID{}, s.Admin, registry.KindRevoke, &registry.StatusBody{ID: adminID, Reason: "test"}))
	})
	if s.Servers()[0].tokenRoles(s.Tenant, []byte(readToken)) == 0 {
		t.Fatal("the state kept the revocation, so the test shows nothing")
	}
	for range 2 { // a clean restart in between changes nothing
		check(codes.Unavailable, codes.Unavailable)
		s.wantDebug(admin, 503)
		s.wantReads(readToken, 503)
		s.wantPosts(s.token, 503)
		s.stopNodes(0)
		s.launchNodes(0)
	}

	s.launchNodes(1, 2)
	s.awaitCaughtUp(0)
	check(codes.NotFound, codes.PermissionDenied)
	s.wantReads(readToken, 404)
	s.wantPosts(s.token, 401)
	s.wantDebug(admin, 403)

	// An outage without a crash does not let the revoked admin back in either.
	s.stopNodes(0, 1, 2)
	s.launchNodes(0)
	s.wantDebug(admin, 503)
	s.wantDebug(spiffe.SystemPrincipal(admin.TrustDomain, spiffe.RoleAdmin, s.Admin), 200)
}

func TestCrashDoesNotRejectNewTokens(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{})
	var token string
	s.crashAfter(func() { token = s.agentToken(s.service) })
	s.wantPosts(token, 503)
	s.wantCode("record", second(s.record(0, token, s.used("a", 1))), codes.Unavailable)
	s.wantHTTP(s.Servers()[0].APIURL(), "POST /v1/events", "malformed", "{}", 401)

	// Public pages, and the calls that restore a quorum, still work.
	s.wantHTTP(s.Servers()[0].ReadURL(), "GET /trust.txt", token, "", 200)
	s.wantCode("admin", s.askStatus(s.dial(0, "", true)), codes.OK)
	peer := spiffe.SystemPrincipal("dev.creto.internal", spiffe.RoleNode, s.Servers()[1].ID())
	s.wantCode("peer", s.askStatus(s.dialPrincipal(peer)), codes.OK)

	s.launchNodes(1, 2)
	eventually(t, "usage is accepted", func() bool {
		got, err := s.record(0, token, s.used("a", 1))
		if err != nil && status.Code(err) != codes.Unavailable {
			t.Fatalf("while the quorum returns: got %v, want unavailable", err)
		}
		return err == nil && got[0].GetOutcome() == "accepted"
	})
}

func TestLaggingNodeDoesNotRejectNewTokens(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{})
	s.awaitCaughtUp(0)
	s.stopNodes(0)
	const token = "creto-read-new"
	s.awaitCaughtUp(1)
	s.submit(s.dial(1, s.ReadToken, false), s.AuthorityKey,
		s.event(s.Tenant, s.Authority, ledger.KindReadTokenAdd, &ledger.ReadTokenBody{Token: digestOf(token)}))
	s.stopNodes(1, 2)
	s.launchNodes(0)

	s.wantReads(token, 503)
	s.wantHTTP(s.Servers()[0].APIURL(), "POST /v1/tenants/"+s.Tenant.String()+"/events", token, "{}", 503)
	s.wantCode("stale read after a clean restart", s.readStale(s.dial(0, s.ReadToken, false), s.Tenant), codes.OK)
}
