package invoiceapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

const (
	blockSize    = 1 << 14  // leaves
	maxIndexSize = 64 << 20 // estimated bytes of all cached blocks
	keySize      = 192      // estimated bytes of one key and its list in a block
)

// key groups the accepted leaves that have the same origin and shape.
type key struct {
	origin invoice.Origin
	shape  shape
}

// shape is what decides whether a meter reads a leaf.
type shape struct {
	kind       string
	quantities string // their names, separated by spaces
}

// set makes s the shape of a leaf. It allocates only if that changes the quantities.
func (s *shape) set(leaf *verify.Leaf) {
	names := make([]byte, 0, 256)
	for i, q := range leaf.Quantities {
		if i > 0 {
			names = append(names, ' ')
		}
		names = append(names, q.Meter...)
	}
	if s.kind = leaf.Kind; s.quantities != string(names) {
		s.quantities = string(names)
	}
}

// example returns an accepted leaf of the shape, from the earliest time.
func (s shape) example() *verify.Leaf {
	leaf := &verify.Leaf{Kind: s.kind}
	for name := range strings.FieldsSeq(s.quantities) {
		leaf.Quantities = append(leaf.Quantities, verify.Quantity{Meter: name, N: 1})
	}
	return leaf
}

// reversal is a leaf that reverses another or makes it void.
type reversal struct {
	index, target uint64
	origin        invoice.Origin // of the target; zero if that is pruned or lost
}

// block indexes blockSize consecutive leaves, or fewer at the end of the log. It never changes.
type block struct {
	start     uint64
	leaves    map[key][]indexed // ascending
	count     int               // of those leaves
	reversals []reversal
}

// indexed is a leaf, with the time at which its usage happened.
type indexed struct {
	index uint64
	used  int64
}

func (b *block) size() int { return 16*b.count + keySize*(1+len(b.leaves)+len(b.reversals)) }

type blockID struct {
	tenant   nhi.ID
	start    uint64
	prunedBy uint64 // the last record of pruning, if that can have changed the block
}

// blockCache keeps complete blocks between calls. The index is not replicated: each node builds a
// block from the log when it first needs it. It is safe for concurrent use.
type blockCache struct {
	mu     sync.Mutex
	blocks map[blockID]*block
	order  []blockID // oldest first
	size   int
}

func (c *blockCache) get(id blockID) *block {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blocks[id]
}

func (c *blockCache) put(id blockID, b *block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.blocks == nil {
		c.blocks = make(map[blockID]*block)
	}
	if c.blocks[id] != nil {
		return
	}
	c.blocks[id], c.order, c.size = b, append(c.order, id), c.size+b.size()
	for ; c.size > maxIndexSize; c.order = c.order[1:] {
		c.size -= c.blocks[c.order[0]].size()
		delete(c.blocks, c.order[0])
	}
}

// hasPayload reports whether a draft may need a leaf's event.
func hasPayload(leaf *verify.Leaf) bool {
	return leaf.Kind == kind.Usage || leaf.Kind == kind.ImportUsage || kind.IsCallUsage(leaf.Kind) || needsPayloadForOrigin(leaf) ||
		invoice.HasOwnTime(leaf)
}

func needsPayloadForOrigin(leaf *verify.Leaf) bool { return leaf.Kind == kind.ExternalUsage }

// block returns the block that starts at a multiple of blockSize. It omits pruned and lost leaves.
func (s *session) block(ctx context.Context, start uint64) (*block, error) {
	id := blockID{tenant: s.tenant.ID, start: start}
	if start < s.wholeFrom {
		id.prunedBy = s.prunedBy
	}
	b, shared := s.blocks[start], !s.mayLack(start, start+blockSize)
	if b == nil && shared {
		b = s.cache.get(id)
	}
	if b != nil {
		s.blocks[start] = b
		return b, nil
	}
	b = &block{start: start, leaves: make(map[key][]indexed)}
	end := min(start+blockSize, s.info.GetTreeSize())
	first := min(start, end)
	s.total += end - first
	upgrade, err := s.finalizedAt()
	if err != nil {
		return nil, err
	}
	wantsPayload := func(leaf *verify.Leaf) bool {
		return needsPayloadForOrigin(leaf) || leaf.Index >= upgrade.index && invoice.HasOwnTime(leaf)
	}
	var k key
	err = s.snap.Walk(s.tenant.Slot, first, end, wantsPayload, func(leaf *verify.Leaf, payload, _ []byte) error {
		if err := s.step(ctx); err != nil || !leaf.Outcome.Code.Accepted() {
			return err
		}
		if target, ok := invoice.TakenBack(leaf); ok {
			origin, err := s.originAt(target)
			b.reversals = append(b.reversals, reversal{leaf.Index, target, origin})
			return err
		}
		origin, err := invoice.OriginOf(leaf, payload)
		if err != nil {
			return err
		}
		k.origin = origin
		k.shape.set(leaf)
		used, err := invoice.UsedAt(leaf, payload, upgrade.index)
		b.leaves[k], b.count = append(b.leaves[k], indexed{leaf.Index, used}), b.count+1
		return err
	})
	if err != nil {
		return nil, err
	}
	if s.blocks[start] = b; end == start+blockSize && shared {
		s.cache.put(id, b)
	}
	return b, nil
}

func (s *session) originAt(index uint64) (invoice.Origin, error) {
	e, err := s.snap.Event(s.tenant.Slot, index)
	if errors.Is(err, ledger.ErrPruned) || errors.Is(err, ledger.ErrLost) {
		return invoice.Origin{}, nil
	}
	if err != nil {
		return invoice.Origin{}, err
	}
	return invoice.OriginOf(e.Leaf, e.Payload)
}

// between returns a key's leaves with indices in [first, end).
func (b *block) between(k key, first, end uint64) []indexed {
	leaves := b.leaves[k]
	position := func(index uint64) int {
		i, _ := slices.BinarySearchFunc(leaves, index, func(l indexed, index uint64) int { return cmp.Compare(l.index, index) })
		return i
	}
	return leaves[position(first):max(position(first), position(end))]
}
