package ledger

import (
	"errors"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// ErrUnknownToken says that a node signed under a token that the tenant does not have.
var ErrUnknownToken = errors.New("token is not one of the tenant")

// throughGateway checks an event that was signed for the holder of a token: the signer may do that,
// and the token exists. From there on, the event is the holder's in everything but the key.
func (a *Authority) throughGateway(v View, k *Kind, ev *nhi.Event, at int64) error {
	if v.Active() < level.Tokens || !a.maySignForTokens(v, k) || a.Signer.Live(at) != nil {
		return ErrWrongSigner
	}
	if !a.System {
		a.Relay = a.Signer.Identity.ID
	}
	held, err := tokenCacheOf(v).resolve(v, ev.Gateway.Token)
	if err != nil {
		return err
	}
	a.Signer, a.System, a.Token = &registry.Signer{Key: a.Signer.Key, Identity: held.agent}, false, held.token
	return nil
}

// maySignForTokens reports whether the signer is a node that votes or is about to, or an inference
// gateway that signs one of its own kinds.
func (a *Authority) maySignForTokens(v View, k *Kind) bool {
	signer := a.Signer.Identity
	if !a.System {
		return k.Relayed && signer.Type == registry.Service && RolesOf(v, signer).Has(roles.Inference)
	}
	last := tokenCacheOf(v)
	if last.node == nil || last.node.ID != signer.ID {
		node, ok := getRow[memberRow](v.System(), store.TableMembers, signer.ID[:])
		if !ok || node.Role != registry.RoleVoter || node.State != MemberVoter && node.State != MemberNonvoter {
			return false
		}
		last.node = signer
	}
	return true
}

// tokenFor returns the token as it applies to an event. That has the event's account or delegation in
// place of its own where the token may use those.
func (k *Kind) tokenFor(v View, token *registry.Token, ev *nhi.Event, tree registry.Tree) *registry.Token {
	if ev.Account == token.Account && ev.Link == token.Link {
		return token
	}
	adapted := *token // the cache shares the original
	if token.HasSubaccounts() && v.Active() >= level.CustomerAccounts && token.Reaches(ev.Account, tree) {
		adapted.Account = ev.Account
	}
	if k.OtherLink && token.Short && v.Active() >= level.WorkloadEdits && !token.Link.IsZero() && !ev.Link.IsZero() {
		adapted.Link = ev.Link
	}
	return &adapted
}

// maxCachedTokens bounds a tokenCache, at about 1 KiB each.
const maxCachedTokens = 4096

// tokenCache holds successful lookups, which later events repeat. All views of Apply share one.
type tokenCache struct {
	writes uint64 // to the tables that the lookups read
	tokens map[tokenKey]heldToken
	node   *registry.Identity // may sign for tokens
}

type tokenKey struct {
	slot uint32
	id   nhi.Digest
}

type heldToken struct {
	token *registry.Token
	agent *registry.Identity
}

func (c *tokenCache) resolve(v View, id nhi.Digest) (held heldToken, err error) {
	key := tokenKey{v.Tenant().Slot, id}
	if held, ok := c.tokens[key]; ok {
		return held, nil
	}
	rv := RegistryView(v)
	if held.token, err = registry.ResolveToken(rv, id, v.NextIndex()); err != nil {
		return held, ErrUnknownToken
	}
	if held.agent, err = registry.ResolveIdentity(rv, held.token.Agent, v.NextIndex()); err != nil {
		return held, ErrWrongSigner
	}
	if c.tokens == nil || len(c.tokens) == maxCachedTokens {
		c.tokens = make(map[tokenKey]heldToken)
	}
	c.tokens[key] = held
	return held, nil
}

// tokenCacheOf returns the cache of a view. It is empty if Apply has since written a row that a
// lookup could read, so the cache never changes a result.
func tokenCacheOf(v View) *tokenCache {
	own, ok := v.(*view)
	if !ok {
		return new(tokenCache)
	}
	if own.tokens == nil {
		own.tokens = new(tokenCache)
	}
	if x, ok := own.st.(*store.Txn); ok {
		n := x.Writes(store.TableMembers, registry.TableIdentity, registry.TableToken, registry.TableTokenEnd, registry.TableShortToken)
		if n != own.tokens.writes {
			*own.tokens = tokenCache{writes: n}
		}
	}
	return own.tokens
}
