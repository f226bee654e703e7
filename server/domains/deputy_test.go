package domains

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

type party = ledgertest.Identity

// office is a tenant in which tests create what each event needs.
type office struct {
	*ledgertest.Fixture
	n int
}

func newOffice(t *testing.T, active uint32) *office {
	return &office{Fixture: ledgertest.NewWith(t, ledgertest.Options{Kinds: New().Kinds(), Level: active, Test: true, Config: func(c *ledger.Config) { c.Tree = Tree }})}
}

func (o *office) name() string {
	o.n++
	return fmt.Sprint("party ", o.n)
}

func (o *office) do(by *party, kind string, body any) ledger.EventResult {
	o.T.Helper()
	return o.Submit(o.Event(by, kind, body))[0]
}

func (o *office) must(kind string, body any) {
	o.T.Helper()
	o.Accepted(o.do(o.Authority, kind, body))
}

// add lets the authority register an identity with roles, or with the default ones.
func (o *office) add(typ registry.Type, held ...roles.Role) *party {
	o.T.Helper()
	p := o.Register(o.name(), typ)
	if len(held) > 0 {
		o.must(ledger.KindRoleSet, &ledger.RoleSetBody{ID: p.ID, Roles: held})
	}
	return p
}

func (o *office) register(by *party, typ registry.Type) (*party, ledger.EventResult) {
	p := ledgertest.NewIdentity(o.T, o.name(), typ)
	return p, o.do(by, registry.KindRegister, o.Registration(o.Tenant, p))
}

// keyless returns a new person without a key.
func (o *office) keyless(by *party) (nhi.ID, ledger.EventResult) {
	id := ledgertest.ID(o.name())
	return id, o.do(by, registry.KindRegister, &registry.RegisterBody{ID: id, Type: registry.Human})
}

func (o *office) link(owner nhi.ID, to *party, action string) *registry.Link {
	return &registry.Link{
		V: 1, Ledger: o.LedgerID, Tenant: o.Tenant, Issuer: owner, Subject: to.ID, SubjectKey: to.Key.Public().ID(),
		NotBefore: ledgertest.Start.UnixMilli(), Expires: ledgertest.Start.AddDate(0, 1, 0).UnixMilli(),
		Scopes: []registry.Scope{{Actions: []string{action}, Resource: "*"}},
	}
}

func (o *office) countersigned(by, owner, to *party, action string) *registry.RegisterLinkBody {
	raw, sig, id, err := registry.SignLink(owner.Key, o.link(owner.ID, to, action))
	if err != nil {
		o.T.Fatal(err)
	}
	b := &registry.RegisterLinkBody{Body: raw, Signature: sig, Evidence: registry.Evidence{Kind: registry.CompositeKey}}
	if b.Countersignature, err = registry.Countersign(by.Key, id); err != nil {
		o.T.Fatal(err)
	}
	return b
}

func (o *office) assigned(by, owner nhi.ID, action string) *registry.AssignLinkBody {
	l := o.link(owner, o.add(registry.Agent), action)
	l.Origin = &registry.Origin{Method: registry.OriginAssigned, By: by}
	return &registry.AssignLinkBody{Body: o.Encode(l)}
}

func (o *office) token(holder nhi.ID, link nhi.LinkID, action string) *registry.TokenCreateBody {
	return &registry.TokenCreateBody{
		Token: sha256.Sum256([]byte(o.name())), Agent: holder, Link: link, Actions: []string{action}, Expires: o.Now + int64(time.Hour),
	}
}

func (o *office) account(parent nhi.ID, typ string) nhi.ID {
	id := ledgertest.ID(o.name())
	o.must(meter.Account, &meter.AccountBody{ID: id, Parent: parent, Type: typ})
	return id
}

func limitOf(account nhi.ID, limit uint64) *meter.QuotaBody {
	return &meter.QuotaBody{Account: account, Meter: "tokens", Period: meter.Total, Limit: limit, Mode: meter.Block}
}

func (o *office) invite(by *party, human nhi.ID) ledger.EventResult {
	return o.do(by, oversight.Invite, &oversight.InviteBody{Human: human, Secret: sha256.Sum256([]byte(o.name())), Duration: int64(time.Hour)})
}

type deputyAct func(o *office, by *party) ledger.EventResult

func changeStatus(kind string, typ registry.Type, held ...roles.Role) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		return o.do(by, kind, &registry.StatusBody{ID: o.add(typ, held...).ID})
	}
}

