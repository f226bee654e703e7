package doctor

import (
	"cmp"
	"crypto/x509"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	fixStart    = "on the node's machine, run `creto doctor --dir NODE_DIR` and `systemctl start creto`"
	fixNodeDown = fixStart + "; " +
		"if the host is lost, put a new address in `hosts` of creto.yaml and run `creto setup`, or wipe it and run `creto setup FILE --replace HOST`; " +
		"without setup, use `creto cluster join` and `creto cluster remove`"
	fixNoLeader = "start a majority of the voters with `systemctl start creto`, and open `listen.peer` between them; " +
		"if a majority is lost for good, setup cannot replace them: follow docs/runbooks/lost-quorum.md"
	fixBehind = "wait for the state transfer, which `creto cluster status --addr NODE` shows; raise `transfer.rate_bytes` if it is slow"
)

// CheckCluster checks the result of [Survey]. roots are the CAs that the caller trusts.
func (r *Report) CheckCluster(nodes []Node, roots []*x509.Certificate) {
	up := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.Status == nil })
	view := leaderView(nodes)
	if view != nil {
		r.checkQuorum(view)
		r.checkTime(up, view)
		r.checkLog(view)
		served := r.checkServed(view)
		if served {
			r.checkModelCalls(up)
			r.checkIdentityProviders(up)
		}
		r.checkVersions(up, view)
		r.checkRenewal(up)
		r.checkReplacement()
		r.checkBackups(up, view)
		if served {
			r.checkArchive(up, view)
			r.checkAlerts(up)
		}
	}
	for _, n := range nodes {
		switch {
		case n.Status == nil:
			if !r.checkPeerCA(n, view, roots) {
				r.checkUnreachable(n, view)
			}
		case string(n.Status.GetLedgerId()) != string(view.GetLedgerId()):
			r.check("node", "", n).fail("pass only the addresses of one cluster to `--addr`", "belongs to another ledger than node %s", view.GetNodeId())
		default:
			r.checkRunning(n, view)
			r.checkMissingGateways(n, up, view)
			r.checkHost(n, view)
		}
	}
}

// leaderView returns the leader's status, or else another node's, or nil.
func leaderView(nodes []Node) (view *cretov1.StatusResponse) {
	for _, n := range nodes {
		if n.Status != nil && (view == nil || rank(n.Status) > rank(view)) {
			view = n.Status
		}
	}
	return view
}

// rank orders statuses by how well their nodes know the cluster.
func rank(st *cretov1.StatusResponse) int {
	switch st.GetLeaderId() {
	case "":
		return 0
	case st.GetNodeId():
		return 2
	}
	return 1
}

func (r *Report) checkQuorum(view *cretov1.StatusResponse) {
	c, voters := r.check("quorum", "no-node-to-spare", Node{}), 0
	for _, m := range view.GetMembers() {
		if m.GetVoter() {
			voters++
		}
	}
	switch {
	case view.GetLeaderId() == "":
		r.check("quorum", "no-leader", Node{}).fail(fixNoLeader, "no leader: writes are unavailable until %d of %d voters are connected", voters/2+1, voters)
	case view.GetActiveLevel() == 0:
		r.check("quorum", "node-not-ready", Node{}).fail("wait a few seconds; if this stays, read the leader's log with `journalctl -u creto`", "the cluster has not created its ledger yet")
	case view.GetFailureTolerance() == 0 && voters > 2:
		c.warn("start the missing voter with `systemctl start creto`", "one more failure stops writes")
	case view.GetFailureTolerance() == 0 && !view.GetTest():
		c.warn("list three `hosts` in creto.yaml and run `creto setup`; without setup, add voters with `creto cluster token`, `join`, `add` and `promote`", "fewer than three voters: any failure stops writes")
	default:
		c.ok("%s leads; %d of %d voters may fail", view.GetLeaderId(), view.GetFailureTolerance(), voters)
	}
	for _, m := range view.GetMembers() {
		if view.GetLeaderId() != "" && m.GetKnown() && !m.GetLeader() && !m.GetHealthy() && m.GetNeedsState() {
			r.check("node", "node-behind", Node{}).warn(fixBehind, "%s is too far behind for the Raft log", m.GetNodeId())
		}
	}
}

func (r *Report) checkVersions(up []Node, view *cretov1.StatusResponse) {
	c, versions := r.check("version", "", Node{}), map[string][]string{}
	supported := view.GetSupportedLevel()
	for _, n := range up {
		versions[n.Status.GetVersion()] = append(versions[n.Status.GetVersion()], n.Addr)
		supported = min(supported, n.Status.GetSupportedLevel())
	}
	switch active := view.GetActiveLevel(); {
	case len(versions) > 1:
		var parts []string
		for _, v := range slices.Sorted(maps.Keys(versions)) {
			parts = append(parts, v+" on "+strings.Join(versions[v], ", "))
		}
		c.warn("install the same version on every node, with `systemctl restart creto` on one at a time", "versions differ: %s", strings.Join(parts, "; "))
	case awaitsFinalize(view): // checkServed reports that
	case active > 0 && supported > active && len(up) >= len(view.GetMembers()):
		c.warn("run `creto cluster finalize` once you no longer need to roll back", "every node supports feature level %d, but level %d is active", supported, active)
	default:
		c.ok("%s at feature level %d", cmp.Or(view.GetVersion(), "unknown version"), active)
	}
}

