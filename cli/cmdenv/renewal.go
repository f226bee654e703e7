package cmdenv

import (
	"cmp"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
)

// CAOnNodesUsage describes the --ca-on-nodes flag of the commands that create a cluster.
const CAOnNodesUsage = "copy the CA to each node, so that certificates renew automatically (recommended)"

// ExplainRenewal says what will happen to the certificates of a new cluster in dir.
func ExplainRenewal(env *Env, dir string, caOnNodes bool, ttl time.Duration) {
	if caOnNodes {
		env.Infof("each node has a copy of the CA and renews its own certificate")
		return
	}
	ttl = cmp.Or(ttl, spiffe.MaxTTL)
	ca := shellword.Quote(filepath.Join(dir, datadir.CADir))
	env.Infof("warning: no node has the CA, so nothing renews the node certificates. The cluster stops when they expire in %s, at %s.",
		Remaining(ttl), time.Now().Add(ttl).UTC().Format(time.RFC3339))
	env.Infof("  to renew automatically, use --ca-on-nodes, or copy %s into each node's directory before starting it", ca)
	env.Infof("  to keep the CA offline, run `creto cluster renew NODE_DIR --ca-dir %s` for each node before every expiry", ca)
}
