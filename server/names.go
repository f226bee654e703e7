package server

import (
	"context"
	"math"

	"github.com/creto-systems/creto/access/authn/credentialapi"
	"github.com/creto-systems/creto/access/identityapi"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/names/nameapi"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/server/internal/owndata"
)

func newNameService(s *Server) *nameapi.Service {
	return nameapi.New(nameapi.Config{
		Log: s.ledger, Sync: s.barrier, OpenAddendum: s.openAddendum, Access: nameAccess, Logger: s.log,
		Describe: func(snap *ledger.Snapshot, v ledger.View, p *names.Profile) error {
			return describeProfile(&approvalapi.Config{OpenAddendum: s.openAddendum}, snap, v, p)
		},
		Info: func(snap *ledger.Snapshot, t ledger.Tenant) (*cretov1.ReadInfo, error) {
			return s.readInfo(snap, t, cretov1.Consistency_CONSISTENCY_LINEARIZABLE)
		},
	})
}

func newCredentialService(s *Server) *credentialapi.Service {
	return credentialapi.New(credentialapi.Config{Read: snapshots{s}.Snapshot, Now: s.now, Message: identityapi.TokenMessage})
}

// nameAccess returns the names that the caller may see. Cluster roles and inference gateways have
// identity.read to check keys and tokens, which needs no names.
func nameAccess(ctx context.Context) nameapi.Access {
	if allows(ctx, roles.EventAddenda) {
		return nameapi.Access{Agents: true, People: true, Customers: true}
	}
	if viewerOf(ctx) != nil {
		return nameapi.Access{Agents: true, People: true} // the viewer limits the request or the response
	}
	c, ok := ctx.Value(callKey{}).(*call)
	if !ok {
		return nameapi.Access{}
	}
	held := c.held.token
	if !c.caller.local && !c.caller.principal.System {
		held |= c.held.own
	}
	if held.Has(roles.Proposer) { // a configuration names people and customers
		return nameapi.Access{Agents: true, People: true, Customers: true}
	}
	held &^= roles.SetOf(roles.Inference)
	chargesBack := held.Has(roles.Billing) || held.Has(roles.Finance)
	return nameapi.Access{
		Agents:    c.engine.Allows(held, roles.IdentityRead, c.on),
		People:    held&roles.SetOf(roles.Registrar, roles.Approver, roles.Security) != 0, // they suspend or stop them by name
		Personal:  chargesBack,                                                            // finance charges their spending back
		Customers: chargesBack || c.engine.Allows(held, roles.InvoiceRead, c.on),          // it lists their invoices

		PeopleByID: chargesBack, // statements name them
	}
}

// describeProfile implements nameapi.Config.Describe. The index must follow every kind of event that
// changes what it reads.
func describeProfile(cfg *approvalapi.Config, snap *ledger.Snapshot, v ledger.View, p *names.Profile) error {
	rv := ledger.RegistryView(v)
	who, err := registry.ResolveIdentity(rv, p.ID, v.NextIndex())
	if err != nil {
		return err
	}
	p.Identity = identityapi.IdentityMessage(v, who)
	if who.Type == registry.Human {
		p.Roles = signin.RolesOf(v, who)
		return approvalapi.DescribePerson(cfg, snap, v, p)
	}
	p.CanExpire = !p.SignIn
	for i, id := range registry.NewestLinksTo(rv, p.ID, math.MaxInt) {
		chain, err := registry.Walk(rv, id, v.NextIndex())
		if err != nil {
			return err
		}
		link := chain[len(chain)-1].Link
		if i == 0 {
			p.Owner, p.Scopes = chain[0].Link.Issuer, link.Scopes
		}
		if p.CanExpire = p.CanExpire || !link.Origin.SignIn(); p.CanExpire {
			break
		}
	}
	return nil
}

// newIdentityService wires IdentityService to the node.
func newIdentityService(s *Server) *identityapi.Service {
	return &identityapi.Service{
		Reads: snapshots{s}, Now: s.now, Roster: s.names.Roster, AddLimits: s.limitViews, AddPolicy: domains.AddPolicy,
		Viewer: func(ctx context.Context) (identityapi.Lister, bool) {
			if member, ok := viewerOf(ctx).(*owndata.Member); ok {
				return member, true
			}
			return nil, viewerOf(ctx) != nil
		},
	}
}
