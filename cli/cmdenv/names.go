package cmdenv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/customeraccount"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
)

// Names in output are a convenience. After this time a command prints IDs instead of waiting.
const labelTimeout = 10 * time.Second

// nameCache holds the names that one command has read.
type nameCache struct {
	mu       sync.Mutex
	complete map[names.Kind]*names.Directory // directories that answer without a request
	labels   map[labelKey]string
	failed   map[names.Kind]bool // labels could not be read
}

type labelKey struct {
	kind names.Kind
	id   nhi.ID
}

type nameReader func(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (*names.Directory, error)

// readNames returns a cached complete directory, or else calls read. The caller holds the lock.
func (env *Env) readNames(ctx context.Context, kind names.Kind, read nameReader) (*names.Directory, error) {
	cache := &env.names
	if cache.complete == nil {
		cache.complete, cache.labels, cache.failed = make(map[names.Kind]*names.Directory), make(map[labelKey]string), make(map[names.Kind]bool)
	}
	if d := cache.complete[kind]; d != nil {
		return d, nil
	}
	tenant, err := env.Tenant()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	client, err := env.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	d, err := read(ctx, client, tenant)
	if p := env.Settings.Agent; p != nil && kind != names.Customer && status.Code(err) == codes.PermissionDenied {
		// An agent in a strict tenant cannot read names, but its profile has its own.
		own := names.Entry{ID: p.ID, Name: p.Name}
		if kind == names.Account {
			own.ID = p.Account
		}
		d, err = names.NewDirectory(kind, tenant, []names.Entry{own}), nil
	}
	if err == nil && d.Complete {
		cache.complete[kind] = d
	}
	return d, env.Settings.explainNoAccess(ctx, client, err)
}

// lookup returns a directory that can resolve a name.
func (env *Env) lookup(ctx context.Context, kind names.Kind, name string) (*names.Directory, error) {
	env.names.mu.Lock()
	defer env.names.mu.Unlock()
	return env.readNames(ctx, kind, func(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (*names.Directory, error) {
		d, err := names.Lookup(ctx, conn, tenant, kind, name)
		if own, _ := nhi.ParseID(env.Settings.shortLived.own[kind]); !own.IsZero() && status.Code(err) == codes.PermissionDenied {
			return ownNames(ctx, conn, tenant, kind, own)
		}
		return d, err
	})
}

// ownNames returns a login's agent, or its account and those above it. A login can read their names,
// but cannot search for one.
func ownNames(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, kind names.Kind, id nhi.ID) (*names.Directory, error) {
	var entries []names.Entry
	for !id.IsZero() && id != tenant && !slices.ContainsFunc(entries, func(e names.Entry) bool { return e.ID == id }) {
		d, err := names.Describe(ctx, conn, tenant, kind, []nhi.ID{id})
		if err != nil {
			return nil, err
		}
		e, _ := d.Get(id)
		entries, id = append(entries, e), e.Parent
	}
	d := names.NewDirectory(kind, tenant, entries)
	d.Partial = true
	return d, nil
}

// ForgetNames discards the names read so far. Call it after creating a named object.
func (env *Env) ForgetNames() {
	env.names.mu.Lock()
	defer env.names.mu.Unlock()
	clear(env.names.complete)
	clear(env.names.labels)
	clear(env.names.failed)
}

// ResolveAccount returns the account that an ID, name or path refers to. WORKLOAD/customer:ID also
// finds the account that the workload charges for that customer after its name was erased.
func (env *Env) ResolveAccount(ctx context.Context, text string) (nhi.ID, error) {
	id, err := env.resolve(ctx, names.Account, text)
	if _, unknown := errors.AsType[*names.NotFoundError](err); !unknown || !strings.Contains(text, "/"+subaccount.Prefix) {
		return id, err
	}
	account, findErr := customeraccount.Resolve(ctx, accountsByName{env}, text)
	if findErr == nil && account.Exists {
		return account.ID, nil
	}
	if st, fromNode := status.FromError(findErr); findErr != nil && fromNode && st.Code() != codes.PermissionDenied {
		return id, findErr // a failed read does not show that the account is missing
	}
	return id, err
}

// ErasedCustomerHint is for a name, customer:ID, that no account has.
func ErasedCustomerHint(name string) string {
	return "if the customer was erased, the account has no name; write WORKLOAD/" + name
}

// accountsByName is a customeraccount.Session that finds only names, so that ResolveAccount does not call itself.
type accountsByName struct{ *Env }

func (a accountsByName) ResolveAccount(ctx context.Context, text string) (nhi.ID, error) {
	return a.resolve(ctx, names.Account, text)
}

// ResolveIdentity returns the identity that an ID or name refers to.
func (env *Env) ResolveIdentity(ctx context.Context, text string) (nhi.ID, error) {
	return env.resolve(ctx, names.Identity, text)
}

// ResolveCustomer returns the customer that an ID or name refers to.
func (env *Env) ResolveCustomer(ctx context.Context, text string) (nhi.ID, error) {
	return env.resolve(ctx, names.Customer, text)
}

// ResolveResource turns "account:NAME" into "account:ID". Other resources are returned unchanged,
// including unknown names: "account:4711" can be an account in another system.
func ResolveResource(ctx context.Context, env *Env, resource string) (string, error) {
	name, ok := strings.CutPrefix(resource, "account:")
	if !ok {
		return resource, nil
	}
	id, err := env.ResolveAccount(ctx, name)
	if _, unknown := errors.AsType[*names.NotFoundError](err); unknown || status.Code(err) == codes.PermissionDenied {
		env.Infof("warning: no readable ledger account is named %q; treating %q as an external resource", name, resource)
		return resource, nil
	}
	return "account:" + id.String(), err
}

const namesHint = "use the id, or a token of the tenant whose role may read the name, such as one with event.addenda"

func (env *Env) resolve(ctx context.Context, kind names.Kind, text string) (nhi.ID, error) {
	if id, err := nhi.ParseID(text); err == nil {
		return id, nil
	}
	d, err := env.lookup(ctx, kind, text)
	if err != nil {
		err = fmt.Errorf("%s %q is not an id, and looking it up by name failed: %w", kind, text, err)
		if status.Code(err) == codes.PermissionDenied {
			return nhi.ID{}, exit.LocalError(err, namesHint)
		}
		return nhi.ID{}, err
	}
	id, err := d.Resolve(text)
	if ambiguous, ok := errors.AsType[*names.AmbiguousError](err); ok {
		return id, exit.LocalError(err, Map(ambiguous.Candidates, func(e names.Entry) string { return "candidate: " + e.String() })...)
	}
	if err != nil && kind == names.Account && strings.HasPrefix(text, subaccount.Prefix) {
		return id, exit.LocalError(err, "before a customer's first usage, write WORKLOAD/"+text+" in `creto budget set`, `quota set` or `customer create`",
			ErasedCustomerHint(text))
	}
	if err != nil && d.Partial && len(env.Settings.shortLived.roles) > 0 {
		return id, exit.LocalError(err, "write the name as the console shows it, or use the ID if your role cannot read names")
	}
	if err != nil && d.Partial && env.Settings.shortLived.own != nil {
		return id, exit.LocalError(err, "a login can name only its own agent, account and team; `creto budget get` shows them")
	}
	if err != nil && d.Partial {
		return id, exit.LocalError(err, "these credentials do not see every name; "+namesHint)
	}
	if err != nil {
		return id, exit.LocalError(err, fmt.Sprintf("run `creto %s list` to see names and ids", kind))
	}
	return id, nil
}

var (
	idPattern      = regexp.MustCompile(`\b[a-z2-7]{26}\b`)
	mentionPattern = regexp.MustCompile(`\baccount[ :][a-z2-7]{26}\b`)
)

// Label replaces the IDs of one kind in text with names. IDs remain in JSON and YAML,
// in commands that work offline, and where the caller cannot read a name.
func (env *Env) Label(kind names.Kind, text string) string {
	if env.labels == nil || !env.connected.Load() || env.Settings.Output != "table" && env.Settings.Output != CSV {
		return text
	}
	var ids []nhi.ID
	for _, match := range idPattern.FindAllString(text, -1) {
		if id, err := nhi.ParseID(match); err == nil {
			ids = append(ids, id)
		}
	}
	labels := env.labels(kind, ids)
	return idPattern.ReplaceAllStringFunc(text, func(match string) string { return cmp.Or(labels[match], match) })
}

// prefetchLabels reads the labels of a table's rows with one request per column, not per row.
func prefetchLabels[T any](env *Env, rows []T) {
	if len(rows) < 2 {
		return
	}
	for _, f := range fields(reflect.TypeOf(rows[0])) {
		if f.kind == "" || f.kind == "quantity" || f.kind == "limit" {
			continue
		}
		var column strings.Builder
		for _, row := range rows {
			if v := reflect.ValueOf(row); v.Type() == reflect.TypeOf(rows[0]) {
				fmt.Fprintln(&column, cell(env, reflect.Indirect(v).FieldByIndex(f.index)))
			}
		}
		env.Label(f.kind, column.String())
	}
}

// LabelAccounts replaces each "account ID" in a message with "account NAME".
func (env *Env) LabelAccounts(text string) string {
	return mentionPattern.ReplaceAllStringFunc(text, func(match string) string { return env.Label(names.Account, match) })
}

// enableLabels lets Label read names until ctx ends.
func (env *Env) enableLabels(ctx context.Context) {
	env.labels = func(kind names.Kind, ids []nhi.ID) map[string]string {
		cache := &env.names
		cache.mu.Lock()
		defer cache.mu.Unlock()
		missing := make(map[nhi.ID]bool)
		for _, id := range ids {
			if cache.labels[labelKey{kind, id}] == "" {
				missing[id] = true
			}
		}
		if len(missing) > 0 && (!cache.failed[kind] || cache.complete[kind] != nil) {
			ctx, cancel := context.WithTimeout(ctx, labelTimeout)
			defer cancel()
			d, err := env.readNames(ctx, kind, func(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (*names.Directory, error) {
				return names.Describe(ctx, conn, tenant, kind, slices.Collect(maps.Keys(missing)))
			})
			if cache.failed[kind] = err != nil; err == nil { // on failure, IDs are printed
				for id := range missing {
					cache.labels[labelKey{kind, id}] = d.Label(id)
					if e, _ := d.Get(id); kind == names.Identity && e.Name == "" && e.Type == "authority" && env.Settings.Output != CSV {
						cache.labels[labelKey{kind, id}] = "(authority)"
					}
				}
			}
		}
		labels := make(map[string]string, len(ids))
		for _, id := range ids {
			labels[id.String()] = cache.labels[labelKey{kind, id}]
		}
		return labels
	}
}

// SubjectsNamed returns everything of a kind that has a name, even revoked identities.
func (env *Env) SubjectsNamed(ctx context.Context, kind names.Kind, name string) ([]names.Entry, error) {
	d, err := env.lookup(ctx, kind, name)
	switch {
	case err != nil:
		return nil, err
	case d.Partial:
		return nil, names.ErrPartial // a hidden object could have the same name
	}
	return d.AllMatches(name), nil
}
