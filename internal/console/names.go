package console

import (
	"errors"
	"maps"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// nameLifetime is how long names are cached, and so how long an erased name can still be shown.
const nameLifetime = 10 * time.Second

// nameCache holds directories in memory. People share an entry only if they have the same roles.
type nameCache struct {
	mu      sync.Mutex
	entries map[nameKey]cachedNames
}

type nameKey struct {
	tenant nhi.ID
	kind   names.Kind
	roles  roles.Set
}

type cachedNames struct {
	directory *names.Directory
	expires   time.Time
}

// directory returns the tenant's names of one kind. It is empty, so that labels are IDs, if the
// person cannot read names or the tenant has more than names.MaxEntries.
func (c *Console) directory(r *request, kind names.Kind) (*names.Directory, error) {
	key, cache := nameKey{r.Tenant, kind, r.Roles}, &c.names
	cache.mu.Lock()
	maps.DeleteFunc(cache.entries, func(_ nameKey, e cachedNames) bool { return time.Now().After(e.expires) })
	cached, ok := cache.entries[key]
	cache.mu.Unlock()
	if ok {
		return cached.directory, nil
	}
	d, err := c.loadNames(r, kind)
	if errors.Is(err, names.ErrTooMany) || status.Code(err) == codes.PermissionDenied {
		d = names.NewDirectory(kind, r.Tenant, nil)
	} else if err != nil {
		return nil, err
	}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.entries == nil {
		cache.entries = make(map[nameKey]cachedNames)
	}
	cache.entries[key] = cachedNames{d, time.Now().Add(nameLifetime)}
	return d, nil
}

func (c *Console) loadNames(r *request, kind names.Kind) (*names.Directory, error) {
	if kind != names.Identity || !r.Can(roles.ApprovalRead) && !r.IsAdmin() {
		return names.Load(r.Context(), c.cfg.Conn, r.Tenant, kind, names.MaxEntries)
	}
	// Approvers cannot read addenda, but they must know the names of agents and of each other.
	var entries []names.Entry
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		all := registry.ListIdentities(ledger.RegistryView(state.View), nhi.ID{}, names.MaxEntries+1, state.NextIndex())
		if len(all) > names.MaxEntries {
			return names.ErrTooMany
		}
		for _, who := range all {
			entries = append(entries, names.Entry{ID: who.ID, Name: state.Personal(who.ID).Name, Type: who.Type.String(), Status: who.Status.String()})
		}
		return nil
	})
	return names.NewDirectory(kind, r.Tenant, entries), err
}

// resolveIdentity returns the ID of an identity's name or ID. It never returns the zero ID.
func (c *Console) resolveIdentity(r *request, name string) (nhi.ID, error) {
	d, err := c.directory(r, names.Identity)
	if err != nil {
		return nhi.ID{}, err
	}
	// A write must not act on a name that has since moved to another identity.
	if _, err := nhi.ParseID(name); err != nil && (r.Method == http.MethodPost || len(d.Matches(name)) == 0) {
		if fresh, err := c.loadNames(r, names.Identity); err == nil {
			d = fresh
		}
	}
	id, err := d.Resolve(name)
	if _, ambiguous := errors.AsType[*names.AmbiguousError](err); ambiguous {
		return id, failure(http.StatusBadRequest, "Several identities are named %q. Enter the agent's ID.", name)
	}
	if err != nil || id.IsZero() {
		return id, failure(http.StatusBadRequest, "No agent is named %q. Check the name, or enter the agent's ID.", name)
	}
	return id, nil
}

// agentSuggestions returns names for an agent field to suggest.
func (c *Console) agentSuggestions(r *request) (labels []string, err error) {
	const limit = 200
	d, err := c.directory(r, names.Identity)
	if err != nil {
		return nil, err
	}
	for _, e := range d.Entries() {
		if e.Type == registry.Agent.String() && !e.Revoked() && len(labels) < limit {
			labels = append(labels, d.Label(e.ID))
		}
	}
	return labels, nil
}
