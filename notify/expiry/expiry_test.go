package expiry

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

type world struct {
	*ledgertest.Fixture
	owner *ledgertest.Identity
	count int
}

func newWorld(tb testing.TB, active uint32) *world {
	box := outbox.New(outbox.Config{})
	kinds := append(append(box.Kinds(), box.Wrap(EventKinds())...), ledger.Kind{Name: "test.state", Handler: stater{}})
	w := &world{Fixture: ledgertest.NewWith(tb, ledgertest.Options{Level: active, Kinds: kinds})}
	w.owner = w.Register("owner", registry.Human)
	return w
}

// stater registers the link with an origin that is its event's body.
type stater struct{ handler }

func (stater) Name() string { return "test" }

func (stater) Tables() (tables []ledger.Table) {
	for _, t := range registry.Tables() {
		tables = append(tables, ledger.Table(t))
	}
	return tables
}

func (stater) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) (d ledger.Decision) {
	l, err := registry.DecodeLink(ev.Body)
	if err != nil {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	env := &registry.Env{View: ledger.RegistryView(v), Ledger: v.LedgerID(), Slot: v.Tenant().Slot, Tenant: v.Tenant().ID, Index: v.NextIndex(), Time: at.Time}
	_, writes, err := registry.StateLink(env, l)
	if err != nil {
		return ledger.Decision{Outcome: verify.OutcomeConflict}
	}
	for _, w := range writes {
		d.Writes = append(d.Writes, ledger.Write{Table: ledger.Table(w.Table), Key: w.Key, Value: w.Value})
	}
	return d
}

// on returns the time that is a number of days after the ledger's start.
func on(days float64) time.Time { return ledgertest.Start.Add(time.Duration(days * float64(day))) }

func (w *world) advanceTo(days float64) { w.Now = on(days).UnixNano() }

func (w *world) do(kind string, body any) {
	w.T.Helper()
	w.Accepted(w.Submit(w.Event(w.Authority, kind, body))...)
}

func (w *world) identity(t registry.Type) *ledgertest.Identity {
	w.count++
	return w.Register(fmt.Sprint("identity ", w.count), t)
}

func (w *world) delegate(to *ledgertest.Identity, until float64) *ledgertest.Link {
	return w.Delegate(nil, w.owner, to, func(l *registry.Link) { l.Expires = on(until).UnixMilli() })
}

func (w *world) digest() nhi.Digest {
	w.count++
	return sha256.Sum256(fmt.Append(nil, w.count))
}

func (w *world) token(holder *ledgertest.Identity, link *ledgertest.Link, until float64, change ...func(*registry.TokenCreateBody)) nhi.Digest {
	b := &registry.TokenCreateBody{Token: w.digest(), Agent: holder.ID, Actions: []string{"usage"}, Expires: on(until).UnixNano()}
	if link != nil {
		b.Link = link.ID
	}
	for _, f := range change {
		f(b)
	}
	w.do(registry.KindTokenCreate, b)
	return b.Token
}

// renew issues what `creto agent create` and `creto agent renew` do.
func (w *world) renew(agent *ledgertest.Identity, until float64) *ledgertest.Link {
	link := w.delegate(agent, until)
	w.token(agent, link, until)
	return link
}

func (w *world) agent(until float64) *ledgertest.Identity {
	agent := w.identity(registry.Agent)
	w.renew(agent, until)
	return agent
}

func connects(b *registry.TokenCreateBody) { b.Actions = []string{registry.ActionConnect} }

// connection returns a new identity with a role and a connection token for 90 days.
func (w *world) connection(t registry.Type, role roles.Role) *ledgertest.Identity {
	who := w.identity(t)
	w.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: who.ID, Roles: []roles.Role{role}})
	w.token(who, nil, 90, connects)
	return who
}

func (w *world) readToken(until float64, held ...roles.Role) {
	w.do(ledger.KindReadTokenAdd, &ledger.ReadTokenBody{Token: w.digest(), Expires: on(until).UnixNano(), Roles: held})
}

