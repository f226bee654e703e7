package connection

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/connection/authservertest"
	"github.com/creto-systems/creto/access/consent"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const pageURL = "https://creto.test/connections"

var (
	session   = nhi.Digest{1}
	errOutage = errors.New("no leader")
)

// world is a ledger, an authorization server and two people. Its nodes share a clock.
type world struct {
	*ledgertest.Fixture
	auth     *authservertest.Server
	ada, bob Account
	kek      keyring.KEK
	secret   []byte
	clock    time.Time

	mu                  sync.Mutex // guards the fixture
	noWrites, noBarrier bool
	barriers, opened    int
	events              []string // their kinds
	readable            []byte   // what an auditor can read of them
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newWorld(t *testing.T, o authservertest.Options) *world { return newWorldAt(t, level.V5, o) }

func newWorldAt(t *testing.T, active uint32, o authservertest.Options) *world {
	w := &world{
		Fixture: ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: consent.Kinds()}), auth: authservertest.Start(t, o),
		kek: must(keyring.NewFileKEK(ledgertest.Seed("kek")[:32], rand.Reader)), secret: ledgertest.Seed("secret"), clock: time.Now(),
	}
	server := Server{Name: "tickets", URL: w.auth.MCPURL}
	w.ada = Account{w.Tenant, w.Register("ada", registry.Human).ID, server}
	w.bob = Account{w.Tenant, w.Register("bob", registry.Human).ID, server}
	return w
}

// node returns a service with nothing in its memory.
func (w *world) node() *Service {
	s := New(Config{
		View: func(_ context.Context, tenant nhi.ID, current bool, fn func(ledger.View)) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			if current {
				if w.barriers++; w.noBarrier {
					return errOutage
				}
			}
			w.WithView(tenant, fn)
			return nil
		},
		OpenAddendum: func(tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
			w.opened++
			return keyring.OpenAddendum(w.kek, w.LedgerID, tenant, sealed)
		},
		Record: w.record, Secret: func() []byte { return w.secret }, Logger: slog.New(slog.DiscardHandler),
		ReadSecret: func(string) (string, error) { return authservertest.ClientSecret, nil },
		PageURL:    func(nhi.ID) string { return pageURL },
	})
	s.now = func() time.Time { return w.clock }
	return s
}

func (w *world) record(ctx context.Context, tenant nhi.ID, body kind.Body, addenda ...nhi.Addendum) (bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.noWrites || ctx.Err() != nil {
		return false, errOutage
	}
	ev, c := w.Event(w.Node, body.Kind(), body), &ledger.Command{Tenant: tenant, Verdicts: w.Verdicts(tenant, 1)}
	w.readable = append(w.readable, ev.Event.Body...)
	for _, a := range addenda {
		w.readable, ev.Event.Addenda = append(w.readable, a.Data...), []nhi.Digest{nhi.AddendumDigest(a)}
		c.Addenda = []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{must(keyring.SealAddendum(w.kek, rand.Reader, w.LedgerID, tenant, a))}}}
	}
	c.Envelopes = [][]byte{w.Sign(ev)}
	if r := w.SubmitCommand(c)[0]; r.State != ledger.Sequenced || !r.Outcome.Accepted() {
		return r.Outcome == verify.OutcomeConflict, fmt.Errorf("%s was refused: %s", body.Kind(), r.Outcome)
	}
	w.events = append(w.events, body.Kind())
	return false, nil
}

func (w *world) advance(d time.Duration) { w.clock = w.clock.Add(d) }

// begin returns the attempt and the callback's query after a user's consent.
func (w *world) begin(s *Service, a Account, user string) (string, url.Values) {
	w.T.Helper()
	page, attempt, err := s.Begin(w.T.Context(), a, session)
	if err != nil {
		w.T.Fatal(err)
	}
	return attempt, w.auth.Consent(w.T, page, user).Query()
}

// connect begins on one new node and finishes on another.
func (w *world) connect(a Account, user string) {
	w.T.Helper()
	attempt, query := w.begin(w.node(), a, user)
	if err := w.node().Finish(w.T.Context(), a, session, attempt, query); err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) token(s *Service, a Account, rejected string) (string, error) {
	return s.Token(w.T.Context(), a.Tenant, a.Person, a.Server, rejected)
}

func (w *world) wantUser(s *Service, a Account, rejected, user string) string {
	w.T.Helper()
	token, err := w.token(s, a, rejected)
	if got := w.auth.User(token); err != nil || got != user || token == rejected {
		w.T.Fatalf("got the token %q of %q and error %v, want a new token of %s", token, got, err, user)
	}
	return token
}

func (w *world) wantNotConnected(s *Service, a Account) {
	w.T.Helper()
	token, err := w.token(s, a, "")
	if e, ok := errors.AsType[*NotConnectedError](err); !ok || token != "" || e.URL != pageURL {
		w.T.Errorf("got the token %q and error %v, want a link to %s", token, err, pageURL)
	}
	if since, err := s.Connected(w.T.Context(), a); err != nil || !since.IsZero() {
		w.T.Errorf("got a connection since %v and error %v, want neither", since, err)
	}
}

func (w *world) wantEvents(kinds ...string) {
	w.T.Helper()
	if fmt.Sprint(w.events) != fmt.Sprint(kinds) {
		w.T.Errorf("got the events %v, want %v", w.events, kinds)
	}
}
