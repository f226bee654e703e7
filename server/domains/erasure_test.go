package domains

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/admin/erasure"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	approval "github.com/creto-systems/creto/oversight/kind"
)

func TestEveryKindSaysWhomItsAddendaAreAbout(t *testing.T) {
	var want []string
	for _, k := range ledgertest.New(t, New().Kinds()...).Log.Kinds() {
		if !k.System {
			want = append(want, k.Name)
		}
	}
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(erasure.Declared()))); diff != "" {
		t.Errorf("admin/erasure must have each kind of a tenant's log once (-ledger +table):\n%s", diff)
	}
}

// markedLog is a ledger of release 0.8 in which every addendum has a marker. A marker starts with
// the names of the subjects that a user would say it is about.
type markedLog struct {
	*ledgertest.Fixture
	t        *testing.T
	kek      *keyring.FileKEK
	markers  map[uint64]string
	subjects map[string]nhi.ID
}

func (m *markedLog) add(marker string, s ledgertest.Signed) ledger.EventResult {
	m.t.Helper()
	data := nhi.Addendum{Data: []byte(marker)}
	sealed, err := keyring.SealAddendum(m.kek, ledgertest.Random(marker), m.LedgerID, m.Tenant, data)
	if err != nil {
		m.t.Fatal(err)
	}
	s.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(data)}
	r := m.SubmitCommand(&ledger.Command{
		Tenant: m.Tenant, Envelopes: [][]byte{m.Sign(s)}, Verdicts: m.Verdicts(m.Tenant, 1),
		Addenda: []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}},
	})[0]
	if r.State != ledger.Sequenced || r.Outcome.Accepted() == strings.Contains(marker, "refused") {
		m.t.Fatalf("%s: got %s, %s, %v", marker, r.State, r.Outcome, r.Err)
	}
	m.markers[r.Index] = marker
	return r
}

func (m *markedLog) register(name string, typ registry.Type, samePerson ...string) *ledgertest.Identity {
	who := ledgertest.NewIdentity(m.t, name, typ)
	m.add(strings.Join(append(samePerson, name), " ")+": name", m.Event(m.Authority, registry.KindRegister, m.Registration(m.Tenant, who)))
	m.subjects[name] = who.ID
	return who
}

func (m *markedLog) stored() (markers []string) {
	for index, marker := range m.markers {
		if m.Stored(index).Addenda > 0 {
			markers = append(markers, marker)
		}
	}
	slices.Sort(markers)
	return markers
}

func (m *markedLog) finalize() {
	m.t.Helper()
	order := m.Sign(m.SystemEvent(m.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.V9}))
	if r := m.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.V9, Order: order}).(ledger.ActivateResult); r.Active != level.V9 {
		m.t.Fatalf("got level %d, want 9", r.Active)
	}
}

func (m *markedLog) start(subject string) uint64 {
	return m.Accepted(m.Submit(m.Event(m.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: m.subjects[subject]}))...).Index
}

func (m *markedLog) finish(job uint64) (steps int) {
	for steps = 1; !m.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: m.Tenant, Job: job}).(ledger.EraseResult).Done; steps++ {
	}
	return steps
}

func (m *markedLog) plan(subject string) (erasure.Plan, error) {
	s := m.Read()
	defer s.Close()
	tenant, err := s.Tenant(m.Tenant)
	if err != nil {
		m.t.Fatal(err)
	}
	return erasure.Describe(m.t.Context(), s, tenant, m.subjects[subject])
}

