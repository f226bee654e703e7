package console

import (
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// maxOwnerLinks is how many of an agent's newest delegations can make somebody its owner.
const maxOwnerLinks = 256

// ownerPages hands over workloads.
type ownerPages struct{ *Console }

// ownership is who owns a workload, for a tenant admin who can change that.
type ownership struct {
	Earlier []string // the other people who still have a valid delegation to it

	bindings     []*workload.Binding
	earlierLinks []nhi.LinkID
}

// readOwnership returns nil for an agent that is no workload.
func readOwnership(state *approvalapi.State, v *agentView, now int64) *ownership {
	o := &ownership{bindings: workload.BindingsOf(state.View, v.ID)}
	if len(o.bindings) == 0 || v.CheckRenewable() != nil {
		return nil
	}
	identities := ledger.RegistryView(state.View)
	inUse := []nhi.ID{v.Owner.ID}
	for _, b := range o.bindings { // an interrupted hand-over leaves a binding with the earlier owner
		if bound, err := registry.Walk(identities, b.Body.Link, state.NextIndex()); err == nil {
			inUse = append(inUse, bound[0].Link.Issuer)
		}
	}
	for _, id := range registry.NewestLinksTo(identities, v.ID, maxOwnerLinks) {
		chain, err := registry.ResolveChain(identities, id, state.NextIndex())
		if err != nil || len(chain.Links) > 1 || chain.Live(now) != nil || slices.Contains(inUse, chain.Root) {
			continue
		}
		o.earlierLinks = append(o.earlierLinks, id)
		if name := identityName(state, chain.Root); !slices.Contains(o.Earlier, name) {
			o.Earlier = append(o.Earlier, name)
		}
	}
	return o
}

// checkOwnership returns the ownership of a workload that the person can hand over.
func (c ownerPages) checkOwnership(r *request, v *agentView) (o *ownership, err error) {
	if !v.CanManage {
		return nil, errAgentsNotDelegated
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		if o = readOwnership(state, v, r.Now); o == nil {
			return failure(http.StatusBadRequest, "Only a workload that is not revoked can be handed over.")
		}
		for _, b := range o.bindings {
			if err := b.CheckHandOver(state.View); err != nil {
				return asInputError(err)
			}
		}
		return nil
	})
	return o, err
}

func (c ownerPages) handOverAgent(r *request, v *agentView) error {
	p, err := c.confirm(r, func(p *proposal) error {
		o, err := c.checkOwnership(r, v)
		if err != nil {
			return err
		}
		name := strings.TrimSpace(r.PostForm.Get("owner"))
		owner, err := c.resolveAgentField(r, names.Identity, "person", name)
		if err != nil {
			return err
		}
		issued, err := c.agentManager(r).HandOverWorkload(r.Context(), p, v.Info, owner)
		if err != nil {
			return asInputError(err)
		}
		p.Result["notice"] = "The workload was handed over. Its new jobs run for " + name + "."
		return workload.HandOver(r.Context(), p, o.bindings, issued)
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/agents/"+v.ID.String()), p.Result["notice"])
}

// removeEarlierOwners revokes the delegations that a hand-over has left.
func (c ownerPages) removeEarlierOwners(r *request, v *agentView) error {
	_, err := c.confirm(r, func(p *proposal) error {
		o, err := c.checkOwnership(r, v)
		if err != nil {
			return err
		}
		for _, link := range o.earlierLinks {
			if err := change.Submit(r.Context(), p, registry.KindRevokeLink, nhi.ID{}, &registry.RevokeLinkBody{Link: link}); err != nil {
				return asInputError(err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/agents/"+v.ID.String()), "The earlier owner no longer has a delegation to this workload.")
}
