package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
)

// evidenceDir is where the evidence against other nodes is kept.
const evidenceDir = "evidence"

// evidenceInterval is how often a node looks whether it has evidence to write down.
const evidenceInterval = time.Second

// evidence writes a fork-evidence file for each voter that has signed another head than this node computed, once a head of that
// size or a larger one is published: the two together are what a third party can check.
func (s *Server) evidence(ctx context.Context) error {
	tick := time.NewTicker(evidenceInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		voters, err := s.published.Voters()
		if err != nil {
			return err
		}
		found := 0
		for _, v := range voters {
			e, err := s.publisher.Evidence(v.ID)
			if err != nil {
				return err
			}
			if e == nil {
				continue
			}
			found++
			if err := s.writeEvidence(e); err != nil {
				return err
			}
		}
		s.equivocations.Store(int64(found))
	}
}

// EvidencePath is where a node keeps the evidence against another one.
func (s *Server) EvidencePath(node nhi.ID) string {
	return s.cfg.Path(filepath.Join(evidenceDir, node.String()+".creto-proof"))
}

func (s *Server) writeEvidence(e *publish.EquivocationError) error {
	path := s.EvidencePath(e.Node)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err // one is enough: a second says nothing that the first does not
	}
	h, note := s.publisher.Checkpoint()
	if note == nil || h.Size < e.Size {
		return nil // later
	}
	file, err := s.forkFile(e, h, note)
	if errors.Is(err, ledger.ErrRange) {
		return nil // this node has not applied that far; later
	}
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("keep evidence: %w", err)
	}
	if err := datadir.ReplaceFile(path, file, 0o600); err != nil {
		return err
	}
	s.log.Error("evidence against a node written", "node", e.Node.String(), "file", path)
	return nil
}

// forkFile puts what a node has signed beside the published head, with the root that this node's spine had at that size.
func (s *Server) forkFile(e *publish.EquivocationError, h publish.Height, note []byte) ([]byte, error) {
	accused := &verify.Note{Text: verify.Checkpoint{Origin: verify.SpineOrigin(s.identity.Genesis.Cluster), Size: e.Size, Root: e.Theirs}.Text()}
	for _, l := range e.Signature {
		lines, err := verify.ParseSignatureLines(l)
		if err != nil {
			return nil, fmt.Errorf("keep evidence: %w", err)
		}
		accused.Signatures = append(accused.Signatures, lines...)
	}
	f := &verify.ForkFile{LedgerID: s.identity.LedgerID, First: accused.Marshal(), Second: note}
	if h.Size > e.Size {
		snap, err := s.ledger.Read()
		if err != nil {
			return nil, err
		}
		defer snap.Close()
		root, err := snap.RootAt(ledger.SpineSlot, e.Size)
		if err != nil {
			return nil, err
		}
		if f.Path, err = snap.Consistency(ledger.SpineSlot, e.Size, h.Size); err != nil {
			return nil, err
		}
		f.Prefix = &root
	}
	return f.Encode()
}