func newMarkedLog(t *testing.T) *markedLog {
	kek, err := keyring.NewFileKEK(ledgertest.Seed("kek")[:32], ledgertest.Random("kek"))
	if err != nil {
		t.Fatal(err)
	}
	m := &markedLog{t: t, kek: kek, markers: map[uint64]string{}, subjects: map[string]nhi.ID{}}
	m.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: level.V8, Kinds: New().Kinds(), Config: func(c *ledger.Config) { c.Tree = Tree }})
	accept := func(kind string, body any) { t.Helper(); m.Accepted(m.Submit(m.Event(m.Authority, kind, body))...) }

	// The clerk sets the company up through an agent, which also reports the customers' usage.
	clerk, ada, twin := m.register("clerk", registry.Human), m.register("ada", registry.Human, "ada-again"), m.register("ada-again", registry.Human, "ada")
	m.register("idle", registry.Human)
	accept(approval.Join, &approval.JoinBody{Human: ada.ID, Other: twin.ID})
	app, coder, refunds := m.register("app", registry.Agent), m.register("coder", registry.Agent), m.register("refunds", registry.Agent)
	asClerk := m.Delegate(nil, clerk, app, func(l *registry.Link) {
		l.Scopes[0].Actions = []string{"*", "customer.assign", "customer.set", "quota.account", "subscription.set"}
	})
	byClerk := func(marker, kind string, account nhi.ID, body any) {
		t.Helper()
		m.add(marker, m.Under(asClerk, app, kind, account, body))
	}
	account := func(marker string, parent nhi.ID, typ string) nhi.ID {
		id := ledgertest.ID(marker)
		byClerk(marker, meterkind.Account, parent, meterkind.AccountBody{ID: id, Parent: parent, Type: typ})
		return id
	}
	team := account("team: name", m.Tenant, "team")
	account("squad: name", team, "team")
	acmeAccount := account("acme acme-account: account", team, "org")
	project := account("acme acme-account: project", acmeAccount, "team")
	globexAccount := account("globex: account below Acme's", acmeAccount, "org")
	acme, globex := ledgertest.ID("acme"), ledgertest.ID("globex")
	maps.Copy(m.subjects, map[string]nhi.ID{"team": team, "acme": acme, "acme-account": acmeAccount, "globex": globex})

	external := func(id string) nhi.Digest { return meterkind.External(m.Tenant, meterkind.ExternalCustomer, id) }
	report := func(marker, id string) {
		t.Helper()
		body := meterkind.ExternalUsageBody{External: external(id), Quantities: map[string]uint64{"pages": 1}, Dims: map[string]string{"region": "eu"}}
		byClerk(marker, meterkind.ExternalUsage, m.Tenant, body)
	}
	report("acme acme-account: event before the customer", "cus_1")
	byClerk("acme acme-account: address", meterkind.CustomerSet, m.Tenant, meterkind.CustomerBody{ID: acme, Account: acmeAccount, Currency: "EUR", Externals: []nhi.Digest{external("cus_1")}})
	byClerk("acme acme-account: refused address", meterkind.CustomerSet, m.Tenant, meterkind.CustomerBody{ID: acme, Account: acmeAccount, Currency: "USD"})
	byClerk("globex: address", meterkind.CustomerSet, m.Tenant, meterkind.CustomerBody{ID: globex, Account: globexAccount, Currency: "EUR", Externals: []nhi.Digest{external("cus_2")}})
	accept(meterkind.PlanSet, meterkind.PlanBody{Name: "pro", Version: 1, Currency: "EUR", Months: 1})
	subscribe := func(marker string, customer nhi.ID) nhi.ID {
		id := ledgertest.ID(marker)
		byClerk(marker, meterkind.SubscriptionSet, m.Tenant, meterkind.SubscriptionBody{ID: id, Customer: customer, Plan: "pro", Change: meterkind.ChangeNow})
		return id
	}
	acmePlan, globexPlan := subscribe("acme acme-account: subscription", acme), subscribe("globex: subscription", globex)
	report("acme acme-account: event", "cus_1")
	report("globex: event", "cus_2")
	report("nobody: event of a stranger", "cus_9")
	accept(meterkind.CustomerAssign, meterkind.AssignBody{External: external("cus_3"), Subscription: acmePlan})
	report("globex: event that was first assigned to Acme", "cus_3")
	accept(meterkind.CustomerAssign, meterkind.AssignBody{External: external("cus_3"), Subscription: globexPlan, Instead: acme})
	byClerk("acme acme-account: usage of the project", meterkind.Usage, project, meterkind.UsageBody{Quantities: []verify.Quantity{{Meter: "pages", N: 1}}})
	imported := m.Event(m.Authority, meterkind.ImportUsage, meterkind.ImportBody{Key: nhi.Digest{1}, Time: m.Now - 1, Quantities: map[string]uint64{"pages": 1}})
	imported.Event.Account = project
	m.add("acme acme-account: imported usage", imported)
	byClerk("team: usage", meterkind.Usage, team, meterkind.UsageBody{Quantities: []verify.Quantity{{Meter: "pages", N: 1}}})
	accept(meterkind.Set, meterkind.QuotaBody{Account: globexAccount, Meter: "pages", Period: meterkind.Total, Limit: 0, Mode: meterkind.Block})
	report("globex: refused event", "cus_2")

	// Ada's own agent acts for her. The workload that she owns acts for the company.
	forAda, forCompany := m.Delegate(nil, ada, coder, nil), m.Delegate(nil, ada, refunds, nil)
	accept(workload.KindBind, &workload.BindBody{
		Name: "refunds", Selector: workload.Selector{Issuer: "https://ci.example", Audience: "creto", Subject: "refunds"},
		Agent: refunds.ID, Link: forCompany.ID, Account: team, Actions: []string{"usage"},
	})
	ask := func(marker string, link *ledgertest.Link, agent *ledgertest.Identity, account nhi.ID) uint64 {
		t.Helper()
		action := approval.Action{Operation: "pay", Resource: marker[strings.LastIndex(marker, " ")+1:], Parameters: []byte(`{"n":1}`), Agent: agent.ID}
		return m.add(marker, m.Under(link, agent, approval.Request, account, &approval.RequestBody{Action: action, Rendered: action.Digest()})).Index
	}
	m.Verdict.Outcome = ledger.VerdictDeny
	request := ask("ada ada-again coder team: refused request one", forAda, coder, team)
	ask("refunds team: refused request two", forCompany, refunds, team)
	ask("acme acme-account coder: refused request three", forAda, coder, acmeAccount)
	m.Verdict.Outcome = ledger.VerdictAllow
	m.add("ada ada-again coder team: refused vote of the clerk", m.Event(clerk, approval.Vote, &approval.VoteBody{
		Request: request, Choice: approval.Deny, ActionDigest: nhi.Digest{1}, RequestDigest: nhi.Digest{1},
	}))
	return m
}

