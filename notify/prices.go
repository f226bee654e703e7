package notify

import (
	"cmp"
	"slices"

	"github.com/creto-systems/creto/billing/proposals"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
)

// describePrices writes the mail to those who can approve a proposal. There are none once it is
// approved or withdrawn.
func (n *notice) describePrices(state *approvalapi.State, e *endpoint, url string) error {
	e.Settings.To = nil // the channel's fixed recipients cannot approve
	var about proposedPrices
	if err := canon.Unmarshal(n.Message.Data, &about); err != nil {
		return err
	}
	waiting := proposals.Waiting(state.View)
	i := slices.IndexFunc(waiting, func(p proposals.Proposal) bool { return p.Book == about.Book && p.Mark == about.Mark })
	if i < 0 {
		return nil
	}
	p := waiting[i]
	approvers := state.PeopleWith(roles.TenantAdmin, roles.Billing)
	n.people = reachable(state, slices.DeleteFunc(approvers, func(id nhi.ID) bool { return !p.MayApprove(state.View, id) }))

	proposer := display.Line(cmp.Or(state.Personal(p.ProposedBy).Name, p.ProposedBy.String()))
	if p.ProposedBy == state.Tenant().AuthorityID {
		proposer = "An operator"
	}
	n.title = "Prices need your approval"
	n.subject = p.Action() + " " + display.Line(p.Book)
	n.summary = proposer + " proposes a change to the price book " + display.Line(p.Book) + ". It applies once it is approved."
	n.details = []string{"Review it on the console's Prices page:"}
	n.link = url
	return nil
}
