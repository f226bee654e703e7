package oversight

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// UncheckedRequest returns what policy would have been asked about an erasable action, had a hook
// requested it for an account. The arguments are canonical. chain can be nil.
func (o *Oversight) UncheckedRequest(v ledger.View, a *kind.Action, arguments []byte, chain *registry.Chain, account nhi.ID, inRun bool) (authz.Request, error) {
	req, err := o.authzRequest(v, a.Agent, a, arguments, chain)
	req.Groups = CallerTeam(v, chain, account, o.ancestors).Groups()
	if inRun {
		req.Groups = append(req.Groups, authz.GroupOfRun(req.Action))
	}
	return req, err
}
