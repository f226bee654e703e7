package edge_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// hung is a key-encryption key whose service does not answer.
type hung struct {
	keyring.KEK
	called  chan struct{}
	release chan struct{}
}

func (h hung) Wrap([]byte, []byte) ([]byte, error) {
	h.called <- struct{}{}
	<-h.release
	return nil, keyring.ErrUnavailable
}

// docs/operations/retention.md: "A key that cannot be reached makes events with addenda unavailable, and nothing else."
func TestHungKEKStopsNothingElse(t *testing.T) {
	w := newWorld(t)
	human := w.Register("human", registry.Human)
	agent := w.Register("agent", registry.Agent)
	link := w.Delegate(nil, human, agent, nil)
	h := hung{called: make(chan struct{}, 8), release: make(chan struct{})}
	w.edge = edge.New(edge.Config{
		State: w, Proposer: w, Authorizer: policy{w}, Forwarder: forward{w}, KEK: h, Random: rand.Reader,
		Workers: nhi.NewVerifyPool(2), Now: w.now.Load,
		Node: w.Node.ID, NodeKey: w.Node.Key, LedgerID: func() nhi.Digest { return w.LedgerID }, Logger: slog.New(slog.DiscardHandler),
	})
	plain := w.Sign(w.Under(link, agent, kindNote, nhi.ID{}, map[uint64]uint64{1: 1}))
	var with []edge.Submission
	for i := range 2 {
		a := nhi.Addendum{Salt: [16]byte{byte(i + 1)}, Data: []byte("a name")}
		s := w.Under(link, agent, kindNote, nhi.ID{}, map[uint64]uint64{1: uint64(i + 2)})
		s.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(a)}
		sub := submission(t, w.Sign(s))
		sub.Addenda = [][]nhi.Addendum{{a}}
		with = append(with, sub)
	}
	w.start()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = w.edge.Submit(t.Context(), w.Tenant, with)
	}()
	<-h.called
	<-h.called
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := w.edge.Submit(ctx, w.Tenant, []edge.Submission{submission(t, plain)}); err != nil {
		t.Errorf("an event without addenda while the KEK's service hangs: %v", err)
	}
	close(h.release)
	<-done
}
