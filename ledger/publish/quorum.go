package publish

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// EquivocationError is evidence that a node has signed another root than this node computed for the same size. Which of the
// two is wrong a third party decides by the other nodes' signatures.
type EquivocationError struct {
	Node      nhi.ID
	Size      uint64
	Ours      nhi.Digest
	Theirs    nhi.Digest
	Signature [][]byte // their signature lines
}

func (e *EquivocationError) Error() string {
	return fmt.Sprintf("node %s signed root %x for spine size %d, this node computed %x", e.Node, e.Theirs, e.Size, e.Ours)
}

// ErrCosignature is what a cosignature that does not count matches with errors.Is.
var ErrCosignature = errors.New("cosignature does not count")

// ErrDiverged means that a majority of the voters has signed another root than this node computed. This node must stop, and
// must not start again: New returns the same error. It comes as a *DivergedError.
var ErrDiverged = errors.New("the quorum has another root than this node")

// DivergedError is the evidence that this node's state is not the quorum's. It is kept in the local store before it is returned.
type DivergedError struct {
	Epoch  uint64     `cbor:"1,keyasint"`
	Size   uint64     `cbor:"2,keyasint"` // of the spine
	Ours   nhi.Digest `cbor:"3,keyasint"`
	Theirs nhi.Digest `cbor:"4,keyasint"`
	Lines  [][]byte   `cbor:"5,keyasint"` // signature lines of the voters that contradict
}

func (e *DivergedError) Error() string {
	return fmt.Sprintf("epoch %d: this node computed root %x, the quorum has signed %x: %v", e.Epoch, e.Ours, e.Theirs, ErrDiverged)
}

func (e *DivergedError) Unwrap() error { return ErrDiverged }

// Hint says what an operator can do.
func (e *DivergedError) Hint() string {
	return "keep this node's directory as evidence, remove the node from the cluster (creto cluster remove), and let a new one join; this one does not start again"
}

// addLocked keeps the newest cosignatures of each voter. However many a voter sends, only its own are displaced.
func (p *Publisher) addLocked(c Cosignature) {
	kept := p.mu.pending[c.Node]
	for i, k := range kept {
		if k.Size == c.Size {
			kept = append(kept[:i:i], kept[i+1:]...)
			break
		}
	}
	if len(kept) >= keptCosignatures {
		kept = kept[len(kept)-keptCosignatures+1:]
	}
	p.mu.pending[c.Node] = append(kept[:len(kept):len(kept)], c)
}

// Receive takes another node's cosignature and returns this node's own newest one, nil if it has none yet. The error
// matches ErrCosignature or is an *EquivocationError, or means that this node must stop.
func (p *Publisher) Receive(c Cosignature) (*Cosignature, error) {
	voters, err := p.cfg.Ledger.Voters()
	if err != nil {
		return nil, err
	}
	// Voters hand the same one over again and again: as what they push, as an answer, and while others do not answer.
	if !p.known(c, voters) {
		if err := p.check(c, voters); err != nil {
			return nil, err
		}
	}
	p.mu.Lock()
	own, signed := p.mu.own, p.mu.mark.Size
	stale := c.Size < p.mu.published.Size
	if !stale {
		p.addLocked(c)
	}
	p.mu.Unlock()
	if c.Size <= signed {
		if want, err := p.cfg.Ledger.SpineRoot(c.Size); err == nil && want != c.Root {
			e := &EquivocationError{Node: c.Node, Size: c.Size, Ours: want, Theirs: c.Root, Signature: c.Lines}
			p.mu.Lock()
			err := p.recordLocked(e) // never too old to be evidence
			p.mu.Unlock()
			if stale {
				return own, errors.Join(e, err)
			}
			return own, errors.Join(e, err, p.assemble())
		}
	}
	if stale {
		return own, nil
	}
	return own, p.assemble()
}

