package workload

import (
	"context"
	"crypto/sha256"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Bind submits the events that let a workload get tokens like the issued one, which they revoke. With
// replace, an existing binding of the agent changes and its running jobs continue.
func Bind(ctx context.Context, to change.Submitter, name string, selector Selector, issued *agents.Issued, replace bool) error {
	var account nhi.ID
	if replace {
		account = issued.Account
	}
	body := &BindBody{Name: name, Selector: selector, Agent: issued.Agent, Link: issued.LinkID, Account: issued.Account, Actions: issued.Actions}
	if err := change.Submit(ctx, to, KindBind, account, body); err != nil {
		return err
	}
	return change.Submit(ctx, to, registry.KindTokenRevoke, nhi.ID{}, &registry.TokenRevokeBody{Token: sha256.Sum256([]byte(issued.Token))})
}
