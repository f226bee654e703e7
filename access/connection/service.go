package connection

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
)

const (
	sweepInterval = 5 * time.Second
	// idleLifetime is how long unused tokens stay in memory.
	idleLifetime = 15 * time.Minute
)

// Config names the service's dependencies.
type Config struct {
	// View calls fn with a tenant's state on this node. With current, it has every acknowledged write.
	View func(ctx context.Context, tenant nhi.ID, current bool, fn func(ledger.View)) error
	// OpenAddendum decrypts a stored addendum.
	OpenAddendum func(tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error)
	// Record signs an event as the node and commits it. A conflict is also an error.
	Record func(ctx context.Context, tenant nhi.ID, body kind.Body, addenda ...nhi.Addendum) (conflict bool, err error)
	// Secret has 32 bytes and is the same on every node. It hides tokens from those who may read addenda.
	// When it changes, people must connect again.
	Secret func() []byte
	// ReadSecret returns the content of a Client.SecretFile.
	ReadSecret func(file string) (string, error)
	// PageURL returns the console's page of connections.
	PageURL func(tenant nhi.ID) string
	Logger  *slog.Logger
}

// Service connects people to servers, and implements Tokens. It does not authenticate its callers.
type Service struct {
	cfg Config
	now func() time.Time

	mu            sync.Mutex
	entries       map[string]*entry       // by Account.binding
	registrations map[string]cachedClient // by issuer, redirect URI and scopes
}

// New returns the service. The caller runs Run.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, now: time.Now, entries: make(map[string]*entry), registrations: make(map[string]cachedClient)}
}

// Account is a person's account at a server.
type Account struct {
	Tenant, Person nhi.ID
	Server         Server
}

// binding is authenticated with everything that is encrypted for the account. A token is therefore
// unreadable for another person, and after a change to the server's URL, issuer, client or scopes.
func (a Account) binding() string {
	return fmt.Sprintf("%s %s %q %q %q %q %q", a.Tenant, a.Person, a.Server.Name, a.Server.URL, a.Server.Issuer, a.Server.ID, a.Server.Scopes)
}

// entry is an account's tokens in this node's memory.
type entry struct {
	used time.Time // guarded by Service.mu

	held    chan struct{} // the lock of the remaining fields
	account Account
	state
}

// lock returns an account's entry for exclusive use, until unlock.
func (s *Service) lock(ctx context.Context, a Account) (*entry, error) {
	key := a.binding()
	s.mu.Lock()
	e := s.entries[key]
	if e == nil {
		e = &entry{held: make(chan struct{}, 1), account: a}
		s.entries[key] = e
	}
	e.used = s.now() // so sweep keeps the entry while the caller waits
	s.mu.Unlock()
	select {
	case e.held <- struct{}{}:
		e.account = a // its secret's file can change
		return e, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (e *entry) unlock() { <-e.held }

// Run retries failed writes of rotated tokens and forgets idle ones, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			s.sweep(ctx)
		}
	}
}

func (s *Service) sweep(ctx context.Context) {
	s.mu.Lock()
	entries := slices.Collect(maps.Values(s.entries))
	maps.DeleteFunc(s.registrations, func(_ string, c cachedClient) bool { return s.now().After(c.until) })
	s.mu.Unlock()
	for _, e := range entries {
		select {
		case e.held <- struct{}{}:
		default:
			continue
		}
		if e.unsaved {
			s.save(ctx, e)
		}
		s.mu.Lock()
		if !e.unsaved && s.now().Sub(e.used) > idleLifetime {
			delete(s.entries, e.account.binding())
		}
		s.mu.Unlock()
		e.unlock()
	}
}
