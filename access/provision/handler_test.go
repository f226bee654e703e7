package provision

import (
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

var ada = ledgertest.ID("ada")

// world has the user ada, who has signed in.
type world struct{ *ledgertest.Fixture }

func newWorld(t *testing.T, active uint32) world {
	m := meter.New()
	w := world{ledgertest.NewWith(t, ledgertest.Options{
		Level: active, Kinds: slices.Concat(m.Kinds(), people.Kinds(), signin.Kinds(m), Kinds(m)),
	})}
	w.setUser(kind.SCIMUserBody{Create: true, Active: true, ExternalID: nhi.Digest{1}})
	w.Accepted(w.link(1))
	return w
}

func (w world) withAddendum(b kind.Body) ledger.EventResult {
	w.T.Helper()
	kek, err := keyring.NewFileKEK(ledgertest.Seed("kek")[:32], rand.Reader)
	if err != nil {
		w.T.Fatal(err)
	}
	a, ev := nhi.Addendum{Data: []byte("{}")}, w.Event(w.Node, b.Kind(), b)
	sealed, err := keyring.SealAddendum(kek, rand.Reader, w.LedgerID, w.Tenant, a)
	if err != nil {
		w.T.Fatal(err)
	}
	ev.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(a)}
	return w.SubmitCommand(&ledger.Command{
		Tenant: w.Tenant, Verdicts: w.Verdicts(w.Tenant, 1), Envelopes: [][]byte{w.Sign(ev)},
		Addenda: []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}},
	})[0]
}

func (w world) setUser(b kind.SCIMUserBody) {
	w.T.Helper()
	b.Human, b.UserName = ada, nhi.Digest{1}
	w.WithView(w.Tenant, func(v ledger.View) { b.Seen = v.NextIndex() })
	w.Accepted(w.withAddendum(&b))
}

func (w world) link(subject byte) ledger.EventResult {
	return w.Submit(w.Event(w.Node, kind.SCIMLink, &kind.SCIMLinkBody{Human: ada, Subject: nhi.Digest{subject}}))[0]
}

func (w world) byAuthority(name string, body any) ledger.EventResult {
	return w.Submit(w.Event(w.Authority, name, body))[0]
}

func (w world) wantActive(want bool, persons ...nhi.ID) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		for _, id := range persons {
			if got := people.Active(v, id); got != want {
				w.T.Errorf("%s: got active %t, want %t", id, got, want)
			}
		}
	})
}

func TestSuspensionOutlastsReactivation(t *testing.T) {
	for _, name := range []string{"the user", "a joined identity"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, level.SCIMLinks)
			other := w.Register("other", registry.Human).ID
			w.Accepted(w.byAuthority(oversight.Join, &oversight.JoinBody{Human: ada, Other: other}))
			status := &registry.StatusBody{ID: ada, Reason: "incident"}
			if name != "the user" {
				status.ID = other
			}
			w.setUser(kind.SCIMUserBody{})
			w.Accepted(w.byAuthority(registry.KindSuspend, status))
			if r := w.byAuthority(registry.KindSuspend, status); r.Outcome.Accepted() {
				t.Error("an admin suspended the person twice")
			}
			w.setUser(kind.SCIMUserBody{Active: true})
			w.wantActive(false, ada, other)
			w.Accepted(w.byAuthority(registry.KindResume, status))
			w.wantActive(true, ada, other)
		})
	}
}

func TestLevel5IsUnchanged(t *testing.T) {
	for active, want := range map[uint32]bool{level.V5: false, level.SCIMLinks: true} {
		w, token := newWorld(t, active), nhi.Digest{7}
		check := func(what string, got bool) {
			if got != want {
				t.Errorf("level %d: %s: got %t, want %t", active, what, got, want)
			}
		}
		accepted := func(r ledger.EventResult) bool { return r.State == ledger.Sequenced && r.Outcome.Accepted() }
		check("a profile is accepted", accepted(w.withAddendum(&kind.ProfileBody{Human: ada})))
		check("another account is linked", accepted(w.link(2)))

		session := &oversight.SessionBody{Human: ada, Token: token, Duration: int64(time.Hour), Method: oversight.SignInOIDC}
		w.Accepted(w.Submit(w.Event(w.Node, oversight.Session, session))...)
		w.setUser(kind.SCIMUserBody{})
		w.setUser(kind.SCIMUserBody{Active: true})
		w.WithView(w.Tenant, func(v ledger.View) {
			_, valid := people.GetSession(v, token, 0)
			check("the session has ended", !valid)
		})

		w.setUser(kind.SCIMUserBody{})
		check("an admin can suspend", accepted(w.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: ada, Reason: "incident"})))
	}
}

func TestRelinkGainsNothing(t *testing.T) {
	for name, change := range map[string]func(world){
		"new external ID": func(w world) { w.setUser(kind.SCIMUserBody{Active: true, ExternalID: nhi.Digest{2}}) },
		"deactivated":     func(w world) { w.setUser(kind.SCIMUserBody{ExternalID: nhi.Digest{1}}) },
		"role": func(w world) {
			w.Accepted(w.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: ada, Roles: []roles.Role{roles.Security}}))
		},
		"assigned group": func(w world) {
			w.Accepted(w.byAuthority(oversight.SetApprover, &oversight.ApproverBody{Human: ada, Groups: []string{"finance"}}))
		},
		"joined identity": func(w world) {
			w.Accepted(w.byAuthority(oversight.Join, &oversight.JoinBody{Human: ada, Other: w.Register("other", registry.Human).ID}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, level.SCIMLinks)
			change(w)
			w.Want(verify.OutcomeConflict, w.link(2))
		})
	}
}

func TestErasureCoversProfiles(t *testing.T) {
	w := newWorld(t, level.SCIMLinks)
	profile := w.Accepted(w.withAddendum(&kind.ProfileBody{Human: ada}))
	job := w.Accepted(w.byAuthority(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: ada}))
	w.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: w.Tenant, Job: job.Index})
	w.WithView(w.Tenant, func(v ledger.View) {
		if !ledger.AddendaErased(v, profile.Index) {
			t.Error("the person's erasure left their profile")
		}
	})
}