func resume(compromised bool) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		b := &registry.StatusBody{ID: o.add(registry.Human).ID}
		if compromised {
			b.CompromisedSince = 1
		}
		o.must(registry.KindSuspend, b)
		return o.do(by, registry.KindResume, &registry.StatusBody{ID: b.ID})
	}
}

func countersign(action string, held ...roles.Role) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		return o.do(by, registry.KindRegisterLink, o.countersigned(by, o.add(registry.Human), o.add(registry.Service, held...), action))
	}
}

func issueToken(action string, held ...roles.Role) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		return o.do(by, registry.KindTokenCreate, o.token(o.add(registry.Service, held...).ID, nhi.LinkID{}, action))
	}
}

func issueTokenUnder(scope string) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		agent := o.add(registry.Agent)
		link := o.Delegate(nil, o.add(registry.Human), agent, func(l *registry.Link) { l.Scopes[0].Actions = []string{scope} })
		return o.do(by, registry.KindTokenCreate, o.token(agent.ID, link.ID, "usage"))
	}
}

func revokeToken(held ...roles.Role) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		b := o.token(o.add(registry.Service, held...).ID, nhi.LinkID{}, "usage")
		o.must(registry.KindTokenCreate, b)
		return o.do(by, registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: b.Token})
	}
}

func assign(action string, held ...roles.Role) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		owner, _ := o.keyless(o.Authority)
		o.must(ledger.KindRoleSet, &ledger.RoleSetBody{ID: owner, Roles: append([]roles.Role{}, held...)})
		return o.do(by, registry.KindAssignLink, o.assigned(by.ID, owner, action))
	}
}

// extension returns the body with which by continues a link for two more months.
func (o *office) extension(by nhi.ID, id nhi.LinkID, change func(*registry.Link)) *registry.AssignLinkBody {
	var l *registry.Link
	o.WithView(o.Tenant, func(v ledger.View) {
		r, err := registry.ResolveLink(ledger.RegistryView(v), id, v.NextIndex())
		if err != nil {
			o.T.Fatal(err)
		}
		l, _ = registry.DecodeLink(r.Body) // a copy
	})
	l.Suite, l.IssuerKey, l.Origin = 0, nhi.KeyID{}, &registry.Origin{Method: registry.OriginAssigned, By: by}
	l.Expires += (60 * 24 * time.Hour).Milliseconds()
	if change != nil {
		change(l)
	}
	return &registry.AssignLinkBody{Body: o.Encode(l), Continues: id}
}

func extend(action string, held ...roles.Role) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		old := o.Delegate(nil, o.add(registry.Human, held...), o.add(registry.Agent), func(l *registry.Link) { l.Scopes[0].Actions = []string{action} })
		return o.do(by, registry.KindAssignLink, o.extension(by.ID, old.ID, nil))
	}
}

func grant(role roles.Role, held ...roles.Role) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		return o.do(by, ledger.KindRoleSet, &ledger.RoleSetBody{ID: o.add(registry.Human, held...).ID, Roles: []roles.Role{role}})
	}
}

func createAccount(typ string) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		return o.do(by, meter.Account, &meter.AccountBody{ID: ledgertest.ID(o.name()), Type: typ})
	}
}

// changeQuota changes a limit of 10.
func changeQuota(mode meter.Mode, limit uint64) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		b := limitOf(o.account(nhi.ID{}, "agent"), 10)
		o.must(meter.Set, b)
		b.Mode, b.Limit = mode, limit
		return o.do(by, meter.Set, b)
	}
}

// overrideDefault sets a first quota below an account that gives each child 10.
func overrideDefault(mode meter.Mode, limit uint64) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		team := limitOf(o.account(nhi.ID{}, "team"), 1000)
		team.Each = new(uint64(10))
		o.must(meter.Set, team)
		b := limitOf(o.account(team.Account, "agent"), limit)
		b.Mode = mode
		return o.do(by, meter.Set, b)
	}
}

func addReadToken(life time.Duration) deputyAct {
	return func(o *office, by *party) ledger.EventResult {
		b := &ledger.ReadTokenBody{Token: sha256.Sum256([]byte(o.name())), Roles: []roles.Role{roles.Auditor}}
		if life > 0 {
			b.Expires = o.Now + int64(life)
		}
		return o.do(by, ledger.KindReadTokenAdd, b)
	}
}

