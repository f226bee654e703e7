package server

import (
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/sandbox"
)

// isMember says whether a node is registered with a role and not removed.
func (s *Server) isMember(id nhi.ID, role registry.Role) bool {
	ms, err := s.views.members()
	if err != nil {
		return false
	}
	for _, m := range ms {
		if m.ID == id {
			return m.Role == role && m.State != ledger.MemberRemoved
		}
	}
	return false
}

// adminRoles returns the roles of an admin that is registered and active. Before this node has a ledger, the genesis says who is one.
func (s *Server) adminRoles(id nhi.ID) roles.Set {
	got, held, err := s.lookIdentity(nhi.ID{}, id)
	if errors.Is(err, ledger.ErrNoLedger) {
		for _, a := range s.identity.Genesis.Admins {
			if a.ID == id {
				return ledger.BaseRoles(registry.Admin)
			}
		}
	}
	if err != nil || got.Type != registry.Admin || got.Status != registry.Active {
		return 0
	}
	return held
}

// memberRoles returns the roles of the tenant's identity that an SVID names, if it is registered with a type that fits, and active.
func (s *Server) memberRoles(p spiffe.Principal) roles.Set {
	got, held, err := s.lookIdentity(p.Tenant, p.ID)
	if err != nil || got.Status != registry.Active || SVIDRole(got.Type) != p.Role {
		return 0
	}
	return held
}

// tenantExists says whether there is a tenant, as far as this node has applied.
func (s *Server) tenantExists(tenant nhi.ID) bool {
	snap, err := s.ledger.Read()
	if err != nil {
		return false
	}
	defer snap.Close()
	_, err = snap.Tenant(tenant)
	return err == nil
}

// serves says whether a sandbox node has registered in a tenant, as far as this node has applied.
func (s *Server) serves(tenant, id nhi.ID) bool {
	snap, err := s.ledger.Read()
	if err != nil {
		return false
	}
	defer snap.Close()
	t, err := snap.Tenant(tenant)
	if err != nil || t.Slot == ledger.SystemSlot {
		return false
	}
	found := false
	err = ledger.Guard(func() error {
		v, err := snap.View(t)
		if err == nil {
			found = slices.ContainsFunc(sandbox.Nodes(v), func(n sandbox.NodeInfo) bool { return n.ID == id })
		}
		return err
	})
	return err == nil && found
}

// SVIDRole is the role that the SVID of a tenant's identity names; "" for those that get none.
func SVIDRole(t registry.Type) spiffe.Role {
	switch t {
	case registry.Human:
		return spiffe.RoleHuman
	case registry.Agent:
		return spiffe.RoleAgent
	case registry.Service, registry.Authority:
		return spiffe.RoleService
	}
	return ""
}

// lookIdentity resolves an identity of a tenant, or of the system log, and its roles, as of what this node has applied.
func (s *Server) lookIdentity(tenant, id nhi.ID) (got *registry.Identity, held roles.Set, err error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return nil, 0, err
	}
	defer snap.Close()
	t, err := snap.Tenant(tenant)
	if err != nil {
		return nil, 0, err
	}
	err = ledger.Guard(func() error {
		v, err := snap.View(t)
		if err == nil {
			got, err = registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
		}
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	held, err = snap.Roles(t.Slot, got)
	return got, held, err
}
