package doctor

import (
	"github.com/creto-systems/creto/ledger/level"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// awaitsFinalize reports whether a node refuses clients because its cluster's feature level is too low.
// A node without a ledger has level 0, and one of release 0.8 serves every level.
func awaitsFinalize(st *cretov1.StatusResponse) bool {
	return st.GetActiveLevel() != 0 && st.GetActiveLevel() < level.MinServed && st.GetSupportedLevel() > level.MinServed
}

// checkServed reports whether the cluster serves clients. If not, it names the checks that cannot run.
func (r *Report) checkServed(view *cretov1.StatusResponse) bool {
	if !awaitsFinalize(view) {
		return true
	}
	r.check("version", "", Node{}).fail("run `creto cluster finalize` once every node runs this version",
		"the cluster is at feature level %d, and serves only its status and backups until it is finalized", view.GetActiveLevel())
	r.check("services", "", Node{}).skip("gateways, model calls, sign-in, the archive and alerts, because the cluster is not finalized")
	return false
}