// deputyActs says who may sign each act: r is a registrar, t a tenant admin and a the authority.
// "new" marks the acts that need level 4, and "always" those that tenant admins could sign before it.
var deputyActs = []struct {
	name, may string
	act       deputyAct
}{
	{"register an agent", "r t a", func(o *office, by *party) ledger.EventResult {
		_, r := o.register(by, registry.Agent)
		return r
	}},
	{"register a person without a key", "r t a new", func(o *office, by *party) ledger.EventResult {
		_, r := o.keyless(by)
		return r
	}},
	{"suspend a person", "r t a", changeStatus(registry.KindSuspend, registry.Human)},
	{"revoke a billing service", "r t a", changeStatus(registry.KindRevoke, registry.Service, roles.Billing)},
	{"resume a person", "r t a", resume(false)},
	{"resume a compromised person", "t a", resume(true)},
	{"suspend a tenant admin", "a", changeStatus(registry.KindSuspend, registry.Human, roles.TenantAdmin)},
	{"revoke a security admin", "a", changeStatus(registry.KindRevoke, registry.Human, roles.Security)},
	{"revoke a registrar", "a new", changeStatus(registry.KindRevoke, registry.Service, roles.Registrar)},
	{"suspend the authority", "", func(o *office, by *party) ledger.EventResult {
		return o.do(by, registry.KindSuspend, &registry.StatusBody{ID: o.Authority.ID})
	}},
	{"replace a key", "a", func(o *office, by *party) ledger.EventResult {
		next := ledgertest.NewIdentity(o.T, o.name(), registry.Human)
		b, err := registry.NewRotation(next.Key, o.LedgerID, o.Tenant, o.add(registry.Human).ID, registry.Human, 0)
		if err != nil {
			o.T.Fatal(err)
		}
		return o.do(by, registry.KindRotate, b)
	}},
	{"erase", "a", func(o *office, by *party) ledger.EventResult {
		return o.do(by, registry.KindErase, &registry.EraseBody{Index: 1})
	}},
	{"confirm", "t a new", func(o *office, by *party) ledger.EventResult {
		id, _ := o.keyless(o.add(registry.Service, roles.Registrar))
		return o.do(by, registry.KindConfirm, &registry.ConfirmBody{ID: id})
	}},

	{"countersign inference.*", "r t a", countersign("inference.*")},
	{"countersign an operation", "r t a", countersign("customer.refund")},
	{"countersign for a gateway", "t a", countersign("usage", roles.Inference)},
	{"countersign *", "a", countersign("*")},
	{"countersign quota.*", "a", countersign("quota.*")},
	{"countersign inference.resolve", "a", countersign("inference.resolve")},
	{"countersign in the owner's event", "a", func(o *office, by *party) ledger.EventResult {
		owner := o.add(registry.Human)
		return o.do(owner, registry.KindRegisterLink, o.countersigned(by, owner, o.add(registry.Agent), "usage"))
	}},
	{"revoke a delegation", "r t a", func(o *office, by *party) ledger.EventResult {
		link := o.Delegate(nil, o.add(registry.Human), o.add(registry.Agent), nil)
		return o.do(by, registry.KindRevokeLink, &registry.RevokeLinkBody{Link: link.ID})
	}},
	{"assign an agent", "r t a new", assign("inference.*")},
	{"assign an agent to a tenant admin", "t a new", assign("usage", roles.TenantAdmin)},
	{"assign policy.publish", "a new", assign("policy.publish")},
	{"assign an agent to an owner with a key", "new", func(o *office, by *party) ledger.EventResult {
		return o.do(by, registry.KindAssignLink, o.assigned(by.ID, o.add(registry.Human).ID, "usage"))
	}},
	{"extend a delegation", "r t a new", extend("usage")},
	{"extend a tenant admin's delegation", "t a new", extend("usage", roles.TenantAdmin)},
	{"extend an administrative delegation", "a new", extend("quota.set")},
	{"assign in the authority's name", "a new", func(o *office, by *party) ledger.EventResult {
		owner, _ := o.keyless(o.Authority)
		return o.do(by, registry.KindAssignLink, o.assigned(o.Authority.ID, owner, "usage"))
	}},

	{"issue a token", "r t a", issueToken("usage")},
	{"issue a token under a delegation", "r t a", issueTokenUnder("usage")},
	{"issue a token under an administrative delegation", "a", issueTokenUnder("quota.set")},
	{"issue an invoice token", "a", issueToken("invoice.issue")},
	{"issue a gateway's token", "t a", issueToken("usage", roles.Inference)},
	{"issue a tenant admin's token", "a", issueToken("usage", roles.TenantAdmin)},
	{"issue a registrar's connection token", "a new", issueToken(registry.ActionConnect, roles.Registrar)},
	{"issue their own connection token", "r t", func(o *office, by *party) ledger.EventResult {
		return o.do(by, registry.KindTokenCreate, o.token(by.ID, nhi.LinkID{}, registry.ActionConnect))
	}},
	{"issue a person's token", "", func(o *office, by *party) ledger.EventResult {
		return o.do(by, registry.KindTokenCreate, o.token(o.add(registry.Human).ID, nhi.LinkID{}, registry.ActionConnect))
	}},
	{"revoke a token", "r t a", revokeToken()},
	{"revoke a tenant admin's token", "a", revokeToken(roles.TenantAdmin)},
	{"issue a read token", "t a", addReadToken(time.Hour)},
	{"issue a read token that never expires", "a", addReadToken(0)},

	{"grant a role", "t a always", grant(roles.Billing)},
	{"appoint a registrar", "a new", grant(roles.Registrar)},
	{"change a registrar's roles", "a new", grant(roles.Member, roles.Registrar)},
	{"opt in", "a new", func(o *office, by *party) ledger.EventResult {
		var now ledger.TenantDelegateBody
		o.WithView(o.Tenant, func(v ledger.View) { now.Delegated = ledger.DelegatedAdmin(v) })
		return o.do(by, ledger.KindTenantDelegate, &now)
	}},

	{"create an agent's account", "r t a", createAccount("agent")},
	{"create a team's account", "t a", createAccount("team")},
	{"add a first quota", "r t a", func(o *office, by *party) ledger.EventResult {
		return o.do(by, meter.Set, limitOf(o.account(nhi.ID{}, "agent"), 10))
	}},
	{"add a quota to a team", "t a", func(o *office, by *party) ledger.EventResult {
		return o.do(by, meter.Set, limitOf(o.account(nhi.ID{}, "team"), 10))
	}},
	{"raise a quota", "t a", changeQuota(meter.Block, 11)},
	{"remove a quota", "t a", changeQuota(meter.Remove, 0)},
	{"stay within the parent's default", "r t a", overrideDefault(meter.Block, 10)},
	{"exceed the parent's default", "t a", overrideDefault(meter.Block, 11)},
	{"only observe the parent's default", "t a", overrideDefault(meter.Observe, 10)},

	{"invite a new person", "r t a new", func(o *office, by *party) ledger.EventResult {
		id, _ := o.keyless(by)
		return o.invite(by, id)
	}},
	{"invite an existing person", "t a", func(o *office, by *party) ledger.EventResult { return o.invite(by, o.add(registry.Human).ID) }},
	{"invite a confirmed person", "t a new", func(o *office, by *party) ledger.EventResult {
		id, _ := o.keyless(by)
		o.do(o.Authority, registry.KindConfirm, &registry.ConfirmBody{ID: id})
		return o.invite(by, id)
	}},
	{"invite a person who has enrolled", "t a new", func(o *office, by *party) ledger.EventResult {
		id, _ := o.keyless(by)
		o.do(o.Node, oversight.Enroll, &oversight.EnrollBody{Human: id, Subject: sha256.Sum256(id[:])})
		return o.invite(by, id)
	}},
	{"set a new person's groups", "t a new", func(o *office, by *party) ledger.EventResult {
		id, _ := o.keyless(by)
		return o.do(by, oversight.SetApprover, &oversight.ApproverBody{Human: id, Groups: []string{"finance"}})
	}},
	{"publish a policy", "t a always", func(o *office, by *party) ledger.EventResult {
		return o.do(by, oversight.Publish, &oversight.PublishBody{Hard: "permit (principal, action, resource);"})
	}},
}

