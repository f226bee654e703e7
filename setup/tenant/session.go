package tenant

import (
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const sessionTokenLife = time.Hour

// session is the connection to the tenant. It reads with a token, and signs as the authority. Without the
// recovery file, it reads with the operator's login, and only drafts events.
type session struct {
	*Config
	id        nhi.ID
	conn      *creto.Client // with a read token, because cluster admins cannot read a tenant's people
	token     nhi.Digest
	authority *creto.Agent
	gate      keyGate // gets the authority's events
	instance  [8]byte // in the sequence numbers of the authority's events
	info      *cretov1.GetTenantResponse
}

// newSession returns a session that is not connected yet.
func newSession(cfg *Config) *session { return &session{Config: cfg, id: cfg.Recovery.Tenant} }

func (t *session) getTenant(ctx context.Context, conn *creto.Client) (*cretov1.GetTenantResponse, error) {
	return cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: t.id[:]})
}

// identity returns nil if the ID is not registered.
func (t *session) identity(ctx context.Context, conn *creto.Client, id nhi.ID) (*cretov1.Identity, error) {
	r, err := cretov1.NewIdentityServiceClient(conn).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: t.id[:], Id: id[:]})
	if creto.NotFound(err) {
		return nil, nil
	}
	return r.GetIdentity(), err
}

func (t *session) matchIdentities(ctx context.Context, name string) ([]names.Entry, error) {
	if id, notID := nhi.ParseID(name); notID == nil {
		directory, err := names.Describe(ctx, t.conn, t.id, names.Identity, []nhi.ID{id})
		if err != nil {
			return nil, err
		}
		if e, ok := directory.Get(id); ok {
			return []names.Entry{e}, nil
		}
		return nil, nil
	}
	directory, err := names.Lookup(ctx, t.conn, t.id, names.Identity, name)
	if err != nil {
		return nil, err
	}
	return directory.Matches(name), nil
}

func (t *session) policyCluster() policy.Cluster { return policy.Cluster{Conn: t.conn, Tenant: t.id} }

// submit signs an event as the tenant's authority, or adds it to the draft of a change request.
func (t *session) submit(ctx context.Context, kind string, body interface{ Encode() ([]byte, error) }) error {
	return change.Submit(ctx, change.SignedBy(t.authority), kind, nhi.ID{}, body)
}

// submitStep returns the step of an item that submits an event.
func (t *session) submitStep(e change.Event) func(context.Context) error {
	return func(ctx context.Context) error { return change.SignedBy(t.authority).Submit(ctx, e) }
}

// foundingToken is the digest of the read token that a new tenant must have. No known token has it.
func (t *session) foundingToken() nhi.Digest { return nhi.Digest(slices.Concat(t.id[:], t.id[:])) }

func (t *session) registration(ledgerID nhi.Digest, file keyfile.Key, typ registry.Type) (*registry.RegisterBody, error) {
	key, err := file.Private()
	if err != nil {
		return nil, err
	}
	return registry.NewRegistration(key, ledgerID, t.id, file.ID, typ)
}

func (t *session) register(ctx context.Context, file keyfile.Key, typ registry.Type, name string) error {
	body, err := t.registration(t.authority.LedgerID(), file, typ)
	if err != nil {
		return err
	}
	raw, err := body.Encode()
	if err == nil {
		_, err = t.authority.Do(ctx, registry.KindRegister, raw, (&names.Personal{Name: name}).Addendum()...)
	}
	return err
}

func (t *session) create(ctx context.Context, client *creto.Client) error {
	key, err := t.Recovery.Admins[0].Private()
	if err != nil {
		return err
	}
	admin, err := creto.Connect(ctx, creto.AgentConfig{Client: client, ID: t.Recovery.Admins[0].ID, Signer: key})
	if err != nil {
		return err
	}
	r, err := t.registration(admin.LedgerID(), t.Recovery.Authority, registry.Authority)
	if err != nil {
		return err
	}
	return change.Submit(ctx, change.SignedBy(admin), ledger.KindTenantCreate, nhi.ID{}, &ledger.TenantCreateBody{
		Tenant: t.id, Authority: r.ID, Suite: r.Suite, Public: r.Public, Possession: r.Possession, Zone: "UTC", Strict: true, ReadToken: t.foundingToken(),
	})
}

// connect registers the authority if necessary, and dials with a token that exists only in memory.
func (t *session) connect(ctx context.Context, admin *creto.Client) (err error) {
	if !t.Recovery.HasKeys() {
		return t.connectWithLogin(ctx, admin)
	}
	file := t.Recovery.Authority
	key, err := file.Private()
	if err != nil {
		return err
	}
	if t.info, err = t.getTenant(ctx, admin); err != nil {
		return err
	}
	t.gate.send = admin.Submit
	t.authority, err = creto.NewAgent(creto.AgentConfig{
		Client: admin, Tenant: t.id, ID: file.ID, Signer: key, LedgerID: nhi.Digest(t.info.GetLedgerId()),
		Observe: t.noteInstance, Submit: t.gate.submit, Unnumbered: t.gate.isDrafting,
	})
	if err != nil {
		return err
	}
	registered, err := t.identity(ctx, admin, file.ID)
	if err == nil && registered == nil {
		err = t.register(ctx, file, registry.Authority, "setup")
	}
	if err != nil {
		return err
	}
	token, digest := tokentext.NewRead()
	t.token = digest
	if err := t.submit(ctx, ledger.KindReadTokenAdd, &ledger.ReadTokenBody{
		Token: t.token, Expires: t.now().Add(sessionTokenLife).UnixNano(), Roles: []roles.Role{roles.Auditor},
	}); err != nil {
		return err
	}
	t.conn, err = t.dial(ctx, token)
	return err
}

func (t *session) dial(ctx context.Context, token string) (*creto.Client, error) {
	return creto.Dial(ctx, creto.Options{Addrs: t.Cluster.Addrs, CA: t.Cluster.CA, CAPEM: t.Cluster.CAPEM, Now: t.Cluster.Now, Token: token})
}

// disconnect revokes the token. If that fails, the token expires by itself.
func (t *session) disconnect(ctx context.Context) {
	t.conn.Close()
	t.conn = nil
	if !t.Recovery.HasKeys() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = t.submit(ctx, ledger.KindReadTokenRemove, &ledger.ReadTokenBody{Token: t.token})
}

// now returns the ledger's time at the start of the run.
func (t *session) now() time.Time { return time.Unix(0, t.info.GetRead().GetTimeNs()).UTC() }
