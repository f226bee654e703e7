package workload

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

const issuer = "https://issuer.example"

// world has the agent bot, which ada owns.
type world struct {
	*ledgertest.Fixture
	ada, bot *ledgertest.Identity
	link     *ledgertest.Link
	tokens   int
}

func newWorld(t *testing.T, active uint32) *world {
	m := meter.New()
	w := &world{Fixture: ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: slices.Concat(Kinds(), signin.Kinds(m), m.Kinds())})}
	w.ada, w.bot = w.Register("ada", registry.Human), w.Register("bot", registry.Agent)
	w.link = w.delegate(w.ada, 24*time.Hour, "usage")
	return w
}

func (w *world) delegate(owner *ledgertest.Identity, ttl time.Duration, action string) *ledgertest.Link {
	return w.Delegate(nil, owner, w.bot, func(l *registry.Link) {
		l.Scopes[0].Actions, l.Expires = []string{action}, time.Unix(0, w.Now).Add(ttl).UnixMilli()
	})
}

func (w *world) do(by *ledgertest.Identity, kind string, body any) ledger.EventResult {
	return w.Submit(w.Event(by, kind, body))[0]
}

func (w *world) grant(who *ledgertest.Identity, role roles.Role) *ledgertest.Identity {
	w.Accepted(w.do(w.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: who.ID, Roles: []roles.Role{role}}))
	return who
}

func (w *world) binding(name, subject string, claims ...Claim) *BindBody {
	return &BindBody{
		Name: name, Selector: Selector{Issuer: issuer, Audience: "creto", Subject: subject, Claims: claims},
		Agent: w.bot.ID, Link: w.link.ID, Actions: []string{"usage"},
	}
}

// exchange submits an exchange for the binding that the event bound created.
func (w *world) exchange(by *ledgertest.Identity, name string, bound ledger.EventResult) (nhi.Digest, ledger.EventResult) {
	w.tokens++
	id := nhi.Digest{1, byte(w.tokens)}
	return id, w.do(by, KindExchange, &ExchangeBody{Name: name, Index: bound.Index, Token: id})
}

func (w *world) wantIssued(bound ledger.EventResult, link *ledgertest.Link) (id nhi.Digest, life time.Duration) {
	w.T.Helper()
	id, r := w.exchange(w.Node, "job", bound)
	var issued Issued
	if err := canon.Unmarshal(w.Accepted(r).Detail, &issued); err != nil || issued.Link != link.ID || !w.live(id) {
		w.T.Fatalf("got %+v, %v, want a live token under %s", issued, err, link.ID)
	}
	return id, time.Duration(issued.Expires - r.Time)
}

func (w *world) wantRefused(want *Refusal, r ledger.EventResult) {
	w.T.Helper()
	if r.Outcome != want.Outcome || !strings.Contains(string(r.Detail), want.Text) {
		w.T.Errorf("got %s %q, want %s %q", r.Outcome, r.Detail, want.Outcome, want.Text)
	}
}

func (w *world) wantNoToken(bound ledger.EventResult, want *Refusal) {
	w.T.Helper()
	_, r := w.exchange(w.Node, "job", bound)
	w.wantRefused(want, r)
}

func (w *world) live(id nhi.Digest) (live bool) {
	w.WithView(w.Tenant, func(v ledger.View) {
		token, err := registry.ResolveToken(ledger.RegistryView(v), id, v.NextIndex())
		live = err == nil && token.Live(w.Now+int64(time.Second)) == nil
	})
	return live
}

func (w *world) rows(prefix ...byte) (n int) {
	w.WithView(w.Tenant, func(v ledger.View) {
		v.Scan(tableWorkloads, prefix, nil, false, func(_, _ []byte) bool { n++; return true })
	})
	return n
}

func TestNeedsLevel(t *testing.T) {
	w := newWorld(t, level.Access-1)
	if r := w.do(w.Authority, KindBind, w.binding("job", "s")); r.State == ledger.Sequenced && r.Outcome.Accepted() || w.rows() != 0 {
		t.Errorf("got %s and %d rows, want a refusal", r.Outcome, w.rows())
	}
}