// known says whether exactly this was received before, and verified then, from who is a voter still.
func (p *Publisher) known(c Cosignature, voters []Node) bool {
	if _, ok := find(voters, c.Node); !ok {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	k, ok := p.cosignatureLocked(c.Node, c.Size)
	return ok && k.Epoch == c.Epoch && k.Root == c.Root && slices.EqualFunc(k.Lines, c.Lines, bytes.Equal)
}

// check verifies both signatures of a voter over what it claims.
func (p *Publisher) check(c Cosignature, voters []Node) error {
	node, ok := find(voters, c.Node)
	if !ok {
		return fmt.Errorf("%w: %s is not a voter", ErrCosignature, c.Node)
	}
	if c.Size == 0 || c.Size > verify.MaxTreeSize || len(c.Lines) != 2 {
		return fmt.Errorf("%w: size %d with %d lines", ErrCosignature, c.Size, len(c.Lines))
	}
	text := verify.Checkpoint{Origin: verify.SpineOrigin(p.cfg.Cluster), Size: c.Size, Root: c.Root}.Text()
	for i, key := range []verify.VKey{node.Ed, node.PQ} {
		lines, err := verify.ParseSignatureLines(c.Lines[i])
		// assemble copies the bytes into a note, so they must be nothing but the line.
		if err != nil || len(lines) != 1 || !bytes.Equal(lines[0].AppendTo(nil), c.Lines[i]) {
			return fmt.Errorf("%w: signature line %d of %s", ErrCosignature, i, c.Node)
		}
		if _, err := key.Verify(text, lines[0]); err != nil {
			return fmt.Errorf("%w: %w", ErrCosignature, err)
		}
	}
	return nil
}

func find(nodes []Node, id nhi.ID) (Node, bool) {
	for _, n := range nodes {
		if n.ID == id {
			return n, true
		}
	}
	return Node{}, false
}

// assemble publishes the head this node has signed if a majority of the voters agrees. A voter that contradicts it does not
// count, and what it signed is kept; if a majority contradicts it, this node is the one that went wrong.
func (p *Publisher) assemble() error {
	voters, err := p.cfg.Ledger.Voters()
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.mu.mark
	if p.mu.own == nil || m.Size < p.mu.published.Size {
		return nil
	}
	note := verify.Note{
		Text:       verify.Checkpoint{Origin: verify.SpineOrigin(p.cfg.Cluster), Size: m.Size, Root: m.Root}.Text(),
		Signatures: p.mu.logLines,
	}
	agree, contradict := 0, 0
	var agreed [][]byte
	against := DivergedError{Epoch: m.Epoch, Size: m.Size, Ours: m.Root}
	for _, v := range voters {
		c, ok := p.cosignatureLocked(v.ID, m.Size)
		if !ok {
			continue
		}
		if c.Root != m.Root {
			contradict++
			against.Theirs, against.Lines = c.Root, append(against.Lines, c.Lines...)
			if err := p.recordLocked(&EquivocationError{Node: v.ID, Size: m.Size, Ours: m.Root, Theirs: c.Root, Signature: c.Lines}); err != nil {
				return err
			}
			continue
		}
		agree++
		agreed = append(agreed, c.Lines...)
	}
	if contradict*2 > len(voters) {
		if err := p.store.put(keyDiverged, &against); err != nil {
			return err
		}
		return &against
	}
	if agree*2 <= len(voters) || agree <= p.mu.assembled {
		return nil
	}
	pub := published{Epoch: m.Epoch, Size: m.Size, Root: m.Root, Time: p.mu.ownTime, Note: append(note.Marshal(), slices.Concat(agreed...)...)}
	grown := pub.Size > p.mu.published.Size
	if !grown && len(pub.Note) <= len(p.mu.published.Note) && pub.Time == p.mu.published.Time {
		return nil
	}
	if err := p.store.put(keyPublished, &pub); err != nil {
		return err
	}
	p.mu.published, p.mu.assembled = pub, agree
	if grown {
		p.wakeLocked()
	}
	return nil
}

// cosignatureLocked returns what a voter has signed for a size.
func (p *Publisher) cosignatureLocked(id nhi.ID, size uint64) (Cosignature, bool) {
	for _, c := range p.mu.pending[id] {
		if c.Size == size {
			return c, true
		}
	}
	return Cosignature{}, false
}

// passed keeps evidence against voters that have signed, for a size which this node has passed without signing it itself, another root than it
// has there: several seals can be applied at once, and what was received before them could not be judged. from is the mark before.
func (p *Publisher) passed(from uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, kept := range p.mu.pending {
		for _, c := range kept {
			if c.Size <= from || c.Size >= p.mu.mark.Size {
				continue // judged when it came, or by assemble
			}
			root, err := p.cfg.Ledger.SpineRoot(c.Size)
			if err == nil && root != c.Root {
				err = p.recordLocked(&EquivocationError{Node: c.Node, Size: c.Size, Ours: root, Theirs: c.Root, Signature: c.Lines})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// evidence is a kept equivocation. One per node is enough: a second says nothing that the first does not.
type evidence struct {
	Node   nhi.ID     `cbor:"1,keyasint"`
	Size   uint64     `cbor:"2,keyasint"`
	Ours   nhi.Digest `cbor:"3,keyasint"`
	Theirs nhi.Digest `cbor:"4,keyasint"`
	Lines  [][]byte   `cbor:"5,keyasint"`
}

func evidenceKey(node nhi.ID) []byte { return append([]byte("evidence/"), node[:]...) }

// recordLocked keeps the first evidence against a node on disk and says so in the log.
func (p *Publisher) recordLocked(e *EquivocationError) error {
	var have evidence
	if ok, err := p.store.get(evidenceKey(e.Node), &have); err != nil || ok {
		return err
	}
	p.cfg.Logger.Error("a node signed another head", "err", e, "lines", fmt.Sprintf("%q", e.Signature))
	return p.store.put(evidenceKey(e.Node), &evidence{Node: e.Node, Size: e.Size, Ours: e.Ours, Theirs: e.Theirs, Lines: e.Signature})
}

// Evidence returns the kept equivocation of a node, nil if there is none.
func (p *Publisher) Evidence(node nhi.ID) (*EquivocationError, error) {
	var e evidence
	ok, err := p.store.get(evidenceKey(node), &e)
	if err != nil || !ok {
		return nil, err
	}
	return &EquivocationError{Node: e.Node, Size: e.Size, Ours: e.Ours, Theirs: e.Theirs, Signature: e.Lines}, nil
}
