package changereview

import (
	"context"
	"crypto/sha256"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	approvals "github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control/counter"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var idOf = ledgertest.ID

// tenant has an admin, the people ada and ben, a team that enforces and one that records.
type tenant struct {
	*ledgertest.Fixture
	admin  *ledgertest.Identity
	sealed map[nhi.Digest]nhi.Addendum
}

func newTenant(t *testing.T, level uint32) *tenant {
	w := &tenant{sealed: make(map[nhi.Digest]nhi.Addendum)}
	m := meter.New()
	tree := func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
	o := approvals.New(approvals.Config{Tree: tree, Ancestors: meter.Ancestors})
	kinds := slices.Concat(m.Kinds(), o.Kinds(), signin.Kinds(m), workload.Kinds(), upstream.Kinds(), counter.Kinds())
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: level, Kinds: kinds, Config: func(c *ledger.Config) { c.Tree = tree }})
	w.admin = w.Register("root", registry.Human)
	w.commitAs(w.Authority,
		w.event(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true}),
		w.event(ledger.KindRoleSet, ledger.RoleSetBody{ID: w.admin.ID, Roles: []roles.Role{roles.TenantAdmin}}))
	for _, name := range []string{"ada", "ben"} {
		w.commit(w.event(registry.KindRegister, &registry.RegisterBody{ID: idOf(name), Type: registry.Human}, names.NewAddendum(name)))
	}
	w.commit(w.account("treasury"), w.team("treasury", callerteam.Enforce), w.account("general"), w.team("general", callerteam.Record))
	return w
}

func (w *tenant) event(kind string, body any, addenda ...nhi.Addendum) change.Event {
	return change.Event{Kind: kind, Body: w.Encode(body), Addenda: addenda}
}

func (w *tenant) account(name string) change.Event {
	return w.event(meterkind.Account, meterkind.AccountBody{ID: idOf(name), Type: "team"}, names.NewAddendum(name))
}

func (w *tenant) team(name, supervision string) change.Event {
	return w.event(oversight.SetTeam, &oversight.TeamBody{Account: idOf(name), Supervision: supervision, Groups: []string{name}})
}

func (w *tenant) limit(account string, n uint64) change.Event {
	return w.event(meterkind.Set, meterkind.QuotaBody{Account: idOf(account), Meter: "calls", Period: meterkind.Day, Limit: n, Mode: meterkind.Block})
}

// budget is 5 USD a day.
func (w *tenant) budget(account string) change.Event {
	return w.event(meterkind.Set, meterkind.QuotaBody{Account: idOf(account), Meter: meterkind.MoneyMeter("USD"), Period: meterkind.Day, Limit: 5e9, Mode: meterkind.Block})
}

// link returns a supervised delegation for an agent's own account.
func (w *tenant) link(owner, agent string) []byte {
	link := &registry.Link{
		V: 1, Ledger: w.LedgerID, Tenant: w.Tenant, Issuer: idOf(owner), Subject: idOf(agent), SubjectKey: w.keyOf(agent).Key.Public().ID(),
		NotBefore: ledgertest.Start.UnixMilli(), Expires: ledgertest.Start.AddDate(0, 2, 0).UnixMilli(),
		Scopes: []registry.Scope{{Actions: []string{callerteam.SupervisedAction, "usage"}, Resource: registry.AccountResource(idOf(agent + "'s account"))}},
		Origin: &registry.Origin{Method: registry.OriginAssigned, By: w.admin.ID},
	}
	return w.Encode(link)
}

func (w *tenant) keyOf(agent string) *ledgertest.Identity {
	return ledgertest.NewIdentity(w.T, agent, registry.Agent)
}