func TestUnbindEndsOnlyItsTokens(t *testing.T) {
	w := newWorld(t, level.Access)
	bound := w.Accepted(w.do(w.Authority, KindBind, w.binding("job", "s")))
	other, _ := w.exchange(w.Node, "job2", w.Accepted(w.do(w.Authority, KindBind, w.binding("job2", "s2"))))
	for _, by := range []*ledgertest.Identity{w.Authority, w.ada} {
		_, r := w.exchange(by, "job", bound)
		w.Want(verify.OutcomeUnauthorized, r)
	}
	first, life := w.wantIssued(bound, w.link)
	second, _ := w.wantIssued(bound, w.link)
	if life != time.Hour {
		t.Errorf("got a lifetime of %s, want 1h", life)
	}
	w.Accepted(w.do(w.Authority, KindUnbind, &UnbindBody{Name: "job"}))
	if w.live(first) || w.live(second) || !w.live(other) {
		t.Errorf("live: got %v, %v, %v, want only the other binding's token", w.live(first), w.live(second), w.live(other))
	}
	// A JWT that matched the old binding must not get a token of its successor.
	w.Accepted(w.do(w.Authority, KindBind, w.binding("job", "s3")))
	w.wantNoToken(bound, refusedNoBinding)

	w.Accepted(w.do(w.Authority, KindUnbind, &UnbindBody{Name: "job"}))
	w.Accepted(w.do(w.Authority, KindUnbind, &UnbindBody{Name: "job2"}))
	if n := w.rows(); n != 0 {
		t.Errorf("got %d rows without bindings, want 0", n)
	}
}

func TestTokenRowsAreBounded(t *testing.T) {
	w := newWorld(t, level.Access)
	bound := w.Accepted(w.do(w.Authority, KindBind, w.binding("job", "s")))
	for range 5 {
		w.wantIssued(bound, w.link)
		w.Advance(40 * time.Minute)
	}
	if n := w.rows(prefixToken); n != 2 {
		t.Errorf("got %d token rows, want 2", n)
	}
}

func TestFollowsRenewalsButNotOwners(t *testing.T) {
	w := newWorld(t, level.Access)
	bound := w.Accepted(w.do(w.Authority, KindBind, w.binding("job", "s")))
	w.Advance(24*time.Hour - 10*time.Minute)
	if _, life := w.wantIssued(bound, w.link); life > 10*time.Minute {
		t.Errorf("got a lifetime of %s, want it to end with the delegation", life)
	}
	w.Advance(time.Hour)
	w.wantNoToken(bound, refusedDelegation)
	w.link = w.delegate(w.ada, 24*time.Hour, "usage")
	w.wantIssued(bound, w.link)
	w.Accepted(w.do(w.Authority, KindBind, w.binding("job", "s")))

	// Another person's agent can delegate to bot without anybody's consent. That changes nothing.
	bob, stranger := w.Register("bob", registry.Human), w.Register("stranger", registry.Agent)
	w.Delegate(w.Delegate(nil, bob, stranger, nil), stranger, w.bot, nil)
	w.wantIssued(bound, w.link)

	for _, who := range []*ledgertest.Identity{w.ada, w.bot} {
		w.Accepted(w.do(w.Authority, registry.KindSuspend, &registry.StatusBody{ID: who.ID}))
		w.wantNoToken(bound, refusedSuspended)
		w.Accepted(w.do(w.Authority, registry.KindResume, &registry.StatusBody{ID: who.ID}))
	}
	w.delegate(bob, 24*time.Hour, "usage")
	w.wantNoToken(bound, refusedOwnerChanged)
	w.delegate(w.ada, 24*time.Hour, "usage")
	w.wantNoToken(bound, refusedOwnerChanged)
}

