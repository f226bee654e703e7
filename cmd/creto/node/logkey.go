package node

import (
	"crypto/ed25519"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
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
	return "all voters have the same log key: copy " + datadir.LogSeedFile + " from another voter of this ledger, then start the node again"
}

// checkLogKey holds the seed against the log key in force in the state. Without state, the genesis says it to its founders. Others
// are looked at when they start next: who joins learns the key with the state, and state that was just restored gets another
// key by its first command.
func (s *Server) checkLogKey() error {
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
	key, err = s.history.logKey(snap)
	return key, err == nil, err
}
