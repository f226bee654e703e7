package signin

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func forWiki(b *kind.TokenBody) { b.Login, b.Server = nhi.Digest{7}, "wiki" }

func (w *world) isLive(id nhi.Digest) (live bool) {
	w.WithView(w.Tenant, func(v ledger.View) {
		token, err := registry.ResolveToken(ledger.RegistryView(v), id, v.NextIndex())
		live = err == nil && token.Live(w.Now+int64(time.Second)) == nil
	})
	return live
}

func (w *world) countClients() (n int) {
	w.WithView(w.Tenant, func(v ledger.View) { n = len(Clients(v, ada)) })
	return n
}

func TestEndingAClientEndsItsTokens(t *testing.T) {
	w := newWorldAt(t, level.MCPAuthority)
	login, _ := w.issue(nil)
	var tokens []nhi.Digest
	for range maxClientTokens + 1 {
		token, _ := w.issue(forWiki)
		tokens = append(tokens, token.ID)
	}
	if w.isLive(tokens[0]) || !w.isLive(tokens[1]) || w.countClients() != 1 {
		t.Fatalf("want one client with its latest %d tokens", maxClientTokens)
	}

	w.Accepted(w.byNode(&kind.EndLoginBody{Human: ada, Login: nhi.Digest{7}}))
	for i, id := range tokens {
		if w.isLive(id) {
			t.Errorf("token %d outlasts its client", i)
		}
	}
	if !w.isLive(login.ID) || w.countClients() != 0 {
		t.Error("want no client, and the token of `creto login` still valid")
	}
	again := w.tokenBody()
	forWiki(again)
	w.Want(verify.OutcomeRevoked, w.byNode(again))
}

func TestUnusedClientIsForgotten(t *testing.T) {
	w := newWorldAt(t, level.MCPAuthority)
	w.issue(forWiki)
	w.Advance(20 * 24 * time.Hour)
	w.issue(forWiki)
	for _, want := range []int{1, 0} {
		w.Advance(20 * 24 * time.Hour)
		if w.Tick(); w.countClients() != want {
			t.Errorf("got %d clients, want %d", w.countClients(), want)
		}
	}
}

func TestOnlyANodeAcceptsAnAgent(t *testing.T) {
	w := newWorldAt(t, level.MCPAuthority)
	assigned := &registry.Link{Issuer: ada, Subject: nhi.ID{9}, Origin: &registry.Origin{Method: registry.OriginAssigned, By: w.Authority.ID}}
	want := func(want authn.Delegation) {
		t.Helper()
		w.WithView(w.Tenant, func(v ledger.View) {
			if got := DelegationOf(v, assigned); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
	accept := &kind.AcceptAgentBody{Human: ada, Agent: assigned.Subject}
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.Authority, kind.AcceptAgent, accept))...)
	want(authn.Assigned)
	w.Accepted(w.byNode(accept))
	want(authn.Accepted)
	w.Accepted(w.byNode(&kind.AcceptAgentBody{Human: ada, Agent: assigned.Subject, Withdraw: true}))
	want(authn.Assigned)
	assigned.Origin.By = ada
	want(authn.Direct)
}

func TestLevel5HasNoClientsOrAcceptedAgents(t *testing.T) {
	w := newWorldAt(t, level.V5)
	token := w.tokenBody()
	forWiki(token)
	for _, b := range []kind.Body{token, &kind.AcceptAgentBody{Human: ada, Agent: agent}} {
		if r := w.byNode(b); r.Err == nil && r.Outcome.Accepted() {
			t.Errorf("level 5 accepted %s", b.Kind())
		}
	}
}
