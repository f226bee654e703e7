package registry

import (
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// A deputy is a registrar or a tenant admin who signs in place of the tenant's authority.

// Event kinds from level.Access on.
const (
	KindConfirm    = "identity.confirm"
	KindAssignLink = "delegation.assign"
)

// ActionConnect is the only action of a deputy's connection token. No event has this kind, so the
// token authenticates connections and nothing can be signed for it.
const ActionConnect string = "admin.connect"

// Rank orders identities by what their roles allow.
type Rank uint8

// The ranks, ascending.
const (
	RankOrdinary    Rank = iota
	RankPrivileged       // has a role such as billing or inference
	RankProtected        // an admin who is not a deputy; no deputy can act on this rank or above
	RankRegistrar        // a deputy
	RankTenantAdmin      // a deputy, in a tenant whose authority has opted in
	RankAuthority
)

// Ranks gives the rank that an identity has by its roles.
type Ranks interface {
	Of(*Identity) Rank
}

// Deputy reports whether the rank is that of a registrar or a tenant admin.
func (r Rank) Deputy() bool { return r == RankRegistrar || r == RankTenantAdmin }

func (e *Env) rank(id *Identity) Rank {
	if e.Ranks == nil {
		return RankOrdinary
	}
	return e.Ranks.Of(id)
}

// signerRank returns the rank with which an event is signed. A deputy has its rank only when it
// signs with its own key or passkey, and under no delegation.
func (e *Env) signerRank(by By) Rank {
	switch {
	case e.byAuthority(by):
		return RankAuthority
	case by.Identity == nil || by.Identity.Status != Active || !by.Link.IsZero():
		return RankOrdinary
	}
	rank := e.rank(by.Identity)
	if !rank.Deputy() {
		return RankOrdinary
	}
	if by.Confirmed {
		return rank
	}
	if key, err := ResolveKey(e.View, by.Key, e.Index); err != nil || key.Owner != by.Identity.ID {
		return RankOrdinary
	}
	return rank
}

// mayManage returns an error unless a signer of a rank may suspend an identity, or end its tokens
// and delegations.
func (e *Env) mayManage(signer Rank, id nhi.ID) error {
	return e.mayActBelow(signer, id, RankProtected)
}

// mayEmpower returns an error unless a signer of a rank may give an identity a token or a
// delegation with these actions.
func (e *Env) mayEmpower(signer Rank, id nhi.ID, actions []string) error {
	limit := RankProtected
	if signer == RankRegistrar {
		limit = RankPrivileged
	}
	if err := e.mayActBelow(signer, id, limit); err != nil {
		return err
	}
	if signer != RankAuthority && slices.ContainsFunc(actions, Administrative) {
		return refuse(CodeAdminScope)
	}
	return nil
}

func (e *Env) mayActBelow(signer Rank, id nhi.ID, limit Rank) error {
	switch {
	case signer == RankAuthority:
		return nil
	case !signer.Deputy():
		return refuse(CodeUnauthorized)
	}
	who, err := ResolveIdentity(e.View, id, e.Index)
	if err == nil && e.rank(who) >= limit {
		return refuse(CodeProtected)
	}
	return err
}

// mayCreateToken checks who signs a token.create. A deputy renews its own connection token.
func (e *Env) mayCreateToken(by By, b *TokenCreateBody) error {
	signer := e.signerRank(by)
	if signer == RankAuthority || signer.Deputy() && b.connects() && b.Agent == by.Identity.ID {
		return nil
	}
	if err := e.mayEmpower(signer, b.Agent, b.Actions); err != nil || b.Link.IsZero() {
		return err
	}
	r, err := ResolveLink(e.View, b.Link, e.Index)
	if err != nil {
		return err
	}
	return e.mayEmpower(signer, b.Agent, r.Link.actions())
}

// connects reports whether the body is that of a connection token.
func (b *TokenCreateBody) connects() bool {
	return slices.Equal(b.Actions, []string{ActionConnect}) && b.Link.IsZero() && b.Account.IsZero()
}

func (l *Link) actions() (all []string) {
	for _, s := range l.Scopes {
		all = append(all, s.Actions...)
	}
	return all
}

// Registration says which deputy registered an identity.
type Registration struct {
	By nhi.ID `cbor:"1,keyasint"`
	// Unconfirmed means that By signed as a registrar, and no identity.confirm has followed.
	Unconfirmed bool `cbor:"2,keyasint"`
}

// RegistrationOf returns the current registration of an identity. It is zero unless a deputy
// registered the identity.
func RegistrationOf(v View, id nhi.ID) (r Registration) {
	if b, ok := v.Get(TableRegistration, id[:]); ok {
		decodeRow(TableRegistration, b, &r)
	}
	return r
}

// ConfirmBody confirms an identity that a registrar created. Signed by the authority or a tenant admin.
type ConfirmBody struct {
	ID nhi.ID `cbor:"1,keyasint"`
}

// Encode returns the canonical body.
func (b *ConfirmBody) Encode() ([]byte, error) { return encode(b) }

func (b *ConfirmBody) check() error {
	if b.ID.IsZero() {
		return bad("id is zero")
	}
	return nil
}

func decideConfirm(env *Env, by By, raw []byte) Result {
	b := new(ConfirmBody)
	if err := decode(raw, b); err != nil {
		return refused(err)
	}
	if env.signerRank(by) < RankTenantAdmin {
		return refused(refuse(CodeUnauthorized))
	}
	id, err := ResolveIdentity(env.View, b.ID, env.Index)
	if err != nil {
		return refused(err)
	}
	if id.Status == Revoked {
		return refused(refuse(CodeRevoked))
	}
	r := RegistrationOf(env.View, b.ID)
	if !r.Unconfirmed {
		return Result{}
	}
	return Result{Writes: []Write{set(TableRegistration, b.ID[:], Registration{By: r.By})}, Bump: BumpEntities}
}

// AssignLinkBody registers a root link that its issuer, a person, does not sign. The link's
// origin is OriginAssigned and names the event's signer, who is the authority or a deputy.
type AssignLinkBody struct {
	Body []byte `cbor:"1,keyasint"` // Link.Encode
	// Continues names the link that this one extends on the same terms. It is required if the issuer has a key.
	Continues nhi.LinkID `cbor:"2,keyasint,omitzero"`
}

// Encode returns the canonical body.
func (b *AssignLinkBody) Encode() ([]byte, error) { return encode(b) }

func (b *AssignLinkBody) check() error {
	_, err := b.link()
	return err
}

func (b *AssignLinkBody) link() (*Link, error) {
	l, err := DecodeLink(b.Body)
	if err == nil && (l.Origin == nil || l.Origin.Method != OriginAssigned) {
		return nil, bad("origin")
	}
	return l, err
}

func decideAssignLink(env *Env, by By, raw []byte) Result {
	b := new(AssignLinkBody)
	if err := decode(raw, b); err != nil {
		return refused(err)
	}
	l, err := b.link()
	if err != nil {
		return refused(err)
	}
	if err := env.mayAssign(by, l, b.Continues); err != nil {
		return refused(err)
	}
	id, writes, err := StateLink(env, l)
	if err != nil {
		return refused(err)
	}
	writes = append(writes, env.assignedBy(by, l, b.Continues).writes(id[:], ofLink)...)
	return Result{Writes: writes, Detail: canon.MustMarshal(RegisteredLink{Link: id, Index: env.Index})}
}

func (e *Env) mayAssign(by By, l *Link, continues nhi.LinkID) error {
	signer := e.signerRank(by)
	if err := e.mayEmpower(signer, l.Subject, l.actions()); err != nil {
		return err
	}
	if l.Origin.By != by.Identity.ID {
		return refuse(CodeUnauthorized)
	}
	// A tenant admin can name another admin as an owner, because the link grants nothing administrative.
	if signer == RankRegistrar {
		if err := e.mayManage(signer, l.Issuer); err != nil {
			return err
		}
	}
	if !continues.IsZero() {
		return e.mayContinue(continues, l)
	}
	if by.Confirmed && l.Issuer == by.Identity.ID { // the owner's passkey replaces their signature
		return nil
	}
	owner, err := ResolveIdentity(e.View, l.Issuer, e.Index)
	if err == nil && owner.HasKey() {
		return refuse(CodeHasKey)
	}
	return err
}
