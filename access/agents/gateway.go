package agents

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// GatewayFiles is the name under which a store keeps an inference gateway's key and token.
const GatewayFiles = "gateway"

// Gateway describes a registered inference gateway.
type Gateway struct {
	ID      nhi.ID
	Expires time.Time // of its token
}

// RegisterGateway registers a service with the inference role and stores its key and a new token.
// If the store already has a gateway key, that identity gets the new token.
func (m *Manager) RegisterGateway(ctx context.Context, name string) (*Gateway, error) {
	const ttl = 365 * 24 * time.Hour
	unlock, err := m.Store.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	id, err := nhi.NewID(rand.Reader)
	if err != nil {
		return nil, err
	}
	authority, err := m.connect(ctx, m.Authority, nhi.LinkID{})
	if err != nil {
		return nil, err
	}
	path := m.Store.KeyFile(GatewayFiles)
	if err := m.ensureIdentityAt(ctx, authority, path, name, registry.Service, id); err != nil {
		return nil, fmt.Errorf("register identity: %w", err)
	}
	signer, err := readSigner(path)
	if err != nil {
		return nil, err
	}
	r, err := m.identity(ctx, signer.ID)
	if err != nil {
		return nil, err
	}
	if who := r.GetIdentity(); who.GetType() != registry.Service.String() || who.GetStatus() != registry.Active.String() {
		return nil, fmt.Errorf("%s belongs to a %s that is %s, not to an active service; use another directory", path, who.GetType(), who.GetStatus())
	}
	if err := submit(ctx, authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: signer.ID, Roles: []roles.Role{roles.Inference}}); err != nil {
		return nil, fmt.Errorf("grant the inference role: %w", err)
	}
	token, err := registry.NewToken(rand.Reader, m.Tenant)
	if err != nil {
		return nil, err
	}
	g := &Gateway{ID: signer.ID, Expires: time.Unix(0, r.GetRead().GetTimeNs()).Add(ttl).UTC()}
	// The token only authenticates the connection. A token must name an action, so it names one
	// that nodes never sign.
	if err := submit(ctx, authority, registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: sha256.Sum256([]byte(token)), Agent: g.ID, Actions: []string{kind.CallSettle}, Expires: g.Expires.UnixNano(),
	}); err != nil {
		return nil, fmt.Errorf("create token: %w", err)
	}
	return g, m.Store.saveToken(GatewayFiles, token)
}
