package registry

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// The kinds of events about tokens, from feature level 2 on.
const (
	KindTokenCreate = "token.create"
	KindTokenRevoke = "token.revoke"
)

// Bounds of tokens.
const (
	MaxTokenLife    = 366 * 24 * 3600 * 1_000_000_000 // ns
	MaxTokenActions = 16

	// TokenPrefix begins the text of every token.
	TokenPrefix     = "creto-api-"
	tokenSecretSize = 32
)

// Token lets a caller without a key act for one agent or service: a node signs
// what the caller sends, within what the token allows. The ledger knows its
// SHA-256 alone.
type Token struct {
	ID       nhi.Digest // SHA-256 of its text
	Agent    nhi.ID     // for whom it speaks
	Link     nhi.LinkID // the one chain that it acts under; zero = a service for itself
	Account  nhi.ID     // the one that it charges; zero = each event says which
	Actions  []string   // kinds of events, as in a scope, ascending
	Created  uint64     // index
	Until    int64      // ns; it counts before this
	EndedBy  uint64     // index of what has ended it earlier than it said itself; 0 = nothing
	Short    bool       // from CreateShortToken
	original int64      // Until, as it was created
}

// Live holds the token against a stamp. Errors are CodeExpired and CodeTokenRevoked.
func (t *Token) Live(at int64) error {
	switch {
	case at < t.Until:
		return nil
	case t.EndedBy != 0 && at < t.original:
		return refuse(CodeTokenRevoked)
	}
	return refuse(CodeExpired)
}

// Allows holds an event that a node has signed for the token's holder against
// the token: whose it is, chain, account, kind, and the stamp.
func (t *Token) Allows(ev *nhi.Event, at int64) error {
	if err := t.Live(at); err != nil {
		return err
	}
	if ev.Agent != t.Agent || ev.Link != t.Link || !t.Covers(ev.Kind) || !t.Account.IsZero() && ev.Account != t.Account {
		return refuse(CodeTokenScope)
	}
	return nil
}

// ActionSubaccounts lets a token that is bound to an account also use the accounts below it. A token
// must name it, so that no wildcard gains it.
const ActionSubaccounts = "subaccount.charge"

// HasSubaccounts reports whether the token names [ActionSubaccounts] and is bound to an account.
func (t *Token) HasSubaccounts() bool {
	return !t.Account.IsZero() && slices.Contains(t.Actions, ActionSubaccounts)
}

// Reaches reports whether the token can be used for an account.
func (t *Token) Reaches(account nhi.ID, tree Tree) bool {
	return t.Account.IsZero() || account == t.Account || t.HasSubaccounts() && tree != nil && tree.IsDescendant(account, t.Account)
}

// Covers reports whether the token is for events of a kind.
func (t *Token) Covers(kind string) bool {
	return slices.ContainsFunc(t.Actions, func(a string) bool { return actionIn(kind, a) })
}

// TokenCreateBody makes a token. Signed by the tenant's authority or a deputy.
type TokenCreateBody struct {
	Token   nhi.Digest `cbor:"1,keyasint"` // SHA-256 of its text
	Agent   nhi.ID     `cbor:"2,keyasint"`
	Link    nhi.LinkID `cbor:"3,keyasint,omitzero"`
	Account nhi.ID     `cbor:"4,keyasint,omitzero"`
	Actions []string   `cbor:"5,keyasint"`
	Expires int64      `cbor:"6,keyasint"` // ns
}

// TokenRevokeBody ends a token at Until, or at once where that has passed. What
// has an end gets no later one. Signed by the tenant's authority, a deputy or whom the
// token speaks for.
type TokenRevokeBody struct {
	Token nhi.Digest `cbor:"1,keyasint"`
	Until int64      `cbor:"2,keyasint,omitzero"` // ns
}

// Encode returns the canonical body.
func (b *TokenCreateBody) Encode() ([]byte, error) { return encode(b) }

// Encode returns the canonical body.
func (b *TokenRevokeBody) Encode() ([]byte, error) { return encode(b) }

func (b *TokenCreateBody) check() error {
	if b.Token == (nhi.Digest{}) || b.Agent.IsZero() || b.Expires <= 0 {
		return bad("token, agent or expiry")
	}
	if len(b.Actions) == 0 || len(b.Actions) > MaxTokenActions {
		return bad("no actions, or too many")
	}
	for i, a := range b.Actions {
		if !isAction(a) || i > 0 && b.Actions[i-1] >= a {
			return bad("actions are not an ascending list of kinds")
		}
	}
	return nil
}

func (b *TokenRevokeBody) check() error {
	if b.Token == (nhi.Digest{}) || b.Until < 0 {
		return bad("token or time")
	}
	return nil
}

type tokenRow struct {
	Agent   nhi.ID     `cbor:"1,keyasint"`
	Link    nhi.LinkID `cbor:"2,keyasint"`
	Account nhi.ID     `cbor:"3,keyasint"`
	Actions []string   `cbor:"4,keyasint"`
	Expires int64      `cbor:"5,keyasint"`
	Index   uint64     `cbor:"6,keyasint"`
}

type tokenEndRow struct {
	Until int64 `cbor:"1,keyasint"`
}

