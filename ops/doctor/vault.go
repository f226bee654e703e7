package doctor

import "time"

// checkVaultTokens reports the tokens that a node cannot keep alive.
func (r *Report) checkVaultTokens(n Node) {
	c := r.check("vault", "vault-token", n)
	for _, t := range n.Status.GetVaultTokens() {
		what := "the Vault token in " + t.GetFile()
		fix := "write a new periodic token (`vault token create -orphan -period=168h -policy=POLICY`) to " + t.GetFile() + "; no restart is needed"
		switch expires, end := time.Unix(0, t.GetExpiresNs()), time.Unix(0, t.GetEndNs()); {
		case t.GetExpiresNs() != 0 && !expires.After(r.Now):
			c.fail(fix, "%s expired on %s", what, date(expires))
		case t.GetError() != "":
			c.warn("check that Vault is reachable and unsealed, or "+fix, "%s is not being renewed: %s", what, t.GetError())
		case t.GetEnding():
			c.warn(fix, "%s cannot be renewed further and expires in %s, on %s", what, span(end.Sub(r.Now)), date(end))
		case t.GetEndNs() != 0:
			c.ok("%s must be replaced within %s", what, span(end.Sub(r.Now)))
		default:
			c.ok("%s is valid and has no known end", what)
		}
	}
}
