package control

import (
	"crypto/sha256"
	"fmt"
	"math"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// everyone is the provider's group of all employees. It approves for every team.
const everyone = "everyone"

// run applies steps to the product and to the oracle.
type run struct {
	p     *product
	o     oracle
	seen  map[string]int
	story []string // what the steps did, for a failure's message
	ids   int

	admin     *ledgertest.Identity
	people    []*person   // the employees, then the admin
	employees []*employee // who sign in at the provider
	signIn    []signInRule

	root     *account
	shared   []*account // teams, and accounts that can become teams
	private  []*account // of agents
	keys     map[*agent]*ledgertest.Identity
	tokens   []*token
	waiting  []*request
	always   []alwaysGrant
	bindings []*binding
}

// newRun sets up a company in which an enforcing team covers everybody.
func newRun(p *product, activeLevel uint32) *run {
	r := &run{p: p, seen: map[string]int{}, keys: map[*agent]*ledgertest.Identity{}}
	r.o.rules = sharedRules()
	r.o.periods = []period{{}}
	if activeLevel < level.V8 {
		r.o.countedFrom = math.MaxInt64
	}
	r.admin = p.Register("admin of the tenant", registry.Human)
	r.require(p.Authority, ledger.KindTenantStrict, &ledger.TenantStrictBody{Strict: true})
	r.require(p.Authority, ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true})
	r.require(p.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: r.admin.ID, Roles: []roles.Role{roles.TenantAdmin}})

	r.root = &account{name: "the root", id: p.Tenant}
	engineering := r.newSharedAccount("engineering", r.root, "enforce")
	general := r.newSharedAccount("general", r.root, "record")
	platform := r.newSharedAccount("platform", r.root, "enforce")
	r.newSharedAccount("payments", engineering, "")
	r.newSharedAccount("lab", r.root, "")
	r.require(p.Authority, kind.Publish, policyBody(r.o.rules))
	r.setSignIn([]signInRule{{"engineering", engineering, true}, {"platform", platform, true}, {everyone, general, true}})
	for _, name := range []string{"ines", "noor", "omar"} {
		r.hire(name)
	}
	r.people = append(r.people, &person{name: "the admin", id: r.admin.ID, holder: "the admin"})
	clear(r.seen) // only what the steps do counts
	return r
}

func (r *run) newID() nhi.ID {
	r.ids++
	return ledgertest.ID(fmt.Sprint("control ", r.ids))
}

func (r *run) newDigest() nhi.Digest { return sha256.Sum256([]byte(r.newID().String())) }

// tell adds to the story. It returns true, so that an action can end with it.
func (r *run) tell(format string, args ...any) bool {
	r.story = append(r.story, fmt.Sprintf(format, args...))
	return true
}

// submit applies an event, and counts its kind if it is accepted.
func (r *run) submit(e ledgertest.Signed, addenda ...nhi.Addendum) ledger.EventResult {
	result := r.p.submit(e, addenda...)
	if accepted(result) {
		r.seen[e.Event.Kind]++
	}
	return result
}

// require submits an event that the product must accept.
func (r *run) require(by *ledgertest.Identity, name string, body any, addenda ...nhi.Addendum) ledger.EventResult {
	result := r.submit(r.p.Event(by, name, body), addenda...)
	if !accepted(result) {
		panic(fmt.Errorf("%s: %s, %s, %v: %q", name, result.State, result.Outcome, result.Err, result.Detail))
	}
	return result
}

// change submits an event that the product can refuse. If it does not, effect changes the model.
func (r *run) change(by *ledgertest.Identity, name string, body any, effect func(ledger.EventResult), addenda ...nhi.Addendum) bool {
	result := r.submit(r.p.Event(by, name, body), addenda...)
	if !accepted(result) {
		return false
	}
	effect(result)
	r.o.observe(result.Time)
	return true
}

func pick[T any](list []T, n int) T { return list[n%len(list)] }

func (r *run) newAccount(name, typ string, parent *account) *account {
	a := &account{name: name, id: r.newID(), parent: parent}
	r.require(r.admin, meterkind.Account, meterkind.AccountBody{ID: a.id, Parent: parent.id, Type: typ})
	return a
}

func (r *run) newSharedAccount(name string, parent *account, supervision string) *account {
	a := r.newAccount(name, "team", parent)
	r.require(r.p.Authority, meterkind.Set, access.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: 100}.Quota(a.id))
	if supervision != "" {
		r.supervise(a, supervision)
	}
	r.shared = append(r.shared, a)
	return a
}

func (r *run) supervise(a *account, supervision string) bool {
	body := &kind.TeamBody{Account: a.id, Supervision: supervision, Groups: []string{everyone}}
	return r.change(r.admin, kind.SetTeam, body, func(ledger.EventResult) { a.supervision = supervision })
}

func (r *run) setSupervision(s step) bool {
	a := pick(r.shared, s.a)
	supervision := pick([]string{"enforce", "enforce", "record", "off"}, s.b)
	return r.supervise(a, supervision) && r.tell("set the supervision of %s to %s", a.name, supervision)
}

// place returns the root or a shared account.
func (r *run) place(n int) *account { return pick(append([]*account{r.root}, r.shared...), n) }

func (r *run) move(a, parent *account) bool {
	if a == parent {
		return false
	}
	body := meterkind.MoveAccountBody{Account: a.id, Parent: parent.id}
	done := r.change(r.admin, meterkind.MoveAccount, body, func(ledger.EventResult) { a.parent = parent })
	return done && r.tell("move %s below %s", a.name, parent.name)
}

func (r *run) moveSharedAccount(s step) bool { return r.move(pick(r.shared, s.a), r.place(s.b)) }

func (r *run) moveAgentAccount(s step) bool { return r.move(pick(r.private, s.a), r.place(s.b)) }

func (r *run) nestAgentAccount(s step) bool {
	return r.move(pick(r.private, s.a), pick(r.private, s.b))
}

// signInRule puts the agents of a group's members below an account.
type signInRule struct {
	group      string
	account    *account
	supervised bool
}

func (r *run) setSignIn(rules []signInRule) {
	body := new(access.RulesBody)
	for _, rule := range rules {
		body.Rules = append(body.Rules, signinrule.New(rule.group, rule.account.id, nil, rule.supervised))
	}
	r.require(r.admin, access.Rules, body)
	r.signIn = rules
}

func (r *run) newPeriod(step) bool {
	r.o.periods[len(r.o.periods)-1].to = r.p.Now
	r.o.periods = append(r.o.periods, period{from: r.p.Now})
	return r.tell("start a new period")
}

// wait lets requests and logins expire, or also the delegations of logins.
func (r *run) wait(s step) bool {
	d := pick([]time.Duration{5 * time.Minute, 3 * time.Hour, 40 * 24 * time.Hour}, s.a)
	r.p.Advance(d)
	r.p.Tick()
	return r.tell("wait %s", d)
}

func (r *run) raiseLevel(step) bool {
	if r.o.countedFrom != math.MaxInt64 {
		return false
	}
	r.o.countedFrom = r.p.finalize(level.V8)
	return r.tell("raise the feature level to 8")
}