// ResolveToken returns a token as of an index, ended or not. The error is
// CodeUnknownToken.
func ResolveToken(v View, id nhi.Digest, asOf uint64) (*Token, error) {
	b, lasting := v.Get(TableToken, id[:])
	if !lasting {
		var ok bool
		if b, ok = v.Get(TableShortToken, id[:]); !ok {
			return nil, refuse(CodeUnknownToken)
		}
	}
	var r tokenRow
	decodeRow(TableToken, b, &r)
	if r.Index > asOf {
		return nil, refuse(CodeUnknownToken)
	}
	t := &Token{
		ID: id, Agent: r.Agent, Link: r.Link, Account: r.Account, Actions: r.Actions, Created: r.Index, Until: r.Expires, original: r.Expires,
		Short: !lasting,
	}
	latest(v, TableTokenEnd, id[:], asOf, func(index uint64, value []byte) {
		var e tokenEndRow
		decodeRow(TableTokenEnd, value, &e)
		t.Until, t.EndedBy = e.Until, index
	})
	return t, nil
}

// ListTokens returns up to limit tokens with ids above after, ascending, as of an
// index. It omits short-lived tokens.
func ListTokens(v View, after nhi.Digest, limit int, asOf uint64) []*Token {
	var ids []nhi.Digest
	v.Scan(TableToken, nil, after[:], false, func(key, _ []byte) bool {
		if id := nhi.Digest(key); id != after {
			ids = append(ids, id)
		}
		return len(ids) < limit
	})
	out := make([]*Token, 0, len(ids))
	for _, id := range ids {
		if t, err := ResolveToken(v, id, asOf); err == nil {
			out = append(out, t)
		}
	}
	return out
}

// decideTokenCreate makes a token for somebody who could do by himself what it
// allows: an agent under a chain that it holds, or a service.
func decideTokenCreate(env *Env, by By, raw []byte) Result {
	b := new(TokenCreateBody)
	if err := decode(raw, b); err != nil {
		return refused(err)
	}
	if env.Slot == 0 {
		return refused(refuse(CodeWrongLog))
	}
	if err := env.mayCreateToken(by, b); err != nil {
		return refused(err)
	}
	r := env.createToken(b, TableToken, MaxTokenLife, takesPart)
	if r.Code == OK && !b.connects() {
		r.Writes = append(r.Writes, SetTokenProvenance(b.Token, env.madeBy(by))...)
	}
	return r
}

func (e *Env) createToken(b *TokenCreateBody, table byte, maxLife int64, mayHold func(Type) bool) Result {
	if b.Expires <= e.Time {
		return refused(refuse(CodeExpired))
	}
	if b.Expires-e.Time > maxLife {
		return refused(refuse(CodeTooLong))
	}
	if _, err := ResolveToken(e.View, b.Token, e.Index); err == nil {
		return refused(refuse(CodeExists))
	}
	agent, err := ResolveIdentity(e.View, b.Agent, e.Index)
	if err == nil {
		err = agent.live(-1)
	}
	switch {
	case err != nil:
		return refused(err)
	case b.connects() && e.rank(agent).Deputy():
	case !mayHold(agent.Type):
		return refused(refuse(CodeType))
	case b.Link.IsZero() && agent.Type == Agent:
		return refused(refuse(CodeNotHolder))
	case !b.Link.IsZero():
		chain, err := ResolveChain(e.View, b.Link, e.Index)
		if err != nil {
			return refused(err)
		}
		if chain.Holder != b.Agent {
			return refused(refuse(CodeNotHolder))
		}
		// A lasting token would keep working after the provider has disabled the person.
		if table == TableToken && chain.Links[0].Origin.SignIn() {
			return refused(refuse(CodeUnauthorized))
		}
	}
	return Result{Writes: []Write{set(table, b.Token[:], tokenRow{
		Agent: b.Agent, Link: b.Link, Account: b.Account, Actions: b.Actions, Expires: b.Expires, Index: e.Index,
	})}}
}

func decideTokenRevoke(env *Env, by By, raw []byte) Result {
	b := new(TokenRevokeBody)
	if err := decode(raw, b); err != nil {
		return refused(err)
	}
	t, err := ResolveToken(env.View, b.Token, env.Index)
	if err != nil {
		return refused(err)
	}
	self := by.Identity != nil && by.Identity.Status == Active && by.Identity.ID == t.Agent
	if !self {
		if err := env.mayManage(env.signerRank(by), t.Agent); err != nil {
			return refused(err)
		}
	}
	if err := t.Live(env.Time); err != nil {
		return refused(err)
	}
	until := max(b.Until, env.Time)
	if until >= t.Until {
		return refused(refuse(CodeTooLong))
	}
	return Result{Writes: []Write{set(TableTokenEnd, versioned(b.Token[:], env.Index), tokenEndRow{Until: until})}}
}

// NewToken draws the text of a token of a tenant. It names the tenant, so that a
// caller needs to know nothing else.
func NewToken(random io.Reader, tenant nhi.ID) (string, error) {
	raw := make([]byte, len(tenant)+tokenSecretSize)
	copy(raw, tenant[:])
	if _, err := io.ReadFull(random, raw[len(tenant):]); err != nil {
		return "", fmt.Errorf("draw token: %w", err)
	}
	return TokenPrefix + base64.RawURLEncoding.EncodeToString(raw), nil
}

// ParseToken returns the tenant that the text of a token names, and the id it
// has if there is such a token.
func ParseToken(text string) (tenant nhi.ID, id nhi.Digest, ok bool) {
	secret, found := strings.CutPrefix(text, TokenPrefix)
	if !found || len(secret) != base64.RawURLEncoding.EncodedLen(len(tenant)+tokenSecretSize) {
		return tenant, id, false
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(secret)
	if err != nil || len(raw) != len(tenant)+tokenSecretSize {
		return tenant, id, false
	}
	return nhi.ID(raw[:len(tenant)]), sha256.Sum256([]byte(text)), true
}
