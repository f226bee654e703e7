package server

import (
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	nodeKeyInterval = 250 * time.Millisecond
	// nodeKeyGrace delays the error log, because a rotation registers a key before it replaces the file.
	nodeKeyGrace = 5 * time.Second
)

// watchNodeKey restarts the node once the log has replaced its key and the key file holds the
// replacement. The restart loads that file, so another restart needs another change of the file.
func (s *Server) watchNodeKey(ctx context.Context) error {
	tick := time.NewTicker(nodeKeyInterval)
	defer tick.Stop()
	var since time.Time
	var logged bool
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		snap, err := s.ledger.Read()
		if err != nil {
			continue // no ledger yet, or a failure that stops the node anyway
		}
		current, replaced := s.replacementKey(snap)
		_ = snap.Close()
		if !replaced {
			continue
		}
		onDisk, err := s.keyOnDisk()
		switch {
		case err == nil && onDisk == current:
			s.log.InfoContext(ctx, "restarting to load the rotated node key", "key", current.String())
			s.requestRestart()
			return nil
		case since.IsZero():
			since = time.Now()
		case !logged && time.Since(since) > nodeKeyGrace:
			logged = true
			s.log.ErrorContext(ctx, "the node key was rotated, but the key file does not hold the new key; put it there, or repeat an interrupted `creto key rotate`",
				"file", s.cfg.Path(datadir.NodeKeyFile), "key", current.String(), "err", err)
		}
	}
}

// replacementKey returns the node's current key if that has replaced the loaded one. A loaded key
// that the log does not know is not replaced: the node has yet to apply its registration.
func (s *Server) replacementKey(snap *ledger.Snapshot) (current nhi.KeyID, replaced bool) {
	loaded := s.identity.Key.Public().ID()
	sys, err := snap.View(ledger.Tenant{Slot: ledger.SystemSlot})
	if err != nil {
		return current, false
	}
	err = ledger.Guard(func() error {
		signer, err := registry.ResolveSigner(ledger.RegistryView(sys), loaded, sys.NextIndex())
		if err == nil {
			current = signer.Identity.Key
		}
		return err
	})
	return current, err == nil && current != loaded
}

func (s *Server) keyOnDisk() (nhi.KeyID, error) {
	file, _, err := keyfile.Read(s.cfg.Path(datadir.NodeKeyFile), nil)
	if err != nil {
		return nhi.KeyID{}, err
	}
	key, err := file.Private()
	if err != nil {
		return nhi.KeyID{}, err
	}
	return key.Public().ID(), nil
}

// markWrongKey reports a replaced key without waiting for the leader's next clock check, which
// also leaves out non-voters.
func (s *Server) markWrongKey(snap *ledger.Snapshot, clocks []*cretov1.ClockState) []*cretov1.ClockState {
	if _, replaced := s.replacementKey(snap); !replaced {
		return clocks
	}
	id := s.identity.ID.String()
	i := slices.IndexFunc(clocks, func(c *cretov1.ClockState) bool { return c.GetNodeId() == id })
	if i < 0 {
		return append(clocks, &cretov1.ClockState{NodeId: id, State: suites.WrongKey})
	}
	clocks[i].State = suites.WrongKey
	return clocks
}
