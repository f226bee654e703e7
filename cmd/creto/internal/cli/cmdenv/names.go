package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/nhi"
)

// Names in output are a convenience. Beyond these bounds a command prints IDs instead of waiting.
const (
	maxLabelEntries = 2000
	labelTimeout    = 10 * time.Second
)

// nameCache holds the names that one command has read.
type nameCache struct {
	mu     sync.Mutex
	loaded map[names.Kind]*names.Directory // a nil value records a failed load
}

// directory returns the names of one kind, reading them on first use. Without retry, it returns
// nil if an earlier attempt failed.
func (env *Env) directory(ctx context.Context, kind names.Kind, limit int, retry bool) (*names.Directory, error) {
	env.names.mu.Lock()
	defer env.names.mu.Unlock()
	if d, tried := env.names.loaded[kind]; d != nil || tried && !retry {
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
	if env.names.loaded == nil {
		env.names.loaded = make(map[names.Kind]*names.Directory)
	}
	env.names.loaded[kind], err = names.Load(ctx, client, tenant, kind, limit)
	if p := env.agent; p != nil && kind != names.Customer && status.Code(err) == codes.PermissionDenied {
		// An agent in a strict tenant cannot list names, but its profile has its own.
		own := names.Entry{ID: p.ID, Name: p.Name}
		if kind == names.Account {
			own.ID = p.Account
		}
		env.names.loaded[kind], err = names.NewDirectory(kind, tenant, []names.Entry{own}), nil
	}
	return env.names.loaded[kind], err
}

// ForgetNames discards the names read so far. Call it after creating a named object.
func (env *Env) ForgetNames() {
	env.names.mu.Lock()
	defer env.names.mu.Unlock()
	clear(env.names.loaded)
}

// ResolveAccount returns the account that an ID, name or path refers to.
func (env *Env) ResolveAccount(ctx context.Context, text string) (nhi.ID, error) {
	return env.resolve(ctx, names.Account, text)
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
func (env *Env) ResolveResource(ctx context.Context, resource string) (string, error) {
	name, ok := strings.CutPrefix(resource, "account:")
	if !ok {
		return resource, nil
	}
	id, err := env.ResolveAccount(ctx, name)
	if _, unknown := errors.AsType[*names.NotFoundError](err); unknown || errors.Is(err, names.ErrTooMany) || status.Code(err) == codes.PermissionDenied {
		env.Infof("warning: no readable ledger account is named %q; treating %q as an external resource", name, resource)
		return resource, nil
	}
	return "account:" + id.String(), err
}

func (env *Env) resolve(ctx context.Context, kind names.Kind, text string) (nhi.ID, error) {
	if id, err := nhi.ParseID(text); err == nil {
		return id, nil
	}
	d, err := env.directory(ctx, kind, names.MaxEntries, true)
	if err != nil {
		err = fmt.Errorf("%s %q is not an id, and looking it up by name failed: %w", kind, text, err)
		if status.Code(err) == codes.PermissionDenied {
			return nhi.ID{}, LocalError(err, "use the id, or credentials that may both list objects and read their names (event.addenda)")
		}
		return nhi.ID{}, err
	}
	id, err := d.Resolve(text)
	if ambiguous, ok := errors.AsType[*names.AmbiguousError](err); ok {
		return id, LocalError(err, Map(ambiguous.Candidates, func(e names.Entry) string { return "candidate: " + e.String() })...)
	}
	if err != nil {
		return id, LocalError(err, fmt.Sprintf("run `creto %s list` to see names and ids", kind))
	}
	return id, nil
}

var (
	idPattern      = regexp.MustCompile(`\b[a-z2-7]{26}\b`)
	mentionPattern = regexp.MustCompile(`\baccount[ :][a-z2-7]{26}\b`)
)

// Label replaces the IDs of one kind in text with names. IDs remain in machine-readable output,
// in commands that work offline, and where the caller cannot read a name.
func (env *Env) Label(kind names.Kind, text string) string {
	if env.labels == nil || !env.connected.Load() || env.Settings.Output != "table" {
		return text
	}
	return idPattern.ReplaceAllStringFunc(text, func(match string) string {
		if id, err := nhi.ParseID(match); err == nil {
			if d := env.labels(kind); d != nil {
				return d.Label(id)
			}
		}
		return match
	})
}

// LabelAccounts replaces each "account ID" in a message with "account NAME".
func (env *Env) LabelAccounts(text string) string {
	return mentionPattern.ReplaceAllStringFunc(text, func(match string) string { return env.Label(names.Account, match) })
}

// enableLabels lets Label read names until ctx ends.
func (env *Env) enableLabels(ctx context.Context) {
	env.labels = func(kind names.Kind) *names.Directory {
		ctx, cancel := context.WithTimeout(ctx, labelTimeout)
		defer cancel()
		d, _ := env.directory(ctx, kind, maxLabelEntries, false) // on failure, IDs are printed
		return d
	}
}
