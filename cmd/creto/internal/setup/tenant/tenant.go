// Package tenant makes a cluster's tenant match the file. It compares each item in the file, in the
// cluster and in creto.state, so that changes from the console stay.
package tenant

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/recovery"
	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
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
	reason           = "creto setup" // in the log
	stepLimit        = 2 * time.Minute
)

// Config holds the inputs of NewPlan. All fields but Login are required.
type Config struct {
	File     *spec.File
	Recovery *recovery.Data
	Prices   []byte        // the content of File.Prices
	Cluster  creto.Options // with a cluster admin's certificate
	Turn     *Turn         // the same for all plans of a run

	// Print receives one line for the operator, such as an invitation link.
	Print func(line string)
	// Warn receives each doubt about the file.
	Warn func(line string)
	// Kept receives each change from the console or CLI that differs from the file, and stays.
	Kept func(line string)
	// Incomplete receives each part of the file that cannot be applied yet.
	Incomplete func(line string)
	// Ask returns the operator's answer to a question, or false if nobody can answer.
	Ask func(question string) bool
	// TrustNames accepts, with a warning, a person who signs in under a name that the file was waiting for.
	TrustNames bool
	// Login returns the token of the operator's login as an admin of the tenant, or "" if they have none. It can be nil.
	Login func(ctx context.Context, tenant nhi.ID) (string, error)
}

// run is a connection to the tenant, and what setup has read with it.
type run struct {
	Config
	id        nhi.ID
	conn      *creto.Client // with a read token, because cluster admins cannot read a tenant's people
	token     nhi.Digest
	authority *creto.Agent
	instance  [8]byte // in the sequence numbers of the authority's events
	info      *cretov1.GetTenantResponse
	state     *State
	restored  bool    // this is the first run after a restore
	waiting   []error // what the file asks for but cannot have yet

	teams   *teamAccounts
	renamed bool              // the state has items under a team's new name, and is not written yet
	people  map[string]string // the value of each personItem that the plan changes

	newWorkloads map[string]bool // whose agents the plan creates or replaces
}

// Plan has the changes that the tenant needs. Close it after use.
type Plan struct {
	Changes []string
	// Restore identifies the ledger's last restore.
	Restore string

	run   *run
	admin *creto.Client
	isNew bool
	items []*planItem
}

// NewPlan compares the tenant with the file. It adds only a read token to the ledger.
func NewPlan(ctx context.Context, cfg Config) (_ *Plan, err error) {
	t := &run{Config: cfg, id: cfg.Recovery.Tenant, people: map[string]string{}}
	if t.state, err = LoadState(t.File, t.id); err != nil {
		return nil, err
	}
	p := &Plan{run: t}
	if p.admin, err = creto.Dial(ctx, cfg.Cluster); err != nil {
		return nil, err
	}
	if err := p.read(ctx); err != nil {
		p.Close(ctx)
		return nil, err
	}
	return p, nil
}

func (p *Plan) read(ctx context.Context) error {
	t := p.run
	_, err := t.getTenant(ctx, p.admin)
	if p.isNew = creto.NotFound(err); err != nil && !p.isNew {
		return fmt.Errorf("set up tenant %s: %w", t.id, err)
	}
	if p.Restore, err = lastRestore(ctx, p.admin); err != nil {
		return err
	}
	if !p.isNew {
		if err := p.connect(ctx); err != nil {
			return err
		}
		if t.restored = t.followsRestore(p.Restore); t.restored {
			t.printf("The cluster was restored or recovered, and can have lost changes, so the values in %s win.", t.File.Path)
		}
		p.Changes, err = p.planItems(ctx)
		return err
	}
	if len(t.state.Applied) > 0 {
		t.printf("The cluster lacks the tenant that an earlier run created. If you restored a backup, it is from before that run; use a newer one to keep the tenant's history.")
	}
	parts := "prices, gateway, teams and admins"
	if t.File.Prices == "" {
		parts = "teams and admins"
	}
	p.Changes = []string{fmt.Sprintf("create the tenant, with its %s, and this retention: %s", parts, t.File.Periods())}
	return nil
}

// connect connects to the tenant, and learns of the runs on other workstations.
func (p *Plan) connect(ctx context.Context) error {
	t := p.run
	err := t.connect(ctx, p.admin)
	if outcome, _ := creto.Outcome(err); outcome == verify.OutcomeExpired || outcome == verify.OutcomeRevoked {
		return fmt.Errorf("the tenant no longer accepts the keys in %s, as after another admin's --rotate; use their file and its new passphrase: %w",
			recovery.PathFor(t.File.Path), err)
	} else if err != nil {
		return fmt.Errorf("connect to tenant %s: %w", t.id, err)
	}
	return t.Turn.check(ctx, t, p.Restore)
}

// planItems returns the changes of the tenant's items.
func (p *Plan) planItems(ctx context.Context) (changes []string, err error) {
	t := p.run
	if err := t.findTeams(ctx); err != nil {
		return nil, err
	}
	var items []*planItem
	for _, plan := range []func(context.Context) ([]*planItem, error){
		t.planSettings, t.planRetention, t.planGateway, t.planPrices, t.planMail,
		t.planRemovedTemplates, t.planTeams, t.planTemplates, t.planRoles, t.planAdmins, t.planWorkloads, t.planRequests,
		t.planPeople,
	} {
		more, err := plan(ctx)
		if err != nil {
			return nil, err
		}
		items = append(items, more...)
	}
	p.items, changes, err = t.reconcile(items)
	return changes, err
}

