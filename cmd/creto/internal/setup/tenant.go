package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/authn/tokentext"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	sessionTokenLife = time.Hour
	tenantStepLimit  = 2 * time.Minute
)

// TenantConfig holds the inputs of ApplyTenant. All fields are required.
type TenantConfig struct {
	File     *File
	Recovery *Recovery
	Prices   []byte        // the content of File.Prices
	Cluster  creto.Options // with a cluster admin's certificate

	// Confirm receives the planned changes before the first is made. Its error ends the run.
	Confirm func(changes []string) error
	// Print receives one line for the operator, such as an invitation link.
	Print func(line string)
	// Kept receives each change from the console or CLI that differs from the file, and stays.
	Kept func(line string)
	// Incomplete receives each part of the file that cannot be applied yet.
	Incomplete func(line string)
}

// tenantRun is one run of ApplyTenant.
type tenantRun struct {
	TenantConfig
	id        nhi.ID
	conn      *creto.Client // with a read token, because cluster admins cannot read a tenant's people
	token     nhi.Digest
	authority *creto.Agent
	info      *cretov1.GetTenantResponse
	state     tenantState
	restored  bool    // this is the first run after a restore
	waiting   []error // what the file asks for but cannot have yet
}

// ApplyTenant creates the tenant, or applies what has changed in the file since the last run. It is
// safe to repeat after an interruption.
func ApplyTenant(ctx context.Context, cfg TenantConfig) error {
	t := &tenantRun{TenantConfig: cfg, id: cfg.Recovery.Tenant}
	if err := t.state.load(t.File, t.id); err != nil {
		return err
	}
	admin, err := creto.Dial(ctx, cfg.Cluster)
	if err != nil {
		return err
	}
	defer admin.Close()
	_, err = t.getTenant(ctx, admin)
	isNew := creto.NotFound(err)
	if isNew {
		if len(t.state.Applied) > 0 {
			t.printf("The cluster lacks the tenant that an earlier run created. If you restored a backup, it is from before that run; use a newer one to keep the tenant's history.")
		}
		plan := "create the tenant, with its prices, gateway, teams and admins, and this retention: " + t.File.periods().String()
		if t.File.Prices == "" {
			plan = strings.Replace(plan, "prices, gateway, ", "", 1)
		}
		if err := cfg.Confirm([]string{plan}); err != nil {
			return err
		}
		t.state.Applied = map[string]lastApplied{}
		err = t.create(ctx, admin)
	}
	if err != nil {
		return fmt.Errorf("set up tenant %s: %w", t.id, err)
	}
	if err := t.connect(ctx, admin); err != nil {
		return fmt.Errorf("connect to tenant %s: %w", t.id, err)
	}
	defer t.disconnect(ctx)
	restore, err := lastRestore(ctx, admin)
	if err != nil {
		return err
	}
	if t.restored = !isNew && t.followsRestore(restore); t.restored {
		t.printf("The cluster was restored or recovered, and can have lost changes, so the values in %s win.", t.File.Path)
	}

	var items []*tenantItem
	for _, plan := range []func(context.Context) ([]*tenantItem, error){
		t.planSettings, t.planRetention, t.planGateway, t.planPrices, t.planMail,
		t.planRemovedTemplates, t.planTeams, t.planTemplates, t.planRoles, t.planAdmins, t.planWorkloads,
	} {
		more, err := plan(ctx)
		if err != nil {
			return err
		}
		items = append(items, more...)
	}
	items, changes, err := t.reconcile(items)
	if err == nil && len(changes) > 0 && !isNew {
		err = cfg.Confirm(changes)
	}
	if err == nil {
		err = t.apply(ctx, items)
	}
	if err != nil {
		return err
	}
	if restore != t.state.Restore {
		t.state.Restore = restore
		if err := t.state.write(t.File); err != nil {
			return err
		}
	}
	if err := t.reportAdminsWithoutMail(ctx); err != nil {
		return err
	}
	for _, missing := range t.waiting {
		cfg.Incomplete(missing.Error())
	}
	if err := t.reportRetention(ctx); err != nil {
		return err
	}
	return t.reportWaitingPrices(ctx)
}

func (t *tenantRun) printf(format string, args ...any) { t.Print(fmt.Sprintf(format, args...)) }

// keep reports an item that only the console or CLI has changed.
func (t *tenantRun) keep(name string) {
	t.Kept(fmt.Sprintf("%s: changed outside %s, and left as it is", name, t.File.Path))
}

func (t *tenantRun) getTenant(ctx context.Context, conn *creto.Client) (*cretov1.GetTenantResponse, error) {
	return cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: t.id[:]})
}

