package server

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/creto-systems/creto/access/agents"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
)

// A development cluster has two humans, because nobody may approve their own agent's requests.
const (
	devOwner    = server.DevOwner
	devApprover = "dev-approver"
)

// addDevHumans registers the humans of a development cluster and adds their keys to the ready file.
func addDevHumans(ctx context.Context, d *server.Dev, r *server.ReadyFile) error {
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
	for _, name := range []string{devOwner, devApprover} {
		if err := m.EnsureHuman(ctx, name); err != nil {
			return fmt.Errorf("register %s: %w", name, err)
		}
	}
	r.OwnerKey, r.ApproverKey = m.Store.KeyFile(devOwner), m.Store.KeyFile(devApprover)
	return nil
}

func dialDev(ctx context.Context, r *server.ReadyFile) (*creto.Client, error) {
	return creto.Dial(ctx, creto.Options{Addrs: r.GRPC, CA: r.CA, Cert: r.AdminCert, Key: r.AdminKey, Token: r.ReadToken})
}