func (w *world) stateLink(origin registry.Origin) {
	agent := w.identity(registry.Agent)
	origin.By = w.Authority.ID
	w.do("test.state", &registry.Link{
		V: 1, Ledger: w.LedgerID, Tenant: w.Tenant, Issuer: w.owner.ID, Subject: agent.ID, SubjectKey: agent.Key.Public().ID(), Origin: &origin,
		NotBefore: on(0).UnixMilli(), Expires: on(90).UnixMilli(), Scopes: []registry.Scope{{Actions: []string{"usage"}, Resource: "*"}},
	})
}

func (w *world) survey(days float64) (r *Report, due *DigestBody) {
	w.WithView(w.Tenant, func(v ledger.View) {
		var err error
		if r, err = Survey(w.T.Context(), v, on(days).UnixNano(), names.Roster{}); err != nil {
			w.T.Fatal(err)
		}
		due = dueDigest(v, r)
	})
	return r, due
}

func summary(groups []Group) string {
	var parts []string
	for _, g := range groups {
		parts = append(parts, fmt.Sprintf("%d %s %s", g.Count, g.Kind, g.Stage))
	}
	return strings.Join(parts, ", ")
}

func TestSurvey(t *testing.T) {
	type byDay map[float64]string
	for _, c := range []struct {
		name  string
		setup func(w *world)
		want  byDay
	}{
		{"default agent", func(w *world) { w.agent(90) }, byDay{
			59: "", 61: "1 agent 30d", 83: "1 agent 7d", 89: "1 agent 1d", 90: "1 agent expired", 96.9: "1 agent expired", 97: "",
		}},
		{"connection tokens", func(w *world) {
			w.connection(registry.Human, roles.Registrar)
			w.connection(registry.Service, roles.TenantAdmin)
		}, byDay{59: "", 61: "2 connection_token 30d", 89: "2 connection_token 1d", 91: "2 connection_token expired"}},
		{"replaced connection token", func(w *world) {
			w.token(w.connection(registry.Human, roles.Registrar), nil, 200, connects)
		}, byDay{89: "", 171: "1 connection_token 30d"}},
		{"connection token of a former registrar", func(w *world) {
			w.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.connection(registry.Service, roles.Registrar).ID, Roles: []roles.Role{roles.Developer}})
		}, byDay{89: ""}},
		{"renewed agent", func(w *world) {
			agent := w.agent(90)
			w.advanceTo(61)
			w.renew(agent, 151)
		}, byDay{62: "", 91: "", 122: "1 agent 30d"}},
		{"renewal was revoked", func(w *world) {
			w.do(registry.KindRevokeLink, &registry.RevokeLinkBody{Link: w.renew(w.agent(90), 200).ID})
		}, byDay{61: "1 agent 30d", 199: ""}},
		{"short-lived agents", func(w *world) { w.agent(1.0 / 24); w.agent(7) }, byDay{0.03: "", 1: "", 6.9: "", 7.1: ""}},
		{"30-day agent", func(w *world) { w.agent(30) }, byDay{1: "", 19: "", 21: "1 agent 30d"}},
		{"delegation only", func(w *world) { w.delegate(w.identity(registry.Agent), 90) }, byDay{59: "", 61: "1 agent 30d"}},
		{"short token under a long delegation", func(w *world) {
			agent := w.identity(registry.Agent)
			w.token(agent, w.delegate(agent, 90), 1)
		}, byDay{0.9: "", 2: "", 61: "1 agent 30d"}},
		{"token ends before its delegation", func(w *world) {
			agent := w.identity(registry.Agent)
			w.token(agent, w.delegate(agent, 300), 90)
		}, byDay{59: "", 61: "1 agent 30d", 100: "", 271: "1 agent 30d"}},
		{"delegation ends before its new token", func(w *world) {
			agent := w.identity(registry.Agent)
			link := w.renew(agent, 90)
			w.advanceTo(88)
			w.token(agent, link, 178)
		}, byDay{88.5: "1 agent 7d", 170: ""}},
		{"new delegation without a token", func(w *world) { w.delegate(w.agent(90), 300) }, byDay{61: "1 agent 30d"}},
		{"sub-agent is cut short by a parent that was then renewed", func(w *world) {
			parent := w.identity(registry.Agent)
			link := w.renew(parent, 90)
			w.advanceTo(87)
			w.Delegate(link, parent, w.identity(registry.Agent), nil)
			w.renew(parent, 177)
		}, byDay{88: "1 agent 7d"}},
		{"another agent's delegation is no replacement", func(w *world) {
			agent, other := w.identity(registry.Agent), w.identity(registry.Agent)
			w.delegate(agent, 90)
			w.Delegate(w.delegate(other, 300), other, agent, nil)
		}, byDay{61: "1 agent 30d"}},
		{"a new owner's delegation is a replacement", func(w *world) {
			agent := w.agent(90)
			w.owner = w.identity(registry.Human)
			w.renew(agent, 300)
		}, byDay{61: ""}},
		{"suspended and revoked agents", func(w *world) {
			w.do(registry.KindSuspend, &registry.StatusBody{ID: w.agent(90).ID, Reason: "test"})
			w.do(registry.KindRevoke, &registry.StatusBody{ID: w.agent(90).ID, Reason: "test"})
		}, byDay{61: "", 91: ""}},
		{"owner has left", func(w *world) {
			w.agent(90)
			w.do(registry.KindRevoke, &registry.StatusBody{ID: w.owner.ID, Reason: "test"})
		}, byDay{61: ""}},
		{"personal agents renew themselves", func(w *world) {
			w.stateLink(registry.Origin{Method: registry.OriginBrowser, Provider: "https://idp.example.com"})
			w.stateLink(registry.Origin{Method: registry.OriginDevice, Provider: "https://idp.example.com"})
		}, byDay{61: "", 91: ""}},
		{"assigned owner", func(w *world) { w.stateLink(registry.Origin{Method: registry.OriginAssigned}) }, byDay{61: "1 agent 30d"}},
		{"rotated service token", func(w *world) {
			service := w.identity(registry.Service)
			w.do(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: w.token(service, nil, 90), Until: on(70).UnixNano()})
			w.token(service, nil, 160)
		}, byDay{69: "", 89: "", 131: "1 service 30d"}},
		{"a token for another account or action is no replacement", func(w *world) {
			service := w.identity(registry.Service)
			w.token(service, nil, 90)
			w.token(service, nil, 300, func(b *registry.TokenCreateBody) { b.Account = w.Tenant })
			w.token(service, nil, 300, func(b *registry.TokenCreateBody) { b.Actions = []string{"quota.set"} })
		}, byDay{61: "1 service 30d"}},
		{"gateway", func(w *world) {
			gateway := w.identity(registry.Service)
			w.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: gateway.ID, Roles: []roles.Role{roles.Inference}})
			w.token(gateway, nil, 100)
			w.token(gateway, nil, 365)
		}, byDay{99: "", 334: "", 336: "1 gateway 30d", 366: "1 gateway expired"}},
		{"read tokens", func(w *world) {
			w.readToken(1)
			w.readToken(90)
			w.readToken(90, roles.Auditor)
			w.readToken(180, roles.Auditor)
		}, byDay{0.9: "", 59: "", 61: "1 read_token 30d", 179.5: "1 read_token 1d"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, level.Access)
			c.setup(w)
			for days, want := range c.want {
				if r, _ := w.survey(days); summary(r.Groups(0)) != want {
					t.Errorf("day %g: got %q, want %q", days, summary(r.Groups(0)), want)
				}
			}
		})
	}
}

