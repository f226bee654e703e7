// Package agents creates and renews agents. An agent is an identity with a key, an account, a
// delegation and an API token; the ledger has no record that groups them.
//
// Creation takes several events. The IDs are saved in a [Store] before the first event, and each
// step checks the ledger before it writes, so repeating an interrupted call finishes it. The
// delegation comes after the quotas, so an agent can never act without them.
package agents

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Signer is an identity and its private key.
type Signer struct {
	ID  nhi.ID
	Key *nhi.PrivateKey // nil for an owner who has no key
	// Deputy marks a registrar or tenant admin who signs in place of the tenant's authority.
	Deputy bool

	// Requests, if set, replaces Key. Its events may take effect only when Flush is called.
	Requests *creto.Agent
	Flush    func() error
	// BeforeSecondAdmin names a function for the next Flush to call before it waits for a second admin.
	// It is nil without the rule of two admins.
	BeforeSecondAdmin func(save func() (note string, err error))
}

// flush returns when the signer's events so far have taken effect.
func (s Signer) flush() error {
	if s.Flush == nil {
		return nil
	}
	return s.Flush()
}

// Manager manages the agents of one tenant.
type Manager struct {
	Client    *creto.Client
	Conn      grpc.ClientConnInterface // replaces Client for methods that sign nothing themselves
	Tenant    nhi.ID
	Store     Store
	Authority Signer    // the tenant's authority or its deputy; not needed for List
	Suite     nhi.Suite // of new keys; zero means the weakest that the cluster accepts

	// Notef, if set, tells the user about stored files that the ledger does not match. Calls can be concurrent.
	Notef func(format string, args ...any)
}

type body interface{ Encode() ([]byte, error) }

// submit signs and commits an event.
func submit(ctx context.Context, as *creto.Agent, kind string, b body, addenda ...nhi.Addendum) error {
	return change.Submit(ctx, change.SignedBy(as), kind, nhi.ID{}, b, addenda...)
}

// nameAddendum returns the addendum that names an event's identity or account.
func (m *Manager) conn() grpc.ClientConnInterface {
	if m.Conn != nil {
		return m.Conn
	}
	return m.Client
}

func (m *Manager) connect(ctx context.Context, as Signer, link nhi.LinkID) (*creto.Agent, error) {
	if as.Requests != nil {
		return as.Requests, nil
	}
	return creto.Connect(ctx, creto.AgentConfig{Client: m.Client, Tenant: m.Tenant, ID: as.ID, Signer: as.Key, Link: link})
}

func (m *Manager) identity(ctx context.Context, id nhi.ID) (*cretov1.GetIdentityResponse, error) {
	return cretov1.NewIdentityServiceClient(m.conn()).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: m.Tenant[:], Id: id[:]})
}

// readSigner reads a key file that has no passphrase.
func readSigner(path string) (Signer, error) {
	file, _, err := keyfile.Read(path, nil)
	if err != nil {
		return Signer{}, fmt.Errorf("read key %s: %w", path, err)
	}
	key, err := file.Private()
	return Signer{ID: file.ID, Key: key}, err
}

// EnsureHuman registers a human with an unencrypted key in the store, unless the store's key of
// that name is registered already. It is meant for development clusters.
func (m *Manager) EnsureHuman(ctx context.Context, name string) error {
	unlock, err := m.Store.lock()
	if err != nil {
		return err
	}
	defer unlock()
	id, err := nhi.NewID(rand.Reader)
	if err != nil {
		return err
	}
	authority, err := m.connect(ctx, m.Authority, nhi.LinkID{})
	if err != nil {
		return err
	}
	return m.ensureIdentity(ctx, authority, name, registry.Human, id)
}

// ensureIdentity registers the store's key of that name. If there is none, it creates one for id.
func (m *Manager) ensureIdentity(ctx context.Context, authority *creto.Agent, name string, typ registry.Type, id nhi.ID) error {
	return m.ensureIdentityAt(ctx, authority, m.Store.KeyFile(name), name, typ, id)
}

func (m *Manager) ensureIdentityAt(ctx context.Context, authority *creto.Agent, path, name string, typ registry.Type, id nhi.ID) error {
	signer, readErr := readSigner(path)
	if readErr == nil {
		id = signer.ID
	} else if !errors.Is(readErr, fs.ErrNotExist) {
		return readErr
	}
	if _, err := m.identity(ctx, id); status.Code(err) != codes.NotFound {
		if err != nil {
			return err
		}
		return readErr // a new key cannot replace the lost key of a registered identity
	}
	if readErr != nil {
		key, err := suites.GenerateKey(ctx, m.Client, m.Tenant, m.Suite)
		if err != nil {
			return err
		}
		file := keyfile.Key{Role: typ.String(), Tenant: m.Tenant, ID: id, Suite: key.Public().Suite(), Seed: key.Seed()}
		if err := keyfile.WritePlain(path, file); err != nil {
			return err
		}
		signer = Signer{ID: id, Key: key}
	}
	registration, err := registry.NewRegistration(signer.Key, authority.LedgerID(), m.Tenant, id, typ)
	if err != nil {
		return err
	}
	return submit(ctx, authority, registry.KindRegister, registration, names.NewAddendum(name))
}
