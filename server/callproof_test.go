package server

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// callSigner signs the events of an inference gateway for the agents of a strict tenant.
type callSigner struct {
	*strictTenant
	id   nhi.ID
	key  *nhi.PrivateKey
	book nhi.Digest
}

func (s *strictTenant) newCallSigner() *callSigner {
	return s.newCallSignerWithBook(`{"id": "models", "currency": "USD", "effective": "1970-01-01T00:00:00Z",
		"charges": [{"id": "in", "meter": "llm_tokens_input", "tiers": [{"price": "0.000003"}]}]}`)
}

func (s *strictTenant) newCallSignerWithBook(text string) *callSigner {
	g := &callSigner{strictTenant: s}
	g.id, g.key = s.register(s.reader, registry.Service)
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: g.id, Roles: []roles.Role{roles.Inference}})
	book, err := price.ParseBook([]byte(text))
	s.noError(err)
	g.book = book.Hash()
	body := &meterkind.BookBody{SHA256: g.book, ID: book.ID, Currency: book.Currency}
	clerk, key := s.register(s.reader, registry.Human)
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: clerk, Roles: []roles.Role{roles.Billing}})
	s.byAuthority(meterkind.BookPropose, body)
	s.byAuthority(meterkind.BookStore, &meterkind.BookTextBody{SHA256: g.book, Parts: 1, Text: book.Canonical()})
	s.submit(s.reader, key, s.event(s.Tenant, clerk, meterkind.BookActivate, body))
	for _, a := range []*strictAgent{s.me, s.other} {
		s.byAuthority(registry.KindTokenCreate, &registry.TokenCreateBody{
			Token: sha256.Sum256(a.id[:]), Agent: a.id, Link: a.link, Account: a.account,
			Actions: []string{"inference.*"}, Expires: time.Now().Add(time.Hour).UnixNano(),
		})
	}
	return g
}

func (g *callSigner) relay(a *strictAgent, kind string, body interface{ Encode() ([]byte, error) }) uint64 {
	e := g.event(g.Tenant, a.id, kind, body)
	e.Link, e.Account, e.Gateway = a.link, a.account, &nhi.Gateway{Token: sha256.Sum256(a.id[:]), Intent: sha256.Sum256(e.ID[:])}
	return g.submit(g.reader, g.key, e).GetIndex()
}

func (g *callSigner) reserve(a *strictAgent) uint64 {
	return g.relay(a, meterkind.CallReserve, g.reservation("main", "", time.Hour))
}

func (g *callSigner) settle(a *strictAgent, call uint64) {
	g.relay(a, meterkind.CallSettle, meterkind.CallSettleBody{
		Call: call, Quantities: map[string]uint64{meterkind.TokensInput: 1000}, Dims: map[string]string{meterkind.DimModel: "large"}, Cost: 3e6,
	})
}

func TestAgentProvesItsOwnModelCalls(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	g, ctx := s.newCallSigner(), t.Context()
	agent, trust := s.dial(0, s.me.token, false), s.trust(s.reader)
	expect := func(call uint64, want modelcall.Status, cost string) {
		t.Helper()
		e, got, err := modelcall.Fetch(ctx, agent, s.Tenant, call, modelcall.FetchOptions{Names: true})
		s.noError(err)
		file, err := e.Encode()
		s.noError(err)
		_, summary, err := modelcall.Verify(bytes.NewReader(file), trust, verify.Options{}, modelcall.Bodies{})
		s.noError(err)
		if got != want || summary.Status != want || summary.Cost != cost || summary.Gateway != g.id.String() ||
			!slices.Equal(summary.Chain, []string{s.human.String(), s.me.id.String()}) {
			t.Errorf("got status %s and %+v, want %s and cost %q", got, summary, want, cost)
		}
		if bytes.Contains(file, s.other.id[:]) || bytes.Contains(file, s.other.account[:]) {
			t.Error("the evidence names another agent or its account")
		}
	}
	first, foreign, second, third := g.reserve(s.me), g.reserve(s.other), g.reserve(s.me), g.reserve(s.me)
	expect(first, modelcall.Open, "")
	g.settle(s.other, foreign)
	g.settle(s.me, second)
	for _, call := range []uint64{first, third} {
		g.relay(s.me, meterkind.CallSettle, meterkind.CallSettleBody{Call: call, Unresolved: true})
	}
	expect(first, modelcall.Unresolved, "")
	g.settle(s.me, first)
	expect(first, modelcall.Settled, "0.003")

	open, err := modelcall.GetOpen(ctx, s.reader, s.Tenant, third)
	s.noError(err)
	body, err := modelcall.Resolve(ctx, s.reader, s.Tenant, open, modelcall.Resolution{Usage: quantities(meterkind.TokensInput, 500)})
	s.noError(err)
	s.byAuthority(meterkind.CallResolve, body)
	expect(third, modelcall.Resolved, "0.0015")
	if _, err := modelcall.GetOpen(ctx, s.reader, s.Tenant, third); !errors.Is(err, modelcall.ErrEnded) {
		t.Errorf("resolved call: got %v, want it ended", err)
	}

	// The proof still names the gateway after it rotates its key.
	next, err := nhi.GenerateKey(rand.Reader)
	s.noError(err)
	rotation, err := registry.NewRotation(next, s.LedgerID, s.Tenant, g.id, registry.Service, time.Now().Add(time.Minute).UnixNano())
	s.noError(err)
	call := g.reserve(s.me)
	s.submit(s.reader, g.key, s.event(s.Tenant, g.id, registry.KindRotate, rotation))
	g.key = next
	g.settle(s.me, call)
	expect(call, modelcall.Settled, "0.003")

	if _, _, err := modelcall.Fetch(ctx, agent, s.Tenant, foreign, modelcall.FetchOptions{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("another agent's call: got %v, want permission denied", err)
	}
	if _, _, err := modelcall.Fetch(ctx, agent, s.Tenant, s.me.usage, modelcall.FetchOptions{}); !errors.Is(err, modelcall.ErrNotCall) {
		t.Errorf("usage event: got %v, want not a call", err)
	}
	otherBook := &cretov1.GetBookTextRequest{Tenant: s.Tenant[:], Sha256: make([]byte, 32), Call: first}
	if _, err := cretov1.NewInvoiceServiceClient(agent).GetBookText(ctx, otherBook); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a book that the call does not name: got %v, want permission denied", err)
	}
}