// Apply makes the changes, and reports what is not in effect yet. After an interruption, a new plan
// continues the work.
func (p *Plan) Apply(ctx context.Context) error {
	t := p.run
	if err := t.state.checkUnchanged(); err != nil {
		return err
	}
	if p.isNew { // its items can be read only once it exists
		t.state.Applied = map[string]lastApplied{}
		if err := t.create(ctx, p.admin); err != nil {
			return fmt.Errorf("set up tenant %s: %w", t.id, err)
		}
		if err := p.connect(ctx); err != nil {
			return err
		}
		if _, err := p.planItems(ctx); err != nil {
			return err
		}
	}
	if len(p.Changes) > 0 && !p.isNew {
		t.nameOperator(ctx)
	}
	if err := t.apply(ctx, p.items); err != nil {
		return err
	}
	if p.Restore != t.state.Restore || t.renamed {
		t.state.Restore = p.Restore
		if err := t.state.Write(); err != nil {
			return err
		}
	}
	if err := t.reportAdminsWithoutMail(ctx); err != nil {
		return err
	}
	if err := t.reportUnlistedAdmins(ctx); err != nil {
		return err
	}
	if err := t.reportUnsupervised(ctx); err != nil {
		return err
	}
	for _, missing := range t.waiting {
		t.Incomplete(missing.Error())
	}
	if err := t.reportRetention(ctx); err != nil {
		return err
	}
	return t.reportWaitingPrices(ctx)
}

// Close revokes the read token. Later calls do nothing.
func (p *Plan) Close(ctx context.Context) {
	if p.run.conn != nil {
		p.run.disconnect(ctx)
	}
	p.admin.Close()
}

func (t *run) printf(format string, args ...any) { t.Print(fmt.Sprintf(format, args...)) }

// keep reports an item that only the console or CLI has changed.
func (t *run) keep(name string) {
	t.Kept(fmt.Sprintf("%s: changed outside %s, and left as it is", name, t.File.Path))
}

func (t *run) getTenant(ctx context.Context, conn *creto.Client) (*cretov1.GetTenantResponse, error) {
	return cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: t.id[:]})
}

// identity returns nil if the ID is not registered.
func (t *run) identity(ctx context.Context, conn *creto.Client, id nhi.ID) (*cretov1.Identity, error) {
	r, err := cretov1.NewIdentityServiceClient(conn).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: t.id[:], Id: id[:]})
	if creto.NotFound(err) {
		return nil, nil
	}
	return r.GetIdentity(), err
}

// submit signs an event as the tenant's authority.
func (t *run) submit(ctx context.Context, kind string, body interface{ Encode() ([]byte, error) }) error {
	return change.Submit(ctx, change.SignedBy(t.authority), kind, nhi.ID{}, body)
}

// foundingToken is the digest of the read token that a new tenant must have. No known token has it.
func (t *run) foundingToken() nhi.Digest { return nhi.Digest(slices.Concat(t.id[:], t.id[:])) }

func (t *run) registration(ledgerID nhi.Digest, file keyfile.Key, typ registry.Type) (*registry.RegisterBody, error) {
	key, err := file.Private()
	if err != nil {
		return nil, err
	}
	return registry.NewRegistration(key, ledgerID, t.id, file.ID, typ)
}

func (t *run) register(ctx context.Context, file keyfile.Key, typ registry.Type, name string) error {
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

func (t *run) create(ctx context.Context, client *creto.Client) error {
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
func (t *run) connect(ctx context.Context, admin *creto.Client) (err error) {
	file := t.Recovery.Authority
	key, err := file.Private()
	if err != nil {
		return err
	}
	if t.info, err = t.getTenant(ctx, admin); err != nil {
		return err
	}
	t.authority, err = creto.NewAgent(creto.AgentConfig{
		Client: admin, Tenant: t.id, ID: file.ID, Signer: key, LedgerID: nhi.Digest(t.info.GetLedgerId()), Observe: t.noteInstance,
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

func (t *run) dial(ctx context.Context, token string) (*creto.Client, error) {
	return creto.Dial(ctx, creto.Options{Addrs: t.Cluster.Addrs, CA: t.Cluster.CA, CAPEM: t.Cluster.CAPEM, Now: t.Cluster.Now, Token: token})
}

// disconnect revokes the token. If that fails, the token expires by itself.
func (t *run) disconnect(ctx context.Context) {
	t.conn.Close()
	t.conn = nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = t.submit(ctx, ledger.KindReadTokenRemove, &ledger.ReadTokenBody{Token: t.token})
}

// now returns the ledger's time at the start of the run.
func (t *run) now() time.Time { return time.Unix(0, t.info.GetRead().GetTimeNs()).UTC() }

// planSettings finishes a new tenant. Delegated administration comes last, and marks it as finished.
func (t *run) planSettings(context.Context) ([]*planItem, error) {
	item := &planItem{name: "tenant settings"}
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
				{ledger.KindRetentionSet, t.File.Periods().Body()},
				{ledger.KindTenantMemberDefault, &ledger.TenantMemberDefaultBody{Enabled: true}},
				{ledger.KindTenantStrict, &ledger.TenantStrictBody{Strict: true}},
				{ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true}},
			} {
				if err := t.submit(ctx, e.kind, e.body); err != nil {
					return err
				}
			}
			return nil
		}, "make the tenant strict, let its admins manage it, and set this retention: %s", t.File.Periods())
	}
	return []*planItem{item}, nil
}

func (t *run) planGateway(ctx context.Context) ([]*planItem, error) {
	file, item := t.Recovery.Gateway, &planItem{name: "gateway"}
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
	return []*planItem{item}, err
}
