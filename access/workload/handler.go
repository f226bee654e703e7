package workload

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/creto-systems/creto/access/agents"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// prunedPerExchange is how many rows of expired tokens one exchange deletes.
const prunedPerExchange = 16

// Kinds returns the event kinds of this package.
func Kinds() []ledger.Kind {
	check := func(ev *nhi.Event) error {
		_, err := decodeBody(ev)
		return err
	}
	return []ledger.Kind{
		{Name: KindBind, Since: level.Access, Handler: handler{}, Check: check, InApply: true},
		{Name: KindUnbind, Since: level.Access, Handler: handler{}, Check: check, InApply: true},
		{Name: KindExchange, Since: level.Access, Handler: handler{}, Check: check, Nodes: true},
		{Name: KindStarters, Since: level.JobStarters, Handler: handler{}, Check: check, InApply: true, DiscardRefused: true},
		{Name: access.Job, Since: level.JobStarters, Handler: handler{}, Check: check, Nodes: true, DiscardRefused: true},
		{
			Name: access.SubAgent, Right: ledger.WorkRight(), Since: level.SubAgents, Class: ledger.Ask, Handler: handler{}, Check: check, Tokens: true,
			OtherAction: func(ledger.View, *nhi.Event) string { return agents.ActionSubAgent },
		},
	}
}

func decodeBody(ev *nhi.Event) (body, error) {
	var b body
	switch ev.Kind {
	case KindBind:
		b = new(BindBody)
	case KindUnbind:
		b = new(UnbindBody)
	case KindExchange:
		b = new(ExchangeBody)
	case KindStarters:
		b = new(StartersBody)
	case access.Job:
		b = new(jobBody)
	case access.SubAgent:
		b = new(subAgentBody)
	default:
		return nil, fmt.Errorf("unknown kind %q", ev.Kind)
	}
	return b, decode(ev.Body, b)
}

type handler struct{}

func (handler) Name() string { return "workload" }

func (handler) Tables() []ledger.Table {
	return []ledger.Table{
		tableWorkloads, people.TableAddenda,
		ledger.Table(registry.TableShortToken), ledger.Table(registry.TableTokenEnd), ledger.Table(registry.TableRegistration),
		ledger.Table(registry.TableIdentity), ledger.Table(registry.TableLink), ledger.Table(registry.TableEvidence),
		ledger.Table(registry.TableByParent), ledger.Table(registry.TableBySubject),
	}
}

func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	decoded, err := decodeBody(ev.Event)
	if err != nil {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	if b, ok := decoded.(*BindBody); ok && b.Selector.HasList() && v.Active() < ClaimListsLevel {
		return ledger.Decision{Outcome: verify.OutcomeInvalid} // as older nodes decide, which cannot decode it
	}
	if b, ok := decoded.(*subAgentBody); ok {
		return startSubAgent(v, ev, b, at)
	}
	if ev.Kind == KindExchange || ev.Kind == access.Job {
		if !ev.SignerSystem || ev.Signer.Type != registry.Node || ev.Signer.Role != registry.RoleVoter {
			return ledger.Decision{Outcome: verify.OutcomeUnauthorized}
		}
		if b, ok := decoded.(*jobBody); ok {
			return recordJob(v, ev, b)
		}
		return exchange(v, decoded.(*ExchangeBody), at)
	}
	rank := signerRank(v, ev)
	if rank < registry.RankRegistrar {
		return refusedSigner.decision()
	}
	switch b := decoded.(type) {
	case *BindBody:
		byPerson := v.Active() >= level.Causes && ev.Signer.Type == registry.Human
		binding := &Binding{Body: *b, Index: v.NextIndex(), By: ev.Signer.ID, Rank: rank, ByPerson: byPerson, SignsUp: b.GrantsSignUp(v)}
		if binding.SignsUp && rank < registry.RankTenantAdmin {
			return refusedSignUp.decision()
		}
		if v.Active() >= level.WorkloadEdits && !b.Account.IsZero() && ev.Account == b.Account {
			return requireStarter(v, ev, b.Name, rebind(v, binding, at))
		}
		return requireStarter(v, ev, b.Name, bind(v, binding, at))
	case *StartersBody:
		if rank < registry.RankTenantAdmin { // a registrar could map their own CI user to a colleague
			return ledger.Decision{Outcome: verify.OutcomeUnauthorized}
		}
		return setStarters(v, ev, b)
	}
	return unbind(v, decoded.(*UnbindBody).Name, rank, at)
}

