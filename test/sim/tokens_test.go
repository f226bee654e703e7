package sim

import (
	"errors"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/invariants"
	"github.com/creto-systems/creto/test/lane"
)

// changeTokensAndCrash revokes a token after a flush, kills all nodes and starts one alone. Then it
// creates a token while a follower is cut off.
func changeTokensAndCrash(w *World, agent bool) {
	c := w.client(500)
	c.patient = true
	old := c.createToken(agent)
	if old == nil {
		w.add(errors.New("token was not created"))
		return
	}
	w.pass(time.Second)
	leader := w.leader()
	if err := leader.log.Sync(); err != nil {
		w.add(err)
	}
	c.revokeToken(old)
	for _, m := range w.nodes() {
		w.kill(m)
	}
	w.boot(leader.m)
	w.pass(3 * time.Second)
	w.heal("the quorum is back", latest)

	w.isolate(w.others(w.leader().m)[0])
	c.createToken(agent)
	w.pass(10 * time.Second)
}

func TestTokenInvariants(t *testing.T) {
	lane.Volume(t)
	for _, tt := range []struct {
		name string
		bug  Break
		want string // the violated invariant
	}{
		{"no bug", Break{}, ""},
		{"recovery skipped", Break{SkipRecovery: true}, "I13"},
		{"barrier errors ignored", Break{IgnoreBarrierErrors: true}, "I14"},
	} {
		for kind, agent := range map[string]bool{"read token": false, "agent token": true} {
			t.Run(tt.name+"/"+kind, func(t *testing.T) {
				// An automatic flush right after the revocation can hide the bug from one run.
				for seed := uint64(1); seed <= within; seed++ {
					o := Run(t, Options{Seed: seed, Break: tt.bug, Script: func(w *World) { changeTokensAndCrash(w, agent) }})
					if o.Err() == nil && tt.want != "" {
						continue
					}
					if v, _ := errors.AsType[invariants.Violation](o.Err()); v.Invariant != tt.want || tt.want == "" && o.Err() != nil {
						t.Errorf("got %v, want violation %q\n%s", o.Err(), tt.want, o.Trace)
					}
					if o.Looked["I13"] == 0 || o.Looked["I14"] == 0 {
						t.Errorf("checks: got %v, want some of I13 and I14", o.Looked)
					}
					return
				}
				t.Errorf("no violation within %d seeds", within)
			})
		}
	}
}
