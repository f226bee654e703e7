package server

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/test/lane"
)

func TestReadsSurviveANewCheckpoint(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	s := c.Servers()[0]

	// A checkpoint is published during the read.
	var published uint64
	snap, at, err := readAnchored(s.ledger, func() (ledger.Anchor, error) {
		published = c.grown(0, 1)
		return s.anchor()
	})
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	if at.Size < published || snap.Epoch() < at.Size {
		t.Errorf("got checkpoint %d and a snapshot at %d, want both to cover %d", at.Size, snap.Epoch(), published)
	}

	// An event stays published when the newest checkpoint lies beyond the snapshot.
	for keys := byte(2); c.grown(0, keys) <= snap.Epoch(); keys++ {
	}
	tenant := must(snap.Tenant(c.Tenant))
	view, err := s.eventView(snap, tenant, must(snap.Event(tenant.Slot, 0)), viewOptions{})
	if err != nil || view.GetHeight() != heightPublished {
		t.Errorf("got height %q, %v, want %q", view.GetHeight(), err, heightPublished)
	}

	// A node that is behind a checkpoint asks for a retry.
	_, _, err = readAnchored(s.ledger, func() (ledger.Anchor, error) { return ledger.Anchor{Size: 1 << 40}, nil })
	if !errors.Is(err, errNotPublished) {
		t.Errorf("got %v, want %v", err, errNotPublished)
	}
}
