package nameapi

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const kindSignIn = signInPrefix + "account"

// signInMeter adds a kind that creates an account, as sign-in does.
type signInMeter struct{ *meter.Meter }

func (m signInMeter) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if ev.Kind != kindSignIn {
		return m.Meter.Decide(v, ev, at)
	}
	b, _ := kind.DecodeAccountBody(ev.Body)
	writes, _ := meter.CreateAccount(v, b)
	return ledger.Decision{Writes: writes}
}

type world struct {
	*ledgertest.Fixture
	t         *testing.T
	kek       keyring.KEK
	service   *Service
	access    Access
	described int
	opened    int
	openErr   error
}

func newWorld(t *testing.T) *world {
	m := signInMeter{meter.New()}
	kinds := m.Kinds()
	signIn := kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == kind.Account })]
	signIn.Name = kindSignIn
	kinds = append(kinds, signIn)
	for i := range kinds {
		kinds[i].Handler = m
	}
	kek, err := keyring.NewFileKEK(ledgertest.Seed("kek")[:32], ledgertest.Random("kek"))
	if err != nil {
		t.Fatal(err)
	}
	f := ledgertest.NewWith(t, ledgertest.Options{Level: level.Access, Kinds: append(kinds, customer.New(m.Meter).Kinds()...)})
	w := &world{Fixture: f, t: t, kek: kek, access: Access{Agents: true, People: true, Customers: true}}
	w.restart()
	return w
}

func (w *world) restart() {
	w.service = New(Config{
		Info: func(*ledger.Snapshot, ledger.Tenant) (*cretov1.ReadInfo, error) { return nil, nil },
		Log:  w.Log, Logger: slog.New(slog.DiscardHandler),
		Describe: func(*ledger.Snapshot, ledger.View, *names.Profile) error { w.described++; return nil },
		Sync:     func(context.Context) error { return nil },
		Access:   func(context.Context) Access { return w.access },
		OpenAddendum: func(ledgerID nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
			if w.openErr != nil {
				return nhi.Addendum{}, w.openErr
			}
			w.opened++
			return keyring.OpenAddendum(w.kek, ledgerID, tenant, sealed)
		},
	})
}

// named commits an event with a name and returns its index.
func (w *world) named(name, eventKind string, body any) uint64 {
	w.t.Helper()
	a := nhi.Addendum{Data: []byte(`{"name":"` + name + `"}`)}
	sealed, err := keyring.SealAddendum(w.kek, ledgertest.Random(name), w.LedgerID, w.Tenant, a)
	if err != nil {
		w.t.Fatal(err)
	}
	s := w.Event(w.Authority, eventKind, body)
	s.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(a)}
	return w.Accepted(w.SubmitCommand(&ledger.Command{
		Tenant: w.Tenant, Envelopes: [][]byte{w.Sign(s)}, Verdicts: w.Verdicts(w.Tenant, 1),
		Addenda: []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}},
	})...).Index
}

func (w *world) identity(name string, typ registry.Type) (nhi.ID, uint64) {
	w.t.Helper()
	who := ledgertest.NewIdentity(w.t, name, typ)
	return who.ID, w.named(name, registry.KindRegister, w.Registration(w.Tenant, who))
}

func (w *world) account(eventKind, name string, parent nhi.ID) nhi.ID {
	w.t.Helper()
	id := ledgertest.ID(parent.String() + name)
	w.named(name, eventKind, kind.AccountBody{ID: id, Parent: parent, Type: "team"})
	return id
}

func (w *world) wantMatches(k names.Kind, name string, want ...nhi.ID) {
	w.t.Helper()
	r, err := w.service.LookupName(w.t.Context(), &cretov1.LookupNameRequest{Tenant: w.Tenant[:], Kind: string(k), Name: name})
	var got []nhi.ID
	for _, m := range r.GetMatches() {
		got = append(got, nhi.ID(m.GetId()))
	}
	if err != nil || !slices.Equal(got, want) {
		w.t.Errorf("look up %s %q: got %v, %v, want %v", k, name, got, err, want)
	}
}

func (w *world) wantLabel(k names.Kind, id nhi.ID, want string) {
	w.t.Helper()
	r, err := w.service.GetNames(w.t.Context(), &cretov1.GetNamesRequest{Tenant: w.Tenant[:], Kind: string(k), Ids: [][]byte{id[:]}})
	if err != nil || len(r.GetObjects()) != 1 || r.GetObjects()[0].GetLabel() != want {
		w.t.Errorf("label of %s %s: got %v, %v, want %q", k, id, r, err, want)
	}
}

func TestPathsAndLabels(t *testing.T) {
	w := newWorld(t)
	w.wantMatches(names.Account, "eng")
	eng := w.account(kind.Account, "eng", w.Tenant)
	nested, top := w.account(kind.Account, "bot", eng), w.account(kind.Account, "bot", w.Tenant)
	slashed := w.account(kind.Account, "R/D", eng)
	for range 2 { // an index that followed the log, then a new one
		w.wantMatches(names.Account, "/", w.Tenant)
		w.wantMatches(names.Account, "bot", nested, top)
		w.wantMatches(names.Account, "eng/bot", nested)
		w.wantMatches(names.Account, "/bot", top)
		w.wantMatches(names.Account, "/eng/R/D", slashed)
		w.wantMatches(names.Account, "Eng")
		w.wantLabel(names.Account, eng, "eng")
		w.wantLabel(names.Account, nested, "/eng/bot")
		w.wantLabel(names.Account, w.Tenant, "/")
		w.restart()
	}
}

