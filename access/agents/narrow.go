package agents

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// widerLinks returns an issuer's delegations to an agent that allow more than the given scopes, or
// that have a token for a less sensitive data class than the profile.
func (m *Manager) widerLinks(ctx context.Context, p *Profile, issuer nhi.ID, scopes []registry.Scope) (wider [][]byte, _ error) {
	held, err := m.credentials(ctx, p.ID, false)
	if err != nil {
		return nil, err
	}
	class := kind.TokenDataClass(tokenActions(p))
	for _, id := range held.GetLinkIds() {
		link, _, err := m.link(ctx, nhi.LinkID(id))
		if err != nil {
			return nil, err
		}
		lessSensitive := slices.ContainsFunc(held.GetTokens(), func(t *cretov1.Token) bool {
			return bytes.Equal(t.GetLinkId(), id) && kind.TokenDataClass(t.GetActions()) < class
		})
		if link.Issuer == issuer && (lessSensitive || allowsMore(link.Scopes, scopes)) {
			wider = append(wider, id)
		}
	}
	return wider, nil
}

// checkBoundClass refuses a more sensitive data class than a binding of the agent gives its tokens,
// because a renewal does not change a binding's class.
func (m *Manager) checkBoundClass(ctx context.Context, p *Profile) error {
	all, err := m.bindings(ctx)
	for _, b := range all {
		if class := kind.TokenDataClass(b.GetActions()); bytes.Equal(b.GetAgent(), p.ID[:]) && class < kind.TokenDataClass(tokenActions(p)) {
			return fmt.Errorf("the tokens of binding %[1]q would keep the data class %[2]s; run `creto workload unbind %[1]s`, renew the agent, and bind it again", b.GetName(), class)
		}
	}
	return err
}

// allowsMore reports whether the old scopes may allow something that the next do not. Resources and
// caps that differ count as more.
func allowsMore(old, next []registry.Scope) bool {
	if isSupervised(next) && !isSupervised(old) {
		return true
	}
	for _, s := range old {
		var allowed registry.Token
		for _, n := range next {
			if (n.Resource == "*" || n.Resource == s.Resource) && (len(n.Caps) == 0 || maps.Equal(n.Caps, s.Caps)) {
				allowed.Actions = append(allowed.Actions, n.Actions...)
			}
		}
		if slices.ContainsFunc(s.Actions, func(action string) bool { return !allowed.Covers(action) }) {
			return true
		}
	}
	return false
}
