package change

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Chain is what a large request commits: its events, with a part before every MaxRequested of them.
// Every node builds the same chain from the stored request.
type Chain struct {
	steps     Bound
	positions map[nhi.Digest]int
}

// NewChain returns the chain of a request's events, which must not be empty. The seed must be secret.
func NewChain(id uint64, b Bound) *Chain {
	c := &Chain{steps: b, positions: make(map[nhi.Digest]int)}
	c.steps.Events = nil
	for part := range slices.Chunk(b.Events, MaxRequested) {
		c.steps.Events = append(append(c.steps.Events, Event{Kind: request.KindPart}), part...)
	}
	steps := c.steps.Events
	digests := make([]nhi.Digest, len(steps))
	for i := len(steps) - 1; i >= 0; i-- { // a part's body has the digest of the next one
		if steps[i].ID == ([16]byte{}) {
			sum := sha256.Sum256(binary.BigEndian.AppendUint32(b.Seed[:], uint32(i)))
			steps[i].ID = [16]byte(sum[:16])
		}
		if i%MaxEvents == 0 {
			steps[i].Body = canon.MustMarshal(request.PartBody{
				Request: id, First: uint32(i / MaxEvents * MaxRequested), Total: uint32(len(b.Events)),
				Digests: digests[i+1 : min(i+1+MaxEvents, len(steps))],
			})
		}
		digests[i] = c.steps.event(i, 0).Gateway.Intent
		c.positions[digests[i]] = i
	}
	return c
}

// Head returns the first part. Its digest depends on all events.
func (c *Chain) Head() Event { return c.steps.Events[0] }

// HeadDigest returns what a passkey confirms of the first part.
func (c *Chain) HeadDigest() nhi.Digest { return c.steps.event(0, 0).Gateway.Intent }

// Position returns the place of the step that has a confirmation digest.
func (c *Chain) Position(digest nhi.Digest) (int, bool) {
	i, ok := c.positions[digest]
	return i, ok
}

// Steps returns n steps from a position, as they are signed after the confirming event at an index.
func (c *Chain) Steps(position, n int, confirmation uint64) (events []*nhi.Event, addenda [][]nhi.Addendum) {
	for i := position; i < min(position+n, len(c.steps.Events)); i++ {
		events = append(events, c.steps.event(i, confirmation))
		addenda = append(addenda, c.steps.Events[i].Addenda)
	}
	return events, addenda
}