func TestWhoAdministers(t *testing.T) {
	for _, c := range []struct {
		name, column string // of deputyActs
		active       uint32
		role         roles.Role // zero for the authority
		optIn        bool
	}{
		{"authority", "a", level.Access, 0, false},
		{"registrar", "r", level.Access, roles.Registrar, true},
		{"tenant admin", "t", level.Access, roles.TenantAdmin, true},
		{"tenant admin without opt-in", "always", level.Access, roles.TenantAdmin, false},
		{"member", "none", level.Access, roles.Member, true},
		{"authority at level 3", "a", level.V3, 0, false},
		{"tenant admin at level 3", "always", level.V3, roles.TenantAdmin, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := newOffice(t, c.active)
			by := o.Authority
			if c.role != 0 {
				by = o.add(registry.Human, c.role)
			}
			if c.optIn {
				o.must(ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true})
			}
			for _, row := range deputyActs {
				may := strings.Fields(row.may)
				if c.active < level.Access && slices.Contains(may, "new") {
					continue
				}
				r := row.act(o, by)
				if want := slices.Contains(may, c.column); r.State != ledger.Sequenced || r.Outcome.Accepted() != want {
					t.Errorf("%s: got %v, %v, %v, want accepted %t", row.name, r.State, r.Outcome, r.Err, want)
				}
			}
		})
	}
}