func without(markers []string, subject string) []string {
	return slices.DeleteFunc(slices.Clone(markers), func(marker string) bool {
		about, _, _ := strings.Cut(marker, ":")
		return slices.Contains(strings.Fields(about), subject)
	})
}

// At level 8, an erasure is either exact or refused. At level 9 it is exact, also if it began before.
func TestErasureTakesExactlyOneSubjectsData(t *testing.T) {
	exactAtLevel8 := []string{"idle", "refunds"}
	for _, subject := range slices.Sorted(maps.Keys(newMarkedLog(t).subjects)) {
		t.Run(subject, func(t *testing.T) {
			m := newMarkedLog(t)
			before := m.stored()
			if len(before) != len(m.markers) {
				t.Fatalf("got %d stored addenda, want %d", len(before), len(m.markers))
			}
			want := without(before, subject)
			_, refusal := m.plan(subject)
			if refused := errors.Is(refusal, ledger.ErrInexactErasure); refused == slices.Contains(exactAtLevel8, subject) {
				t.Errorf("at level 8: got %v", refusal)
			}
			old := newMarkedLog(t)
			old.finish(old.start(subject))
			if exact := slices.Equal(old.stored(), want); exact != (refusal == nil) {
				t.Errorf("at level 8: the erasure is exact: %t; its refusal: %v", exact, refusal)
			}

			job := m.start(subject)
			m.finalize()
			plan, err := m.plan(subject)
			planned := 0
			for _, line := range plan.Erased {
				var n int
				_, _ = fmt.Sscanf(line[strings.LastIndex(line, ":")+1:], " %d event", &n)
				planned += n
			}
			if err != nil || planned != len(before)-len(want) {
				t.Errorf("plan: got %q, %v, want %d events", plan.Erased, err, len(before)-len(want))
			}
			m.finish(job)
			if diff := cmp.Diff(want, m.stored()); diff != "" {
				t.Errorf("addenda after the erasure (-want +got):\n%s", diff)
			}
		})
	}
}

func TestErasurePlanNamesWhatStays(t *testing.T) {
	m := newMarkedLog(t)
	m.finalize()
	plan, err := m.plan("acme")
	for _, want := range []string{`the usage dimensions "region"`, "the parameters of 1 request", "digests of the customer's external IDs"} {
		if kept := strings.Join(plan.Kept, "\n"); err != nil || !strings.Contains(kept, want) {
			t.Errorf("got %s, %v, want %q", kept, err, want)
		}
	}
}

func TestErasureResumesAmongOtherCustomersEvents(t *testing.T) {
	m := newMarkedLog(t)
	m.finalize()
	sender := m.Register("sender", registry.Agent)
	link := m.Delegate(nil, m.Register("owner", registry.Human), sender, nil)
	var events []ledgertest.Signed
	for i := range ledger.MaxEraseLooks + 200 {
		id, marker := "cus_9", "nobody"
		if i%100 == 0 {
			id, marker = "cus_1", "acme"
		}
		event := m.Under(link, sender, meterkind.ExternalUsage, m.Tenant, meterkind.ExternalUsageBody{
			External: meterkind.External(m.Tenant, meterkind.ExternalCustomer, id), Quantities: map[string]uint64{"pages": 1},
		})
		if events = append(events, event); i%50 == 0 {
			m.add(fmt.Sprint(marker, ": event ", i), event)
			if events = events[:len(events)-1]; len(events) > 0 {
				m.Want(verify.OutcomeAccepted, m.SubmitBatch(events...)[0])
			}
			events = nil
		}
	}
	want := without(m.stored(), "acme")
	if steps := m.finish(m.start("acme")); steps < 2 {
		t.Errorf("got %d steps, want several", steps)
	}
	if diff := cmp.Diff(want, m.stored()); diff != "" {
		t.Errorf("addenda after the erasure (-want +got):\n%s", diff)
	}
}
