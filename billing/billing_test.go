package billing

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// world is a ledger with two people who look after what is charged.
type world struct {
	*ledgertest.Fixture
	ada, ben *ledgertest.Identity
}

func newWorld(t testing.TB) *world {
	t.Helper()
	return newWorldAt(t, level.Billing)
}

func newWorldAt(t testing.TB, active uint32) *world {
	t.Helper()
	m := meter.New()
	w := &world{Fixture: ledgertest.NewWith(t, ledgertest.Options{
		Level: active, Kinds: slices.Concat(m.Kinds(), customer.New(m).Kinds(), New(m).Kinds()),
		Config: func(c *ledger.Config) { c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} } },
	})}
	w.ada, w.ben = w.person("ada", roles.Billing), w.person("ben", roles.Billing)
	return w
}

// person registers a human with a role.
func (w *world) person(name string, r roles.Role) *ledgertest.Identity {
	w.T.Helper()
	who := w.Register(name, registry.Human)
	w.ok(w.Authority, ledger.KindRoleSet, ledger.RoleSetBody{ID: who.ID, Roles: []roles.Role{r}})
	return who
}

func (w *world) ok(by *ledgertest.Identity, name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Accepted(w.Submit(w.Event(by, name, body))...)
}

func (w *world) refused(want verify.OutcomeCode, by *ledgertest.Identity, name string, body any) {
	w.T.Helper()
	w.Want(want, w.Submit(w.Event(by, name, body))...)
}

// book is a body about a book whose hash depends on its name.
func book(name, id string, effective time.Time) kind.BookBody {
	return kind.BookBody{SHA256: nhi.Digest(ledgertest.Seed(name)[:32]), ID: id, Currency: "EUR", Effective: effective.UnixNano()}
}

// activate puts a book in force by two people.
func (w *world) activate(b kind.BookBody) ledger.EventResult {
	w.T.Helper()
	w.ok(w.ada, kind.BookPropose, b)
	return w.ok(w.ben, kind.BookActivate, b)
}

// Nobody puts prices in force alone, whatever keys and links they hold.
func TestTwoPeopleActivateABook(t *testing.T) {
	w := newWorld(t)
	b := book("a", "prices", ledgertest.Start)
	agent, cleo := w.Register("agent", registry.Agent), w.Register("cleo", registry.Human) // cleo has no say about money
	link := w.Delegate(nil, w.ben, agent, nil)

	w.refused(verify.OutcomeNotFound, w.ben, kind.BookActivate, b)
	w.refused(verify.OutcomeUnauthorized, cleo, kind.BookPropose, b)
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Under(link, agent, kind.BookPropose, w.Tenant, b))...)
	w.ok(w.ada, kind.BookPropose, b)
	w.refused(verify.OutcomeSelfApproval, w.ada, kind.BookActivate, b)
	w.refused(verify.OutcomeUnauthorized, cleo, kind.BookActivate, b)
	w.refused(verify.OutcomeUnauthorized, w.Authority, kind.BookActivate, b)
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Under(link, agent, kind.BookActivate, w.Tenant, b))...)

	other := b
	other.Effective++
	w.refused(verify.OutcomeConflict, w.ben, kind.BookActivate, other)
	w.ok(w.ben, kind.BookPropose, other) // a wrong date keeps nobody from the right one
	w.ok(w.Authority, kind.BookPropose, b)
	r := w.ok(w.ada, kind.BookActivate, b)
	w.refused(verify.OutcomeExists, w.ben, kind.BookActivate, b)
	w.refused(verify.OutcomeExists, w.ben, kind.BookPropose, other)
	w.WithView(w.Tenant, func(v ledger.View) {
		got, until, ok := LookupBook(v, b.SHA256, versions.Latest)
		if !ok || got.Activated != r.Index || got.ActivatedBy != w.ada.ID || got.ProposedBy != w.Authority.ID || got.Effective != b.Effective || until != Forever {
			t.Errorf("got %+v until %d, want it activated by %s in leaf %d, for ever", got, until, w.ada.ID, r.Index)
		}
		if got, _, _ = LookupBook(v, b.SHA256, r.Index-1); got == nil || got.Activated != 0 {
			t.Errorf("before leaf %d: got %+v, want it proposed only", r.Index, got)
		}
	})
}

// Of the books with one id one holds at any time: the next takes the place of the one before, and one that begins at the same time
// takes all of it. Books of other ids stand beside them.
func TestOneBookHoldsAtATime(t *testing.T) {
	w := newWorld(t)
	month := func(m time.Month) time.Time { return time.Date(2026, m, 1, 0, 0, 0, 0, time.UTC) }
	first, march, beside := book("first", "prices", month(1)), book("march", "prices", month(3)), book("beside", "prices 2", month(2))
	w.activate(march)
	w.activate(first)
	second := w.activate(beside)
	want := func(b kind.BookBody, index uint64, until int64, problems ...string) {
		t.Helper()
		w.WithView(w.Tenant, func(v ledger.View) {
			got, u, ok := LookupBook(v, b.SHA256, index)
			if !ok || u != until {
				t.Errorf("got %+v until %d, want until %d", got, u, until)
			}
			for i, want := range problems {
				from, to := month(time.Month(i+1)).UnixNano(), month(time.Month(i+2)).UnixNano()
				if p := got.Problem(u, from, to); (p == "") != (want == "") {
					t.Errorf("month %d: got %q, want %q", i+1, p, want)
				}
			}
		})
	}
	want(first, versions.Latest, month(3).UnixNano(), "", "", "replaced")
	want(march, versions.Latest, Forever, "not yet", "not yet", "", "")
	want(beside, versions.Latest, Forever, "not yet", "")
	better := book("better", "prices", month(1))
	w.ok(w.ada, kind.BookPropose, better)
	want(better, versions.Latest, Forever, "proposed", "proposed")
	w.ok(w.ben, kind.BookActivate, better)
	want(better, versions.Latest, month(3).UnixNano(), "", "", "replaced")
	want(first, versions.Latest, month(1).UnixNano(), "replaced", "replaced")
	want(first, second.Index, month(3).UnixNano(), "", "") // what was known before
}
