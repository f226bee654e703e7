package server

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/internal/logkeys"
)

// LogKeyError says that the seed in a node's directory is not that of the ledger's log key: nobody would believe a head that this node signs.
type LogKeyError struct {
	File      string // the seed
	Want, Got string // as vkey text
}

func (e *LogKeyError) Error() string {
	return fmt.Sprintf("%s contains log key %s, but the ledger uses %s", e.File, e.Got, e.Want)
}

// Hint says what to do about it.
func (e *LogKeyError) Hint() string {
	return "all voters have the same log key: copy " + datadir.LogSeedFile + " from another voter of this ledger, then start the node again; if this is the only node, follow docs/runbooks/restore.md"
}

// checkLogKey holds the seed against the log key in force in the state. Without state, the genesis says it to its founders. Others
// are looked at when they start next: who joins learns the key with the state, and state that was just restored gets another
// key by its first command.
func (s *Server) checkLogKey() error {
	if s.logKeys.Rotated() {
		return nil // the node fetches any key that it lacks
	}
	want, known, err := s.logKey()
	if err != nil {
		return fmt.Errorf("find the ledger's log key: %w", err)
	}
	if !known {
		return nil
	}
	own, err := verify.NewVKey(want.Name, verify.KeyEd25519, s.identity.Keys.Log.Public().(ed25519.PublicKey))
	if err != nil {
		return fmt.Errorf("name the node's log key: %w", err)
	}
	if own != want {
		return &LogKeyError{File: s.cfg.Path(datadir.LogSeedFile), Want: want.String(), Got: own.String()}
	}
	return nil
}

func (s *Server) logKey() (key verify.VKey, known bool, err error) {
	snap, err := s.ledger.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		if !s.identity.Founder {
			return key, false, nil
		}
		key, err = verify.ParseVKey(s.identity.Genesis.LogKey)
		return key, err == nil, err
	}
	if err != nil {
		return key, false, err
	}
	defer func() { err = errors.Join(err, snap.Close()) }()
	if snap.Index() == 0 {
		return key, false, nil
	}
	spans, handovers, err := s.history.logKeys(snap)
	if err != nil || len(handovers) > 0 { // a node that stopped during a rotation fetches the new key
		return key, false, err
	}
	return spans[len(spans)-1].Key, true, nil
}

// openLogKeys reads the node's log keys and checks them against its state.
func (s *Server) openLogKeys() (err error) {
	s.logKeys, err = logkeys.Open(logkeys.Config{
		Dir: s.cfg.DataDir, LedgerID: s.identity.LedgerID, Node: s.identity.ID, Logger: s.log,
		Barrier: s.barrier, Voters: s.voterIDs,
		Dial: func(id nhi.ID) (grpc.ClientConnInterface, error) { return s.conns.to(id) },
		Keys: func() ([]verify.LogSpan, error) {
			spans, _, err := s.logKeyHistory()
			return spans, err
		},
		Flush: func() error {
			_, err := s.ledger.Durable()
			return err
		},
	})
	if err != nil {
		return err
	}
	// A joining node gets the newest key, and may restart before it has replayed that key's leaf.
	start, _ := os.ReadFile(s.cfg.Path(datadir.FirstStartFile))
	first, err := verify.ParseVKey(s.identity.Genesis.LogKey)
	if err != nil {
		return err
	}
	if own := s.identity.Keys.Log; string(start) == datadir.FirstJoin && first.Key != string(own.Public().(ed25519.PublicKey)) {
		return s.logKeys.Save(own)
	}
	return s.checkLogKey()
}

func (s *Server) logKeyHistory() ([]verify.LogSpan, []verify.LogHandover, error) {
	snap, err := s.ledger.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	defer snap.Close()
	return s.history.logKeys(snap)
}

// logKeyHandovers returns the encoded handovers, for GetTrust.
func (s *Server) logKeyHandovers() ([][]byte, error) {
	_, handovers, err := s.logKeyHistory()
	var encoded [][]byte
	for i := range handovers {
		encoded = append(encoded, canon.MustMarshal(&handovers[i]))
	}
	return encoded, err
}

func (s *Server) voterIDs() ([]nhi.ID, error) {
	voters, err := s.published.Voters()
	ids := make([]nhi.ID, len(voters))
	for i, v := range voters {
		ids[i] = v.ID
	}
	return ids, err
}
