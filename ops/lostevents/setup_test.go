package lostevents

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestReviewOmitsWhatSetupRepeats(t *testing.T) {
	w := newWorld(t)
	own, other := ledgertest.NewIdentity(t, "own", registry.Service).Key.Public(), w.bo.Key.Public()
	rotation := func(key *nhi.PublicKey) any {
		return &registry.RotateBody{ID: w.Authority.ID, Suite: key.Suite(), Public: key.Bytes()}
	}
	revocation := func(key *nhi.PublicKey) any { return &registry.StatusBody{ID: w.ada.ID, Key: nhi.Digest(key.ID())} }
	mail, authority := &outbox.SetBody{Name: "mail"}, w.Authority.ID
	for _, setup := range []*Setup{nil, {Authority: authority, Keys: []nhi.KeyID{own.ID()}, Revokes: []nhi.KeyID{own.ID()}}} {
		w.withChanges(func(c *changes) {
			c.setup.Setup = setup
			for i, step := range []struct {
				kind    string
				body    any
				by      nhi.ID
				bySetup bool
			}{
				{outbox.KindSet, mail, authority, false}, // with an exported key
				{setuprun.Kind, &setuprun.Body{Running: true}, authority, true},
				{outbox.KindSet, mail, authority, true},
				{outbox.KindSet, mail, w.ada.ID, false},
				{registry.KindSuspend, &registry.StatusBody{ID: w.ada.ID}, authority, false},
				{setuprun.Kind, &setuprun.Body{}, authority, true},
				{outbox.KindSet, mail, authority, false},
				{registry.KindRotate, rotation(own), authority, true},
				{registry.KindRotate, rotation(other), authority, false},
				{registry.KindRevoke, revocation(own), authority, true},
				{registry.KindRevoke, revocation(other), authority, false},
			} {
				e := w.lostEvent(step.kind, step.body)
				e.Leaf.Agent, e.Leaf.Time, c.list = step.by, w.Now+int64(i)*int64(time.Second), nil
				if err := c.add(e); err != nil {
					t.Fatal(err)
				}
				want := step.kind != setuprun.Kind && (setup == nil || !step.bySetup)
				if got := len(c.final()) > 0; got != want {
					t.Errorf("step %d (%s), with setup %t: got listed %t", i, step.kind, setup != nil, got)
				}
			}
		})
	}
}
