package doctor

import (
	"maps"
	"slices"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// The findings of this file name no node, because all nodes use the same services.

func hasClusterError(n Node) bool {
	return slices.ContainsFunc(n.Status.GetGateways(), func(g *cretov1.GatewayStatus) bool { return g.GetClusterError() != "" })
}

// checkModelCalls checks the deployments and the unresolved calls that the nodes' gateways report.
func (r *Report) checkModelCalls(up []Node) {
	failing := map[string]string{}
	var unresolved *cretov1.UnresolvedCalls
	hasGateway := false
	for _, n := range up {
		for _, g := range n.Status.GetGateways() {
			hasGateway = hasGateway || g.GetName() == "inference"
			for name, cause := range g.GetFailingDeployments() {
				if cause != "" {
					failing[name] = cause
				}
			}
			if u := g.GetUnresolved(); u != nil && u.GetCount() >= unresolved.GetCount() {
				unresolved = u
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(failing)) {
		r.check("deployment", "deployment-fails", Node{}).about(name).warn(
			"correct the key, the account or the setting if the message names one, and otherwise check the provider's status page; the nodes' logs have the provider's reason",
			"calls to deployment %q fail: %s", name, failing[name])
	}
	switch c := r.check("calls", "gateway", Node{}); {
	case unresolved.GetCount() > 0:
		warnUnresolved(c, unresolved, r.Now)
	case unresolved == nil && hasGateway:
		c.skip("no gateway has listed the unresolved model calls yet")
	}
}

// manyRefused is how many people a provider must refuse in a row, on one node, to be in doubt itself.
const manyRefused = 3

// checkIdentityProviders checks that every node can refresh logins.
func (r *Report) checkIdentityProviders(up []Node) {
	worst, failingOn := map[string]*cretov1.IdentityProviderStatus{}, map[string][]string{}
	refused := map[string]uint32{}
	for _, n := range up {
		for _, p := range n.Status.GetIdentityProviders() {
			refused[p.GetIssuer()] = max(refused[p.GetIssuer()], p.GetRefusedPeople())
			switch issuer := p.GetIssuer(); {
			case p.GetError() != "" && p.GetError() != p.GetGrantError():
				worst[issuer] = p
				failingOn[issuer] = append(failingOn[issuer], n.Addr)
			case worst[issuer] == nil, failingOn[issuer] == nil && p.GetGrantNs() > worst[issuer].GetGrantNs():
				worst[issuer] = p
			}
		}
	}
	for _, issuer := range slices.Sorted(maps.Keys(worst)) {
		p, c := worst[issuer], r.check("sign_in", "identity-provider", Node{}).about(issuer)
		effect := "logins end within an hour"
		if grace := time.Duration(p.GetOutageGraceNs()); grace > 0 {
			effect = "logins last up to " + span(grace) + " from their last refresh"
		}
		// Only a rejected secret is a failure, because it does not pass by itself.
		switch nodes := firstNames(failingOn[issuer]); {
		case p.GetClientRejected():
			c.fail("create a new client secret at the provider, put it in `client_secret_file` and run `creto setup`",
				"the identity provider %s rejects Creto's client secret on %s, so nobody can sign in, and logins end within an hour: %s", issuer, nodes, p.GetError())
		case p.GetError() != "" && failingOn[issuer] == nil:
			c.warn("check the provider's status page, and the nodes' route to it; a successful sign-in or refresh ends this warning",
				"the last refresh or sign-in at the identity provider %s failed on %s; while that lasts, %s: %s",
				issuer, date(time.Unix(0, p.GetGrantNs())), effect, p.GetError())
		case p.GetError() != "":
			c.warn("check the provider's status page, and the nodes' route to it",
				"the identity provider %s is unreachable from %s, so nobody can sign in there, and %s: %s", issuer, nodes, effect, p.GetError())
		case refused[issuer] >= manyRefused:
			c.warn("sign in to test the provider, and check its user directory, such as LDAP; refused people run `creto login` afterward",
				"the identity provider %s has refused at least %d people in a row, and their logins have ended", issuer, refused[issuer])
		default:
			c.ok("the identity provider %s answers", issuer)
		}
	}
}