func TestExtensionKeepsTheOwnersDecision(t *testing.T) {
	o := newOffice(t, level.Access)
	registrar := o.add(registry.Service, roles.Registrar)
	var owner, agent *party
	delegate := func() nhi.LinkID {
		return o.Delegate(nil, owner, agent, func(l *registry.Link) {
			l.Scopes[0].Actions, l.Oversight, l.Redelegate = []string{"usage"}, []string{"finance"}, false
			l.Budgets = []registry.Budget{{Meter: "tokens", Limit: 10, Window: registry.Day}}
		}).ID
	}
	fresh := func() nhi.LinkID {
		owner, agent = o.add(registry.Human), o.add(registry.Agent)
		return delegate()
	}
	try := func(name string, id nhi.LinkID, change func(*registry.Link), want registry.Code) nhi.LinkID {
		t.Helper()
		b := o.extension(registrar.ID, id, change)
		r := o.do(registrar, registry.KindAssignLink, b)
		var why registry.Refusal
		if !r.Outcome.Accepted() && canon.Unmarshal(r.Detail, &why) != nil || r.State != ledger.Sequenced || why.Code != want {
			t.Errorf("%s: got %v, %v, %v, want %v", name, r.Outcome, why.Code, r.Err, want)
		}
		return registry.LinkIDOf(b.Body)
	}

	first := fresh()
	for name, change := range map[string]func(*registry.Link){
		"owner":        func(l *registry.Link) { l.Issuer = o.add(registry.Human).ID },
		"agent":        func(l *registry.Link) { l.Subject = o.add(registry.Agent).ID },
		"scope":        func(l *registry.Link) { l.Scopes[0].Actions = []string{"pay"} },
		"budget":       func(l *registry.Link) { l.Budgets[0].Limit++ },
		"guards":       func(l *registry.Link) { l.Guards[0]++ },
		"oversight":    func(l *registry.Link) { l.Oversight = nil },
		"redelegation": func(l *registry.Link) { l.Redelegate = true },
	} {
		try("other "+name, first, change, registry.CodeOtherTerms)
	}
	second := try("first extension", first, nil, registry.OK)
	third := try("second extension", second, nil, registry.OK)
	o.Accepted(o.do(owner, registry.KindRevokeLink, &registry.RevokeLinkBody{Link: third}))
	try("revoked link", third, nil, registry.CodeLinkRevoked)
	try("link before the revoked one", first, func(l *registry.Link) { l.Expires++ }, registry.CodeSuperseded)

	id := fresh()
	owner = o.add(registry.Human)
	delegate()
	try("previous owner", id, nil, registry.CodeSuperseded)

	id = fresh()
	o.must(registry.KindSuspend, &registry.StatusBody{ID: owner.ID})
	try("suspended owner", id, nil, registry.CodeSuspended)

	id = fresh()
	o.must(registry.KindRevoke, &registry.StatusBody{ID: owner.ID, Key: nhi.Digest(owner.Key.Public().ID())})
	try("revoked key", id, nil, registry.CodeKeyRevoked)
}

func TestDeputiesNeedLevel4(t *testing.T) {
	o := newOffice(t, level.V3)
	human := o.add(registry.Human)
	for kind, body := range map[string]any{
		ledger.KindTenantDelegate: &ledger.TenantDelegateBody{Delegated: true},
		registry.KindConfirm:      &registry.ConfirmBody{ID: human.ID},
		registry.KindAssignLink:   o.assigned(o.Authority.ID, human.ID, "usage"),
	} {
		if r := o.do(o.Authority, kind, body); !errors.Is(r.Err, ledger.ErrUnknownKind) {
			t.Errorf("%s: got %v, want an unknown kind", kind, r.Err)
		}
	}
	o.Want(verify.OutcomeInvalid, grant(roles.Registrar)(o, o.Authority))
	_, r := o.keyless(o.Authority)
	var why registry.Refusal
	if err := canon.Unmarshal(r.Detail, &why); err != nil || why.Code != registry.CodeSuite {
		t.Errorf("registration without a key: got %v, %v, want %v", why.Code, err, registry.CodeSuite)
	}
}