func TestSigners(t *testing.T) {
	w := newWorld(t, level.Access)
	registrar, admin := w.grant(w.Register("hr", registry.Service), roles.Registrar), w.grant(w.Register("root", registry.Human), roles.TenantAdmin)
	for _, by := range []*ledgertest.Identity{w.ada, admin} {
		w.wantRefused(refusedSigner, w.do(by, KindBind, w.binding("job", "s")))
		w.wantRefused(refusedSigner, w.do(by, KindUnbind, &UnbindBody{Name: "job"}))
	}
	w.Accepted(w.do(w.Authority, ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true}))
	w.Accepted(w.do(admin, KindBind, w.binding("admins", "a")))
	for _, action := range []string{"*", "policy.publish", "workload.bind"} {
		b := w.binding("job", "s")
		b.Actions = []string{action}
		w.wantRefused(refusedPrivileged, w.do(registrar, KindBind, b))
	}

	// A registrar's binding does not gain what its agent is given later.
	bound := w.Accepted(w.do(registrar, KindBind, w.binding("job", "s")))
	w.grant(w.bot, roles.Billing)
	w.wantNoToken(bound, refusedPrivileged)
	w.wantRefused(refusedPrivileged, w.do(registrar, KindBind, w.binding("other", "o")))
	w.grant(w.bot, roles.Agent)
	w.wantIssued(bound, w.link)
	w.link = w.delegate(w.ada, 24*time.Hour, "quota.set")
	w.wantNoToken(bound, refusedPrivileged)
	w.Accepted(w.do(registrar, KindUnbind, &UnbindBody{Name: "job"}))
	w.wantIssued(w.Accepted(w.do(w.Authority, KindBind, w.binding("job", "s"))), w.link)
}

