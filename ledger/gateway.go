package ledger

import (
	"errors"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// ErrUnknownToken says that a node signed under a token that the tenant does not have.
var ErrUnknownToken = errors.New("token is not one of the tenant")

// throughGateway holds what a node has signed for a caller without a key against the state: the node votes, or is about to, and the
// token exists. From there on the event is that of whom the token speaks for, in everything but the key.
func (a *Authority) throughGateway(v View, ev *nhi.Event, at int64) error {
	if !a.System || v.Active() < level.Tokens {
		return ErrWrongSigner
	}
	node, ok := getRow[memberRow](v.System(), store.TableMembers, a.Signer.Identity.ID[:])
	if !ok || node.Role != registry.RoleVoter || node.State != MemberVoter && node.State != MemberNonvoter || a.Signer.Live(at) != nil {
		return ErrWrongSigner
	}
	rv := RegistryView(v)
	token, err := registry.ResolveToken(rv, ev.Gateway.Token, v.NextIndex())
	if err != nil {
		return ErrUnknownToken
	}
	agent, err := registry.ResolveIdentity(rv, token.Agent, v.NextIndex())
	if err != nil {
		return ErrWrongSigner
	}
	a.Signer, a.System, a.Token = &registry.Signer{Key: a.Signer.Key, Identity: agent}, false, token
	return nil
}
