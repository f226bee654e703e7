package identity

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/access/tenants"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type tenantOptions struct {
	name, dir, zone string
	strictTime      bool
	plain, resume   bool
	suite           nhi.Suite
}

// founding is what a tenant begins with: its authority's key and its first read token, both in files.
type founding struct {
	keyPath, tokenPath string
	authority          keyfile.Key
	key                *nhi.PrivateKey
	token              nhi.Digest
	made               bool // the tenant is known to exist
}

func tenantCreate(parent context.Context, env *cmdenv.Env, o tenantOptions) error {
	if err := ledger.CheckZone(o.zone); err != nil {
		return exit.UsageError(fmt.Errorf("--zone: %w", err), "use a name such as Europe/Berlin or UTC")
	}
	// Who signs is known, and the cluster has answered, before any file is made.
	return signing.Act(parent, env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) (err error) {
		if w.Key.Role != "admin" {
			return exit.UsageError(fmt.Errorf("creating a tenant requires an admin key, but this key has role %s", w.Key.Role), "pass an admin key with --as or CRETO_ADMIN")
		}
		if o.suite, err = suites.ForNewKey(ctx, w.Client, nhi.ID{}, o.suite); err != nil {
			return err
		}
		f, err := found(parent, env, o)
		if err != nil {
			return err
		}
		// The time at the prompt does not count against --timeout.
		ctx, cancel := context.WithTimeout(parent, env.Settings.Timeout)
		defer cancel()
		v, err := f.create(ctx, env, w, o)
		if err != nil {
			return f.unfinished(err, o)
		}
		if err := env.PrintObject(v); err != nil {
			return err
		}
		if err := setZone(ctx, w, o.zone); err != nil {
			f := cmdenv.Explain(err)
			return &exit.Failure{Code: f.Code, Err: fmt.Errorf("tenant %s exists, but its time zone rules were not uploaded, so it cannot set hourly, daily, weekly or monthly quotas: %w", v.Tenant, err), Hints: f.Hints}
		}
		if !env.Settings.Quiet {
			env.Infof("to use this tenant: export CRETO_TENANT=%s CRETO_AUTHORITY=%s CRETO_TOKEN=\"$(cat %s)\"", v.Tenant, shellword.Quote(absolute(f.keyPath)), shellword.Quote(absolute(f.tokenPath)))
		}
		return nil
	})
}

// absolute is a path that still holds in another directory, or the path as it is.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// found makes the files that a tenant begins with, or reads those of an attempt that was interrupted.
func found(ctx context.Context, env *cmdenv.Env, o tenantOptions) (*founding, error) {
	f := &founding{keyPath: filepath.Join(o.dir, "authority.key"), tokenPath: filepath.Join(o.dir, "read-token")}
	if o.resume {
		var err error
		if f.authority, f.key, err = env.ReadKey(ctx, f.keyPath); err != nil {
			return nil, err
		}
		if f.authority.Role != "authority" {
			return nil, exit.LocalError(fmt.Errorf("%s is not a tenant authority key: it has role %s", f.keyPath, f.authority.Role))
		}
		b, err := textfile.Read(f.tokenPath, 4096)
		if errors.Is(err, fs.ErrNotExist) { // the attempt ended between the two files
			return f, f.newReadToken()
		}
		if err != nil {
			return nil, exit.LocalError(fmt.Errorf("read token: %w", err))
		}
		f.token = sha256.Sum256([]byte(strings.TrimSpace(string(b))))
		return f, nil
	}
	if err := os.MkdirAll(o.dir, 0o700); err != nil {
		return nil, exit.LocalError(err)
	}
	tenant, err := cmdenv.NewID()
	if err != nil {
		return nil, err
	}
	authority, err := cmdenv.NewID()
	if err != nil {
		return nil, err
	}
	if f.key, err = o.suite.GenerateKey(rand.Reader); err != nil {
		return nil, err
	}
	f.authority = keyfile.Key{Role: "authority", Tenant: tenant, ID: authority, Suite: f.key.Public().Suite(), Seed: f.key.Seed()}
	if err := env.WriteKey(ctx, f.keyPath, f.authority, o.plain); err != nil {
		return nil, err
	}
	return f, f.newReadToken()
}

func (f *founding) newReadToken() error {
	token, digest := tokentext.NewRead()
	f.token = digest
	if err := durable.CreateFile(f.tokenPath, []byte(token+"\n")); err != nil {
		return exit.LocalError(fmt.Errorf("write read token: %w", err))
	}
	return nil
}

