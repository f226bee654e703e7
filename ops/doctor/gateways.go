package doctor

import (
	"slices"
	"strings"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// NoTenant is the error in the status of a gateway that only waits for its tenant.
const NoTenant = "its tenant does not exist yet"

// checkGateways checks the gateways that run in a node.
func (r *Report) checkGateways(n Node) {
	c, gateways := r.check("gateway", "gateway", n), n.Status.GetGateways()
	if awaitsFinalize(n.Status) { // checkServed reports that
		return
	}
	for _, g := range gateways {
		fix := "run `creto setup` with --ssh, or apply the update that it prints; without setup, fix the cause and run `systemctl restart creto`"
		if g.GetError() == NoTenant {
			fix = "run `creto setup` again, which creates the tenant; without setup, correct `" + g.GetName() + ".tenant` in node.yaml"
		} else if strings.Contains(g.GetError(), "no price book") {
			fix = "if setup's prices wait for a second admin, approve them in the console; otherwise " + fix
		}
		switch {
		case g.GetError() == "" && g.GetClusterError() != "":
			c.consequence().fail("fix the `clock` or `disk` failure", "the %s gateway cannot serve calls: %s", g.GetName(), g.GetClusterError())
		case g.GetError() == "":
			c.ok("the %s gateway is serving", g.GetName())
		case n.Status.GetLeaderId() == "": // that is a failure of its own, and stops every gateway
			c.skip("the node has no leader; its %s gateway reports: %s", g.GetName(), g.GetError())
		default:
			c.fail(fix, "the %s gateway cannot serve calls: %s", g.GetName(), g.GetError())
		}
	}
}

// checkMissingGateways reports a voter that lacks a gateway that another voter runs. Setup runs the
// same ones everywhere. In a manual cluster the difference can be deliberate, so it is a warning.
func (r *Report) checkMissingGateways(n Node, up []Node, view *cretov1.StatusResponse) {
	if awaitsFinalize(view) || !member(view, n.ID).GetVoter() {
		return
	}
	severity, fix := Warning, "copy the gateway's section of node.yaml and its files from another voter, and run `systemctl restart creto`; or send this node no calls"
	if slices.ContainsFunc(up, func(other Node) bool { return other.FromSetup }) {
		severity, fix = Failure, "run `creto setup` and apply the update that it prints; if the host was added by hand, wipe it and run `creto setup FILE --replace HOST`"
	}
	for _, other := range up {
		for _, g := range other.Status.GetGateways() {
			same := func(own *cretov1.GatewayStatus) bool { return own.GetName() == g.GetName() }
			if member(view, other.ID).GetVoter() && !slices.ContainsFunc(n.Status.GetGateways(), same) {
				r.check("gateway", "gateway", n).add(severity, fix, "has no %s gateway, but other voters do", g.GetName())
			}
		}
	}
}
