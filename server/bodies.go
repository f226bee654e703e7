package server

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/creto-systems/creto/access/oauth"
	"github.com/creto-systems/creto/internal/membudget"
	"github.com/creto-systems/creto/nhi"
)

const (
	maxAPIBody = 8 << 20  // of any route: a decision in the console
	apiBodies  = 32 << 20 // for known tokens, and again for addresses
)

// limitBodies bounds the request bodies of the api listener. The JSON API is exempt, because it
// charges a body itself after authentication. tenantOf returns zero for a token that was not accepted.
func limitBodies(next http.Handler, tenantOf func(token []byte) nhi.ID) http.Handler {
	tokens, addresses := membudget.New(apiBodies), membudget.New(apiBodies)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		under := func(prefix string) bool { return strings.HasPrefix(r.URL.Path, prefix) }
		if r.ContentLength == 0 || under("/v1/") || under("/lago/") || under("/openmeter/") {
			next.ServeHTTP(w, r)
			return
		}
		pool, caller := tokens, knownToken(r, tenantOf)
		if caller == "" {
			pool, caller = addresses, clientNetwork(r)
		}
		if pool.Serve(w, r, caller, maxAPIBody, next) {
			return
		}
		media, format := "text/plain; charset=utf-8", "%s"
		if under(oauth.Prefix) {
			media, format = "application/json", `{"error":"temporarily_unavailable","error_description":%q}`
		} else if under("/scim/") {
			media, format = "application/scim+json", `{"schemas":["urn:ietf:params:scim:api:messages:2.0:Error"],"status":"429","detail":%q}`
		}
		w.Header().Set("Content-Type", media)
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprintf(w, format+"\n", membudget.Busy)
	})
}

// knownToken returns a request's bearer token or session cookie if this node has accepted it before.
// Anybody can invent the others.
func knownToken(r *http.Request, tenantOf func([]byte) nhi.ID) string {
	if _, token, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok && !tenantOf([]byte(token)).IsZero() {
		return token
	}
	for _, cookie := range r.Cookies() {
		if !tenantOf([]byte(cookie.Value)).IsZero() {
			return cookie.Value
		}
	}
	return ""
}

// clientNetwork returns a client's IPv4 address, or its /64, all of which one host can use.
func clientNetwork(r *http.Request) string {
	client, _ := netip.ParseAddrPort(r.RemoteAddr) // clients without an address share one name
	address := client.Addr().Unmap()
	network, _ := address.Prefix(min(address.BitLen(), 64))
	return network.String()
}