// checkDelegation returns why a new binding cannot have its delegation, or nil.
func (b *Binding) checkDelegation(v ledger.View, now int64) *Refusal {
	chain, refused := validChain(v, b.Body.Link, now)
	switch {
	case refused != nil:
		return refused
	case chain.Holder != b.Body.Agent:
		return refusedHolder
	case b.exceedsSigner(v, chain):
		return refusedPrivileged
	}
	return nil
}

func bind(v ledger.View, b *Binding, at ledger.Stamp) ledger.Decision {
	if refused := b.checkDelegation(v, at.Time); refused != nil {
		return refused.decision()
	}
	if old, exists := Get(v, b.Body.Name); exists {
		// Repeating a binding succeeds, also after a renewal, so that scripts can run again.
		if current, refused := old.Delegation(v, at.Time); refused == nil {
			if old.Body.Link = current.ID(); bytes.Equal(canon.MustMarshal(old.Body), canon.MustMarshal(b.Body)) {
				return ledger.Decision{}
			}
		}
		return refusedNameTaken.decision()
	}
	selector := &b.Body.Selector
	writes := []ledger.Write{set(bindingKey(b.Body.Name), canon.MustMarshal(b))}
	for _, key := range selector.keys() {
		if _, exists := v.Get(tableWorkloads, key); exists {
			return refusedSameSelector.decision()
		}
		writes = append(writes, set(key, []byte(b.Body.Name)))
	}
	setKey, names := claimSetOf(v, selector)
	if names.Bindings++; names.Bindings == 1 && len(claimSets(v, selector.Issuer)) >= MaxClaimSets {
		return refusedClaimSets.decision()
	}
	writes = append(writes, set(setKey, canon.MustMarshal(names)))
	if selector.Subject != "" {
		writes = append(writes, set(b.Body.subjectKey(), []byte{}))
	}
	return ledger.Decision{Writes: writes}
}

// rebind replaces the binding of the same name and agent, and leaves its tokens.
func rebind(v ledger.View, b *Binding, at ledger.Stamp) ledger.Decision {
	old, ok := Get(v, b.Body.Name)
	if !ok || old.Body.Agent != b.Body.Agent {
		return bind(v, b, at)
	}
	if isHandOver(v, old, b) {
		return handOver(v, old, b, at)
	}
	// An admin could also remove the authority's binding and make another, and bind refuses the same in both cases.
	byAdmin := v.Active() >= level.LoginSetup && b.Rank == registry.RankTenantAdmin
	if b.Rank < old.Rank && !byAdmin {
		return refusedRank.decision()
	}
	removed := old.remove(v)
	d := bind(meter.Ahead(v, removed), b, at)
	if d.Outcome.Accepted() {
		d.Writes = append(removed, d.Writes...)
	}
	return d
}

// remove returns the deletions of the binding and its indexes.
func (b *Binding) remove(v ledger.View) []ledger.Write {
	writes := []ledger.Write{remove(bindingKey(b.Body.Name))}
	for _, key := range b.Body.Selector.keys() {
		writes = append(writes, remove(key))
	}
	writes = append(writes, remove(b.Body.subjectKey()))
	setKey, names := claimSetOf(v, &b.Body.Selector)
	if names.Bindings--; names.Bindings == 0 {
		return append(writes, remove(setKey))
	}
	return append(writes, set(setKey, canon.MustMarshal(names)))
}

