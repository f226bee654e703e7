package workload

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"math"
	"slices"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// isHandOver reports whether a tenant admin's binding differs from the old one only in its delegation.
func isHandOver(v ledger.View, old, next *Binding) bool {
	body := next.Body
	body.Link = old.Body.Link
	return v.Active() >= level.HandOvers && next.Rank == registry.RankTenantAdmin &&
		bytes.Equal(canon.MustMarshal(body), canon.MustMarshal(old.Body))
}

// handOver changes only the delegation. The binding keeps its author, who chose the jobs that it admits.
func handOver(v ledger.View, old, next *Binding, at ledger.Stamp) ledger.Decision {
	if refused := next.checkDelegation(v, at.Time); refused != nil {
		return refused.decision()
	}
	old.Body.Link = next.Body.Link
	return ledger.Decision{Writes: []ledger.Write{set(bindingKey(old.Body.Name), canon.MustMarshal(old))}}
}

// BindingsOf returns an agent's bindings. Its work is not bounded, so Apply must not call it.
func BindingsOf(v ledger.View, agent nhi.ID) []*Binding {
	return slices.DeleteFunc(List(v, "", math.MaxInt), func(b *Binding) bool { return b.Body.Agent != agent })
}

// CheckHandOver returns why the ledger would refuse an admin's hand-over of a binding. A binding issues
// no tokens once its agent has a newer delegation from another owner, so check before that is created.
func (b *Binding) CheckHandOver(v ledger.View) error {
	if rankOf(v, b.Body.Agent) >= registry.RankProtected || slices.ContainsFunc(b.Body.Actions, registry.Administrative) {
		return errors.New("the workload has an administrator's rights, so only the tenant's authority can give it another owner")
	}
	return nil
}

// HandOver submits the events that move an agent's bindings to the delegation of the issued token,
// which they revoke.
func HandOver(ctx context.Context, to change.Submitter, bindings []*Binding, issued *agents.Issued) error {
	for _, b := range bindings {
		body := b.Body
		body.Link = issued.LinkID
		if err := change.Submit(ctx, to, KindBind, body.Account, &body); err != nil {
			return err
		}
	}
	return change.Submit(ctx, to, registry.KindTokenRevoke, nhi.ID{}, &registry.TokenRevokeBody{Token: sha256.Sum256([]byte(issued.Token))})
}