func TestBindRefusals(t *testing.T) {
	w := newWorld(t, level.Access)
	w.Accepted(w.do(w.Authority, KindBind, w.binding("job", "s")))
	w.wantRefused(refusedNameTaken, w.do(w.Authority, KindBind, w.binding("job", "other")))
	w.wantRefused(refusedSameSelector, w.do(w.Authority, KindBind, w.binding("other", "s")))
	b := w.binding("other", "other")
	b.Agent = w.ada.ID
	w.wantRefused(refusedHolder, w.do(w.Authority, KindBind, b))
	for i := 1; i < MaxClaimSets; i++ {
		w.Accepted(w.do(w.Authority, KindBind, w.binding(fmt.Sprint("b", i), "", Claim{fmt.Sprint("c", i), "x"})))
	}
	w.wantRefused(refusedClaimSets, w.do(w.Authority, KindBind, w.binding("last", "", Claim{"new", "x"})))
	w.Accepted(w.do(w.Authority, KindBind, w.binding("last", "", Claim{"c1", "y"})))

	for want, b := range map[string]*BindBody{
		"subject or a claim": w.binding("job", ""),
		"binding name":       w.binding("a/b", "s"),
		"control characters": w.binding("job", "a\nb"),
		"its own field":      w.binding("job", "", Claim{"/aud", "creto"}),
		"repeated":           w.binding("job", "", Claim{"a", "1"}, Claim{"a", "1"}),
		`value of claim "a"`: w.binding("job", "", Claim{"a", ""}),
	} {
		if _, err := b.Encode(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// countingView counts the rows that it is asked for.
type countingView struct {
	ledger.View
	reads *int
}

func (v countingView) Get(t ledger.Table, key []byte) ([]byte, bool) {
	*v.reads++
	return v.View.Get(t, key)
}

func (v countingView) Scan(t ledger.Table, prefix, from []byte, reverse bool, fn func(key, value []byte) bool) {
	v.View.Scan(t, prefix, from, reverse, func(key, value []byte) bool { *v.reads++; return fn(key, value) })
}

func TestMatch(t *testing.T) {
	w := newWorld(t, level.Access)
	bind := func(name, subject string, claims ...Claim) {
		w.Accepted(w.do(w.Authority, KindBind, w.binding(name, subject, claims...)))
	}
	bind("plain", "a")
	bind("both", "b", Claim{"ref", "secret-ref"})
	bind("claims", "", Claim{"repo", "7"})
	match := func(audience string, claims map[string]string) (got string, reads int) {
		w.WithView(w.Tenant, func(v ledger.View) {
			b, err := Match(countingView{v, &reads}, Identity{issuer, []string{"other", audience}, func(name string) string { return claims[name] }})
			if got = fmt.Sprint(err); err == nil {
				got = "binding " + b.Body.Name
			}
		})
		return got, reads
	}
	for _, tt := range []struct {
		audience string
		claims   map[string]string
		want     string
	}{
		{"creto", map[string]string{"sub": "a"}, "binding plain"},
		{"creto", map[string]string{"sub": "b", "ref": "secret-ref"}, "binding both"},
		{"creto", map[string]string{"sub": "c", "repo": "7"}, "binding claims"},
		{"creto", map[string]string{"sub": "a", "repo": "7"}, "several bindings (claims, plain)"},
		{"vault", map[string]string{"sub": "a"}, `audience ["other" "vault"]`},
		{"creto", map[string]string{"sub": "b", "ref": "dev"}, `claim "ref" is "dev"`},
		{"creto", map[string]string{"sub": "b"}, `claim "ref" is ""`},
		{"creto", map[string]string{"sub": "A", "repo": "70"}, `no binding matches the JWT's subject "A"`},
		{"creto", map[string]string{"sub": "\xff"}, "no binding matches"},
		{"creto", nil, "`workloads` in the set-up file"},
	} {
		if got, _ := match(tt.audience, tt.claims); !strings.Contains(got, tt.want) || strings.Contains(got, "secret") {
			t.Errorf("%v: got %q, want %q", tt.claims, got, tt.want)
		}
	}

	_, before := match("creto", map[string]string{"sub": "a"})
	for i := range 50 {
		bind(fmt.Sprint("b", i), "a", Claim{"ref", fmt.Sprint(i)})
	}
	if _, after := match("creto", map[string]string{"sub": "a"}); after != before {
		t.Errorf("got %d reads with more bindings, want %d", after, before)
	}
}

func FuzzBody(f *testing.F) {
	selector := Selector{Issuer: issuer, Audience: "creto", Subject: "s", Claims: []Claim{{"/a/b", "1"}}}
	f.Add(KindBind, canon.MustMarshal(BindBody{Name: "job", Selector: selector, Agent: nhi.ID{1}, Link: nhi.LinkID{1}, Actions: []string{"usage"}}))
	f.Add(KindUnbind, canon.MustMarshal(UnbindBody{Name: "job"}))
	f.Add(KindExchange, canon.MustMarshal(ExchangeBody{Name: "job", Index: 1, Token: nhi.Digest{1}}))
	f.Fuzz(func(t *testing.T, kind string, raw []byte) {
		if b, err := decodeBody(&nhi.Event{Kind: kind, Body: raw}); err == nil {
			if again, err := encode(b); err != nil || string(again) != string(raw) {
				t.Errorf("got %x, %v, want %x", again, err, raw)
			}
		}
	})
}

func TestPersonalAgentCannotBeBound(t *testing.T) {
	w := newWorld(t, level.MCPAuthority)
	human, agent, team := nhi.ID{21}, nhi.ID{22}, nhi.ID{23}
	w.Accepted(w.do(w.Authority, meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"}))
	w.Accepted(w.do(w.Authority, meterkind.Set, access.Budget{Meter: "cost_usd", Period: meterkind.Month, Limit: 1}.Quota(team)))
	w.Accepted(w.do(w.Authority, access.Rules, &access.RulesBody{Rules: []access.Rule{{Group: "g", Account: team, Actions: []string{"usage"}}}}))
	w.Accepted(w.do(w.Node, access.Person, &access.PersonBody{Human: human, Subject: nhi.Digest{1}, Rule: "g"}))
	w.Accepted(w.do(w.Node, access.Agent, &access.AgentBody{Human: human, Agent: agent, Account: nhi.ID{24}}))
	var issued access.Issued
	token := w.Accepted(w.do(w.Node, access.Token, &access.TokenBody{Human: human, Agent: agent, Token: nhi.Digest{1}, Provider: issuer}))
	if err := canon.Unmarshal(token.Detail, &issued); err != nil {
		t.Fatal(err)
	}
	b := w.binding("as-them", "registrar")
	b.Agent, b.Link = agent, issued.Link
	w.wantRefused(refusedSignIn, w.do(w.Authority, KindBind, b))
}
