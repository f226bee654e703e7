package server

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/tenants"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/keyfile"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
)

// A development cluster has two humans, because nobody may approve their own agent's requests.
const (
	devOwner    = server.DevOwner
	devApprover = "dev-approver"
)

// devRoles are the roles of those humans.
var devRoles = roles.SetOf(roles.Developer, roles.Approver)

// prepareDevTenant gives a new tenant its settings, registers the humans, and adds their keys to the
// ready file. The settings and roles of a kept tenant stay as they are.
func prepareDevTenant(ctx context.Context, d *server.Dev, r *server.ReadyFile) error {
	client, err := dialDev(ctx, r)
	if err != nil {
		return err
	}
	defer client.Close()
	r.KeyDir = filepath.Join(r.DataDir, "keys")
	r.MailboxDir = filepath.Join(r.DataDir, "mailboxes")
	m := agents.Manager{
		Client: client, Tenant: d.Tenant, Store: agents.NewStore(r.KeyDir, d.Tenant),
		Authority: agents.Signer{ID: d.Authority, Key: d.AuthorityKey},
	}
	authority, err := devAuthority(client, d)
	if err == nil && d.NewTenant {
		err = tenants.SetDefaults(ctx, change.SignedBy(authority))
	}
	if err != nil {
		return err
	}
	for _, name := range []string{devOwner, devApprover} {
		if err := m.EnsureHuman(ctx, name); err != nil {
			return fmt.Errorf("register %s: %w", name, err)
		}
		if !d.NewTenant {
			continue
		}
		key, _, err := keyfile.Read(m.Store.KeyFile(name), nil)
		if err != nil {
			return err
		}
		if err := setDevRoles(ctx, authority, key.ID, devRoles); err != nil {
			return err
		}
	}
	r.OwnerKey, r.ApproverKey = m.Store.KeyFile(devOwner), m.Store.KeyFile(devApprover)
	return nil
}

func devAuthority(client *creto.Client, d *server.Dev) (*creto.Agent, error) {
	return creto.NewAgent(creto.AgentConfig{Client: client, Signer: d.AuthorityKey, ID: d.Authority, Tenant: d.Tenant, LedgerID: d.LedgerID})
}

func setDevRoles(ctx context.Context, authority *creto.Agent, id nhi.ID, held roles.Set) error {
	return change.Submit(ctx, change.SignedBy(authority), ledger.KindRoleSet, nhi.ID{}, &ledger.RoleSetBody{ID: id, Roles: held.Roles()})
}

func dialDev(ctx context.Context, r *server.ReadyFile) (*creto.Client, error) {
	return creto.Dial(ctx, creto.Options{Addrs: r.GRPC, CA: r.CA, Cert: r.AdminCert, Key: r.AdminKey, Token: r.ReadToken})
}
