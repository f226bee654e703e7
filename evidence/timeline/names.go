package timeline

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func identity(id nhi.ID) Part { return Part{Text: id.String(), Link: LinkIdentity, ID: id} }

func account(id nhi.ID) Part { return Part{Text: id.String(), Link: LinkAccount, ID: id} }

// Identity names an identity. It reports false if the identity certainly does not exist.
func (r *Reader) Identity(ctx context.Context, id nhi.ID) (Part, bool, error) {
	p := identity(id)
	unknown, err := r.nameParts(ctx, names.Identity, []*Part{&p})
	return p, !unknown[id], err
}

// name replaces the IDs in rows with names, with one call for identities and one for accounts.
func (r *Reader) name(ctx context.Context, rows []Row) error {
	parts := make(map[Link][]*Part)
	for i := range rows {
		row := &rows[i]
		parts[row.Actor.Link] = append(parts[row.Actor.Link], &row.Actor)
		for _, s := range append([]Sentence{row.Text}, row.Notes...) {
			for j := range s {
				parts[s[j].Link] = append(parts[s[j].Link], &s[j])
			}
		}
	}
	unknown, err := r.nameParts(ctx, names.Identity, parts[LinkIdentity])
	if err != nil {
		return err
	}
	for i := range rows {
		// Nodes and cluster admins are registered in the system log.
		if actor := &rows[i].Actor; unknown[actor.ID] && rows[i].Status != Refused {
			*actor = Part{Text: "The cluster", ID: actor.ID}
		}
	}
	_, err = r.nameParts(ctx, names.Account, parts[LinkAccount])
	return err
}

// nameParts returns the IDs that do not exist.
func (r *Reader) nameParts(ctx context.Context, kind names.Kind, parts []*Part) (unknown map[nhi.ID]bool, err error) {
	if len(parts) == 0 {
		return nil, nil
	}
	unknown = make(map[nhi.ID]bool)
	for _, p := range parts {
		unknown[p.ID] = true
	}
	d, err := names.Describe(ctx, r.Conn, r.Tenant, kind, slices.Collect(maps.Keys(unknown)))
	if err != nil {
		r.NamesHidden = r.NamesHidden || status.Code(err) == codes.PermissionDenied
		return nil, unlessWithheld(err)
	}
	for _, p := range parts {
		e, ok := d.Get(p.ID)
		unknown[p.ID] = !ok
		switch {
		case e.Name != "":
			p.Text = e.Name
		case kind == names.Account && p.ID == r.Tenant:
			p.Text = "the root account"
		case kind == names.Identity && e.Type == "authority":
			p.Text = "Tenant authority"
		case ok && d.Partial:
			r.NamesHidden = true
		}
		switch {
		case kind == names.Account:
		case e.Type == registry.Human.String():
			p.Link = LinkPerson
		case e.Type == registry.Agent.String():
			p.Link = LinkAgent
		}
	}
	return unknown, nil
}