// current reports whether a node's version has the status fields for the CA and for backups.
func current(n Node) bool { return n.Status.GetSystemTimeNs() != 0 }

// checkRunning checks the membership of a node that responded.
func (r *Report) checkRunning(n Node, view *cretov1.StatusResponse) {
	c, st := r.check("node", "node-not-ready", n), n.Status
	switch m := member(view, n.ID); {
	case st.GetDraining():
		c.warn("restart it with `systemctl restart creto`", "is drained and rejects client calls")
	case m == nil:
		c.warn("run `creto setup` again (without setup: `creto cluster add`), or stop the node if it was removed", "is not a member of the cluster")
	case st.GetLeaderId() == "" && view.GetLeaderId() != "":
		c.fail("open `listen.peer` between this node and the others", "cannot reach the leader")
	case m.GetKnown() && !m.GetHealthy() && !m.GetLeader() && !m.GetNeedsState():
		r.check("node", "node-behind", n).warn("open `listen.peer` to the leader, and check the node's disk and load", "lags %d entries behind the leader", m.GetLag())
	default:
		c.ok("running as %s", st.GetRole())
	}
	if bad := st.GetAudit().GetBad(); bad > 0 {
		r.check("log", "bad-signature", n).fail("list the affected leaves with `creto event list --kind system.void`", "%d leaves have invalid signatures", bad)
	}
	if st.GetUnproven() {
		r.check("node", "state-unproven", n).warn("wait for the next checkpoint; if the warning stays, open `listen.grpc` to the other voters",
			"this node received a snapshot that the quorum has not confirmed yet")
	}
	r.checkGateways(n)
}

// checkUnreachable explains why a node gave no status. view is nil if none did.
func (r *Report) checkUnreachable(n Node, view *cretov1.StatusResponse) {
	c, cause := r.check("node", "node-down", n), status.Convert(n.Err)
	m := member(view, n.ID)
	if cert := n.Certificate; cert != nil {
		r.checkNodeCertificate(n, cert.NotBefore, cert.NotAfter)
		if r.Now.After(cert.NotAfter) {
			return
		}
	}
	switch {
	case n.Certificate != nil && errors.Is(n.Err, ErrCredentials):
		r.check("access", "", Node{}).fail("correct `--cert`, `--key` and `--ca`, or run `creto doctor --dir NODE_DIR` on a node's machine", "%v", n.Err)
	case cause.Code() == codes.Unauthenticated, cause.Code() == codes.PermissionDenied:
		r.check("access", "", Node{}).fail("pass an admin or monitoring certificate with `--cert` and `--key`, or `--tenant-only` to skip the cluster's checks", "the status was refused: %s", cause.Message())
	case m.GetKnown() && (m.GetHealthy() || m.GetLeader()):
		c.warn("pass an address that this machine can reach with `--addr`, or correct `advertise.grpc` in its node.yaml",
			"is healthy according to the leader, but was not checked: %s", cause.Message())
	case n.Listening && n.Certificate == nil:
		c.fail("check that this is the `listen.grpc` port, then run `creto doctor --dir NODE_DIR` on the node's machine",
			"accepts connections but does not complete a TLS handshake; its certificate may have expired, or the process hangs")
	case view != nil && view.GetLeaderId() == "": // setup cannot replace a host without a quorum
		c.fail(fixStart+"; if most hosts are lost, follow docs/runbooks/lost-quorum.md", "does not respond: %s", cause.Message())
	case view == nil:
		c.fail(fixStart+"; if every host is lost, or the only host's address has changed, follow docs/runbooks/restore.md", "does not respond: %s", cause.Message())
	default:
		c.fail(fixNodeDown, "does not respond: %s", cause.Message())
	}
}

// checkRenewal checks that something renews the nodes' certificates.
func (r *Report) checkRenewal(up []Node) {
	c := r.check("renewal", "certificate-expires", Node{})
	var withCA, needCA int
	var first time.Time
	for _, n := range up {
		if n.Status.GetHasCa() {
			withCA++
		}
		if n.Status.GetCaExpiresNs() != 0 {
			needCA++
			if at := time.Unix(0, n.Status.GetCertificateExpiresNs()); first.IsZero() || at.Before(first) {
				first = at
			}
		}
	}
	switch {
	case slices.ContainsFunc(up, func(n Node) bool { return !current(n) }):
	case needCA == 0:
		c.ok("a SPIFFE Workload API renews the node certificates")
	case withCA == 0:
		c.warn(fixNoCA, "no responding node has the CA, so nothing renews node certificates; the first expires on %s", date(first))
	default:
		c.ok("automatic; %d of %d responding nodes have the CA", withCA, len(up))
	}
}