func TestGatewayWithoutToken(t *testing.T) {
	w := newWorld(t, level.Access)
	gateway := w.identity(registry.Service)
	w.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: gateway.ID, Roles: []roles.Role{roles.Inference}})
	if r, due := w.survey(400); len(r.Gateways) != 1 || r.Gateways[0].Ends != Never || due != nil {
		t.Errorf("never had a token: got %+v and digest %v, want one gateway that never ends", r.Gateways, due)
	}
	w.do(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: w.token(gateway, nil, 90)})
	if r, _ := w.survey(1); r.Gateways[0].Ends != 0 {
		t.Errorf("revoked token: got end %d, want 0", r.Gateways[0].Ends)
	}
}

func (w *world) addChannel(name string) {
	e := w.Event(w.Authority, outbox.KindSet, &outbox.SetBody{Name: name, Type: "test", Config: nhi.Digest{1}})
	e.Event.Addenda = []nhi.Digest{{1}}
	w.Accepted(w.Submit(e)...)
}

func TestFleetGetsOneDigestPerStage(t *testing.T) {
	w := newWorld(t, level.Access)
	for range MaxListed + 2 {
		w.agent(90)
	}
	if _, due := w.survey(61); due != nil {
		t.Errorf("got %v, want no digest without a channel", due)
	}
	w.addChannel("a")
	w.addChannel("b")
	var got []string
	for days := 0.25; days < 120; days += 0.5 {
		_, due := w.survey(days)
		if due == nil {
			continue
		}
		w.advanceTo(days)
		w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.Authority, KindDigest, due))...)
		w.Accepted(w.Submit(w.Event(w.Node, KindDigest, due))...)
		w.Want(verify.OutcomeConflict, w.Submit(w.Event(w.Node, KindDigest, due))...) // a new leader's repetition
		got = append(got, fmt.Sprintf("%g: %s", days, summary(due.Expiring())))
	}
	if got, want := strings.Join(got, "; "), "60.25: 7 agent 30d; 83.25: 7 agent 7d; 89.25: 7 agent 1d; 90.25: 7 agent expired"; got != want {
		t.Errorf("got the digests %q, want %q", got, want)
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		if a, b := outbox.GetStatus(v, "a").Backlog, outbox.GetStatus(v, "b").Backlog; a != 4 || b != 4 {
			t.Errorf("got %d and %d messages, want 4 in each channel", a, b)
		}
	})
}

