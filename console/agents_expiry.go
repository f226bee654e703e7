package console

import (
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/notify/expiry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/owned"
)

// expiringItem is access that ends soon or has just ended.
type expiringItem struct {
	Kind  expiry.Kind
	Stage expiry.Stage
	ID    nhi.ID // zero for a read token
	Name  string
	Ends  int64 // ns
}

// expiringAccess returns the access that ends first among what the person may see, and the number of all.
func (c *Console) expiringAccess(r *request, limit int) (first []expiringItem, total int, err error) {
	roster, _ := c.cfg.Roster(r.Context(), r.Tenant) // without one, the survey reads every identity
	var entries []expiry.Entry
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) (err error) {
		var only map[nhi.ID]bool
		if r.OwnOnly(roles.IdentityRead) {
			only = owned.LoadVisible(state.View, r.Human, r.Now).Agents
		}
		entries, total, err = c.expiring.First(r.Context(), state.View, roster, r.Now, only, limit)
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	var ids []nhi.ID
	for _, e := range entries {
		if id, ok := e.Identity(); ok {
			ids = append(ids, id)
		}
	}
	d, err := c.describe(r, names.Identity, ids)
	if err != nil {
		return nil, 0, err
	}
	for _, e := range entries {
		item := expiringItem{Kind: e.Kind, Stage: e.Stage, Name: e.String()[:12], Ends: e.Ends}
		if id, ok := e.Identity(); ok {
			item.ID, item.Name = id, d.Label(id)
		}
		first = append(first, item)
	}
	return first, total, nil
}
