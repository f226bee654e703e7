package server

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

// TestLeaderThatLiesIsDisputed shows that an event which nobody signed, let in by a leader that does not verify signatures, is found
// by followers, that a leaf voids it in the log of every node, and that the followers' statements say so.
func TestLeaderThatLiesIsDisputed(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{})
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	leader := c.Servers()[c.Leader()]

	// What a leader's edge would refuse, proposed past it.
	payload, err := c.usage(service, 3).Encode()
	if err != nil {
		t.Fatal(err)
	}
	env, err := nhi.SignEvent(key, payload)
	if err != nil {
		t.Fatal(err)
	}
	env.Signature = bytes.Clone(env.Signature)
	env.Signature[50] ^= 1
	raw, err := env.Encode()
	if err != nil {
		t.Fatal(err)
	}
	var r any
	eventually(t, "the leader proposes it", func() bool { // a verdict that others have overtaken is stale
		verdict := ledger.Verdict{Outcome: ledger.VerdictAllow, Epochs: epochsOf(t, leader, c.Tenant), Digest: nhi.Digest{1}}
		r, err = leader.propose(t.Context(), &ledger.Command{
			Type: ledger.CommandEvents, Time: leader.now(), Tenant: c.Tenant, Envelopes: [][]byte{raw}, Verdicts: []ledger.Verdict{verdict},
		})
		if err != nil {
			t.Fatal(err)
		}
		rs, ok := r.([]ledger.EventResult)
		return ok && rs[0].State != ledger.Stale
	})
	results, ok := r.([]ledger.EventResult)
	if !ok || len(results) != 1 || results[0].State != ledger.Sequenced {
		t.Fatalf("forged event: got %+v, want it sequenced", r)
	}
	index := results[0].Index
	for i, s := range c.Servers() {
		eventually(t, "the leaf is void everywhere", func() bool {
			void, err := s.isVoid(c.Tenant, index)
			return err == nil && void
		})
		if s.raft.Leading() {
			continue
		}
		eventually(t, "a follower's statement covers it", func() bool { return s.audit.Status().Void == 1 || s.raft.Leading() })
		if s.raft.Leading() {
			continue
		}
		trust, err := s.Trust()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := verify.VerifyAny(bytes.NewReader(s.audit.Statement()), trust, verify.Options{}); err != nil {
			t.Errorf("statement of node %d: %v", i, err)
		}
	}
}

func epochsOf(t *testing.T, s *Server, tenant nhi.ID) verify.Epochs {
	t.Helper()
	snap, err := s.ledger.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	v, err := viewOf(snap, tenant)
	if err != nil {
		t.Fatal(err)
	}
	return v.Epochs()
}