// identity returns nil if the ID is not registered.
func (t *tenantRun) identity(ctx context.Context, conn *creto.Client, id nhi.ID) (*cretov1.Identity, error) {
	r, err := cretov1.NewIdentityServiceClient(conn).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: t.id[:], Id: id[:]})
	if creto.NotFound(err) {
		return nil, nil
	}
	return r.GetIdentity(), err
}

// submit signs an event as the tenant's authority.
func (t *tenantRun) submit(ctx context.Context, kind string, body interface{ Encode() ([]byte, error) }) error {
	return change.Submit(ctx, change.SignedBy(t.authority), kind, nhi.ID{}, body)
}

// foundingToken is the digest of the read token that a new tenant must have. No known token has it.
func (t *tenantRun) foundingToken() nhi.Digest { return nhi.Digest(slices.Concat(t.id[:], t.id[:])) }

func (t *tenantRun) registration(ledgerID nhi.Digest, file keyfile.Key, typ registry.Type) (*registry.RegisterBody, error) {
	key, err := file.Private()
	if err != nil {
		return nil, err
	}
	return registry.NewRegistration(key, ledgerID, t.id, file.ID, typ)
}

func (t *tenantRun) register(ctx context.Context, file keyfile.Key, typ registry.Type, name string) error {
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

func (t *tenantRun) create(ctx context.Context, client *creto.Client) error {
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
func (t *tenantRun) connect(ctx context.Context, admin *creto.Client) (err error) {
	file := t.Recovery.Authority
	key, err := file.Private()
	if err != nil {
		return err
	}
	if t.info, err = t.getTenant(ctx, admin); err != nil {
		return err
	}
	if t.authority, err = creto.NewAgent(creto.AgentConfig{Client: admin, Tenant: t.id, ID: file.ID, Signer: key, LedgerID: nhi.Digest(t.info.GetLedgerId())}); err != nil {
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
	options := creto.Options{Addrs: t.Cluster.Addrs, CA: t.Cluster.CA, CAPEM: t.Cluster.CAPEM, Now: t.Cluster.Now, Token: token}
	t.conn, err = creto.Dial(ctx, options)
	return err
}

// disconnect revokes the token. If that fails, the token expires by itself.
func (t *tenantRun) disconnect(ctx context.Context) {
	t.conn.Close()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = t.submit(ctx, ledger.KindReadTokenRemove, &ledger.ReadTokenBody{Token: t.token})
}

// now returns the ledger's time at the start of the run.
func (t *tenantRun) now() time.Time { return time.Unix(0, t.info.GetRead().GetTimeNs()).UTC() }

// planSettings finishes a new tenant. Delegated administration comes last, and marks it as finished.
func (t *tenantRun) planSettings(context.Context) ([]*tenantItem, error) {
	item := &tenantItem{name: "tenant settings"}
	if !t.info.GetDelegatedAdmin() {
		item.add(func(ctx context.Context) error {
			err := t.submit(ctx, ledger.KindReadTokenRemove, &ledger.ReadTokenBody{Token: t.foundingToken()})
			if outcome, _ := creto.Outcome(err); err != nil && outcome != verify.OutcomeNotFound {
				return err
			}
			for _, e := range []struct {
				kind string
				body interface{ Encode() ([]byte, error) }
			}{
				{ledger.KindRetentionSet, t.File.periods().body()},
				{ledger.KindTenantMemberDefault, &ledger.TenantMemberDefaultBody{Enabled: true}},
				{ledger.KindTenantStrict, &ledger.TenantStrictBody{Strict: true}},
				{ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true}},
			} {
				if err := t.submit(ctx, e.kind, e.body); err != nil {
					return err
				}
			}
			return nil
		}, "make the tenant strict, let its admins manage it, and set this retention: %s", t.File.periods())
	}
	return []*tenantItem{item}, nil
}

func (t *tenantRun) planGateway(ctx context.Context) ([]*tenantItem, error) {
	file, item := t.Recovery.Gateway, &tenantItem{name: "gateway"}
	who, err := t.identity(ctx, t.conn, file.ID)
	if !slices.Contains(who.GetRoles(), roles.Inference.String()) {
		item.add(func(ctx context.Context) error {
			if who == nil {
				if err := t.register(ctx, file, registry.Service, "gateway"); err != nil {
					return err
				}
			}
			return t.submit(ctx, ledger.KindRoleSet, &ledger.RoleSetBody{ID: file.ID, Roles: []roles.Role{roles.Inference}})
		}, "register the gateway")
	}
	return []*tenantItem{item}, err
}