// createAgent returns the events of `creto agent create NAME --budget 5USD/day`. team can be empty.
func (w *tenant) createAgent(name, owner, team string) []change.Event {
	account := meterkind.AccountBody{ID: idOf(name + "'s account"), Type: agents.AccountType}
	if team != "" {
		account.Parent = idOf(team)
	}
	link := w.link(owner, name)
	return []change.Event{
		w.event(registry.KindRegister, w.Registration(w.Tenant, w.keyOf(name)), names.NewAddendum(name)),
		w.event(meterkind.Account, account, names.NewAddendum(name)),
		w.budget(name + "'s account"),
		w.event(registry.KindAssignLink, &registry.AssignLinkBody{Body: link}),
		w.event(registry.KindTokenCreate, &registry.TokenCreateBody{
			Token: sha256.Sum256([]byte(name)), Agent: idOf(name), Link: registry.LinkIDOf(link), Account: account.ID,
			Actions: []string{"usage"}, Expires: w.Now + int64(time.Hour),
		}),
	}
}

// bind commits a workload for the agent of the same name.
func (w *tenant) bind(name string, link []byte) {
	w.commit(w.event(workload.KindBind, &workload.BindBody{
		Name: name, Selector: workload.Selector{Issuer: "https://ci.example", Audience: "creto", Subject: name},
		Agent: idOf(name), Link: registry.LinkIDOf(link), Account: idOf(name + "'s account"), Actions: []string{"usage"},
	}))
}

func (w *tenant) commit(events ...change.Event) {
	w.T.Helper()
	w.commitAs(w.admin, events...)
}

func (w *tenant) commitAs(by *ledgertest.Identity, events ...change.Event) {
	w.T.Helper()
	for _, e := range events {
		signed := w.Event(by, e.Kind, e.Body)
		c := &ledger.Command{Tenant: w.Tenant, Verdicts: w.Verdicts(w.Tenant, 1)}
		for _, a := range e.Addenda { // at most one
			digest := nhi.AddendumDigest(a)
			w.sealed[digest] = a
			signed.Event.Addenda = []nhi.Digest{digest}
			c.Addenda = []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{{Digest: digest, WrappedKey: make([]byte, 64), Ciphertext: make([]byte, 64)}}}}
		}
		c.Envelopes = [][]byte{w.Sign(signed)}
		w.Accepted(w.SubmitCommand(c)...)
	}
}

// Snapshot implements approvalapi.Reads.
func (w *tenant) Snapshot(_ context.Context, id nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	snap := w.Read()
	defer snap.Close()
	t, err := snap.Tenant(id)
	if err != nil {
		return err
	}
	return fn(snap, t, nil)
}

// Changed implements approvalapi.Reads.
func (w *tenant) Changed(context.Context, nhi.ID) <-chan struct{} { return nil }

func (w *tenant) withState(fn func(*approvalapi.State) error) {
	w.T.Helper()
	open := func(_ nhi.Digest, _ nhi.ID, s keyring.SealedAddendum) (nhi.Addendum, error) {
		return w.sealed[s.Digest], nil
	}
	if err := approvalapi.New(approvalapi.Config{Reads: w, OpenAddendum: open}).Current(w.T.Context(), w.Tenant, fn); err != nil {
		w.T.Fatal(err)
	}
}

func (w *tenant) reviewer() Reviewer {
	return Reviewer{Admin: w.admin.ID, Now: w.Now, Kind: w.Log.Kind}
}

// review also checks that the summary stands for every event.
func (w *tenant) review(events ...change.Event) (r *Review) {
	w.T.Helper()
	w.withState(func(state *approvalapi.State) (err error) {
		r, err = (&Plan{Events: events}).Review(w.T.Context(), state, w.reviewer())
		return err
	})
	var steps int
	for _, line := range r.Summary {
		steps += line.steps
	}
	if steps != len(events) {
		w.T.Errorf("the summary stands for %d events, want %d", steps, len(events))
	}
	return r
}

func (w *tenant) headline(events ...change.Event) (text string) {
	w.withState(func(state *approvalapi.State) error {
		text = Headline(state, events, w.Now)
		return nil
	})
	return text
}