func TestEachNameIsDecryptedOnce(t *testing.T) {
	w := newWorld(t)
	first, _ := w.identity("first", registry.Agent)
	w.wantMatches(names.Identity, "first", first)
	second, _ := w.identity("second", registry.Agent)

	w.openErr = keyring.ErrUnavailable
	if _, err := w.service.Taken(t.Context(), w.Tenant, "second"); !errors.Is(err, keyring.ErrUnavailable) {
		t.Errorf("without the key-encryption key: got %v, want %v", err, keyring.ErrUnavailable)
	}
	w.openErr = nil
	w.wantMatches(names.Identity, "second", second)
	w.wantLabel(names.Identity, first, "first")
	if w.opened != 2 {
		t.Errorf("got %d decryptions, want 2", w.opened)
	}
}

func TestErasedNamesAreForgotten(t *testing.T) {
	w := newWorld(t)
	_, ada := w.identity("ada", registry.Human)
	bob, _ := w.identity("bob", registry.Human)
	eve, _ := w.identity("eve", registry.Human)
	w.wantMatches(names.Identity, "eve", eve)
	x := &w.service.tenants[w.Tenant].index
	wantHeld := func(want int) {
		t.Helper()
		if w.service.refresh(t.Context()); len(x.records) != want || len(x.similar) != want {
			t.Errorf("got %v and %v in memory, want %d names", x.records, x.similar, want)
		}
	}

	w.Accepted(w.Submit(w.Event(w.Authority, registry.KindErase, &registry.EraseBody{Index: ada}))...)
	wantHeld(2)
	w.wantMatches(names.Identity, "ada")

	job := w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: bob}))...)
	w.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: w.Tenant, Job: job.Index})
	wantHeld(1)
	w.wantLabel(names.Identity, bob, bob.String())

	w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindEraseTenant, &ledger.EraseTenantBody{Tenant: w.Tenant}))...)
	wantHeld(0)
}

func TestRenamedCustomer(t *testing.T) {
	w := newWorld(t)
	b := kind.CustomerBody{ID: ledgertest.ID("acme"), Account: w.account(kind.Account, "org", w.Tenant), Currency: "EUR"}
	w.named("Acme", kind.CustomerSet, b)
	w.wantMatches(names.Customer, "Acme", b.ID)
	w.named("Acme Ltd", kind.CustomerSet, b)
	for range 2 {
		w.wantMatches(names.Customer, "Acme")
		w.wantMatches(names.Customer, "Acme Ltd", b.ID)
		w.restart()
	}
}

func TestHiddenNames(t *testing.T) {
	w := newWorld(t)
	w.wantMatches(names.Identity, "ada")
	ada, _ := w.identity("ada", registry.Human)
	bot, _ := w.identity("bot", registry.Agent)
	personal := w.account(kindSignIn, "ada@example.com", w.Tenant)
	acme := w.account(kind.Account, "Acme", w.Tenant)
	below := w.account(kind.Account, "web", acme)
	w.named("Acme", kind.CustomerSet, kind.CustomerBody{ID: ledgertest.ID("acme"), Account: acme, Currency: "EUR"})

	w.access = Access{Agents: true}
	w.wantMatches(names.Identity, "bot", bot)
	w.wantMatches(names.Identity, "ada")
	w.wantLabel(names.Identity, ada, ada.String())
	w.wantMatches(names.Account, "ada@example.com")
	w.wantLabel(names.Account, personal, personal.String())
	w.wantMatches(names.Account, "Acme/web")
	w.wantMatches(names.Account, acme.String()+"/web", below)
	r, err := w.service.LookupName(t.Context(), &cretov1.LookupNameRequest{Tenant: w.Tenant[:], Kind: "identity", Name: "ADA", Similar: true})
	if err != nil || len(r.GetMatches()) > 0 || !r.GetPartial() {
		t.Errorf("probe for a similar name: got %v, %v, want a partial answer without matches", r, err)
	}
	if _, err := w.service.LookupName(t.Context(), &cretov1.LookupNameRequest{Tenant: w.Tenant[:], Kind: "customer", Name: "Acme"}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("look up a customer: got %v, want permission denied", err)
	}

	w.access.People = true
	w.wantMatches(names.Identity, "ada", ada)
	w.wantMatches(names.Account, "ada@example.com", personal)
	w.wantMatches(names.Account, "Acme")
	w.access.Customers = true
	w.wantMatches(names.Account, "Acme/web", below)
}

func TestTaken(t *testing.T) {
	w := newWorld(t)
	w.access = Access{}
	erin, _ := w.identity("erin", registry.Human)
	if by, err := w.service.Taken(t.Context(), w.Tenant, "\u0415rin"); err != nil || len(by) != 1 || by[0].ID != erin {
		t.Errorf("got %v, %v, want %s", by, err, erin)
	}
	w.Accepted(w.Submit(w.Event(w.Authority, registry.KindRevoke, &registry.StatusBody{ID: erin, Reason: "left"}))...)
	if by, err := w.service.Taken(t.Context(), w.Tenant, "erin"); err != nil || len(by) > 0 {
		t.Errorf("after revocation: got %v, %v, want none", by, err)
	}
}
