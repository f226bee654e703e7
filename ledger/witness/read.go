package witness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Witnessed returns the newest head that the policy's quorum has cosigned, with all signatures; the zero value before the first.
func (s *Submitter) Witnessed() Head {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Head{s.mu.state.Size, s.mu.state.Root, s.mu.state.Note}
}

// Cosigned adds to a published head the witnesses' lines over it that this node has, if any.
func (s *Submitter) Cosigned(size uint64, note []byte) []byte {
	s.mu.Lock()
	head := s.mu.cosigned
	s.mu.Unlock()
	if head.Size != size {
		return note
	}
	published, err := verify.ParseNote(note)
	if err != nil {
		return note
	}
	cosigned, err := verify.ParseNote(head.Note)
	if err != nil {
		return note
	}
	// More nodes can sign a head after the witnesses have, so each note can have lines that the other lacks.
	for _, line := range cosigned.Signatures {
		if !slices.ContainsFunc(published.Signatures, func(l verify.NoteSignature) bool { return l.Name == line.Name && l.KeyID == line.KeyID }) {
			published.Signatures = append(published.Signatures, line)
		}
	}
	return published.Marshal()
}

// WaitWitnessed returns when the witnessed size is at least size, or with ctx's error.
func (s *Submitter) WaitWitnessed(ctx context.Context, size uint64) error {
	for {
		s.mu.Lock()
		reached, changed := s.mu.state.Size >= size, s.mu.changed
		s.mu.Unlock()
		if reached {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// Status says how every witness of the policy is doing, in its order.
func (s *Submitter) Status() map[string]Trouble {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[string]Trouble, len(s.clients))
	for i, w := range s.cfg.Policy.Witnesses {
		out[w.Name] = s.mu.trouble[i]
	}
	return out
}

// AheadError says that witnesses have cosigned more of the spine than this node's ledger holds.
type AheadError struct {
	Witness string
	Size    uint64
}

func (e *AheadError) Error() string {
	return fmt.Sprintf("witness %s has cosigned size %d of the spine, which this ledger does not have: it was rolled back", e.Witness, e.Size)
}

// Hold says why this node must neither seal nor sign: a *AheadError, or nil if nothing is wrong. It outlasts a restart, and ends
// when the witness answers otherwise, when the ledger holds the size, or when the witness is taken out of the policy.
func (s *Submitter) Hold() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.ahead) == 0 {
		return nil
	}
	var worst AheadError
	for name, size := range s.mu.ahead {
		if size > worst.Size || size == worst.Size && strings.Compare(name, worst.Witness) < 0 {
			worst = AheadError{name, size}
		}
	}
	if worst.Size <= s.cfg.Spine.Sealed() {
		return nil
	}
	return &worst
}

// aheadLocked notes that a witness has cosigned a size that this ledger lacks; 0: it has not.
func (s *Submitter) aheadLocked(name string, size uint64) error {
	if s.mu.ahead[name] == size {
		return nil
	}
	if size == 0 {
		delete(s.mu.ahead, name)
	} else {
		s.mu.ahead[name] = size
	}
	return s.saveLocked()
}

// state is what must survive a restart: canonical CBOR in one file that is replaced whole.
type state struct {
	Size    uint64     `cbor:"1,keyasint,omitempty"` // of the witnessed head
	Root    nhi.Digest `cbor:"2,keyasint"`
	Note    []byte     `cbor:"3,keyasint,omitempty"`
	Witness []known    `cbor:"4,keyasint,omitempty"` // in ascending order of keys
}

// known is what is known of one witness.
type known struct {
	Key   string `cbor:"1,keyasint"` // its verifier key
	Size  uint64 `cbor:"2,keyasint,omitempty"`
	Ahead uint64 `cbor:"3,keyasint,omitempty"`
}

// maxState bounds the file, in bytes.
const maxState = 2 << 20

func (s *Submitter) load() error {
	b, err := os.ReadFile(s.cfg.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read witnesses' state: %w", err)
	}
	var st state
	if err := canon.UnmarshalMax(b, &st, maxState); err != nil {
		return fmt.Errorf("read witnesses' state: %w", err)
	}
	s.mu.state = st
	s.mu.cosigned = Head{st.Size, st.Root, st.Note}
	for i, w := range s.cfg.Policy.Witnesses {
		for _, k := range st.Witness {
			if k.Key != w.Key.String() {
				continue
			}
			s.mu.trouble[i].Size = k.Size
			if k.Ahead > 0 {
				s.mu.ahead[w.Name] = k.Ahead
			}
		}
	}
	if st.Note == nil {
		return nil
	}
	n, err := verify.ParseNote(st.Note)
	if err != nil {
		return fmt.Errorf("read witnesses' state: %w", err)
	}
	for i, c := range s.clients {
		for _, l := range n.Signatures {
			if c.Key.Matches(l) {
				if at, err := c.Key.Verify(n.Text, l); err == nil {
					s.mu.line[i] = cosignature{st.Size, l, at}
				}
			}
		}
	}
	return nil
}

// saveLocked replaces the file. A crash leaves the old one or the new one; an old one costs a request with an old size.
func (s *Submitter) saveLocked() error {
	s.mu.state.Witness = nil
	for i, w := range s.cfg.Policy.Witnesses {
		k := known{Key: w.Key.String(), Size: s.mu.trouble[i].Size, Ahead: s.mu.ahead[w.Name]}
		if k.Size > 0 || k.Ahead > 0 {
			s.mu.state.Witness = append(s.mu.state.Witness, k)
		}
	}
	slices.SortFunc(s.mu.state.Witness, func(a, b known) int { return strings.Compare(a.Key, b.Key) })
	b, err := canon.Marshal(&s.mu.state)
	if err != nil {
		return fmt.Errorf("keep witnesses' state: %w", err)
	}
	if err := durable.Replace(s.cfg.Path, b, durable.Private); err != nil {
		return fmt.Errorf("keep witnesses' state: %w", err)
	}
	return nil
}
