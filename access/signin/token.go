package signin

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	// TokenLifetime is how long a personal agent's token lasts.
	TokenLifetime = time.Duration(registry.MaxShortTokenLife)

	// tokenRetention is how long an expired token stays, so that a gateway can still settle its calls.
	tokenRetention = 7 * 24 * time.Hour

	// linkLifetime bounds the number of delegations, which are never deleted. Nobody has the agent's
	// key, so a delegation is of use only with a token.
	linkLifetime = 30 * 24 * time.Hour

	// linkMargin lets the calls of a delegation's last token end before the delegation does.
	linkMargin = 24 * time.Hour

	timerToken = "signin.token" // Ref is the token's digest
)

// IssueToken decides a short-lived token and schedules its deletion. The calling handler decides who
// may have it, and declares registry.TableShortToken.
func IssueToken(v ledger.View, at ledger.Stamp, b *registry.TokenCreateBody) ledger.Decision {
	return scheduleDeletion(registry.CreateShortToken(ledger.RegistryEnv(v, at.Time), b), b)
}

// scheduleDeletion returns the decision about a new token, with the timer that deletes it.
func scheduleDeletion(created registry.Result, b *registry.TokenCreateBody) ledger.Decision {
	d := ledger.RegistryDecision(created)
	if d.Outcome == verify.OutcomeAccepted {
		d.Timers = []ledger.Timer{{Due: b.Expires + int64(tokenRetention), Name: timerToken, Ref: slices.Clone(b.Token[:])}}
	}
	return d
}

func (h handler) issuePersonalToken(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.TokenBody) ledger.Decision {
	p, rule, refused := ruleOf(v, b.Human)
	if refused != nil {
		return *refused
	}
	before := canon.MustMarshal(p)
	agent, err := registry.ResolveIdentity(ledger.RegistryView(v), b.Agent, v.NextIndex())
	switch {
	case err != nil || b.Agent != p.Agent || agent.Status == registry.Revoked:
		return refuse(verify.OutcomeRevoked, "the personal agent of this sign-in is revoked; run `creto login` again")
	case agent.Status != registry.Active:
		return refuse(verify.OutcomeUnauthorized, "your personal agent is suspended; ask an administrator")
	case b.Server != "" && LoginEnded(v, b.Login):
		return refuse(verify.OutcomeRevoked, "this sign-in was ended; sign in again")
	}
	d := ledger.Decision{Writes: people.ClearRefusal(v, b.Human)}
	if refused := h.followRule(v, ev, at, p, rule, &d); refused != nil {
		return refused.Decision()
	}

	link, method := &p.BrowserLink, registry.OriginBrowser
	if b.Device {
		link, method = &p.DeviceLink, registry.OriginDevice
	}
	_, revoked := registry.LinkTombstone(ledger.RegistryView(v), *link, v.NextIndex())
	if revoked && b.Refresh {
		return refuse(verify.OutcomeRevoked, "the delegation of this sign-in is revoked; run `creto login` again")
	}
	want := newLink(v, at, agent, p.Account, rule, b.Human, registry.Origin{Method: method, Provider: b.Provider, By: ev.Agent})
	if revoked || !canReuse(v, at, *link, want) {
		id, stated, err := registry.StateLink(ledger.RegistryEnv(v, at.Time), want)
		if err != nil {
			return ledger.RegistryRefusal(err)
		}
		*link, d.Writes = id, append(d.Writes, ledger.RegistryWrites(stated...)...)
	}

	issued := kind.Issued{Account: p.Account, Link: *link, Expires: at.Time + int64(TokenLifetime)}
	token := IssueToken(meter.Ahead(v, d.Writes), at, &registry.TokenCreateBody{
		Token: b.Token, Agent: p.Agent, Link: *link, Account: p.Account, Actions: rule.TokenActions(), Expires: issued.Expires,
	})
	if token.Outcome != verify.OutcomeAccepted {
		return token
	}
	d.Writes, d.Timers, d.Detail = append(d.Writes, token.Writes...), token.Timers, canon.MustMarshal(issued)
	d.Writes = append(d.Writes, recordLoginToken(v, at, b.Human, loginToken{b.Login, b.Token, issued.Expires})...)
	if b.Server != "" {
		recordClient(v, at, b, &d)
	}
	if !bytes.Equal(before, canon.MustMarshal(p)) {
		d.Writes = append(d.Writes, setRow(personKey(b.Human), p))
	}
	return d
}

// newLink returns the delegation from a human to their personal agent that a rule allows.
func newLink(v ledger.View, at ledger.Stamp, agent *registry.Identity, account nhi.ID, rule *kind.Rule, human nhi.ID, origin registry.Origin) *registry.Link {
	now := at.Time / int64(time.Millisecond)
	l := &registry.Link{
		V: 1, Ledger: v.LedgerID(), Tenant: v.Tenant().ID, Issuer: human, Subject: agent.ID, SubjectKey: agent.Key,
		NotBefore: now, Expires: now + linkLifetime.Milliseconds(), Origin: &origin,
		Scopes: []registry.Scope{{Actions: rule.Actions, Resource: registry.AccountResource(account)}},
	}
	binary.BigEndian.PutUint64(l.Nonce[:], v.NextIndex())
	return l
}

// canReuse reports whether a registered delegation says the same as want, and outlasts a new token.
func canReuse(v ledger.View, at ledger.Stamp, id nhi.LinkID, want *registry.Link) bool {
	chain, err := registry.ResolveChain(ledger.RegistryView(v), id, v.NextIndex())
	if err != nil || chain.Live(at.Time+int64(linkMargin)) != nil {
		return false
	}
	have := chain.Links[0]
	return have.Origin.Provider == want.Origin.Provider && slices.CompareFunc(have.Scopes, want.Scopes, registry.Scope.Compare) == 0
}
