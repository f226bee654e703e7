package oversight

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Policy is a tenant's policy as published. A tenant that has published nothing has the default policy with epoch and index
// 0, no publisher and no chains.
type Policy struct {
	Epoch     uint64 // policy epoch that it began
	Index     uint64 // of the leaf that published it
	Time      int64  // of that leaf, ns
	Publisher nhi.ID
	Bundle    authz.Bundle
	Chains    []kind.Chain // ascending by name
	Digest    nhi.Digest   // of Bundle
}

// PolicyVersion identifies the policy in force without reading its texts: equal digests are equal policies. It is what a
// cache of compiled policies is keyed by.
func PolicyVersion(v ledger.View) (digest nhi.Digest, index uint64) {
	p, index := currentPolicy(v)
	return p.Digest, index
}

// CurrentPolicy returns the policy in force in a view.
func CurrentPolicy(v ledger.View) *Policy {
	row, index := currentPolicy(v)
	if row.Epoch == 0 {
		return &Policy{Digest: row.Digest, Bundle: authz.DefaultBundle()}
	}
	p := row.policy(index)
	p.loadText(v, true)
	return p
}

// policy returns a published policy without its texts and totals.
func (p *policyRow) policy(index uint64) *Policy {
	return &Policy{
		Epoch: p.Epoch, Index: index, Time: p.Time, Publisher: p.By, Digest: p.Digest,
		Bundle: authz.Bundle{Chains: p.Chains}, Chains: p.chains(index),
	}
}

// loadText adds the texts of a published policy, and the totals if it is the current one.
func (p *Policy) loadText(v ledger.View, current bool) {
	key := requestKey(p.Index)
	value, ok := v.Get(TableText, key)
	if !ok {
		panic(&rows.CorruptError{Table: TableText, Key: key, Err: errMissing})
	}
	text := rows.Decode[textRow](TableText, key, value)
	p.Bundle.Hard, p.Bundle.Soft = []byte(text.Hard), []byte(text.Soft)
	if current {
		totals, _ := v.Get(TableTotal, declaredTotalsKey())
		p.Bundle.Totals = slices.Clone(totals)
	}
}

// SoftPolicy returns the soft policy text that the event at an index published.
func SoftPolicy(v ledger.View, index uint64) string {
	value, ok := v.Get(TableText, requestKey(index))
	if !ok {
		return ""
	}
	return rows.Decode[textRow](TableText, requestKey(index), value).Soft
}

// currentPolicy returns the policy in force without its texts. The default one has no index.
func currentPolicy(v ledger.View) (row *policyRow, index uint64) { return policyAt(v, nil) }

// policyAt returns the last policy up to a key of TablePolicy. A nil key stands for the newest.
func policyAt(v ledger.View, last []byte) (row *policyRow, index uint64) {
	v.Scan(TablePolicy, nil, last, true, func(key, value []byte) bool {
		row, index = rows.Decode[policyRow](TablePolicy, key, value), keyIndex(key)
		return false
	})
	if row == nil {
		b := authz.DefaultBundle()
		row = &policyRow{Digest: b.Digest(), SoftDigest: sha256.Sum256(b.Soft)}
	}
	return row, index
}

func (p *policyRow) chains(index uint64) []kind.Chain {
	chains, err := kind.DecodeChains(p.Chains)
	if err != nil {
		panic(&rows.CorruptError{Table: TablePolicy, Key: requestKey(index), Err: err})
	}
	return chains
}

// checkPublish compiles the policy at the edge, where all that is wrong with it can be said at once. Apply never evaluates
// Cedar: a text that got past this check would deny everything, and the authority could replace it.
func checkPublish(ev *nhi.Event) error {
	b, err := kind.DecodePublishBody(ev.Body)
	if err != nil {
		return err
	}
	return CheckPolicy(b)
}

// CheckPolicy compiles a policy, checks its running totals, looks for the chains that it names, and refuses soft policies that could hold back events which
// no approval can be used for: whoever asked and was approved would be refused again. The error is an authz.PolicyErrors
// with all that is wrong with the texts, or a *kind.InvalidError.
func CheckPolicy(b *kind.PublishBody) error {
	e, err := authz.Compile(bundleOf(b))
	if err != nil {
		return err
	}
	if err := e.CheckSoftActions(kind.Ungranted()); err != nil {
		return err
	}
	chains, err := kind.DecodeChains(b.Chains)
	if err != nil {
		return err
	}
	for _, name := range e.Chains() {
		if name != kind.OwnerChain && len(chainsNamed(chains, []string{name})) == 0 {
			return &kind.InvalidError{Field: "soft", Reason: fmt.Sprintf("names the chain %q, which chains does not define: nobody could approve", name)}
		}
	}
	return checkTotals(e, b)
}

func bundleOf(b *kind.PublishBody) authz.Bundle {
	return authz.Bundle{Hard: []byte(b.Hard), Soft: []byte(b.Soft), Chains: b.Chains, Totals: b.Totals}
}

func (o *Oversight) decidePublish(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodePublishBody(ev.Body)
	if err == nil {
		_, err = kind.DecodeTotals(b.Totals)
		err = cmp.Or(err, level2Error(v, ev.Event))
	}
	if err := cmp.Or(level3PublishError(v, ev.Body), err); err != nil {
		return refuseInvalid(err)
	}
	if ev.Signer == nil || ev.Signer.Type != registry.Authority && ev.Signer.Type != registry.Human {
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "the tenant's authority or a human publishes policies"})
	}
	if refused := checkReplaced(v, ev); refused != nil {
		return *refused
	}
	chains, err := kind.DecodeChains(b.Chains)
	if err != nil {
		return refuseInvalid(err)
	}
	for i := range chains {
		for _, id := range kind.Union(chains[i].BreakGlass, chains[i].Asked(len(chains[i].Steps)-1)) {
			if who, ok := human(v, id); !ok || who.Status == registry.Revoked {
				return refuse(verify.OutcomeNotFound, kind.Refusal{
					Reason: kind.ReasonUnknownHuman,
					Hint:   fmt.Sprintf("chain %q asks %s, who is not registered as a human or is revoked", chains[i].Name, id),
				})
			}
		}
	}
	bundle := bundleOf(b)
	row := policyRow{
		Epoch: v.Epochs().Policy + 1, Time: at.Time, By: ev.Agent, Digest: bundle.Digest(), SoftDigest: sha256.Sum256(bundle.Soft),
		Chains: b.Chains,
	}
	key := requestKey(v.NextIndex())
	return o.followChains(v, chains, ledger.Decision{
		Detail: canon.MustMarshal(kind.Published{Epoch: row.Epoch, Digest: row.Digest}),
		Writes: append([]ledger.Write{
			{Table: TablePolicy, Key: key, Value: canon.MustMarshal(row)},
			{Table: TableText, Key: key, Value: canon.MustMarshal(textRow{Hard: b.Hard, Soft: b.Soft})},
		}, declareTotals(v, b.Totals)...),
		Bump: ledger.BumpPolicy,
	})
}

// human returns an identity of the tenant if it is a human's.
func human(v ledger.View, id nhi.ID) (*registry.Identity, bool) {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
	return who, err == nil && who.Type == registry.Human
}

// active reports whether an id is that of a human who may act now.
func active(v ledger.View, id nhi.ID) bool {
	who, ok := human(v, id)
	return ok && who.Status == registry.Active
}
