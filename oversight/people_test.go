package oversight

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/oversight/kind"
)

const consoleOrigin = "https://creto.example"

// text stands for the digest of an addendum. Every event of the helpers below carries it.
var text = nhi.Digest{0x7e}

// tableNotices belongs to the tests' Notifier: time ‖ identity → the encoded Notice.
const tableNotices ledger.Table = 0x70

type noticeLog struct{}

func (noticeLog) Tables() []ledger.Table { return []ledger.Table{tableNotices} }

func (noticeLog) Notify(_ ledger.View, at int64, n Notice) ([]ledger.Write, []ledger.Timer) {
	key := fmt.Appendf(nil, "%d %d %s %d %d %d", at, n.Request, n.Topic, n.Chain, n.Step, n.Sequence)
	return []ledger.Write{{Table: tableNotices, Key: key, Value: canon.MustMarshal(n)}}, nil
}

// newOffice returns a world at level 3 with the chain "payments", and the unused chain "wires".
func newOffice(t *testing.T, approve uint32, humans []string, options ...func(*world, *kind.Chain)) *world {
	t.Helper()
	w := newWorldAt(t, level.V3)
	c := w.chain("payments", approve, humans...)
	for _, option := range options {
		option(w, &c)
	}
	w.publish(c, w.chain("wires", 1, "erin"))
	return w
}

func accepting(least kind.Assurance) func(*world, *kind.Chain) {
	return func(_ *world, c *kind.Chain) { c.MinAssurance = least }
}

func (w *world) send(by *ledgertest.Identity, body kind.Body) ledger.EventResult {
	w.t.Helper()
	s := w.f.Event(by, body.Kind(), body)
	s.Event.Addenda = []nhi.Digest{text}
	if by.ID == w.id["bot"].ID {
		s.Event.Link, s.Event.Account = w.link.ID, account
	}
	return w.f.Submit(s)[0]
}

// sign submits a body under an identity's own key.
func (w *world) sign(who string, body kind.Body) ledger.EventResult {
	w.t.Helper()
	return w.send(w.id[who], body)
}

// relay submits an act that a node signs for a person. With AssuranceKey, the person signs it.
func (w *world) relay(who string, how kind.Assurance, act kind.Act) ledger.EventResult {
	w.t.Helper()
	switch how {
	case kind.AssuranceKey:
		return w.sign(who, act)
	case kind.AssurancePasskey:
		w.assert(who, webauthntest.New(who, consoleOrigin), act)
	default:
		*act.Actor() = kind.Actor{Human: w.id[who].ID, Assurance: how}
	}
	return w.send(w.f.Node, act)
}

// assert signs an act with a passkey.
func (w *world) assert(who string, p *webauthntest.Passkey, act kind.Act) {
	by := act.Actor()
	*by = kind.Actor{Human: w.id[who].ID, Assurance: kind.AssurancePasskey, Previous: w.entry(who).Previous, NotAfter: w.f.Now + int64(time.Minute)}
	by.Assertion = p.Sign(kind.Challenge(w.f.LedgerID, w.f.Tenant, act))
}

func (w *world) entry(who string) (a *people.Approver) {
	w.f.WithView(w.f.Tenant, func(v ledger.View) { a = people.Get(v, w.id[who].ID) })
	return a
}

func (w *world) invite(who string) (secret []byte) {
	w.t.Helper()
	secret = fmt.Appendf(nil, "secret of %s at %d", who, w.f.Now)
	w.ok(w.sign("authority", &kind.InviteBody{Human: w.id[who].ID, Secret: sha256.Sum256(secret), Duration: int64(time.Hour)}))
	return secret
}

func (w *world) enroll(who string) (index uint64) {
	w.t.Helper()
	body := &kind.EnrollBody{Human: w.id[who].ID, Invitation: w.invite(who), Passkey: webauthntest.New(who, consoleOrigin).Credential}
	return w.ok(w.send(w.f.Node, body)).Index
}

func (w *world) setGroups(who string, groups ...string) {
	w.t.Helper()
	w.ok(w.sign("authority", &kind.ApproverBody{Human: w.id[who].ID, Groups: groups}))
}

func (w *world) ok(r ledger.EventResult) ledger.EventResult {
	w.t.Helper()
	return w.want(r, verify.OutcomeAccepted, "")
}

// decision is a choice on requests as they are now.
func (w *world) decision(c kind.Choice, requests ...uint64) *kind.DecideBody {
	b := &kind.DecideBody{Choice: c, Reason: text}
	for _, id := range requests {
		b.Ballots = append(b.Ballots, w.get(id).Ballot())
	}
	return b
}

func (w *world) askFor(amount int, change ...func(*kind.RequestBody)) ledger.EventResult {
	w.t.Helper()
	b := w.requestBody(w.action(amount))
	for _, c := range change {
		c(b)
	}
	return w.submit(w.asBot(kind.Request, b))
}

func (w *world) pass(d time.Duration) {
	w.f.Advance(d)
	w.f.Tick()
}

func (w *world) names(ids []nhi.ID) (names []string) {
	for name, identity := range w.id {
		if slices.Contains(ids, identity.ID) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (w *world) wantEligible(id uint64, want ...string) {
	w.t.Helper()
	if got := w.names(w.get(id).Eligible); !slices.Equal(got, want) {
		w.t.Fatalf("got eligible %v, want %v", got, want)
	}
}

// wantNotices checks a request's notices so far, each as "TOPIC [RECIPIENTS]".
func (w *world) wantNotices(id uint64, want ...string) {
	w.t.Helper()
	var got []string
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		v.Scan(tableNotices, nil, nil, false, func(key, value []byte) bool {
			if n := rows.Decode[Notice](tableNotices, key, value); n.Request == id {
				got = append(got, fmt.Sprint(n.Topic[len("approval."):], " ", w.names(n.To)))
			}
			return true
		})
	})
	if !slices.Equal(got, want) {
		w.t.Fatalf("got notices %q, want %q", got, want)
	}
}

func (w *world) reviewsDue() (ids []uint64) {
	w.f.WithView(w.f.Tenant, func(v ledger.View) { ids = ReviewsDue(v, 10) })
	return ids
}

// wantSameReplay applies the world's log to a new ledger and compares the states.
func (w *world) wantSameReplay(t *testing.T) {
	t.Helper()
	w.f.Seal()
	again := ledgertest.NewWith(t, ledgertest.Options{Kinds: w.o.Kinds(), Empty: true})
	if _, err := again.Log.Apply(w.f.Entries); err != nil {
		t.Fatal(err)
	}
	if got, want := stateHash(t, again), stateHash(t, w.f); got != want {
		t.Errorf("got state hash %x after the replay, want %x", got, want)
	}
}