func TestDigestsAreADayApart(t *testing.T) {
	w := newWorld(t, level.Access)
	w.addChannel("a")
	w.agent(90)
	w.agent(90.5)
	w.advanceTo(60.25)
	_, due := w.survey(60.25)
	due.Time = on(1000).UnixNano() // from a node whose clock is ahead
	w.Accepted(w.Submit(w.Event(w.Node, KindDigest, due))...)
	if _, due := w.survey(61); due != nil {
		t.Errorf("got %v within a day of the last digest, want none", due)
	}
	if _, due := w.survey(61.5); due == nil || summary(due.Expiring()) != "2 agent 30d" {
		t.Errorf("got %v, want a digest with both agents", due)
	}
}

func TestLevel3RefusesADigest(t *testing.T) {
	w := newWorld(t, level.V3)
	w.addChannel("a")
	w.agent(90)
	r, _ := w.survey(61)
	w.advanceTo(61)
	if result := w.Submit(w.Event(w.Node, KindDigest, newDigest(r)))[0]; !errors.Is(result.Err, ledger.ErrUnknownKind) {
		t.Errorf("got %+v, want an unknown kind", result)
	}
}

func FuzzDecodeDigest(f *testing.F) {
	seed, err := (&DigestBody{1, []DigestGroup{{Agent, Expired, 2, [][]byte{make([]byte, 16)}, []int64{1}}}}).Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(seed[:len(seed)-1])
	f.Add(bytes.Replace(seed, []byte("agent"), []byte("human"), 1))
	f.Fuzz(func(t *testing.T, raw []byte) {
		b, err := DecodeDigest(raw)
		if err != nil {
			return
		}
		if again, err := b.Encode(); err != nil || !bytes.Equal(again, raw) {
			t.Errorf("got %x, %v, want %x", again, err, raw)
		}
		for _, g := range b.Expiring() {
			if text := g.Describe(MaxListed, func(nhi.ID) string { return "" }); !strings.Contains(text, g.First[0].String()) {
				t.Errorf("got %q, want the first member in it", text)
			}
		}
	})
}

// BenchmarkSurvey measures a tenant whose 10,000 agents are quiet, and all expiring.
func BenchmarkSurvey(b *testing.B) {
	w := newWorld(b, level.Access)
	for range 10_000 {
		w.agent(90)
	}
	for _, days := range []float64{1, 61} {
		b.Run(fmt.Sprint("day=", days), func(b *testing.B) {
			for b.Loop() {
				w.survey(days)
			}
		})
	}
}
