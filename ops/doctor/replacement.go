package doctor

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"

	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const fixOwnBundle = "if your keys are from before a restore, run `creto setup FILE --export keys` again; " +
	"otherwise pass the cluster's current bundle.pem with `--ca`, and check `--addr`"

func fixMissedCA(n Node) string {
	return fmt.Sprintf("run `creto cluster renew %s --ca-dir NEW --replace-ca` on its machine, where NEW is the cluster's current CA directory", cmp.Or(n.Dir, "NODE_DIR"))
}

// checkReplacement warns while the cluster trusts more than one CA.
func (r *Report) checkReplacement() {
	members := r.CAStatus.GetMembers()
	bundle, err := certs.ParseBundle(r.CAStatus.GetBundle())
	if err != nil || !slices.ContainsFunc(members, func(m *cretov1.MemberTrust) bool { return len(m.GetRoots()) > 1 }) {
		return
	}
	fix := "repeat the last `creto cluster ca` step; `creto cluster ca status` shows which nodes missed it"
	if roots := bundle.Roots(); len(roots) > 1 {
		fix = fixNextStep(certs.Next(members, certs.Fingerprint(certs.Newest(roots))))
	}
	r.warnOfReplacement(Node{}, fix)
}

// checkNodeReplacement is checkReplacement for one node's files.
func (r *Report) checkNodeReplacement(d Directory) {
	if len(d.Roots) < 2 {
		return
	}
	next := certs.Activate
	if certs.Newest(d.Roots).Equal(d.Issuer) {
		next = certs.Retire
	}
	r.warnOfReplacement(d.Node, fixNextStep(next))
}

func (r *Report) warnOfReplacement(n Node, fix string) {
	r.check("ca", "", n).warn(fix, "a CA replacement is not finished: more than one CA is trusted")
}

func fixNextStep(step certs.Step) string {
	first := map[certs.Step]string{
		certs.Activate: "give NEW/bundle.pem to every client, then ",
		certs.Retire:   "renew every client certificate from the new CA, then ",
	}[step]
	return fmt.Sprintf("%srun `creto cluster ca %s --ca-dir NEW`; during `creto setup --rotate`, run setup again instead", first, step.Command())
}

// checkPeerCA reports whether a node that gave no status uses another CA than the caller or the
// cluster, and adds the finding. view is the best status of another node, if any.
func (r *Report) checkPeerCA(n Node, view *cretov1.StatusResponse, roots []*x509.Certificate) bool {
	if n.Certificate == nil || len(roots) == 0 {
		return false
	}
	c, m, issuer := r.check("certificate", "", n), member(view, n.ID), Issuer(n.Certificate, roots)
	connected := m.GetKnown() && (m.GetHealthy() || m.GetLeader())
	cutOff := m != nil && view.GetLeaderId() != "" && view.GetLeaderId() != n.ID && !connected
	const untrusted = "its certificate is not from a CA in your trust bundle"
	switch {
	case cutOff && (issuer == nil || r.superseded(issuer)):
		c.fail(fixMissedCA(n), "missed a CA replacement: its certificate is not from the CA of the other nodes")
	case issuer != nil:
		return false
	case view == nil || connected:
		c.fail(fixOwnBundle, untrusted)
	default:
		c.fail(fixOwnBundle+"; if the node missed a CA replacement, "+fixMissedCA(n), untrusted)
	}
	return true
}

// superseded reports whether the CA status is known and no node in it has a certificate from root.
func (r *Report) superseded(root *x509.Certificate) bool {
	return r.CAStatus != nil && !slices.ContainsFunc(r.CAStatus.GetMembers(), func(m *cretov1.MemberTrust) bool {
		return m.GetIssuer() == certs.Fingerprint(root)
	})
}

// ProbePeers returns the other voters of a node that has no leader, with the certificates that they
// present.
func ProbePeers(ctx context.Context, st *cretov1.StatusResponse) (peers []Node) {
	if st.GetLeaderId() != "" {
		return nil
	}
	for _, m := range st.GetMembers() {
		if m.GetVoter() && m.GetNodeId() != st.GetNodeId() {
			peers = append(peers, Node{ID: m.GetNodeId(), Addr: cmp.Or(m.GetGrpcAddr(), m.GetRaftAddr())})
		}
	}
	var wg sync.WaitGroup
	for i := range peers {
		wg.Go(func() { peers[i].probe(ctx, probeTimeout) })
	}
	wg.Wait()
	return peers
}

// checkIsolation compares a node's trust bundle with its peers' certificates. It reports whether the
// node missed a CA replacement, which explains why it has no leader.
func (r *Report) checkIsolation(d Directory) bool {
	foreign := slices.DeleteFunc(slices.Clone(d.Peers), func(p Node) bool {
		return p.Certificate == nil || len(d.Roots) == 0 || Issuer(p.Certificate, d.Roots) != nil
	})
	c := r.check("certificate", "", d.Node)
	if voters := len(d.Peers) + 1; len(foreign) > voters/2 {
		c.fail(fixMissedCA(d.Node), "missed a CA replacement: a majority of the voters use a CA that this node does not trust")
		return true
	}
	for _, p := range foreign {
		c.fail("find the node that missed the CA replacement, and "+fixMissedCA(Node{}), "node %s at %s uses a CA that this node does not trust", p.ID, p.Addr)
	}
	return false
}
