package registry

import (
	"slices"

	"github.com/creto-systems/creto/nhi"
)

// Origin says how a root link came about that its issuer did not sign.
type Origin struct {
	Method   string `cbor:"1,keyasint"`
	Provider string `cbor:"2,keyasint,omitempty"` // of a sign-in: the identity provider's issuer URL
	By       nhi.ID `cbor:"3,keyasint"`           // who signed the event that registered the link
}

// The methods of an Origin.
const (
	OriginBrowser  = "oidc"        // a node saw the issuer sign in with a browser
	OriginDevice   = "oidc-device" // a node saw the issuer sign in with a device code
	OriginAssigned = "assigned"    // an administrator named the issuer as the owner, or extended their link
)

// MaxProvider is the length in bytes of the longest Origin.Provider.
const MaxProvider = 512

// SignIn reports whether a node stated the link for a person who signed in. o may be nil.
func (o *Origin) SignIn() bool {
	return o != nil && (o.Method == OriginBrowser || o.Method == OriginDevice)
}

func (l *Link) validOrigin() bool {
	o := l.Origin
	return l.isRoot() && l.IssuerKey == nhi.KeyID{} && !o.By.IsZero() &&
		(o.SignIn() || o.Method == OriginAssigned) && o.SignIn() == (o.Provider != "") &&
		len(o.Provider) <= MaxProvider && printable(o.Provider, false)
}

// HasKey reports whether the identity has a signing key.
func (id *Identity) HasKey() bool { return id.Key != nhi.KeyID{} }

// RegisterWithoutKey returns the rows that register a human or an agent who cannot sign. The caller
// decides who may do so, and raises the entities epoch.
func RegisterWithoutKey(env *Env, id nhi.ID, t Type) ([]Write, error) {
	if id.IsZero() || t != Human && t != Agent || env.Slot == 0 {
		return nil, refuse(CodeType)
	}
	if _, err := ResolveIdentity(env.View, id, env.Index); err == nil {
		return nil, refuse(CodeExists)
	}
	return []Write{setIdentity(&Identity{ID: id, Type: t, Status: Active, Registered: env.Index}, env.Index)}, nil
}

// StateLink returns the rows that register a root link with an Origin, from a human to an agent or
// service. The caller decides who may do so, and what the link may grant.
func StateLink(env *Env, l *Link) (id nhi.LinkID, writes []Write, err error) {
	if l.Origin == nil {
		return id, nil, bad("origin")
	}
	body, err := l.Encode()
	if err != nil {
		return id, nil, err
	}
	id = LinkIDOf(body)
	chain, via, err := extend(nil, id, l, nil, nil)
	switch {
	case err != nil:
		return id, nil, err
	case l.Ledger != env.Ledger:
		return id, nil, refuseAt(CodeWrongLedger, 0)
	case l.Tenant != env.Tenant || env.Slot == 0:
		return id, nil, refuseAt(CodeWrongTenant, 0)
	case env.Time >= chain.Exp:
		return id, nil, refuseAt(CodeExpired, 0)
	}
	if _, err := ResolveLink(env.View, id, env.Index); err == nil {
		return id, nil, refuse(CodeExists)
	}
	if l.Guards != (nhi.Digest{}) {
		if _, err := ResolveGuard(env.View, l.Guards, env.Index); err != nil {
			return id, nil, refuseAt(CodeGuard, 0)
		}
	}
	if _, err := env.activeIdentity(l.Issuer, CodeBadRoot, Human); err != nil {
		return id, nil, err
	}
	subject, err := env.activeIdentity(l.Subject, CodeKeyPurpose, Agent, Service)
	if err != nil {
		return id, nil, err
	}
	if l.SubjectKey != subject.Key {
		return id, nil, refuseAt(CodeSubjectKey, 0)
	}
	return id, env.linkWrites(l, id, body, via, LinkEvidence{RegisteredBy: l.Origin.By}), nil
}

// ByToken reports whether the link's issuer asked for it with a token, and so did not sign it.
func (l *Link) ByToken() bool { return !l.isRoot() && l.IssuerKey == nhi.KeyID{} }

// StateChildLink returns the rows that register a link for which [Link.ByToken] holds. The caller
// has authenticated the holder of parent, which must be valid.
func StateChildLink(env *Env, parent *Chain, l *Link) ([]Write, error) {
	if !l.ByToken() {
		return nil, bad("issuer key")
	}
	body, err := l.Encode()
	if err != nil {
		return nil, err
	}
	id := LinkIDOf(body)
	_, via, err := extend(parent, id, l, env.Tree, nil)
	if err != nil {
		return nil, err
	}
	return env.linkWrites(l, id, body, via, LinkEvidence{RegisteredBy: l.Issuer}), nil
}

// activeIdentity resolves a party of a root link, which must be active and have one of the types.
func (e *Env) activeIdentity(id nhi.ID, wrongType Code, types ...Type) (*Identity, error) {
	who, err := ResolveIdentity(e.View, id, e.Index)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(types, who.Type) {
		return nil, refuseAt(wrongType, 0)
	}
	return who, who.live(0)
}
