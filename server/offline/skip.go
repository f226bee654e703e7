package offline

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/server/datadir"
)

// Poison is a command at which a node stops, and what the admins must sign for it to be stepped over.
type Poison struct {
	Skip    *ledger.Skip
	Bytes   int
	Command string // what it is, as far as it can be read
	Reason  string // why the node stops
	Stack   string // of a handler that panicked
}

// PrepareSkip finds the command at which a stopped node stops, and returns the statement that the admins must sign for it to be stepped
// over. Commands are tried on a copy of the node's state, so nothing is changed, also if what follows the state was never committed.
func PrepareSkip(dir string) (_ *Poison, err error) {
	o, err := openOffline(dir)
	if err != nil {
		return nil, fmt.Errorf("prepare skip: %w", err)
	}
	defer func() { err = errors.Join(err, o.close()) }()
	var p *Poison
	err = o.probe(func(_ *ledger.Snapshot, found *Poison) error {
		p = found
		return nil
	})
	if err == nil && p == nil {
		err = errors.New("no log entry is blocking this node")
	}
	if err != nil {
		return nil, fmt.Errorf("prepare skip: %w", err)
	}
	return p, nil
}

// probe applies the log to a copy of the node's state until it stops at a command, or ends, and calls use with the state before that
// command; found is nil if there is none.
func (o *offline) probe(use func(before *ledger.Snapshot, found *Poison) error) (err error) {
	var tag [8]byte
	if _, err := rand.Read(tag[:]); err != nil {
		return err
	}
	cfg := StateConfig(o.cfg)
	cfg.Dir = o.cfg.Path(".skip-" + hex.EncodeToString(tag[:]))
	defer func() { err = errors.Join(err, os.RemoveAll(cfg.Dir)) }()
	// The store may have kept nothing of what the node had applied: the log has it all.
	if _, err := o.state.Checkpoint(cfg.Dir); err != nil && !errors.Is(err, ledger.ErrNoLedger) {
		return err
	}
	if cfg.Skips, err = datadir.Skips(o.cfg.DataDir); err != nil {
		return err
	}
	l, err := ledger.Open(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	_, last, _, err := o.log.Bounds()
	if err != nil {
		return err
	}
	var before *ledger.Snapshot
	defer func() {
		if before != nil {
			err = errors.Join(err, before.Close())
		}
	}()
	look := func() (err error) {
		if before != nil {
			err = before.Close()
			before = nil
		}
		next, rerr := l.Read()
		if errors.Is(rerr, ledger.ErrNoLedger) {
			return err
		}
		before = next
		return errors.Join(err, rerr)
	}
	if err := look(); err != nil {
		return err
	}
	var found *Poison
	err = o.log.Entries(l.AppliedIndex()+1, last, func(e consensus.OfflineEntry) error {
		if !e.Command {
			return nil
		}
		_, err := l.Apply([]ledger.Entry{{Index: e.Index, Term: e.Term, Data: e.Data}})
		if err == nil {
			return look()
		}
		fatal, ok := errors.AsType[*ledger.FatalError](err)
		switch {
		case !ok || fatal.Index != e.Index:
			return err
		case fatal.Store:
			return fmt.Errorf("the failure comes from this node's disk, not from the command: %w", err)
		case before == nil:
			return fmt.Errorf("the ledger is not initialized, so it has no admins to approve a skip: %w", err)
		}
		found = poison(before, e, fatal)
		return errFound
	})
	if err != nil && !errors.Is(err, errFound) {
		return err
	}
	if before == nil {
		return ledger.ErrNoLedger
	}
	return use(before, found)
}

// errFound ends the search for the command.
var errFound = errors.New("found")

func poison(before *ledger.Snapshot, e consensus.OfflineEntry, fatal *ledger.FatalError) *Poison {
	p := &Poison{
		Skip: &ledger.Skip{
			V: 1, LedgerID: before.LedgerID(), Index: e.Index, Term: e.Term, Command: sha256.Sum256(e.Data), Prior: before.StateHash(),
		},
		Bytes: len(e.Data), Reason: fatal.Error(), Stack: string(fatal.Stack), Command: "cannot be read",
	}
	if c, err := ledger.DecodeCommand(e.Data); err == nil {
		p.Command = fmt.Sprintf("type %d, proposed at %s", c.Type, time.Unix(0, c.Time).UTC().Format(time.RFC3339Nano))
		if n := len(c.Envelopes); n > 0 {
			p.Command += fmt.Sprintf(", %d envelopes of tenant %s", n, c.Tenant)
		}
	}
	return p
}

// FinishSkip gives a stopped node an order that enough admins have signed: from its next start on, it puts a leaf in the place of the
// command. All voters must be given one about the same command before they start, or those that were not stop at it again.
func FinishSkip(dir string, signed *ledger.SignedSkip) (path string, err error) {
	o, err := openOffline(dir)
	if err != nil {
		return "", fmt.Errorf("finish skip: %w", err)
	}
	defer func() { err = errors.Join(err, o.close()) }()
	if path, err = o.finishSkip(signed); err != nil {
		return "", fmt.Errorf("finish skip: %w", err)
	}
	return path, nil
}

func (o *offline) finishSkip(signed *ledger.SignedSkip) (string, error) {
	raw, err := signed.Encode()
	if err != nil {
		return "", err
	}
	var index uint64
	err = o.probe(func(before *ledger.Snapshot, found *Poison) error {
		s, err := before.CheckSkip(raw)
		if err != nil {
			return err
		}
		index = s.Index
		// A node that has not got that far gets the command from the others, and looks at it then.
		_, last, _, err := o.log.Bounds()
		if err == nil && index <= last && (found == nil || *found.Skip != *s) {
			err = fmt.Errorf("%w: entry %d is not the one blocking this node", ledger.ErrSkip, index)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return datadir.KeepSkip(o.cfg.DataDir, index, raw)
}

// JoinSkip puts a statement and admins' signature files together.
func JoinSkip(statement []byte, files []string) (*ledger.SignedSkip, error) {
	c, err := JoinSignatures(statement, files)
	if err != nil {
		return nil, err
	}
	return &ledger.SignedSkip{Statement: c.Statement, Signatures: c.Signatures}, nil
}