func TestRegistrarsIdentitiesAreUnconfirmed(t *testing.T) {
	o := newOffice(t, level.Access)
	registrar := o.add(registry.Service, roles.Registrar)
	for typ, role := range map[registry.Type]roles.Role{registry.Human: roles.Member, registry.Agent: roles.Agent, registry.Service: roles.Agent} {
		p, r := o.register(registrar, typ)
		o.Accepted(r)
		check := func(unconfirmed bool) {
			o.WithView(o.Tenant, func(v ledger.View) {
				held, by := ledger.RolesOf(v, &registry.Identity{ID: p.ID, Type: typ}), registry.RegistrationOf(ledger.RegistryView(v), p.ID).By
				if got := ledger.Unconfirmed(v, p.ID); got != unconfirmed || held != roles.SetOf(role) || by != registrar.ID {
					t.Errorf("%s: got unconfirmed %t, roles %s, by %s, want %t, %s, %s", typ, got, held, by, unconfirmed, role, registrar.ID)
				}
			})
		}
		more := &ledger.RoleSetBody{ID: p.ID, Roles: []roles.Role{roles.Approver}}
		o.Want(verify.OutcomeConflict, o.do(o.Authority, ledger.KindRoleSet, more))
		check(true)
		o.must(registry.KindConfirm, &registry.ConfirmBody{ID: p.ID})
		check(false)
		o.must(ledger.KindRoleSet, more)
	}
}

func TestDeputySignsOnlyInItsOwnName(t *testing.T) {
	o := newOffice(t, level.Access)
	registrar := o.add(registry.Service, roles.Registrar)
	suspend := func() ledgertest.Signed {
		return o.Event(registrar, registry.KindSuspend, &registry.StatusBody{ID: o.add(registry.Agent).ID})
	}
	under := suspend()
	under.Event.Link = o.Delegate(nil, o.add(registry.Human), registrar, nil).ID
	o.Want(verify.OutcomeUnauthorized, o.Submit(under)...)
	o.Accepted(o.Submit(suspend())...)

	o.must(ledger.KindRoleSet, &ledger.RoleSetBody{ID: registrar.ID, Roles: []roles.Role{}})
	o.Want(verify.OutcomeUnauthorized, o.Submit(suspend())...)
	o.Want(verify.OutcomeInvalid, o.do(o.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: o.add(registry.Agent).ID, Roles: []roles.Role{roles.Registrar}}))
}

// A new kind must be administrative, or be listed here as one that a registrar can delegate.
func TestEveryKindIsAdministrativeOrDelegable(t *testing.T) {
	delegable := strings.Fields(`approval.cancel approval.claim approval.comment approval.report approval.request
		inference.progress inference.reserve inference.settle quota.account.customer quota.close quota.reserve quota.settle usage usage.external
		mailbox.keys message.ack message.close message.open message.prekeys message.send
		sandbox.budget sandbox.claim sandbox.create sandbox.extend sandbox.kill`)
	onlyNodes := strings.Fields(`approval.unchecked approval.void attestation.sandbox budget.request checkpoint.mail expiry.digest inference.reprice sandbox.bind sandbox.node sandbox.offer sandbox.sample sandbox.stop sandbox.token sandbox.usage
		stripe.batch stripe.entitled stripe.notice stripe.payment stripe.refresh stripe.sent supervision.gap control.statement control.statement.v2
		change.chunk change.close change.request setup.operator supervision.tools`)
	for _, k := range newOffice(t, level.Access).Log.Kinds() {
		acceptsNoDelegation := strings.HasPrefix(k.Name, "team.") || strings.HasPrefix(k.Name, "restore.") || strings.HasPrefix(k.Name, "upstream.") || slices.Contains([]string{"book.reject", "customer.terms", "inference.reconcile", meter.RenameAccount, meter.Release, meter.Renumber, "setup.run", "setup.two_admins", "change.accept", "change.part", "change.second", "change.settings", "setup.emergency", "setup.finalize", "sandbox.template.budget"}, k.Name)
		if k.System || slices.Contains(onlyNodes, k.Name) || acceptsNoDelegation {
			continue
		}
		if got, want := registry.Administrative(k.Name), !slices.Contains(delegable, k.Name); got != want {
			t.Errorf("%s: got administrative %t, want %t", k.Name, got, want)
		}
	}
}