// create makes the tenant and registers its authority. With --resume, either may have happened before.
func (f *founding) create(ctx context.Context, env *cmdenv.Env, w *signing.Actor, o tenantOptions) (*tenantCreated, error) {
	tenant := f.authority.Tenant
	reg, err := registry.NewRegistration(f.key, w.LedgerID(), tenant, f.authority.ID, registry.Authority)
	if err != nil {
		return nil, err
	}
	body, err := (&ledger.TenantCreateBody{
		Tenant: tenant, Authority: f.authority.ID, Suite: reg.Suite, Public: reg.Public, Possession: reg.Possession, Zone: o.zone, Strict: o.strictTime,
		ReadToken: f.token,
	}).Encode()
	if err != nil {
		return nil, exit.UsageError(err)
	}
	v := &tenantCreated{Tenant: tenant.String(), Authority: f.authority.ID.String(), AuthorityKey: f.keyPath, TokenFile: f.tokenPath}
	r, err := w.Do(ctx, ledger.KindTenantCreate, body)
	switch {
	case o.resume && thereAlready(err):
		t, err := cretov1.NewIdentityServiceClient(w.Client).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
		if err != nil {
			return nil, err
		}
		v.Slot = t.GetSlot()
	case err != nil:
		return nil, err
	default:
		created := new(ledger.TenantCreated)
		if err := canon.Unmarshal(r.Detail, created); err != nil {
			return nil, fmt.Errorf("decode response: %w", err)
		}
		v.Slot, v.Index = created.Slot, cmdenv.Count(r.Index)
	}
	f.made = true
	auth, err := creto.NewAgent(creto.AgentConfig{Client: w.Client, Signer: f.key, ID: f.authority.ID, Tenant: tenant, LedgerID: w.LedgerID()})
	if err != nil {
		return nil, err
	}
	raw, err := reg.Encode()
	if err != nil {
		return nil, err
	}
	if _, err := auth.Do(ctx, registry.KindRegister, raw, cmdenv.NameAddendum(o.name)...); err != nil && !(o.resume && registeredAlready(err)) {
		return nil, fmt.Errorf("tenant %s exists, but its authority could not register itself: %w", tenant, err)
	}
	if err := f.limitReadToken(ctx, w.Client, change.SignedBy(auth)); err != nil {
		return nil, fmt.Errorf("tenant %s exists, but its read token is not ready: %w", tenant, err)
	}
	return v, tenants.SetDefaults(ctx, change.SignedBy(auth))
}

// limitReadToken registers the first read token again with an expiry, which a tenant's creation cannot
// state. A strict tenant is past this step, and would refuse a token without roles.
func (f *founding) limitReadToken(ctx context.Context, client *creto.Client, authority change.Submitter) error {
	t, err := cretov1.NewIdentityServiceClient(client).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: f.authority.Tenant[:]})
	if err != nil || t.GetStrict() {
		return err
	}
	err = change.Submit(ctx, authority, ledger.KindReadTokenRemove, nhi.ID{}, &ledger.ReadTokenBody{Token: f.token})
	if outcome, _ := creto.Outcome(err); err != nil && outcome != verify.OutcomeNotFound {
		return err
	}
	expires := t.GetRead().GetTimeNs() + int64(defaultTokenLife)
	return change.Submit(ctx, authority, ledger.KindReadTokenAdd, nhi.ID{}, &ledger.ReadTokenBody{Token: f.token, Expires: expires})
}

// thereAlready reports whether an event was refused because what it makes exists.
func thereAlready(err error) bool {
	r, ok := errors.AsType[*creto.RefusedError](err)
	return ok && r.Result.State == creto.StateSequenced && r.Result.Outcome == verify.OutcomeExists
}

// registeredAlready reports whether a tenant's authority was refused because there is one: only the first registers itself.
func registeredAlready(err error) bool {
	r, ok := errors.AsType[*creto.RefusedError](err)
	why := new(registry.Refusal)
	return thereAlready(err) || ok && canon.Unmarshal(r.Result.Detail, why) == nil && why.Code == registry.CodeType
}

// unfinished says how to go on after an error: the tenant may exist, and then nobody else has its authority's key. What was
// refused leaves no files, so that the command can be repeated.
func (f *founding) unfinished(err error, o tenantOptions) error {
	next := "the tenant may exist, so its files were kept; finish with `creto tenant create --resume --dir " + shellword.Quote(o.dir)
	if o.zone != "UTC" {
		next += " --zone " + shellword.Quote(o.zone)
	}
	if !o.strictTime {
		next += " --strict-time=false"
	}
	next += "`"
	if f.made || o.resume {
		e := cmdenv.Explain(err)
		e.Hints = append(e.Hints, next)
		return e
	}
	err = dropRefused(err, f.keyPath, next)
	if _, gone := os.Lstat(f.keyPath); errors.Is(gone, fs.ErrNotExist) {
		if rm := os.Remove(f.tokenPath); rm != nil {
			return errors.Join(err, rm)
		}
	}
	return err
}