func unbind(v ledger.View, name string, signer registry.Rank, at ledger.Stamp) ledger.Decision {
	b, ok := Get(v, name)
	if !ok {
		return refusedNoBinding.decision()
	}
	if signer != registry.RankAuthority && rankOf(v, b.Body.Agent) >= registry.RankProtected {
		return refusedPrivileged.decision()
	}
	writes := append(b.remove(v), remove(hashedKey(prefixCount, name)))

	var tokens []nhi.Digest
	prefix := hashedKey(prefixToken, name)
	v.Scan(tableWorkloads, prefix, nil, false, func(key, _ []byte) bool {
		writes, tokens = append(writes, remove(key)), append(tokens, nhi.Digest(key[len(prefix)+8:]))
		return true
	})
	env := ledger.RegistryEnv(v, at.Time)
	for _, id := range tokens {
		writes = append(writes, ledger.RegistryWrites(registry.EndShortToken(env, id)...)...)
	}
	return ledger.Decision{Writes: writes}
}

func exchange(v ledger.View, body *ExchangeBody, at ledger.Stamp) ledger.Decision {
	b, ok := Get(v, body.Name)
	if !ok || b.Index != body.Index {
		return refusedNoBinding.decision()
	}
	chain, refused := b.Delegation(v, at.Time)
	if refused != nil {
		return refused.decision()
	}
	issued := Issued{Link: chain.ID(), Expires: min(at.Time+registry.MaxShortTokenLife, chain.Exp)}
	d := b.issue(v, at, b.Body.token(body.Token, issued.Link, issued.Expires))
	if !d.Outcome.Accepted() {
		return d
	}
	provenance := registry.Provenance{Workload: v.Active() >= level.Escapes}
	if b.ByPerson {
		provenance.Maker, provenance.Made, provenance.Binding = b.By, b.Index, true
	}
	d.Writes = append(d.Writes, ledger.RegistryWrites(registry.SetTokenProvenance(body.Token, provenance)...)...)
	d.Detail = canon.MustMarshal(issued)
	return d
}

// issue decides a token that ends when the binding is removed.
func (b *Binding) issue(v ledger.View, at ledger.Stamp, token *registry.TokenCreateBody) ledger.Decision {
	pruned, count := b.pruneTokens(v, at.Time)
	if count >= MaxLiveTokens {
		return refusedTokens.decision()
	}
	d := signin.IssueToken(v, at, token)
	if d.Outcome.Accepted() {
		d.Writes = append(append(d.Writes, pruned...),
			set(tokenKey(b.Body.Name, token.Expires, token.Token), []byte{}), set(hashedKey(prefixCount, b.Body.Name), canon.MustMarshal(count+1)))
	}
	return d
}

// CanIssue returns why an exchange would be refused now, or nil.
func (b *Binding) CanIssue(v ledger.View, now int64) *Refusal {
	if _, refused := b.Delegation(v, now); refused != nil {
		return refused
	}
	if _, count := b.pruneTokens(v, now); count >= MaxLiveTokens {
		return refusedTokens
	}
	return nil
}

// pruneTokens returns the deletions of some rows of expired tokens, and how many rows remain.
func (b *Binding) pruneTokens(v ledger.View, now int64) (writes []ledger.Write, remaining uint64) {
	prefix := hashedKey(prefixToken, b.Body.Name)
	v.Scan(tableWorkloads, prefix, nil, false, func(key, _ []byte) bool {
		if binary.BigEndian.Uint64(key[len(prefix):]) > uint64(now) {
			return false
		}
		writes = append(writes, remove(key))
		return len(writes) < prunedPerExchange
	})
	count, _ := getRow[uint64](v, hashedKey(prefixCount, b.Body.Name))
	return writes, *count - uint64(len(writes))
}
